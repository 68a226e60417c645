package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"golang.org/x/term"

	"github.com/org/envoy-control-plane/api/client"
)

const watchInterval = 2 * time.Second

// Watch prints a view repeatedly, until ctx ends. Once it has started, it outlasts an outage of
// the nodes.
func (env *Env) Watch(ctx context.Context, load func(context.Context) (any, func(*Table), error)) error {
	for started := false; ; started = true {
		v, write, err := load(ctx)
		refusal, _ := errors.AsType[*client.Error](err)
		switch {
		case ctx.Err() != nil:
			return nil //nolint:nilerr // Ctrl-C is the normal way to stop.
		case err != nil && (!started || refusal != nil && refusal.Status < http.StatusInternalServerError):
			return err
		case err != nil:
			env.Note("warning: the values above are out of date, retrying: %s", Clean(err.Error()))
			err = nil
		case env.Output == "json":
			err = env.JSONEncoder().Encode(v)
		case env.Output == "yaml":
			_, _ = fmt.Fprintln(env.Out, "---") // Show reports a broken pipe
			err = env.Show(v, nil)
		default:
			err = env.printFrame(write)
		}
		if err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(watchInterval):
		}
	}
}

// printFrame prints a table under the current time. On a terminal, it replaces the previous one, and is
// cut off at the bottom so that the worst rows do not scroll away.
func (env *Env) printFrame(write func(*Table)) error {
	var frame bytes.Buffer
	t := env.NewTable(&frame)
	t.Line("%s", FormatTime(time.Now()))
	write(t)
	_ = t.Flush() // a buffer cannot fail
	text := frame.String() + "\n"
	if f := ansiTerminal(env.Out); f != nil {
		if width, height, err := term.GetSize(int(f.Fd())); err == nil && width > 0 && height > 2 {
			text = "\x1b[H\x1b[2J" + fitScreen(frame.String(), width, height)
		}
	}
	_, err := fmt.Fprint(env.Out, text)
	return err
}

// fitScreen returns the lines of text that fit on a screen, allowing for wrapped lines and the cursor.
func fitScreen(text string, width, height int) string {
	size, rows := 0, 0
	for line := range strings.Lines(text) {
		if rows += 1 + max(textWidth(line)-2, 0)/width; rows > height-2 {
			return text[:size] + "...\n"
		}
		size += len(line)
	}
	return text
}
