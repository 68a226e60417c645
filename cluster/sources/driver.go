package sources

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/cluster/sources/internal/connections"
	"github.com/org/envoy-control-plane/cluster/sources/registry"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/outbound"
)

// Cluster is the part of cluster.Node that a Driver uses.
type Cluster interface {
	WhileLeading(ctx context.Context, do func(ctx context.Context, term uint64) error) error
	State() *fsm.State
	Propose(ctx context.Context, c *fsmpb.Command) (*fsmpb.Result, error)
}

// Options configure a Driver.
type Options struct {
	Log     *slog.Logger
	Cluster Cluster
	// Keys decrypts credentials; nil: this node has no key, and follows only sources that need none.
	Keys interface {
		Open(tenant, name, keyID string, sealed []byte) ([]byte, error)
	}
	// Guard says where registries may be.
	Guard *outbound.Guard
	// InCluster gives access to the Kubernetes cluster in which the node runs; nil: no tenant has it.
	InCluster *InCluster
	// Open connects to a registry; nil: Open of this package.
	Open     func(registry.Target) (registry.Registry, error)
	Registry prometheus.Registerer
}

// Driver follows the sources of all tenants while its node leads.
type Driver struct {
	Options

	metrics *metrics
	wake    chan struct{} // capacity 1
	asked   chan struct{} // capacity maxAsked
	// servers counts the connections of all sources, including those of dry runs.
	servers connections.Pool

	mu        sync.Mutex
	followers map[source]*follower // nil while another node leads
}

type source struct{ tenant, name string }

// New makes a Driver.
func New(o Options) *Driver {
	if o.Open == nil {
		o.Open = Open
	}
	d := &Driver{Options: o, wake: make(chan struct{}, 1), asked: make(chan struct{}, maxAsked)}
	d.metrics = newMetrics(d)
	o.Registry.MustRegister(d.metrics)
	return d
}

// heard returns when each source has answered last.
func (d *Driver) heard() map[source]time.Time {
	d.mu.Lock()
	defer d.mu.Unlock()
	out := make(map[source]time.Time, len(d.followers))
	for key, f := range d.followers {
		if at := f.heardAt(); !at.IsZero() {
			out[key] = at
		}
	}
	return out
}

// Run follows the sources whenever the node leads, until ctx ends.
func (d *Driver) Run(ctx context.Context) error {
	return d.Cluster.WhileLeading(ctx, func(ctx context.Context, _ uint64) error {
		var working sync.WaitGroup
		defer working.Wait()
		d.set(map[source]*follower{})
		defer d.set(nil)
		for {
			d.sync(ctx, &working)
			select {
			case <-ctx.Done():
				return nil
			case <-d.wake:
			}
		}
	})
}

func (d *Driver) set(followers map[source]*follower) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.followers = followers
}

// sync starts a follower for each source, anew if the source or its secret has changed, and ends those of sources that are gone.
func (d *Driver) sync(ctx context.Context, working *sync.WaitGroup) {
	st := d.Cluster.State()
	d.mu.Lock()
	defer d.mu.Unlock()
	for key, f := range d.followers {
		row, ok := st.Source(key.tenant, key.name)
		if !ok || f.basis != basisOf(st, row) {
			f.stop()
			delete(d.followers, key)
		}
	}
	for t := range st.Tenants("") {
		for row := range st.Sources(t.GetName(), "") {
			key := source{t.GetName(), row.GetName()}
			if d.followers[key] != nil {
				continue
			}
			own, stop := context.WithCancel(ctx)
			f := newFollower(d, row, basisOf(st, row), stop)
			d.followers[key] = f
			working.Go(func() { f.run(own) })
		}
	}
}

// basis is what a follower begins with.
type basis struct {
	index  uint64
	secret string // its version
}

func basisOf(st *fsm.State, row *fsmpb.Source) basis {
	secret, _ := st.Secret(row.GetTenant(), row.GetSpec().GetSecret())
	return basis{row.GetIndex(), secret.GetVersion()}
}

// Applied implements cluster.Observer. It never blocks.
func (d *Driver) Applied(_ *fsm.State, events []*fsmpb.Event) {
	if events == nil {
		d.wakeUp()
		d.look("", "")
	}
	for _, e := range events {
		switch data := e.GetData().(type) {
		case *fsmpb.Event_SourcePut, *fsmpb.Event_SourceDeleted, *fsmpb.Event_SecretPut, *fsmpb.Event_SecretDeleted:
			d.wakeUp()
		case *fsmpb.Event_StateRestored, *fsmpb.Event_ReadOnlySet:
			d.wakeUp()
			d.look("", "")
		case *fsmpb.Event_SourceReleased, *fsmpb.Event_EndpointsPut, *fsmpb.Event_EndpointsDeleted:
			d.look(e.GetTenant(), "")
		case *fsmpb.Event_EndpointsDiscovered:
			d.look(e.GetTenant(), data.EndpointsDiscovered.GetSource())
		}
	}
}

func (d *Driver) wakeUp() {
	select {
	case d.wake <- struct{}{}:
	default: // it will look anyway
	}
}

// look has the followers of a tenant, or for "" all, judge again what they did not believe, but for one of them: a service may have
// endpoints from elsewhere now.
func (d *Driver) look(tenant, without string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for key, f := range d.followers {
		if (tenant == "" || key.tenant == tenant) && key.name != without {
			f.lookAgain(tenant == "")
		}
	}
}

// credential decrypts the secret of a source. It must be for the source's address: otherwise whoever may write sources could have
// somebody else's token sent to a server of his own.
func (d *Driver) credential(tenant string, spec *fsmpb.SourceSpec) (*fsmpb.Credential, error) {
	if spec.GetSecret() == "" {
		return nil, nil
	}
	row, ok := d.Cluster.State().Secret(tenant, spec.Secret)
	switch {
	case !ok:
		return nil, fmt.Errorf("the secret %q does not exist; create it with: ecpctl secrets put %[1]s --credential-file FILE --for %s", spec.Secret, spec.Address)
	case row.GetInfo().GetFor() != spec.Address:
		return nil, fmt.Errorf("the secret %q was not created for use with %s", spec.Secret, spec.Address)
	case d.Keys == nil:
		return nil, fmt.Errorf("this node has no encryption key for secrets (--secrets-key-file)")
	}
	plain, err := d.Keys.Open(tenant, row.Name, row.KeyId, row.Sealed)
	if err != nil {
		return nil, fmt.Errorf("the secret %q: %w", spec.Secret, err)
	}
	c := &fsmpb.Credential{}
	if err := proto.Unmarshal(plain, c); err != nil {
		return nil, fmt.Errorf("the secret %q is not a credential", spec.Secret)
	}
	return c, nil
}
