package certificates

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/outbound"
	"github.com/org/envoy-control-plane/internal/renewal"
	"github.com/org/envoy-control-plane/internal/wait"
)

const (
	// maxPause is the longest time between two passes over all certificates.
	maxPause = time.Hour
	// restPerCertificate is the least time between two passes, for each certificate and up to
	// maxRest. It limits their share of a core to a few percent while users add many certificates.
	restPerCertificate = 100 * time.Microsecond
	maxRest            = time.Second
	// maxReports is the number of obstacles that one pass records. Each is a write, which delays the
	// orders that could start.
	maxReports = 32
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

	reconciler *reconciler

	// wake asks for a pass, and freed reports that an attempt has ended. Both have capacity 1.
	wake, freed chan struct{}
	// cloudflareTransport carries the requests to Cloudflare. Tests replace it.
	cloudflareTransport http.RoundTripper

	// lanes has the tasks that the last pass found and that have not started. examined is the number
	// of certificates in that pass. Only the goroutine of Run uses them.
	lanes    [][]task
	examined int

	mu      sync.Mutex
	running map[certificate]attempt
	ended   []certificate             // attempts after which the next one is not scheduled yet
	askAt   map[certificate]time.Time // when to request renewal information; absent means now
	// accounts has what the attempts of each issuer share.
	accounts map[accountID]*sharedAccount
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
	task

	started time.Time
	cancel  context.CancelCauseFunc
}

// New makes a Renewer.
func New(o Options) *Renewer {
	if o.Now == nil {
		o.Now = time.Now
	}
	return &Renewer{
		Options: o, reconciler: newReconciler(o), wake: make(chan struct{}, 1), freed: make(chan struct{}, 1),
		running: map[certificate]attempt{}, askAt: map[certificate]time.Time{},
		accounts: map[accountID]*sharedAccount{}, cloudflareTransport: newCloudflareTransport(),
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
		working.Go(func() { r.reconciler.run(ctx) })
		for ctx.Err() == nil {
			r.awaitPass(ctx, r.pass(ctx, &working), &working)
		}
		return nil
	})
}

// awaitPass returns when the next pass is due, which is after pause at the latest. Meanwhile, it
// replaces each attempt that ends with a waiting one. That needs no pass, so the cost of an order does
// not depend on the number of certificates.
func (r *Renewer) awaitPass(ctx context.Context, pause time.Duration, working *sync.WaitGroup) {
	earliest := time.Now().Add(min(time.Duration(r.examined)*restPerCertificate, maxRest))
	next := time.Now().Add(pause)
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.wake:
			next = earliest
		case <-r.freed:
			if at := time.Now().Add(r.pauseAfterEnded()); at.Before(next) {
				next = at
			}
			r.dispatch(ctx, working)
		case <-time.After(max(time.Until(next), time.Until(earliest))):
			return
		}
	}
}

// pauseAfterEnded returns the time until a certificate whose attempt has ended needs work again.
func (r *Renewer) pauseAfterEnded() time.Duration {
	r.mu.Lock()
	ended := r.ended
	r.ended = nil
	r.mu.Unlock()
	st, now, pause := r.Cluster.State(), r.Now(), maxPause
	for _, key := range ended {
		c, ok := st.Certificate(key.tenant, key.name)
		if !ok {
			continue
		}
		if inputsOf(st, c).isPostdated(st, now) {
			return 0
		}
		pause = min(pause, renewal.NextOrder(st, c).Sub(now), r.nextQuestion(st, c).Sub(now))
	}
	return max(pause, 0)
}

// Applied implements cluster.Observer. It never blocks.
func (r *Renewer) Applied(st *fsm.State, events []*fsmpb.Event) {
	r.reconciler.observe(st, events)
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

func (r *Renewer) wakeUp() { notify(r.wake) }

func notify(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default: // a notification is pending
	}
}

// pass cancels stale attempts and starts those that are due. It returns the time until the next
// pass.
func (r *Renewer) pass(ctx context.Context, working *sync.WaitGroup) time.Duration {
	st := r.Cluster.State()
	r.mu.Lock()
	r.forgetAccounts(st)
	for _, a := range r.running {
		if !a.isCurrent(st) {
			a.cancel(errStale)
		}
	}
	r.mu.Unlock()
	if st.ReadOnly() != nil {
		r.lanes = nil
		return maxPause // an order could not be recorded, and would only use up the CA's rate limit
	}
	due, pause := r.due(ctx, st)
	r.lanes = lanesOf(st, due, r.Now())
	r.dispatch(ctx, working)
	if len(r.lanes) > 0 {
		// Attempts become slow, and the proxies that would answer a challenge may disconnect.
		return min(pause, slowAfter)
	}
	return pause
}

// due returns the certificates that need work now, and the time until the next one does.
func (r *Renewer) due(ctx context.Context, st *fsm.State) (due []inputs, pause time.Duration) {
	now, pause := r.Now(), maxPause
	reports := 0
	r.examined = 0
	for t := range st.Tenants("") {
		routes := sync.OnceValue(func() *gate { return newGate(r.Cluster, st, t.GetName()) })
		for c := range st.Certificates(t.GetName(), "") {
			r.examined++
			in, order, ask := inputsOf(st, c), renewal.NextOrder(st, c), r.nextQuestion(st, c)
			switch {
			case r.isRunning(c): // its end schedules the next attempt
			case in.isPostdated(st, now):
				due = append(due, in)
			case now.Before(order) && now.Before(ask):
				pause = min(pause, order.Sub(now), ask.Sub(now))
			case r.heldFor(in) > 0:
				pause = min(pause, r.heldFor(in))
			case now.Before(order) || in.issuer.GetSpec().GetDns() != nil || in.reusable || in.isLocal():
				due = append(due, in)
			default:
				o := routes().check(ctx, c, now)
				if o == nil {
					due = append(due, in)
					continue
				}
				pause = min(pause, o.poll(now))
				if reports == maxReports {
					pause = min(pause, minRoutePoll)
				} else if r.reportObstacle(ctx, in, o, now) {
					reports++
				}
			}
		}
	}
	return due, pause
}

// reportObstacle records why an order waits, unless the wait is still an ordinary part of a change.
// It reports whether it has written anything.
func (r *Renewer) reportObstacle(ctx context.Context, in inputs, o *obstacle, now time.Time) bool {
	recorded := in.of.GetProgress().GetDetail()
	ordinary := o.transient && o.isRecent(now) && recorded == ""
	if ordinary || recorded == o.detail {
		return false
	}
	progress := progressOf(in.of)
	progress.Detail, progress.Reason = o.detail, fsmpb.CertificateProgress_NO_CHALLENGE_ROUTE
	return r.record(ctx, in, &fsmpb.RecordCertificate{Progress: progress}) == nil // an error is logged
}

func (r *Renewer) isRunning(c *fsmpb.ManagedCertificate) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	_, ok := r.running[keyOf(c)]
	return ok
}

// start starts an attempt.
func (r *Renewer) start(ctx context.Context, t task, working *sync.WaitGroup) {
	ctx, cancel := context.WithCancelCause(ctx)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.running[keyOf(t.of)] = attempt{t, time.Now(), cancel}
	working.Go(func() {
		defer cancel(nil)
		if err := r.work(ctx, t.inputs); err != nil && !errors.Is(err, errStale) {
			wait.Sleep(ctx, pauseAfter(1)) // the backoff could not be recorded
		}
		r.mu.Lock()
		delete(r.running, keyOf(t.of))
		r.ended = append(r.ended, keyOf(t.of))
		r.mu.Unlock()
		notify(r.freed)
	})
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
	done, err := r.Cluster.Propose(ctx, &fsmpb.Command{By: fsm.ByCertificates, Op: &fsmpb.Command_RecordCertificate{RecordCertificate: c}})
	if err == nil {
		err = fsm.ResultError(done)
	}
	if err != nil && ctx.Err() == nil {
		r.Log.Warn("cannot record the status of a certificate", "tenant", c.Tenant, "certificate", c.Name, "error", err)
	}
	if done.GetUnchanged() {
		return errStale
	}
	return err
}
