// Package reseal re-encrypts the stored secrets with the current key, so that older keys can be
// removed. It runs on the leader.
package reseal

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/keys/keyring"
)

const (
	// interval is the time between passes. They never stop, because a restore or a write that was in
	// flight can bring an old ciphertext back.
	interval = 2 * time.Second
	// A command ends at either limit, so that other writes do not wait behind it.
	maxItems = 256
	maxBytes = 256 << 10
)

// Cluster is the part of cluster.Node that a Resealer uses.
type Cluster interface {
	WhileLeading(ctx context.Context, do func(ctx context.Context, term uint64) error) error
	State() *fsm.State
	Gather(ctx context.Context, q *fsmpb.Query) (answers []*fsmpb.Answer, failed map[string]error)
	Propose(ctx context.Context, c *fsmpb.Command) (*fsmpb.Result, error)
}

// Resealer re-encrypts whatever an older key has encrypted.
type Resealer struct {
	Cluster Cluster
	Keys    *keyring.Ring // nil if the node has none
	Log     *slog.Logger
}

// Run works whenever the node leads, until ctx ends.
func (r *Resealer) Run(ctx context.Context) error {
	if len(r.Keys.IDs()) < 2 {
		<-ctx.Done()
		return nil
	}
	return r.Cluster.WhileLeading(ctx, func(ctx context.Context, _ uint64) error {
		for logged := ""; ; {
			if err := r.pass(ctx); err != nil && ctx.Err() == nil && err.Error() != logged {
				logged = err.Error()
				r.Log.Info("cannot re-encrypt secrets with the current key yet", "reason", err)
			}
			select {
			case <-ctx.Done():
				return nil
			case <-time.After(interval):
			}
		}
	})
}

func (r *Resealer) pass(ctx context.Context) error {
	st, ids := r.Cluster.State(), r.Keys.IDs()
	var old []fsm.Ciphertext
	for c := range st.Ciphertexts() {
		if slices.Contains(ids[1:], c.KeyID) {
			old = append(old, c)
		}
	}
	if len(old) == 0 {
		return nil
	}
	if err := r.checkReady(ctx, st, ids[0]); err != nil {
		return err
	}
	for len(old) > 0 {
		var command *fsmpb.Reseal
		if command, old = r.nextCommand(old); len(command.Items) == 0 {
			continue
		}
		result, err := r.Cluster.Propose(ctx, &fsmpb.Command{By: "cluster", Op: &fsmpb.Command_Reseal{Reseal: command}})
		if err != nil {
			return err
		}
		if code := result.GetCode(); code != "" {
			return fmt.Errorf("%s: %s", code, result.GetDetail())
		}
	}
	return nil
}

// checkReady fails unless every member encrypts with the key. A member without it could not decrypt
// the results, and leaders with different first keys would undo each other's work.
func (r *Resealer) checkReady(ctx context.Context, st *fsm.State, key string) error {
	if mode := st.ReadOnly(); mode != nil {
		return errors.New(fsm.ReadOnlyReason(mode))
	}
	answers, failed := r.Cluster.Gather(ctx, &fsmpb.Query{Query: &fsmpb.Query_Keys{Keys: &fsmpb.KeysQuery{}}})
	behind := slices.Collect(maps.Keys(failed))
	for _, a := range answers {
		if slices.Index(a.GetKeys().GetSecretsKeys(), key) != 0 {
			behind = append(behind, a.GetNode())
		}
	}
	if len(behind) > 0 {
		slices.Sort(behind)
		return fmt.Errorf("these nodes are unreachable or do not encrypt with key %s: %v", key, behind)
	}
	return nil
}

// nextCommand re-encrypts the first ciphertexts, all of one tenant, and returns the rest.
func (r *Resealer) nextCommand(old []fsm.Ciphertext) (*fsmpb.Reseal, []fsm.Ciphertext) {
	command, size := &fsmpb.Reseal{Tenant: old[0].Tenant}, 0
	for ; len(old) > 0 && old[0].Tenant == command.Tenant && len(command.Items) < maxItems && size < maxBytes; old = old[1:] {
		c := old[0]
		plain, err := r.Keys.Open(c.Tenant, c.Name, c.KeyID, c.Sealed)
		if err != nil {
			continue // corrupt; "ecpctl cluster keys" keeps listing it
		}
		sum := sha256.Sum256(c.Sealed)
		item := &fsmpb.Reseal_Item{Name: c.Name, Replaces: sum[:]}
		item.Sealed, command.KeyId = r.Keys.Seal(c.Tenant, c.Name, plain)
		clear(plain)
		command.Items, size = append(command.Items, item), size+len(item.Sealed)
	}
	return command, old
}
