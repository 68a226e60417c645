//go:build full

package faults

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/internal/test/load"
)

// flipBits flips bits of client writes in a stopped node's log. The node must
// refuse to start. Once its data is moved aside, it must come back as a new node.
func flipBits(c *cluster, i int, hold time.Duration, r *rand.Rand) error {
	needle := []byte(load.KeyPrefix)
	// This may be the first fault of a run, before any write has reached the node.
	if err := within(patience, "the log contains a client write", func() error {
		file, err := os.ReadFile(filepath.Join(c.data(i), "raft.db"))
		if err == nil && !bytes.Contains(file, needle) {
			err = errors.New("it contains none")
		}
		return err
	}); err != nil {
		return err
	}
	return c.damage(i, hold, func(file []byte) ([]byte, error) {
		var places []int
		for at := 0; ; {
			n := bytes.Index(file[at:], needle)
			if n < 0 {
				break
			}
			places = append(places, at+n)
			at += n + len(needle)
		}
		if len(places) == 0 {
			return nil, errors.New("the log contains no client write")
		}
		// Change all of them: some are in pages that are already free.
		bit := byte(1) << r.IntN(3)
		for _, p := range places {
			file[p+r.IntN(len(needle))] ^= bit
		}
		return file, nil
	})
}

// truncate cuts a stopped node's log file in half. The space that bolt has
// allocated in advance at its end does not count.
func truncate(c *cluster, i int, hold time.Duration, _ *rand.Rand) error {
	return c.damage(i, hold, func(file []byte) ([]byte, error) {
		return file[:len(bytes.TrimRight(file, "\x00"))/2], nil
	})
}

// damage kills a node and changes its log. The node must then refuse to start.
func (c *cluster) damage(i int, hold time.Duration, change func([]byte) ([]byte, error)) error {
	c.nodes[i].Kill()
	path := filepath.Join(c.data(i), "raft.db")
	file, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	if file, err = change(file); err != nil {
		return err
	}
	if err := os.WriteFile(path, file, 0o600); err != nil {
		return err
	}
	if err := c.launch(i); err != nil {
		return err
	}
	select {
	case <-c.nodes[i].Done():
	case <-time.After(patience):
		return fmt.Errorf("%s runs on a damaged log", nodeID(i))
	}
	if err := c.refusedDamage(i); err != nil {
		return err
	}
	aside := filepath.Join(c.disk(i), "aside")
	if err := errors.Join(os.RemoveAll(aside), os.Rename(c.data(i), aside)); err != nil {
		return err
	}
	time.Sleep(hold / 4)
	return c.startAll()
}

// refusedDamage checks that a node's log ends with an error message about the
// damage, not with a panic.
func (c *cluster) refusedDamage(i int) error {
	log, err := os.ReadFile(c.nodes[i].LogFile())
	if err != nil {
		return err
	}
	end := string(log[max(0, len(log)-4000):])
	if strings.Contains(end, "panic") || !strings.Contains(end, "raft.db") {
		return fmt.Errorf("%s does not say that its log is damaged, but:\n%s", nodeID(i), end)
	}
	return nil
}
