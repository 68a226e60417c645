// Package hostmem reads how much memory Linux has left for this process. Each function takes the
// root of the file system.
package hostmem

import (
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
)

// Available returns the bytes that neither the machine nor the process's version 2 cgroups have in use.
func Available(root fs.FS) (int64, bool) {
	available, ok := number(root, "proc/meminfo", "MemAvailable:")
	available <<= 10
	for _, dir := range cgroups(root, "") {
		if limit, limited := number(root, dir+"/memory.max", ""); limited {
			used, _ := number(root, dir+"/memory.stat", "anon ") // The kernel can reclaim the page cache.
			available = min(available, limit-used)
		}
	}
	return available, ok
}

// Spare is a cautious [Available], for memory that the caller can do without. It also respects
// version 1 cgroups and the limit at which the kernel throttles. It is 0 if no cgroup can be read,
// because a limit may then be hidden.
func Spare(root fs.FS) int64 {
	spare, _ := Available(root)
	known := false
	for _, source := range []struct{ controller, limitFile, limitPrefix, usedPrefix string }{
		{"", "memory.high", "", "anon "},
		{"memory", "memory.limit_in_bytes", "", "total_rss "},
		// This limit includes those of the ancestors, whose directories a container cannot see.
		{"memory", "memory.stat", "hierarchical_memory_limit ", "total_rss "},
	} {
		for _, dir := range cgroups(root, source.controller) {
			used, ok := number(root, dir+"/memory.stat", source.usedPrefix)
			known = known || ok
			if limit, limited := number(root, path.Join(dir, source.limitFile), source.limitPrefix); limited {
				spare = min(spare, limit-used)
			}
		}
	}
	if !known {
		return 0
	}
	return max(0, spare)
}

// Resident returns the resident bytes of a process, or 0 if they are unknown.
func Resident(root fs.FS, pid int) int64 {
	kib, _ := number(root, fmt.Sprintf("proc/%d/status", pid), "VmRSS:")
	return kib << 10
}

// cgroups returns the directories of the process's cgroup and its ancestors. In a container, only the
// last may exist. The controller is empty for version 2.
func cgroups(root fs.FS, controller string) (dirs []string) {
	mount := path.Join("sys/fs/cgroup", controller)
	groups, _ := fs.ReadFile(root, "proc/self/cgroup") // A missing file lists none.
	for line := range strings.Lines(string(groups)) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(fields) < 3 || !slices.Contains(strings.Split(fields[1], ","), controller) {
			continue
		}
		for dir := path.Join(mount, fields[2]); strings.HasPrefix(dir, mount); dir = path.Dir(dir) {
			dirs = append(dirs, dir)
		}
	}
	return dirs
}

// number returns the number that follows prefix at the start of a line.
func number(root fs.FS, file, prefix string) (n int64, ok bool) {
	text, _ := fs.ReadFile(root, file) // A missing file has no such line.
	for line := range strings.Lines(string(text)) {
		if rest, found := strings.CutPrefix(line, prefix); found {
			_, err := fmt.Sscan(rest, &n)
			return n, err == nil
		}
	}
	return 0, false
}
