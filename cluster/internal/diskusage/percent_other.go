//go:build !linux

package diskusage

// Percent returns 0, which means that the usage is unknown.
func Percent(string) int { return 0 }
