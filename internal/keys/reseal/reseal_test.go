package reseal_test

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/keys/keyring"
	"github.com/org/envoy-control-plane/internal/keys/reseal"
)

// cluster is a leader with one peer.
type cluster struct {
	mu    sync.Mutex
	state *fsm.State
	peer  *keyring.Ring // nil while the peer is down
}

func (*cluster) WhileLeading(ctx context.Context, do func(context.Context, uint64) error) error {
	return do(ctx, 1)
}

func (c *cluster) State() *fsm.State {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.state
}

func (c *cluster) Gather(context.Context, *fsmpb.Query) ([]*fsmpb.Answer, map[string]error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.peer == nil {
		return nil, map[string]error{"peer": errors.New("down")}
	}
	return []*fsmpb.Answer{{Answer: &fsmpb.Answer_Keys{Keys: &fsmpb.KeysAnswer{SecretsKeys: c.peer.IDs()}}}}, nil
}

func (c *cluster) Propose(_ context.Context, command *fsmpb.Command) (*fsmpb.Result, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	next, results, _ := c.state.Apply(c.state.Index()+1, &fsmpb.Entry{Commands: []*fsmpb.Command{command}})
	c.state = next
	return results[0], nil
}

func ring(t *testing.T, keys ...byte) *keyring.Ring {
	t.Helper()
	var text []byte
	for _, k := range keys {
		text = append(base64.StdEncoding.AppendEncode(text, bytes.Repeat([]byte{k}, keyring.KeyBytes)), '\n')
	}
	r, err := keyring.Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestResealerWaitsForAllNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const oldKey, newKey, lostKey, secrets = 1, 2, 3, 300
		c := &cluster{state: fsm.New()}
		do := func(command *fsmpb.Command) {
			t.Helper()
			if r, _ := c.Propose(t.Context(), command); r.GetCode() != "" {
				t.Fatal(r)
			}
		}
		put := func(keys *keyring.Ring, tenant, name string) *fsmpb.Command {
			x := &fsmpb.PutSecret{Tenant: tenant, Name: name, Hash: keys.Digest([]byte(name))}
			x.Sealed, x.KeyId = keys.Seal(tenant, name, []byte(name))
			return &fsmpb.Command{Op: &fsmpb.Command_PutSecret{PutSecret: x}}
		}
		do(&fsmpb.Command{Op: &fsmpb.Command_InitCluster{InitCluster: &fsmpb.InitCluster{
			Identity: &fsmpb.Identity{ClusterId: "c", Epoch: "e"}, FeatureLevel: fsm.LevelOperations,
		}}})
		do(&fsmpb.Command{Op: &fsmpb.Command_PutTenant{PutTenant: &fsmpb.PutTenant{Name: "acme"}}})
		before, after := ring(t, oldKey), ring(t, newKey)
		corrupt := put(before, "acme", "corrupt")
		corrupt.GetPutSecret().Sealed[0]++
		do(corrupt)
		do(put(ring(t, lostKey), "acme", "lost"))
		for i := range secrets {
			do(put(before, "default", fmt.Sprint("s", i)))
		}
		do(put(before, "acme", "a"))

		r := &reseal.Resealer{Cluster: c, Keys: ring(t, newKey, oldKey), Log: slog.New(slog.DiscardHandler)}
		go func() { _ = r.Run(t.Context()) }()
		writesWith := func(peer *keyring.Ring) uint64 {
			c.mu.Lock()
			c.peer = peer
			index := c.state.Index()
			c.mu.Unlock()
			time.Sleep(time.Minute)
			return c.State().Index() - index
		}
		for _, peer := range []*keyring.Ring{nil, before, ring(t, oldKey, newKey)} {
			if n := writesWith(peer); n > 0 {
				t.Fatalf("%d writes while the peer has the keys %v", n, peer.IDs())
			}
		}
		if n := writesWith(r.Keys); n != 3 {
			t.Errorf("%d writes, want one for acme and two for default", n)
		}
		readable := 0
		for x := range c.State().Ciphertexts() {
			if plain, err := after.Open(x.Tenant, x.Name, x.KeyID, x.Sealed); err == nil && string(plain) == x.Name {
				readable++
			}
		}
		if readable != secrets+1 {
			t.Errorf("the new key decrypts %d secrets, want %d", readable, secrets+1)
		}
	})
}
