package main

import (
	"errors"
	"fmt"
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// choosePortOnConnect lets connections to different nodes share a source port.
func choosePortOnConnect(_, _ string, socket syscall.RawConn) error {
	var failed error
	err := socket.Control(func(fd uintptr) {
		failed = unix.SetsockoptInt(int(fd), unix.IPPROTO_IP, unix.IP_BIND_ADDRESS_NO_PORT, 1)
	})
	return errors.Join(err, failed)
}

func readTraffic(conn *net.TCPConn) (t traffic, err error) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return t, fmt.Errorf("read traffic: %w", err)
	}
	var info *unix.TCPInfo
	var errInfo error
	err = raw.Control(func(fd uintptr) {
		info, errInfo = unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
	})
	if err == nil {
		err = errInfo
	}
	if err != nil {
		return t, fmt.Errorf("read traffic: %w", err)
	}
	return traffic{down: info.Bytes_received, up: info.Bytes_acked}, nil
}

// killedWithParent returns the attributes of a process that must not outlive this one.
func killedWithParent() *syscall.SysProcAttr { return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }
