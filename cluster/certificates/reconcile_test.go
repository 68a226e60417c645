package certificates

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// reconcileTest is a leader in simulated time, whose tenant has the fleet "edge".
type reconcileTest struct {
	Cluster // only State and Propose are called

	t          *testing.T
	reconciler *reconciler
	// resign ends the leadership.
	resign func()

	mu     sync.Mutex
	state  *fsm.State
	backup *fsm.State
	// beforeProposal runs before the reconciler's next command, which fails with its error.
	beforeProposal func() error
	proposals      int
}

func runReconcileTest(t *testing.T, test func(*reconcileTest)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		x := &reconcileTest{t: t, state: fsm.New()}
		x.reconciler = newReconciler(Options{Cluster: x, Now: time.Now, Log: slog.New(slog.DiscardHandler)})
		x.do(&fsmpb.Command{Op: &fsmpb.Command_InitCluster{InitCluster: &fsmpb.InitCluster{
			Identity: &fsmpb.Identity{ClusterId: "c", Epoch: "e1"}, FeatureLevel: fsm.SupportedLevel,
		}}})
		x.do(&fsmpb.Command{Op: &fsmpb.Command_PutIssuer{PutIssuer: &fsmpb.PutIssuer{Tenant: "default", Name: "ca", Spec: &fsmpb.IssuerSpec{}}}})
		x.do(&fsmpb.Command{Op: &fsmpb.Command_PutFleet{PutFleet: &fsmpb.PutFleet{Tenant: "default", Name: "edge"}}})
		x.lead()
		defer func() { x.resign() }()
		test(x)
	})
}

func (x *reconcileTest) lead() {
	ctx, cancel := context.WithCancel(x.t.Context())
	var running sync.WaitGroup
	running.Go(func() { x.reconciler.run(ctx) })
	x.resign = func() {
		cancel()
		running.Wait()
	}
	synctest.Wait()
}

func (x *reconcileTest) State() *fsm.State {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.state
}

func (x *reconcileTest) Propose(_ context.Context, c *fsmpb.Command) (*fsmpb.Result, error) {
	x.mu.Lock()
	before := x.beforeProposal
	x.beforeProposal = nil
	x.proposals++
	x.mu.Unlock()
	if before != nil {
		if err := before(); err != nil {
			return nil, err
		}
	}
	return x.do(c), nil
}

func (x *reconcileTest) intercept(before func() error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.beforeProposal = before
}

func (x *reconcileTest) do(c *fsmpb.Command) *fsmpb.Result {
	x.mu.Lock()
	defer x.mu.Unlock()
	entry := &fsmpb.Entry{Stamp: time.Now().UnixNano(), Commands: []*fsmpb.Command{c}}
	next, results, events := x.state.ApplyWith(x.state.Index()+1, entry, func([]byte) *fsm.State { return x.backup })
	if err := fsm.ResultError(results[0]); err != nil {
		x.t.Errorf("%v: %v", c, err)
	}
	x.state = next
	x.reconciler.observe(next, append([]*fsmpb.Event{}, events...))
	return results[0]
}

func (x *reconcileTest) order(names ...string) {
	for _, name := range names {
		x.do(&fsmpb.Command{Op: &fsmpb.Command_PutSecret{PutSecret: &fsmpb.PutSecret{
			Tenant: "default", Name: name, Sealed: []byte("x"), KeyId: "k", Hash: []byte(name),
		}}})
		x.do(&fsmpb.Command{Op: &fsmpb.Command_PutCertificate{PutCertificate: &fsmpb.PutCertificate{
			Tenant: "default", Name: name, Spec: &fsmpb.CertificateSpec{Names: []string{name}, Issuer: "ca"}, ForSite: true,
		}}})
	}
}

// serve creates a revision that uses exactly some secrets.
func (x *reconcileTest) serve(secrets ...string) {
	body := fmt.Append(nil, secrets)
	listener := &fsmpb.Resource{TypeUrl: fsm.TypeListener, Name: "https", Body: body, Hash: body}
	for _, name := range secrets {
		listener.References = append(listener.References, &fsmpb.Reference{Kind: fsmpb.Reference_SECRET, Name: name})
	}
	x.do(&fsmpb.Command{Op: &fsmpb.Command_ChangeFleet{ChangeFleet: &fsmpb.ChangeFleet{
		Tenant: "default", Fleet: "edge", Upsert: []*fsmpb.Resource{listener},
	}}})
}

// wantRenewed checks the managed certificates after some time.
func (x *reconcileTest) wantRenewed(after time.Duration, want ...string) {
	x.t.Helper()
	time.Sleep(after)
	synctest.Wait()
	var got []string
	for c := range x.State().Certificates("default", "") {
		got = append(got, c.Name)
	}
	if !slices.Equal(got, want) {
		x.t.Fatalf("%q are renewed, want %q", got, want)
	}
}

// soon is long enough for a pass, but not for a grace period or a retry.
const soon = 4 * reconcileRest

func TestRenewalsFollowRevisions(t *testing.T) {
	t.Parallel()
	runReconcileTest(t, func(x *reconcileTest) {
		x.order("a", "b")
		x.serve("a", "b")
		x.wantRenewed(time.Hour, "a", "b")
		if x.proposals != 0 {
			t.Errorf("%d proposals without a violation", x.proposals)
		}
		x.serve("b")
		x.wantRenewed(soon, "b")
		x.do(&fsmpb.Command{Op: &fsmpb.Command_RollbackFleet{RollbackFleet: &fsmpb.RollbackFleet{Tenant: "default", Fleet: "edge", To: 1}}})
		x.wantRenewed(soon, "a", "b")
		x.do(&fsmpb.Command{Op: &fsmpb.Command_DeleteFleet{DeleteFleet: &fsmpb.DeleteFleet{Tenant: "default", Name: "edge", Force: true}}})
		x.wantRenewed(soon)
	})
}

func TestOrderWithoutARevisionIsReleasedLater(t *testing.T) {
	t.Parallel()
	runReconcileTest(t, func(x *reconcileTest) {
		x.order("late", "refused")
		x.wantRenewed(settle, "late", "refused")
		x.wantRenewed(time.Second)
		x.serve("late")
		x.wantRenewed(soon, "late")
	})
}

func TestLargeWriteKeepsItsOrders(t *testing.T) {
	t.Parallel()
	runReconcileTest(t, func(x *reconcileTest) {
		var names []string
		for i := range 300 {
			names = append(names, fmt.Sprintf("%03d", i))
			x.order(names[i])
			time.Sleep(gracePerOrder)
		}
		x.wantRenewed(0, names...)
	})
}

func TestNewLeaderReconcilesEverything(t *testing.T) {
	t.Parallel()
	runReconcileTest(t, func(x *reconcileTest) {
		x.order("a", "b")
		x.serve("b")
		x.wantRenewed(time.Minute, "b")
		x.resign()
		x.serve("a")
		x.wantRenewed(time.Minute, "b")
		x.lead()
		x.wantRenewed(soon, "a")
	})
}

func TestRestoredStateIsReconciled(t *testing.T) {
	t.Parallel()
	runReconcileTest(t, func(x *reconcileTest) {
		x.order("a", "b")
		x.serve("b")
		x.backup = x.State()
		x.wantRenewed(time.Minute, "b")
		x.do(&fsmpb.Command{Op: &fsmpb.Command_RestoreState{RestoreState: &fsmpb.RestoreState{Sha256: []byte("sum"), Epoch: "e2"}}})
		x.wantRenewed(soon, "b")
	})
}

func TestReleaseIsRepeated(t *testing.T) {
	t.Parallel()
	runReconcileTest(t, func(x *reconcileTest) {
		x.order("a", "b")
		x.serve("a", "b")
		x.wantRenewed(time.Minute, "a", "b")
		x.intercept(func() error { return errors.New("no quorum") })
		x.serve("b")
		x.wantRenewed(soon, "a", "b")
		x.wantRenewed(reconcileRetry, "b")

		// Apply skips the release, and the next pass sees no difference in the fleet's secrets.
		x.intercept(func() error {
			x.serve("b")
			time.AfterFunc(reconcileRest/2, func() { x.serve() })
			return nil
		})
		x.serve()
		x.wantRenewed(soon)
	})
}

func TestPassExaminesOnlyWhatHasChanged(t *testing.T) {
	t.Parallel()
	runReconcileTest(t, func(x *reconcileTest) {
		x.resign()
		x.order("a", "b", "c")
		x.serve("a", "b", "c")
		x.reconciler.pass(x.t.Context())
		x.serve("a", "c")
		x.reconciler.collect()
		if _, ok := x.reconciler.pending[certificate{"default", "b"}]; !ok || len(x.reconciler.pending) != 1 {
			t.Errorf("the pass examines %v", x.reconciler.pending)
		}
	})
}
