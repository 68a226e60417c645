package certificates

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net/http"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/cluster/outbound"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/wait"
)

const (
	// maxOrders is the number of attempts that run at once, not counting slow ones.
	maxOrders = 4
	// slowAfter is when an attempt counts as slow. It is then waiting for DNS or for the CA, and
	// must not delay other certificates.
	slowAfter = 2 * time.Second
	// maxRunning and maxRunningPerTenant limit all attempts, including slow ones.
	maxRunning          = 256
	maxRunningPerTenant = 64
	// maxPause is the longest time between two passes over all certificates.
	maxPause = time.Hour
)

// Cluster is the part of cluster.Node that a Renewer uses.
type Cluster interface {
	WhileLeading(ctx context.Context, do func(ctx context.Context, term uint64) error) error
	State() *fsm.State
	Gather(ctx context.Context, q *fsmpb.Query) (answers []*fsmpb.Answer, failed map[string]error)
	Propose(ctx context.Context, c *fsmpb.Command) (*fsmpb.Result, error)
}

// Keys seals private keys for the log.
type Keys interface {
	Seal(tenant, name string, plain []byte) (sealed []byte, keyID string)
	Open(tenant, name, keyID string, sealed []byte) ([]byte, error)
}

// Options configure a Renewer.
type Options struct {
	Cluster Cluster
	Keys    Keys // nil: this node has none, and orders nothing
	// Secret returns the command that stores a certificate and its key, both in PEM.
	Secret func(ctx context.Context, tenant, name string, chain, key []byte) (*fsmpb.PutSecret, error)
	// Directories are those of the authorities that may be asked.
	Directories []string
	// Guard says where the DNS servers of tenants may be.
	Guard *outbound.Guard
	// Now is the time; nil: that of the clock.
	Now func() time.Time
	Log *slog.Logger
}

// Renewer orders certificates, and renews them.
type Renewer struct {
	Options

	wake chan struct{} // capacity 1
	// cloudflareTransport carries the requests to Cloudflare. Tests replace it.
	cloudflareTransport http.RoundTripper

	mu      sync.Mutex
	running map[certificate]attempt
	askAt   map[certificate]time.Time // when to request renewal information; absent means now
}

type certificate struct{ tenant, name string }

func keyOf(c *fsmpb.ManagedCertificate) certificate { return certificate{c.GetTenant(), c.GetName()} }

// inputs are the rows that an attempt works from.
type inputs struct {
	of     *fsmpb.ManagedCertificate
	issuer *fsmpb.Issuer
	key    *fsmpb.Account
	// reusable is the result of mayReuse.
	reusable bool
}

func inputsOf(st *fsm.State, c *fsmpb.ManagedCertificate) inputs {
	issuer, _ := st.Issuer(c.GetTenant(), c.GetSpec().GetIssuer())
	key, _ := st.Account(c.GetTenant())
	return inputs{c, issuer, key, mayReuse(st, c)}
}

// isCurrent reports whether no user has changed or deleted any of the inputs.
func (in inputs) isCurrent(st *fsm.State) bool {
	c, ok := st.Certificate(in.of.Tenant, in.of.Name)
	now := inputsOf(st, c)
	return ok && c.Index == in.of.Index && now.issuer.GetIndex() == in.issuer.GetIndex() && now.key.GetIndex() == in.key.GetIndex()
}

// attempt is a running call of work.
type attempt struct {
	inputs

	started time.Time
	cancel  context.CancelCauseFunc
}

// New makes a Renewer.
func New(o Options) *Renewer {
	if o.Now == nil {
		o.Now = time.Now
	}
	return &Renewer{
		Options: o, wake: make(chan struct{}, 1), running: map[certificate]attempt{}, askAt: map[certificate]time.Time{},
		cloudflareTransport: newCloudflareTransport(),
	}
}

// Run renews certificates whenever the node leads, until ctx ends.
func (r *Renewer) Run(ctx context.Context) error {
	if r.Keys == nil {
		<-ctx.Done()
		return nil
	}
	return r.Cluster.WhileLeading(ctx, func(ctx context.Context, _ uint64) error {
		r.mu.Lock()
		clear(r.askAt)
		r.mu.Unlock()
		var working sync.WaitGroup
		defer working.Wait()
		for {
			pause := time.NewTimer(r.pass(ctx, &working))
			select {
			case <-ctx.Done():
				pause.Stop()
				return nil
			case <-r.wake:
				pause.Stop()
			case <-pause.C:
			}
		}
	})
}

// Applied implements cluster.Observer. It never blocks.
func (r *Renewer) Applied(_ *fsm.State, events []*fsmpb.Event) {
	if events == nil {
		r.wakeUp()
	}
	for _, e := range events {
		switch e.GetData().(type) {
		case *fsmpb.Event_StateRestored:
			r.mu.Lock()
			clear(r.askAt)
			r.mu.Unlock()
			r.wakeUp()
			return
		case *fsmpb.Event_CertificatePut, *fsmpb.Event_CertificateDeleted, *fsmpb.Event_IssuerPut, *fsmpb.Event_AccountPut,
			*fsmpb.Event_SecretDeleted, *fsmpb.Event_ReadOnlySet, *fsmpb.Event_TimeRewound:
			r.wakeUp()
		}
	}
}

func (r *Renewer) wakeUp() {
	select {
	case r.wake <- struct{}{}:
	default: // it will look anyway
	}
}

// pass cancels stale attempts and starts those that are due. It returns the time until the next
// pass.
func (r *Renewer) pass(ctx context.Context, working *sync.WaitGroup) time.Duration {
	st := r.Cluster.State()
	r.mu.Lock()
	for _, a := range r.running {
		if !a.isCurrent(st) {
			a.cancel(errStale)
		}
	}
	r.mu.Unlock()
	if st.ReadOnly() != nil {
		return maxPause // an order could not be recorded, and would only use up the CA's rate limit
	}
	due, pause := r.due(ctx, st)
	slices.SortStableFunc(due, func(a, b inputs) int {
		return cmp.Compare(a.of.GetProgress().GetFailures(), b.of.GetProgress().GetFailures())
	})
	for _, in := range due {
		if !r.start(ctx, in, working) {
			pause = min(pause, slowAfter)
		}
	}
	return pause
}

// due returns the certificates that need work now, and the time until the next one does.
func (r *Renewer) due(ctx context.Context, st *fsm.State) (due []inputs, pause time.Duration) {
	now, pause := r.Now(), maxPause
	for t := range st.Tenants("") {
		routes := sync.OnceValue(func() *gate { return newGate(r.Cluster, st, t.GetName()) })
		for c := range st.Certificates(t.GetName(), "") {
			in, order, question := inputsOf(st, c), nextOrder(st, c), r.nextQuestion(st, c)
			switch {
			case r.isRunning(c): // its end triggers another pass
			case in.isPostdated(st, now):
				due = append(due, in)
			case now.Before(order) && now.Before(question):
				pause = min(pause, order.Sub(now), question.Sub(now))
			case now.Before(order) || in.issuer.GetSpec().GetDns() != nil || in.reusable || in.isLocal():
				due = append(due, in)
			default:
				if o := routes().check(ctx, c, now); o != nil {
					r.reportObstacle(ctx, in, o, now)
					pause = min(pause, o.poll(now))
				} else {
					due = append(due, in)
				}
			}
		}
	}
	return due, pause
}

// reportObstacle records why an order waits, unless the wait is still an ordinary part of a change.
func (r *Renewer) reportObstacle(ctx context.Context, in inputs, o *obstacle, now time.Time) {
	progress := progressOf(in.of)
	if o.transient && o.isRecent(now) && progress.Detail == "" {
		return
	}
	progress.Detail = o.detail
	_ = r.record(ctx, in, &fsmpb.RecordCertificate{Progress: progress}) // it is logged
}

func (r *Renewer) isRunning(c *fsmpb.ManagedCertificate) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	_, ok := r.running[keyOf(c)]
	return ok
}

// start starts an attempt if the limits allow it, and reports whether it did.
func (r *Renewer) start(ctx context.Context, in inputs, working *sync.WaitGroup) bool {
	if c, _ := r.Cluster.State().Certificate(in.of.Tenant, in.of.Name); c != in.of {
		r.wakeUp() // an attempt may have ended since the pass read the state
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	recent, ofTenant := 0, 0
	for key, a := range r.running {
		if time.Since(a.started) < slowAfter {
			recent++
		}
		if key.tenant == in.of.Tenant {
			ofTenant++
		}
	}
	if recent >= maxOrders || ofTenant >= maxRunningPerTenant || len(r.running) >= maxRunning {
		return false
	}
	ctx, cancel := context.WithCancelCause(ctx)
	r.running[keyOf(in.of)] = attempt{in, time.Now(), cancel}
	working.Go(func() {
		defer cancel(nil)
		if err := r.work(ctx, in); err != nil && !errors.Is(err, errStale) {
			wait.Sleep(ctx, pauseAfter(1)) // the backoff could not be recorded
		}
		r.mu.Lock()
		delete(r.running, keyOf(in.of))
		r.mu.Unlock()
		r.wakeUp()
	})
	return true
}

// progressOf returns a copy of a certificate's progress. It is never nil.
func progressOf(c *fsmpb.ManagedCertificate) *fsmpb.CertificateProgress {
	if c.GetProgress() == nil {
		return &fsmpb.CertificateProgress{}
	}
	return proto.CloneOf(c.Progress)
}

// errStale means that the result of an attempt is no longer wanted.
var errStale = errors.New("the certificate was changed or deleted while it was being ordered")

// record completes and proposes a command that stores an attempt's progress, unless it would change
// nothing.
func (r *Renewer) record(ctx context.Context, in inputs, c *fsmpb.RecordCertificate) error {
	if c.Secret == nil && proto.Equal(c.Progress, in.of.GetProgress()) {
		return nil
	}
	c = proto.CloneOf(c)
	c.Tenant, c.Name, c.Index, c.IssuerIndex = in.of.Tenant, in.of.Name, in.of.Index, in.issuer.GetIndex()
	done, err := r.propose(ctx, &fsmpb.Command{By: fsm.ByCertificates, Op: &fsmpb.Command_RecordCertificate{RecordCertificate: c}})
	if err != nil && ctx.Err() == nil {
		r.Log.Warn("cannot record the status of a certificate", "tenant", c.Tenant, "certificate", c.Name, "error", err)
	}
	if done.GetUnchanged() {
		return errStale
	}
	return err
}

// propose is like Cluster.Propose, but also returns an error if the command was rejected.
func (r *Renewer) propose(ctx context.Context, c *fsmpb.Command) (*fsmpb.Result, error) {
	result, err := r.Cluster.Propose(ctx, c)
	if err != nil {
		return nil, err
	}
	return result, fsm.ResultError(result)
}
