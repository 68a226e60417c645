//go:build !linux

package pty

func (p *Terminal) open() {
	p.t.Helper()
	p.t.Skip("the test's pseudo-terminal needs Linux")
}
