//go:build !linux

package progress

import "syscall"

func socketAcked(syscall.Conn) uint64 { return 0 }
