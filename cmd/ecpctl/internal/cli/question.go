package cli

import (
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"golang.org/x/term"
)

// Answer is the outcome of a question.
type Answer int

// The outcomes of [Env.Confirm].
const (
	// Unanswered means that the time ran out or the input ended.
	Unanswered Answer = iota
	Yes
	No
)

// IsInteractive reports whether a person seems to be running the command. "ssh -tt" gives a script a
// terminal too, so every question needs a timeout.
func (env *Env) IsInteractive() bool {
	in, out := terminal(env.In), terminal(env.err)
	if in == nil || out == nil {
		return false
	}
	return os.Getenv("CI") == "" && isForeground(in)
}

// HasHumanReader reports whether a person seems to be reading standard output too. Only then may a
// command omit advice that a script could be matching.
func (env *Env) HasHumanReader() bool {
	return env.IsInteractive() && terminal(env.Out) != nil
}

// PrintsToScreen reports whether standard output is a terminal, and not one that a CI system records.
func (env *Env) PrintsToScreen() bool { return terminal(env.Out) != nil && os.Getenv("CI") == "" }

// terminal returns the stream's file if it is a terminal, or else nil.
func terminal(stream any) *os.File {
	if f, ok := stream.(*os.File); ok && term.IsTerminal(int(f.Fd())) {
		return f
	}
	return nil
}

// Confirm asks a question whose default is no. Input that is already pending is never the answer. The
// only error is that of ctx.
func (env *Env) Confirm(ctx context.Context, question string, timeout time.Duration) (Answer, error) {
	if !env.IsInteractive() {
		return Unanswered, nil
	}
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	line, err := readNewLine(limited, terminal(env.In), func() {
		_, _ = fmt.Fprintf(env.err, "%s [y/N] ", question) // like Note, without the line break
	})
	if err != nil {
		env.Note("") // nobody has pressed Enter
		return Unanswered, ctx.Err()
	}
	switch strings.ToLower(strings.TrimSpace(line)) {
	case "y", "yes":
		return Yes, nil
	default:
		return No, nil
	}
}
