package store

import (
	"errors"
	"sync"
	"time"

	bolterrors "go.etcd.io/bbolt/errors"
)

// Watch measures the writes to disk, and remembers whether the disk has failed.
type Watch struct {
	// files never changes after Open. It is empty if the stores are not in files.
	files openFiles

	mu     sync.Mutex
	began  map[uint64]time.Time
	next   uint64
	failed error
	// full says that the last append found no room. Nothing of it is in the file.
	full bool
	// released is closed when the node has left Raft.
	released chan struct{}
	once     sync.Once
	// total time and count of the finished writes.
	total time.Duration
	count uint64
}

// NewWatch returns a Watch for the stores of one node.
func NewWatch() *Watch {
	return &Watch{began: map[uint64]time.Time{}, released: make(chan struct{})}
}

// Release ends the wait in hold. The node must have left Raft.
func (w *Watch) Release() { w.once.Do(func() { close(w.released) }) }

// hold blocks Raft's main loop until the node has left Raft. Raft would panic if it
// could not store a term.
func (w *Watch) hold() { <-w.released }

// Hanging returns how long the oldest unfinished write has taken, 0 if there is none.
func (w *Watch) Hanging() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	var longest time.Duration
	for _, t := range w.began {
		longest = max(longest, time.Since(t))
	}
	return longest
}

// Failed returns the error after which the store writes nothing more, nil if there is
// none. After a failed sync, earlier writes may be lost. Bolt reports some of these
// errors only as text, so every error counts, except for a full disk or a closed file.
func (w *Watch) Failed() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.failed
}

// ErrFull is the error of an append that finds no room on the disk. None of its entries
// are in the log.
var ErrFull = errors.New("no space left on the disk that holds the Raft log")

// Full reports whether the last append found no room, not even in the reserve.
func (w *Watch) Full() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.full
}

func (w *Watch) appended(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.full = IsFull(err)
}

// Written returns the number of finished writes and the time that they took.
func (w *Watch) Written() (count uint64, total time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.count, w.total
}

// write runs one write and times it.
func (w *Watch) write(do func() error) error {
	w.mu.Lock()
	if w.failed != nil {
		defer w.mu.Unlock()
		return w.failed
	}
	id := w.next
	w.next++
	began := time.Now()
	w.began[id] = began
	w.mu.Unlock()

	err := w.files.guard(do)

	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.began, id)
	w.count++
	w.total += time.Since(began)
	if err != nil && !IsFull(err) && !errors.Is(err, bolterrors.ErrDatabaseNotOpen) {
		w.failed = err
	}
	return err
}
