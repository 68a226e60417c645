package pty

import (
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// Terminal is a pseudo-terminal that records its screen.
type Terminal struct {
	// File is the side that a program reads and writes.
	File *os.File

	t    testing.TB
	user *os.File

	mu     sync.Mutex
	screen strings.Builder
}

// Open returns a terminal that is closed when the test ends. It is nobody's controlling terminal.
func Open(t testing.TB) *Terminal {
	t.Helper()
	p := &Terminal{t: t}
	p.open()
	go p.record()
	return p
}

func (p *Terminal) record() {
	buffer := make([]byte, 4096)
	for {
		n, err := p.user.Read(buffer)
		if err != nil {
			return
		}
		p.mu.Lock()
		p.screen.WriteString(strings.ReplaceAll(string(buffer[:n]), "\r", ""))
		p.mu.Unlock()
	}
}

// Type sends keystrokes.
func (p *Terminal) Type(text string) {
	p.t.Helper()
	if _, err := p.user.WriteString(text); err != nil {
		p.t.Fatal(err)
	}
}

// Await waits until the screen has a text, and returns all output so far, including the echo of the input.
func (p *Terminal) Await(text string) (screen string) {
	p.t.Helper()
	testkit.Eventually(p.t, "the terminal shows "+text, func() error {
		p.mu.Lock()
		defer p.mu.Unlock()
		screen = p.screen.String()
		if !strings.Contains(screen, text) {
			return fmt.Errorf("it shows:\n%s", screen)
		}
		return nil
	})
	return screen
}

// Screen returns all output of programs that have ended. Call it only once.
func (p *Terminal) Screen() string {
	p.t.Helper()
	const marker = "(end of the output)"
	if _, err := p.File.WriteString(marker); err != nil {
		p.t.Fatal(err)
	}
	return strings.TrimSuffix(p.Await(marker), marker)
}
