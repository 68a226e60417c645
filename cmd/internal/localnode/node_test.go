package localnode

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestSubject(t *testing.T) {
	for _, c := range []struct {
		uid            int
		sudoUser, want string
	}{
		{0, "", "local:root@cp-0"},
		{0, "root", "local:root@cp-0"},
		{0, "jörg.m@corp", "sudo:jörg.m@corp@cp-0"},
		{0, "a\x1b[2J\n\xff $(b)", "sudo:a__2J_____b_@cp-0"},
		{0, strings.Repeat("x", 1000), "sudo:" + strings.Repeat("x", maxUserRunes) + "@cp-0"},
		{1000, "ann", "local:uid-1000@cp-0"},
	} {
		if got := subject(c.uid, c.sudoUser, "cp-0"); got != c.want {
			t.Errorf("subject(%d, %q) = %q, want %q", c.uid, c.sudoUser, got, c.want)
		}
	}
}

func FuzzParseConfig(f *testing.F) {
	for _, seed := range []string{"", "bind: ::1\nbind:\n", "&a {<<: *a}", "<<: [{a: &b [c]}, {d: *b}]", "- a"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(_ *testing.T, raw []byte) {
		_, _ = parseConfig(raw) // it must return
	})
}

func FuzzReadEnvironment(f *testing.F) {
	f.Add("# a comment\r\n NODE_ID = 'cp-0'\r\nJWT_SECRET=a=b\n")
	f.Fuzz(func(t *testing.T, text string) {
		path := filepath.Join(t.TempDir(), environmentFile)
		if err := os.WriteFile(path, []byte(text+"\nLAST=\"a=b\"\r\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := ReadEnvironment(path)["LAST"]; got != "a=b" {
			t.Errorf("after %q, the last assignment has the value %q", text, got)
		}
	})
}
