package api_test

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

const (
	copiedHost  = "app.example.com"
	copiedPath  = certificatesPath + "/" + copiedHost
	forEdge     = `{"names":["app.example.com"],"fleets":["edge"]}`
	forEveryone = `{"names":["app.example.com"],"fleets":["*"]}`
)

// newRigWithCopy also returns a command that stores the copy of the wildcard again.
func newRigWithCopy(t *testing.T, options ...option) (*rig, *fsmpb.Command) {
	t.Helper()
	r := newRig(t, append(options, withEnvoy, withSealer, withDirectory)...).withFleet()
	r.exposeWildcard("edge")
	r.patchSite("", automaticSite).is(200)
	x, _ := r.ledger.state().Secret("default", copiedHost)
	return r, &fsmpb.Command{Op: &fsmpb.Command_PutSecret{PutSecret: &fsmpb.PutSecret{
		Tenant: x.Tenant, Name: x.Name, Sealed: x.Sealed, KeyId: x.KeyId, Hash: x.Hash, Info: x.Info, Fleets: x.Fleets,
	}}}
}

func TestUnreadableSecretIsSharedOnlyIfIssued(t *testing.T) {
	t.Parallel()
	for _, isIssued := range []bool{false, true} {
		r, store := newRigWithCopy(t)
		store.GetPutSecret().KeyId = "unknown"
		r.ledger.apply(store)
		if isIssued {
			row, _ := r.ledger.state().Certificate("default", copiedHost)
			r.ledger.apply(&fsmpb.Command{Op: &fsmpb.Command_RecordCertificate{RecordCertificate: &fsmpb.RecordCertificate{
				Tenant: row.Tenant, Name: row.Name, Index: row.Index,
				Progress: &fsmpb.CertificateProgress{Version: fsm.Version(1, store.GetPutSecret().Hash)},
			}}})
		}
		r.put(copiedPath, forEveryone).is(200)
		r.wantWildcardIn(copiedHost, isIssued)
	}
}

// overtakenNode applies a rival command just before the proposal that ends its countdown.
type overtakenNode struct {
	*node

	rival     *fsmpb.Command
	countdown atomic.Int32
}

func (n *overtakenNode) Propose(ctx context.Context, c *fsmpb.Command) (*fsmpb.Result, error) {
	if n.countdown.Add(-1) == 0 {
		n.ledger.apply(n.rival)
	}
	return n.node.Propose(ctx, c)
}

func TestConcurrentCopyIsNotShared(t *testing.T) {
	t.Parallel()
	n := &overtakenNode{}
	r, store := newRigWithCopy(t, func(r *rig, _ *api.Config, d *api.Deps) {
		n.node = r.node
		d.Cluster = n
	})
	n.rival = store
	r.put(copiedPath, forEveryone, wire.HeaderIdempotencyKey, "first").is(200)
	r.put(copiedPath, forEdge).is(200)
	r.put(copiedPath, forEveryone, wire.HeaderIdempotencyKey, "first").is(200)
	r.wantWildcardIn(copiedHost, false, "edge") // a repeated request changes nothing

	n.countdown.Store(1)
	r.put(copiedPath, forEveryone, withReview...).is(200).finds(wire.CodeCertificatePending)
	r.wantWildcardIn(copiedHost, false)

	r.put(copiedPath, forEdge).is(200)
	n.countdown.Store(2)
	r.put(copiedPath, forEveryone).is(200)
	r.wantWildcardIn(copiedHost, true, "edge")
}
