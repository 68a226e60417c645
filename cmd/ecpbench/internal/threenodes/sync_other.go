//go:build !linux

package threenodes

import "os"

func syncData(f *os.File) error { return f.Sync() }
