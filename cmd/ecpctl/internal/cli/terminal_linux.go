package cli

import "golang.org/x/sys/unix"

// fionread is the ioctl that counts a terminal's unread bytes.
const fionread = unix.TIOCINQ
