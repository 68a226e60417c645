package console

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/test/testkit"
)

func TestRootStartsNoBrowser(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		uid            int
		goos, variable string
		want           bool
	}{
		{0, "linux", "BROWSER", false},
		{0, "linux", "DISPLAY", false},
		{0, "darwin", "", false},
		{1000, "linux", "", false},
		{1000, "linux", "BROWSER", true},
		{1000, "linux", "WAYLAND_DISPLAY", true},
		{501, "darwin", "SSH_CONNECTION", false},
		{-1, "windows", "", true},
	} {
		getenv := func(name string) string { return map[string]string{c.variable: "set"}[name] }
		if got := mayOpenBrowser(c.uid, c.goos, getenv); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

func TestBrowserArgumentsHaveNoCode(t *testing.T) {
	home := t.TempDir()
	script, arguments := filepath.Join(home, "browser"), filepath.Join(home, "arguments")
	if err := os.WriteFile(script, []byte(`echo "$@" > "$HOME/new" && mv "$HOME/new" "$HOME/arguments"`), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("HOME", home)
	t.Setenv("BROWSER", "sh "+script)
	remove, err := openBrowser("http://127.0.0.1:1/ecpctl/open#CODE")
	if err != nil {
		t.Fatal(err)
	}
	var got []byte
	testkit.Eventually(t, "the browser has started", func() (err error) {
		got, err = os.ReadFile(arguments)
		return err
	})
	path := strings.TrimPrefix(strings.TrimSpace(string(got)), "file://")
	page, _ := os.ReadFile(path)
	info, err := os.Stat(path)
	if err != nil || info.Mode().Perm() != 0o600 || !strings.Contains(string(page), "#CODE") {
		t.Fatalf("the browser got %s: %v, %s", got, err, page)
	}
	remove()
	if _, err := os.Stat(path); err == nil {
		t.Error("the file remains")
	}
}
