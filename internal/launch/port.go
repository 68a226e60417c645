package launch

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
)

// Loopback returns 127.0.0.1 and a port as host:port.
func Loopback(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }

// The ports that FreePorts chooses from are below the range that the system uses for outgoing connections.
// With thousands of these on the machine, one could otherwise take a port before the process that needs it.
const firstPort, allPorts = 21_000, 11_000

// FreePorts returns n loopback ports that are free for both TCP and UDP. It cycles through its
// whole range before it reuses a port, even across the user's processes, so that tests that start
// clusters in parallel do not take each other's ports.
func FreePorts(n int) ([]int, error) {
	f, err := os.OpenFile(filepath.Join(os.TempDir(), fmt.Sprint("ecp-next-port-", os.Getuid())), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, fmt.Errorf("choose ports: %w", err)
	}
	defer f.Close()
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX); err != nil {
		return nil, fmt.Errorf("choose ports: %w", err)
	}
	var stored [2]byte
	if _, err := f.ReadAt(stored[:], 0); err != nil { // it is new
		binary.NativeEndian.PutUint16(stored[:], uint16(rand.IntN(allPorts)))
	}
	next := int(binary.NativeEndian.Uint16(stored[:]))
	var ports []int
	for tried := 0; len(ports) < n; tried++ {
		if tried == allPorts {
			return nil, errors.New("no free ports")
		}
		port := firstPort + next%allPorts
		if canBind(syscall.SOCK_STREAM, port) && canBind(syscall.SOCK_DGRAM, port) {
			ports = append(ports, port)
		}
		next++
	}
	binary.NativeEndian.PutUint16(stored[:], uint16(next%allPorts))
	if _, err := f.WriteAt(stored[:], 0); err != nil {
		return nil, fmt.Errorf("choose ports: %w", err)
	}
	return ports, nil
}

// canBind reports whether a socket of the given type can bind a loopback port. It blocks forks,
// because a child process would hold the port until it executes its program. Package net cannot be
// used here: on macOS, it takes the same lock.
func canBind(socketType, port int) bool {
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	fd, err := syscall.Socket(syscall.AF_INET, socketType, 0)
	if err != nil {
		return false
	}
	defer func() { _ = syscall.Close(fd) }()
	return syscall.Bind(fd, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}, Port: port}) == nil
}

// releasingListener frees its port as soon as it is closed. An ordinary listener keeps the port
// while a child process that has not yet executed its program holds a copy of the socket.
type releasingListener struct{ net.Listener }

// Close shuts the socket down, which applies to all its copies, and then closes it. Systems other
// than Linux may refuse the shutdown.
func (l releasingListener) Close() error {
	if socket, ok := l.Listener.(syscall.Conn); ok {
		if raw, err := socket.SyscallConn(); err == nil {
			_ = raw.Control(func(fd uintptr) { _ = syscall.Shutdown(int(fd), syscall.SHUT_RD) })
		}
	}
	return l.Listener.Close()
}
