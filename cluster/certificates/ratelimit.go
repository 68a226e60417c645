package certificates

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/mholt/acmez/v3/acme"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/renewal"
)

// CAs limit the registrations and orders of an account. The certificates of one issuer therefore share
// a cached account, and one pause for their first orders. Both are in the leader's memory only.

const (
	// accountLifetime is how long an account is cached.
	accountLifetime = time.Hour
	// maxSharedPause is the window of Let's Encrypt's limit on orders. A longer Retry-After probably
	// concerns only the refused names.
	maxSharedPause = 3 * time.Hour
	// renewalHeadStart is how long first orders wait after a refused renewal is due again.
	renewalHeadStart = 30 * time.Second
)

// accountID identifies an account by the rows that define it, so that any change of them starts afresh.
type accountID struct {
	issuer *fsmpb.Issuer
	key    *fsmpb.Account
}

// sharedAccount is what the attempts of one issuer know about their account.
type sharedAccount struct {
	// turn has capacity 1. It is held during a registration and, once the CA has refused an order, during
	// each first order. One refusal thus stops all the others.
	turn       chan struct{}
	registered atomic.Pointer[registration]
	pause      atomic.Pointer[pausedError]
	// backoffs counts the pauses without Retry-After since the CA last accepted a first order.
	backoffs atomic.Uint32
}

type registration struct {
	account acme.Account
	at      time.Time
}

// pausedError is a CA's refusal that applies to all first orders of an account.
type pausedError struct {
	detail string
	until  time.Time
}

func (e *pausedError) Error() string { return e.detail }

func (r *Renewer) sharedBy(in inputs) *sharedAccount {
	r.mu.Lock()
	defer r.mu.Unlock()
	id := accountID{in.issuer, in.key}
	if r.accounts[id] == nil {
		r.accounts[id] = &sharedAccount{turn: make(chan struct{}, 1)}
	}
	return r.accounts[id]
}

// forgetAccounts drops the accounts whose issuer or key has changed; r.mu is held.
func (r *Renewer) forgetAccounts(st *fsm.State) {
	for id := range r.accounts {
		issuer, _ := st.Issuer(id.issuer.GetTenant(), id.issuer.GetName())
		key, _ := st.Account(id.issuer.GetTenant())
		if id != (accountID{issuer, key}) {
			delete(r.accounts, id)
		}
	}
}

// isRenewal reports whether the certificate has been issued before.
func (in inputs) isRenewal() bool { return in.of.GetProgress().GetVersion() != "" }

// pauseOf returns the pause that keeps a certificate from being ordered now, or nil.
func (r *Renewer) pauseOf(in inputs) *pausedError {
	progress := in.of.GetProgress()
	requested := progress.GetFailures() > 0 && progress.GetNext() == 0
	if in.isRenewal() || requested || progress.GetOrder() != "" {
		return nil
	}
	if p := r.sharedBy(in).pause.Load(); p != nil && r.Now().Before(p.until) {
		return p
	}
	return nil
}

// heldFor returns how long a certificate needs no attempt because of a pause. Its first attempt always
// runs, to record why it waits.
func (r *Renewer) heldFor(in inputs) time.Duration {
	if in.of.GetProgress().GetFailures() == 0 {
		return 0
	}
	if p := r.pauseOf(in); p != nil {
		return p.until.Sub(r.Now())
	}
	return 0
}

// useAccount sets j.account, and registers it unless it is cached.
func (j *job) useAccount(ctx context.Context) error {
	if p := j.pauseOf(j.inputs); p != nil {
		return p
	}
	if err := j.client.ping(ctx); err != nil {
		return err
	}
	if j.loadAccount() {
		return nil
	}
	return j.limited(ctx, true, func() (err error) {
		if j.loadAccount() {
			return nil
		}
		if j.account, err = j.login(ctx, j.client, j.issuer, j.key); err == nil {
			j.shared.registered.Store(&registration{j.account, j.Now()})
		}
		return err
	})
}

func (j *job) loadAccount() bool {
	cached := j.shared.registered.Load()
	if cached == nil || j.Now().Sub(cached.at) > accountLifetime {
		return false
	}
	j.account = cached.account
	return true
}

// newOrder sends an order to the CA, unless the account is paused.
func (j *job) newOrder(ctx context.Context, order acme.Order) (placed acme.Order, _ error) {
	oneAtATime := j.shared.pause.Load() != nil && !j.isRenewal()
	err := j.limited(ctx, oneAtATime, func() (err error) {
		placed, err = j.client.NewOrder(ctx, j.account, order)
		return err
	})
	if err == nil && !j.isRenewal() {
		j.shared.backoffs.Store(0)
	}
	return placed, err
}

// limited makes a request that counts against the account's limits, and pauses the account if it exceeds one.
func (j *job) limited(ctx context.Context, oneAtATime bool, request func() error) error {
	if oneAtATime {
		select {
		case j.shared.turn <- struct{}{}:
			defer func() { <-j.shared.turn }()
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	if p := j.pauseOf(j.inputs); p != nil {
		return p
	}
	backoffs := j.shared.backoffs.Load() // read first, so that concurrent refusals count once
	err := request()
	if err == nil || !j.exceedsAccountLimit(err) {
		return err
	}
	length := min(j.client.retryAfter(), maxSharedPause)
	switch {
	case j.isRenewal():
		due := retryIn(j.progress.Failures+1, renewal.Leaf(j.secret()), length, j.Now())
		length = min(max(due, pauseAfter(1)), maxSharedPause) + renewalHeadStart
	case length == 0:
		j.shared.backoffs.Store(backoffs + 1)
		length = min(pauseAfter(backoffs+1), maxSharedPause)
	}
	j.shared.extendPause(&pausedError{detail: detailOf(err), until: j.Now().Add(length)})
	return err
}

func (a *sharedAccount) extendPause(p *pausedError) {
	for {
		old := a.pause.Load()
		if old != nil && old.until.After(p.until) {
			return
		}
		if a.pause.CompareAndSwap(old, p) {
			return
		}
	}
}

func (j *job) exceedsAccountLimit(err error) bool {
	p, _ := errors.AsType[acme.Problem](err)
	return (isRateLimit(p) || j.client.retryAfter() > 0) && !concernsNames(p, j.of.Spec.GetNames())
}

func isRateLimit(p acme.Problem) bool {
	return p.Status == http.StatusTooManyRequests || p.Type == acme.ProblemTypeRateLimited
}

// concernsNames reports whether a rate limit is one on an order's names. ACME has no field for the scope
// of a limit, so its text has to decide.
func concernsNames(p acme.Problem, names []string) bool {
	clues := []string{"certificates", "authorizations", "identifier", "domain"}
	for _, name := range names {
		labels := strings.Split(name, ".")
		clues = append(clues, strings.Join(labels[max(len(labels)-2, 0):], "."))
	}
	detail := strings.ToLower(p.Detail)
	return len(p.Subproblems) > 0 || slices.ContainsFunc(clues, func(clue string) bool { return strings.Contains(detail, clue) })
}

// isUnknownAccount reports whether an error may mean that the CA has lost the cached account.
func isUnknownAccount(err error) bool {
	p, _ := errors.AsType[acme.Problem](err)
	return p.Type == acme.ProblemTypeAccountDoesNotExist || p.Type == acme.ProblemTypeUnauthorized
}
