package threenodes

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// countSyncs returns the command that runs a program under strace, which writes a
// table of its calls of fdatasync and fsync to a file. With -D the program is the
// process that is started, and strace its child.
func countSyncs(file string) []string {
	return []string{"strace", "-D", "-f", "--seccomp-bpf", "-qq", "-c", "-e", "trace=fdatasync,fsync", "-o", file}
}

func (c *Cluster) syncFile(i int) string { return filepath.Join(c.o.Dir, c.id(i)+".syncs") }

// Syncs returns how often the members called fdatasync or fsync. They must have
// ended.
func (c *Cluster) Syncs() (sum int, err error) {
	for i := range Members {
		n, err := readSyncs(c.syncFile(i))
		if err != nil {
			return 0, err
		}
		sum += n
	}
	return sum, nil
}

// readSyncs waits for strace's table, which it writes shortly after the program
// has ended, and returns the number of calls.
func readSyncs(file string) (int, error) {
	for range 500 {
		raw, err := os.ReadFile(file)
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return 0, err
		}
		if n, ok := parseSyncs(string(raw)); ok {
			return n, nil
		}
		time.Sleep(10 * time.Millisecond)
	}
	return 0, fmt.Errorf("strace has not written %s", file)
}

// parseSyncs sums the calls of fdatasync and fsync. ended is false if the table
// has no last row yet.
func parseSyncs(table string) (calls int, ended bool) {
	lines := bufio.NewScanner(strings.NewReader(table))
	for lines.Scan() {
		f := strings.Fields(lines.Text())
		if len(f) < 5 {
			continue
		}
		name := f[len(f)-1]
		if name == "total" {
			return calls, true
		}
		if n, err := strconv.Atoi(f[3]); err == nil && slices.Contains([]string{"fdatasync", "fsync"}, name) {
			calls += n
		}
	}
	return 0, false
}

// SyncTime measures how long it takes to append 4 KiB to a file in a directory
// and fdatasync it. It returns the median of many writes.
func SyncTime(dir string) (time.Duration, error) {
	f, err := os.CreateTemp(dir, "sync-")
	if err != nil {
		return 0, err
	}
	defer os.Remove(f.Name())
	defer f.Close()
	const times = 201
	took := make([]time.Duration, times)
	block := make([]byte, 4096)
	for i := range took {
		began := time.Now()
		if _, err := f.Write(block); err != nil {
			return 0, err
		}
		if err := syncData(f); err != nil {
			return 0, err
		}
		took[i] = time.Since(began)
	}
	slices.Sort(took)
	return took[times/2], nil
}
