package history

import (
	"encoding/json"
	"fmt"
	"os"
	"sync"
	"time"
)

// The kinds of operations on a key.
const (
	Put    = "put"    // writes the endpoints of a service
	Get    = "get"    // reads them with strong consistency
	Append = "append" // a change set without expect_revision
	CAS    = "cas"    // a change set with expect_revision
	Last   = "last"   // reads the newest revision with strong consistency
)

// The possible outcomes of an operation.
const (
	Applied = "applied" // 2xx
	Refused = "refused" // 409 revision_conflict
	Nothing = "nothing" // 503 or similar on every attempt: definitely not applied
	Unknown = "unknown" // may have been applied, or may be applied later
)

// Operation is one client call, including its retries.
type Operation struct {
	ID     int    `json:"id"`
	Client int    `json:"client"`
	Kind   string `json:"kind"`
	Key    string `json:"key"`
	// Expect is the revision that a compare-and-set expects.
	Expect uint64 `json:"expect,omitempty"`

	Call   int64  `json:"call"`   // nanoseconds since the start of the run
	Return int64  `json:"return"` // in the same unit
	End    string `json:"end"`
	// Value is the id of the operation whose write was read, or 0. Revision and Index come from the
	// response.
	Value    int    `json:"value,omitempty"`
	Revision uint64 `json:"revision,omitempty"`
	Index    uint64 `json:"index,omitempty"`
	// Attempts has one entry for each request to a node.
	Attempts []string `json:"attempts"`
}

// Writes reports whether the operation may change its key.
func (o *Operation) Writes() bool { return o.Kind == Put || o.Kind == Append || o.Kind == CAS }

// Recorder records the operations of all clients in a run.
type Recorder struct {
	began time.Time

	mu   sync.Mutex
	next int
	ops  []*Operation
}

// New returns a Recorder whose time starts now.
func New() *Recorder { return &Recorder{began: time.Now()} }

func (h *Recorder) now() int64 { return int64(time.Since(h.began)) }

// Begin creates an operation with a new id.
func (h *Recorder) Begin(client int, kind, key string) *Operation {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.next++
	return &Operation{ID: h.next, Client: client, Kind: kind, Key: key, Call: h.now()}
}

// End records an operation with its outcome.
func (h *Recorder) End(o *Operation, how string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	o.End, o.Return = how, h.now()
	h.ops = append(h.ops, o)
}

// Take returns the recorded operations and clears the history. It does not reset the ids.
func (h *Recorder) Take() []*Operation {
	h.mu.Lock()
	defer h.mu.Unlock()
	ops := h.ops
	h.ops = nil
	return ops
}

// Summary counts operations by kind and outcome.
func Summary(ops []*Operation) map[string]int {
	counts := map[string]int{}
	for _, o := range ops {
		counts[o.Kind+" "+o.End]++
	}
	return counts
}

// Save writes operations to a file in JSON Lines format.
func Save(path string, ops []*Operation) error {
	f, err := os.Create(path)
	if err != nil {
		return fmt.Errorf("save the history: %w", err)
	}
	defer f.Close()
	lines := json.NewEncoder(f)
	for _, o := range ops {
		if err := lines.Encode(o); err != nil {
			return fmt.Errorf("save the history: %w", err)
		}
	}
	return nil
}
