//go:build linux

package envoy

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"
)

// Thread is the kernel's view of one of Envoy's threads.
type Thread struct {
	// State is 'R' for a runnable thread, 'D' for one that waits for a disk, and so on; see proc(5).
	State byte
	CPU   time.Duration
	// Sleeps counts the voluntary context switches.
	Sleeps int64
	// Worker is set for the threads that serve connections.
	Worker bool
}

// Threads returns the threads of a process by their IDs, or none if /proc does not show them.
func Threads(pid int) map[string]Thread {
	dir := fmt.Sprintf("/proc/%d/task/", pid)
	entries, _ := os.ReadDir(dir)
	threads := map[string]Thread{}
	for _, e := range entries {
		stat, _ := os.ReadFile(dir + e.Name() + "/stat") // Threads come and go.
		if thread, err := parseThread(stat); err == nil {
			thread.Sleeps, _ = procField(dir+e.Name()+"/status", "voluntary_ctxt_switches:")
			thread.Worker = bytes.Contains(stat, []byte("(wrk:"))
			threads[e.Name()] = thread
		}
	}
	return threads
}

// parseThread reads the state, and the CPU time in fields 14 and 15, from a stat file.
func parseThread(stat []byte) (Thread, error) {
	fields := statFields(stat)
	if len(fields) < 13 {
		return Thread{}, ErrGone
	}
	user, userErr := strconv.ParseInt(fields[11], 10, 64)
	system, systemErr := strconv.ParseInt(fields[12], 10, 64)
	return Thread{State: fields[0][0], CPU: time.Duration(user+system) * tick}, errors.Join(userErr, systemErr)
}

// statFields returns the fields of a stat file from the third on. The second is the name in
// parentheses, which can contain any character.
func statFields(stat []byte) []string {
	return strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
}
