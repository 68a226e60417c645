package cli

import "testing"

func TestPathWord(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ goos, path, want string }{
		{"linux", "/srv/edge-1/bootstrap.yaml", "/srv/edge-1/bootstrap.yaml"},
		{"darwin", "/Users/Ann Lee/a.yaml", "'/Users/Ann Lee/a.yaml'"},
		{"windows", "a.yaml", "a.yaml"},
		{"windows", `C:\Users\Ann O'Lee\a.yaml`, `"C:\Users\Ann O'Lee\a.yaml"`},
		{"windows", `C:\$work\Ann's.yaml`, `'C:\$work\Ann''s.yaml'`},
	} {
		if got := pathWord(c.goos, c.path); got != c.want {
			t.Errorf("%s: got %s, want %s", c.goos, got, c.want)
		}
	}
}
