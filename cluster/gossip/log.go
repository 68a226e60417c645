package gossip

import (
	"bytes"
	"log/slog"
	"regexp"
	"strings"
	"sync"
	"time"
)

// notDecrypted finds memberlist's lines about messages without the right key. memberlist logs a
// refused join only at the level debug, although the joining node usually has the wrong settings.
var notDecrypted = regexp.MustCompile(`(\[ERR\]|failed to join).*(no installed keys|[Dd]ecrypt|encryption is (not )?configured)`)

const (
	// warnEvery is the time between two warnings about such messages.
	warnEvery = 10 * time.Second
	// onlyTCP is in memberlist's line about a member that responds over TCP, but not over UDP.
	onlyTCP = "UDP probes failed"
	// A lost or late packet also causes that line, so a warning needs minFailedProbes of them within
	// probeWindow. Each window has at most one warning.
	minFailedProbes, probeWindow = 5, time.Minute
)

// logWriter writes memberlist's log at the level debug. What an operator must know is a warning.
type logWriter struct {
	log *slog.Logger

	mu           sync.Mutex
	keyWarned    time.Time
	windowBegan  time.Time
	failedProbes int // since windowBegan
}

// Write implements io.Writer.
func (w *logWriter) Write(p []byte) (int, error) {
	line := string(bytes.TrimSpace(p))
	switch {
	case notDecrypted.MatchString(line) && w.keyWarningDue():
		w.log.Warn("gossip: cannot decrypt a received message; check that all nodes have the same key in --gossip-key-file",
			"line", line)
	case strings.Contains(line, onlyTCP) && w.probeWarningDue():
		w.log.Warn("gossip: a node responds over TCP, but not over UDP; check that firewalls allow UDP on --gossip-port",
			"line", line)
	default:
		w.log.Debug("gossip", "line", line)
	}
	return len(p), nil
}

// keyWarningDue reports whether to warn of a message without the right key, and notes that warning.
func (w *logWriter) keyWarningDue() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if time.Since(w.keyWarned) <= warnEvery {
		return false
	}
	w.keyWarned = time.Now()
	return true
}

// probeWarningDue counts a failed UDP probe, and reports whether to warn of it.
func (w *logWriter) probeWarningDue() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if time.Since(w.windowBegan) > probeWindow {
		w.windowBegan = time.Now()
		w.failedProbes = 0
	}
	w.failedProbes++
	return w.failedProbes == minFailedProbes
}
