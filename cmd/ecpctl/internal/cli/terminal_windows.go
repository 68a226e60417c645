package cli

import (
	"bufio"
	"context"
	"os"

	"golang.org/x/sys/windows"
)

// enableEscapes makes a console interpret escape sequences, and reports whether it can. Only Windows
// Terminal does so by default.
func enableEscapes(console *os.File) bool {
	handle := windows.Handle(console.Fd())
	var mode uint32
	if err := windows.GetConsoleMode(handle, &mode); err != nil {
		return false
	}
	return windows.SetConsoleMode(handle, mode|windows.ENABLE_PROCESSED_OUTPUT|windows.ENABLE_VIRTUAL_TERMINAL_PROCESSING) == nil
}

// isForeground is always true, because Windows has no job control.
func isForeground(*os.File) bool { return true }

// readNewLine calls prompt, and returns the first line that is typed afterwards.
func readNewLine(ctx context.Context, console *os.File, prompt func()) (string, error) {
	handle := windows.Handle(console.Fd())
	err := windows.FlushConsoleInputBuffer(handle)
	prompt()
	if err != nil {
		return "", err
	}
	type result struct {
		line string
		err  error
	}
	read := make(chan result, 1)
	go func() {
		line, err := bufio.NewReader(console).ReadString('\n')
		read <- result{line, err}
	}()
	select {
	case r := <-read:
		return r.line, r.err
	case <-ctx.Done():
		_ = windows.CancelIoEx(handle, nil) // if this fails, the read ends with the process
		return "", ctx.Err()
	}
}
