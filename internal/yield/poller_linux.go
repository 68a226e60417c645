package yield

import (
	"os"
	"syscall"
)

// poller waits for Go's network poller. Its pipe is opened on first use, so short loops need none.
type poller struct{ r, w *os.File }

// wait returns after the next poll. After an error, such as a lack of file descriptors, it returns
// immediately, which only costs other goroutines some latency.
func (p *poller) wait() {
	if p.r == nil {
		r, w, err := os.Pipe()
		if err != nil {
			return
		}
		p.r, p.w = r, w
	}
	raw, err := p.r.SyscallConn()
	if err != nil {
		return
	}
	var token [1]byte
	var written, read bool
	// Read discards earlier notifications before its first call, so the write must happen inside it.
	err = raw.Read(func(fd uintptr) (done bool) {
		if written {
			_, err := syscall.Read(int(fd), token[:])
			read = err == nil
			return true
		}
		_, err := p.w.Write(token[:])
		written = true
		return err != nil
	})
	if err != nil || !read {
		p.close() // unread tokens must not fill the pipe
	}
}

func (p *poller) close() {
	if p.r != nil {
		p.r.Close()
		p.w.Close()
		*p = poller{}
	}
}
