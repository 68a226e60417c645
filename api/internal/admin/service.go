// Package admin operates the cluster itself: its nodes, its leader, the read-only mode, the feature
// level, backups and restores, keys and profiles.
package admin

import (
	"context"
	"io"
	"time"

	"github.com/org/envoy-control-plane/api/internal/history"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/internal/seal"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/diagnosis"
)

// Deps are the dependencies of a [Service].
type Deps struct {
	Cluster Cluster
	History *history.Service
	// Sealer and Signer are nil without a secrets key.
	Sealer seal.Sealer
	Signer fsm.Signer
	// BackUp, Keys and Diagnose are the functions in api.Deps. Each may be nil.
	BackUp   func(context.Context, *fsm.State) (string, error)
	Keys     func(context.Context, *fsm.State) *wire.ClusterKeys
	Diagnose func(context.Context) (*fsmpb.ClusterReport, map[string]diagnosis.Node)
}

// Cluster is the part of api.Cluster that only this package uses; see there for the methods.
type Cluster interface {
	TransferLeadership(ctx context.Context, node string) error
	RemoveNode(ctx context.Context, node string) error
	Finalize(ctx context.Context, by string) (*fsmpb.Result, error)
	DrainNode(ctx context.Context, node string, on bool, within time.Duration) error
	SetVoting(ctx context.Context, node string, willing bool) error
	StageBackup(r io.Reader) (*fsm.Backup, error)
	SpreadBackup(ctx context.Context, sha256 [32]byte) error
	LeaderID() string
	Term() uint64
}

// Service serves the routes that operate the cluster.
type Service struct {
	node *rest.Node
	deps Deps
	// profiles holds one element for each profile that is being recorded.
	profiles chan struct{}
}

// New returns a Service.
func New(node *rest.Node, deps Deps) *Service {
	return &Service{node: node, deps: deps, profiles: make(chan struct{}, maxProfiles)}
}
