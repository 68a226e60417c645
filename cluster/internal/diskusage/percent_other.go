//go:build !linux

package diskusage

// Percent returns 0, which means that the usage is unknown.
func Percent(string) int { return 0 }

// Space returns zeros, which mean that the sizes are unknown.
func Space(string) (free, total int64) { return 0, 0 }
