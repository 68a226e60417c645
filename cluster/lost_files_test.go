package cluster

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/atomicfile"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// startOnlyVoter starts a cluster of one node, and waits for the last update of its identity. That
// update can follow readiness, and would restore an identity file that a test has damaged.
func startOnlyVoter(t *testing.T) *site {
	t.Helper()
	s := newSites(t, 1, nil)[0]
	s.up()
	awaitReady(t, s)
	testkit.Until(t, "the recorded admission", func() bool {
		id := s.node.ident.get()
		return id.GetAdmitted() && id.GetPromise() == nil
	})
	return s
}

func TestOnlyVoterLosesItsFiles(t *testing.T) {
	for name, lose := range map[string]func(dir string) error{
		"directory deleted": os.RemoveAll,
		"vote deleted":      func(dir string) error { return os.Remove(filepath.Join(dir, "vote.db")) },
		"log replaced": func(dir string) error {
			next := filepath.Join(dir, "next")
			return errors.Join(os.WriteFile(next, nil, 0o600), os.Rename(next, filepath.Join(dir, "raft.db")))
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulated(t, func(t *testing.T) {
				s := startOnlyVoter(t)
				kept := propose(t, s.node, "kept")
				must(t, lose(s.cfg.DataDir))
				if _, err := s.node.Propose(t.Context(), putTenant("lost")); err == nil {
					t.Fatal("a write into a deleted file was acknowledged")
				}
				time.Sleep(time.Minute)

				_, err := s.node.Propose(t.Context(), putTenant("refused"))
				if fsm.CodeOf(err) != fsm.CodeNoLeader || !strings.Contains(err.Error(), "ecpctl backup") {
					t.Errorf("a later write: %v", err)
				}
				if health := healthText(s); !s.node.Ready() || !strings.Contains(health, "ecpctl backup") {
					t.Errorf("ready is %t, and the health is %q", s.node.Ready(), health)
				}
				if index, err := s.node.ReadIndex(t.Context()); err != nil || index < kept.GetIndex() {
					t.Errorf("a strong read has index %d: %v", index, err)
				}
			})
		})
	}
}

func TestIdleLeaderLosesItsFiles(t *testing.T) {
	simulated(t, func(t *testing.T) {
		sites := newSites(t, 3, nil)
		upAll(sites)
		awaitReady(t, sites...)
		time.Sleep(5 * time.Second)
		lead := leader(t, sites)
		must(t, os.RemoveAll(lead.cfg.DataDir))
		time.Sleep(3 * time.Second)
		if health := healthText(lead); lead.node.IsLeader() || !strings.Contains(health, "deleted or replaced") {
			t.Fatalf("the node has not left Raft; its health is %q", health)
		}
		if gauge(t, lead, "ecp_raft_voter") != 0 {
			t.Error("the node still counts toward the quorum in the NoQuorum alert")
		}
		later := propose(t, others(sites, lead)[0].node, "later")
		if index, err := lead.node.ReadIndex(t.Context()); err == nil && index < later.GetIndex() {
			t.Error("a strong read misses a write")
		}
	})
}

func TestNodeLosesItsIdentity(t *testing.T) {
	replaceWith := func(content string) func(string) error {
		return func(dir string) error {
			return atomicfile.Write(filepath.Join(dir, identityFile), []byte(content), 0o600)
		}
	}
	for name, lose := range map[string]func(dir string) error{
		"deleted":             func(dir string) error { return os.Remove(filepath.Join(dir, identityFile)) },
		"emptied":             replaceWith(""),
		"another incarnation": replaceWith(`{"nodeId": "n1", "incarnation": "other"}`),
	} {
		t.Run(name, func(t *testing.T) {
			simulated(t, func(t *testing.T) {
				s := startOnlyVoter(t)
				kept := propose(t, s.node, "kept")
				must(t, lose(s.cfg.DataDir))
				time.Sleep(3 * time.Second)

				if _, err := s.node.Propose(t.Context(), putTenant("refused")); fsm.CodeOf(err) != fsm.CodeNoLeader {
					t.Errorf("a later write: %v", err)
				}
				if health := healthText(s); !strings.Contains(health, identityFile) || !strings.Contains(health, "ecpctl backup") {
					t.Errorf("the health is %q", health)
				}
				if index, err := s.node.ReadIndex(t.Context()); err != nil || index < kept.GetIndex() {
					t.Errorf("a strong read has index %d: %v", index, err)
				}
			})
		})
	}
}

func TestOtherStatErrorsStopNoNode(t *testing.T) {
	simulated(t, func(t *testing.T) {
		s := startOnlyVoter(t)
		// A link to itself makes stat fail even for root, which permissions do not.
		for _, name := range []string{"vote.db", identityFile} {
			path := filepath.Join(s.cfg.DataDir, name)
			must(t, os.Symlink(path, path+".loop"))
			must(t, os.Rename(path+".loop", path))
		}
		time.Sleep(3 * time.Second)
		propose(t, s.node, "accepted")
	})
}
