package diskusage

import "golang.org/x/sys/unix"

// Percent returns the usage of the file system that holds a directory, or 0 if it is unknown. Like df,
// it excludes the blocks that are reserved for root.
func Percent(dir string) int {
	var fs unix.Statfs_t
	if unix.Statfs(dir, &fs) != nil {
		return 0
	}
	used := fs.Blocks - fs.Bfree
	return int(100 * used / max(used+fs.Bavail, 1))
}

// Space returns the free and total bytes of the file system that holds a directory, or zeros if they
// are unknown.
func Space(dir string) (free, total int64) {
	var fs unix.Statfs_t
	if unix.Statfs(dir, &fs) != nil {
		return 0, 0
	}
	block := uint64(fs.Bsize)
	return int64(fs.Bavail * block), int64(fs.Blocks * block)
}
