//go:build !linux

package yield

// poller does nothing on this platform, so a Pacer yields only to runnable goroutines.
type poller struct{}

func (*poller) wait()  {}
func (*poller) close() {}
