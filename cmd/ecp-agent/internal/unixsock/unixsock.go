//go:build linux

// Package unixsock opens Unix sockets at paths of any length. A socket address holds only 107
// bytes, so the functions go through a file descriptor in /proc.
package unixsock

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"
)

// Listen replaces the socket at path. Closing the listener leaves the file in place. The socket
// has mode 0666, so the permissions of its directory decide who can connect.
func Listen(path string) (net.Listener, error) {
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: procPath(dir) + "/" + filepath.Base(path)})
	if err != nil {
		return nil, fmt.Errorf("listen on %s: %w", path, errors.Unwrap(err))
	}
	l.SetUnlinkOnClose(false)
	if err := os.Chmod(path, 0o666); err != nil { //nolint:gosec // see above
		return nil, errors.Join(err, l.Close())
	}
	return listener{l}, nil
}

type listener struct{ *net.UnixListener }

// Close refuses new connections immediately. A child process holds a copy of the descriptor between
// fork and exec, so closing ours alone would let clients connect, and then reset them.
func (l listener) Close() error {
	if raw, err := l.SyscallConn(); err == nil {
		// These fail only if the listener is already closed, which the last step reports.
		_ = raw.Control(func(fd uintptr) { _ = unix.Shutdown(int(fd), unix.SHUT_RD) })
	}
	return l.UnixListener.Close()
}

// Dial connects to the socket at path. It refuses a symbolic link, with which the owner of the
// directory could redirect a privileged caller to another service.
func Dial(ctx context.Context, path string) (net.Conn, error) {
	f, err := os.OpenFile(path, unix.O_PATH|unix.O_NOFOLLOW, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	// A hard link would redirect the caller too.
	if stat, ok := info.Sys().(*syscall.Stat_t); info.Mode().Type() != fs.ModeSocket || !ok || stat.Nlink != 1 {
		return nil, fmt.Errorf("%s is a link or not a socket", path)
	}
	conn, err := new(net.Dialer).DialContext(ctx, "unix", procPath(f))
	if err != nil {
		return nil, fmt.Errorf("connect to %s: %w", path, errors.Unwrap(err))
	}
	return conn, nil
}

// Client returns an HTTP client that sends every request to the socket at path. It keeps no
// connections open and follows no redirects.
func Client(path string) *http.Client {
	return &http.Client{
		Transport: &http.Transport{
			DialContext:            func(ctx context.Context, _, _ string) (net.Conn, error) { return Dial(ctx, path) },
			DisableKeepAlives:      true,
			DisableCompression:     true,
			MaxResponseHeaderBytes: 16 << 10,
		},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

func procPath(f *os.File) string { return fmt.Sprintf("/proc/self/fd/%d", f.Fd()) }
