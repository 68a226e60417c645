package cli

import (
	"bufio"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/internal/test/pty"
)

func TestConfirm(t *testing.T) {
	t.Setenv("CI", "")
	for name, c := range map[string]struct {
		pending, typed string
		want           Answer
	}{
		"yes":                   {"", "y\n", Yes},
		"the whole word":        {"", " Yes \n", Yes},
		"no":                    {"", "n\n", No},
		"the default":           {"", "\n", No},
		"another word":          {"", "yesterday\n", No},
		"end of input":          {"", "\x04", Unanswered},
		"a pending yes":         {"y\n", "n\n", No},
		"pending commands":      {"ls\npwd\n", "y\n", Yes},
		"an unfinished line":    {"y", "\n", No},
		"both kinds of pending": {"ls\ny", "\n", No},
	} {
		t.Run(name, func(t *testing.T) {
			tty := pty.Open(t)
			tty.Type(c.pending)
			tty.Await(c.pending)
			answers := make(chan Answer, 1)
			go func() {
				answer, _ := NewEnv(tty.File, io.Discard, tty.File).Confirm(t.Context(), "Sure?", time.Hour)
				answers <- answer
			}()
			tty.Await("Sure? [y/N] ")
			tty.Type(c.typed)
			if got := <-answers; got != c.want {
				t.Errorf("the answer is %d, want %d", got, c.want)
			}
		})
	}
}

// TestUnansweredQuestionKeepsPendingInput covers "ssh -tt host <script", whose later lines are pending.
func TestUnansweredQuestionKeepsPendingInput(t *testing.T) {
	t.Setenv("CI", "")
	const script = "y\nsystemctl start shop\nexit\n"
	tty := pty.Open(t)
	tty.Type(script)
	tty.Await(script)
	answer, err := NewEnv(tty.File, io.Discard, tty.File).Confirm(t.Context(), "Sure?", 200*time.Millisecond)
	if answer != Unanswered || err != nil {
		t.Fatalf("the answer is %d, with error %v", answer, err)
	}
	tty.Type(".\n")
	if rest, err := bufio.NewReader(tty.File).ReadString('.'); rest != script+"." {
		t.Errorf("the shell reads %q, with error %v", rest, err)
	}
}

func TestIsInteractive(t *testing.T) {
	t.Setenv("CI", "")
	tty := pty.Open(t).File
	person := NewEnv(tty, io.Discard, tty)
	if !person.IsInteractive() {
		t.Error("two terminals are not interactive")
	}
	if NewEnv(strings.NewReader(""), tty, tty).IsInteractive() || NewEnv(tty, tty, io.Discard).IsInteractive() {
		t.Error("a redirected stream is interactive")
	}
	t.Setenv("CI", "true")
	if person.IsInteractive() {
		t.Error("a CI job is interactive")
	}
}
