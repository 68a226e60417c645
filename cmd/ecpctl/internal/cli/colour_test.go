package cli

import (
	"io"
	"testing"

	"github.com/org/envoy-control-plane/internal/test/pty"
)

func TestUsesColour(t *testing.T) {
	screen := pty.Open(t).File
	for _, c := range []struct {
		out           io.Writer
		term, noColor string
		want          bool
	}{
		{screen, "xterm", "", true},
		{screen, "", "", true},
		{screen, "dumb", "", false},
		{screen, "xterm", "1", false},
		{io.Discard, "xterm", "", false},
	} {
		t.Setenv("TERM", c.term)
		t.Setenv("NO_COLOR", c.noColor)
		if got := NewEnv(nil, c.out, io.Discard).UsesColour(); got != c.want {
			t.Errorf("%T with TERM=%s NO_COLOR=%s: got %t", c.out, c.term, c.noColor, got)
		}
	}
}
