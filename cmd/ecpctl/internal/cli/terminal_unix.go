//go:build unix

package cli

import (
	"context"
	"io"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"
	"golang.org/x/term"
)

// inputPollInterval is the pause between two checks for an answer.
const inputPollInterval = 50 * time.Millisecond

// enableEscapes has nothing to do, because terminals always interpret escape sequences.
func enableEscapes(*os.File) bool { return true }

// isForeground reports whether the process may read from a terminal without being suspended. Job
// control applies only to the controlling terminal, and the call fails for any other.
func isForeground(tty *os.File) bool {
	foreground, err := unix.IoctlGetInt(int(tty.Fd()), unix.TIOCGPGRP)
	if err != nil {
		return true
	}
	own, err := unix.Getpgid(0)
	return err == nil && own == foreground
}

// readNewLine calls prompt, and returns the first line that is typed afterwards.
//
// It reads nothing until that line is complete. The pending input may be the rest of a script, as in
// "ssh -tt host <script", which the shell must still find there if nobody answers.
func readNewLine(ctx context.Context, tty *os.File, prompt func()) (string, error) {
	fd := int(tty.Fd())
	pending, err := countPending(fd)
	prompt()
	if err != nil {
		return "", err
	}
	for {
		n, err := countReadable(fd)
		if err != nil {
			return "", err
		}
		if n > pending && isForeground(tty) { // after Ctrl-Z and bg, the input is for the shell
			input := make([]byte, n)
			_, err := io.ReadFull(tty, input)
			line, _, _ := strings.Cut(string(input[pending:]), "\n")
			return line, err
		}
		select {
		case <-time.After(inputPollInterval):
		case <-ctx.Done():
			return "", ctx.Err()
		}
	}
}

// countPending is like countReadable, but includes an unfinished line, which a terminal reveals only
// in raw mode.
func countPending(fd int) (int, error) {
	if _, err := countReadable(fd); err != nil { // raw mode would turn the end of input into a byte
		return 0, err
	}
	state, err := term.MakeRaw(fd)
	if err != nil {
		return 0, err
	}
	defer func() { _ = term.Restore(fd, state) }() // it fails only after a hangup
	return unix.IoctlGetInt(fd, fionread)
}

// countReadable returns the number of bytes in a terminal's complete lines, or io.EOF at the end of
// input.
func countReadable(fd int) (int, error) {
	var set unix.FdSet
	set.Set(fd)
	ready, _ := unix.Select(fd+1, &set, nil, nil, &unix.Timeval{}) // after a signal, the next call tells
	n, err := unix.IoctlGetInt(fd, fionread)
	if ready > 0 && n == 0 {
		return 0, io.EOF
	}
	return n, err
}
