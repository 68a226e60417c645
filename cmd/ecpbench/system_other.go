//go:build !linux

package main

import (
	"errors"
	"net"
	"syscall"
)

// Only the simulated proxies run on other systems than Linux, and they need none of these.

func choosePortOnConnect(_, _ string, _ syscall.RawConn) error { return nil }

func readTraffic(*net.TCPConn) (traffic, error) {
	return traffic{}, errors.New("read traffic: this measurement needs Linux")
}

func killedWithParent() *syscall.SysProcAttr { return nil }
