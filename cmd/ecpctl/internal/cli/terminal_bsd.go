//go:build unix && !linux

package cli

// fionread is the ioctl that counts a terminal's unread bytes. Package unix lacks it for macOS.
const fionread = 0x4004667f
