package certificates

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/mholt/acmez/v3/acme"

	"github.com/org/envoy-control-plane/internal/wait"
)

// The interval between polls of an authorization doubles from minPoll to maxPoll.
const (
	minPoll = 250 * time.Millisecond
	maxPoll = 5 * time.Second
)

// validationError means that the CA could not validate a name. The order is then useless.
type validationError struct {
	name, detail string
	// kind is the type of the CA's problem, or "" if it has given none.
	kind string
}

func challengeError(a acme.Authorization, p acme.Problem) error {
	return &validationError{name: a.IdentifierValue(), detail: detailOf(p), kind: p.Type}
}

func (e *validationError) Error() string { return e.name + ": " + e.detail }

// failureOf returns why an authorization has failed, or nil if it is valid or may still become so.
// The status alone does not tell: after a failed challenge, step-ca leaves the authorization
// pending until it expires, and often the challenge too.
func failureOf(a acme.Authorization) error {
	if a.Status == acme.StatusValid {
		return nil
	}
	for _, c := range a.Challenges {
		retrying := a.Status == acme.StatusPending && c.Status == acme.StatusProcessing
		if c.Error != nil && !retrying {
			return challengeError(a, *c.Error)
		}
	}
	if slices.ContainsFunc(a.Challenges, func(c acme.Challenge) bool { return c.Status == acme.StatusInvalid }) {
		return &validationError{name: a.IdentifierValue(), detail: "the challenge failed, and the CA gave no reason"}
	}
	if a.Status != acme.StatusPending {
		return &validationError{name: a.IdentifierValue(), detail: "the authorization is " + a.Status}
	}
	return nil
}

// validate solves the challenges of all pending authorizations. It publishes all DNS records
// first, so that they share one propagation delay.
func (j *job) validate(ctx context.Context, order acme.Order) error {
	authorizations, err := j.authorizationsOf(ctx, order)
	if err != nil {
		return err
	}
	kind := acme.ChallengeTypeHTTP01
	if j.zone != nil {
		kind = acme.ChallengeTypeDNS01
		remove, err := j.zone.publish(ctx, authorizations)
		defer func() { j.warnOfRecords(remove()) }()
		if err != nil {
			return err
		}
	}
	for _, a := range authorizations {
		if a.Status == acme.StatusValid {
			continue
		}
		challenge, ok := challengeOf(a, kind)
		if !ok {
			return fmt.Errorf("the CA does not allow %s to be validated with the %s challenge", a.IdentifierValue(), kind)
		}
		if a.Status == acme.StatusPending && challenge.Status == acme.StatusPending {
			initiate := func() (acme.Challenge, error) { return j.client.InitiateChallenge(ctx, j.account, challenge) }
			if _, err := repeatNotFound(ctx, initiate); err != nil {
				return err
			}
		}
		if err := j.await(ctx, a, kind); err != nil {
			return err
		}
	}
	return nil
}

// await polls an authorization until it is valid or has failed.
func (j *job) await(ctx context.Context, a acme.Authorization, kind string) error {
	for pause := minPoll; ctx.Err() == nil; pause = min(2*pause, maxPoll) {
		now, err := j.authorizationAt(ctx, a.Location)
		if ctx.Err() != nil {
			break
		}
		if err != nil {
			return err
		}
		a = now
		if err := failureOf(a); err != nil || a.Status == acme.StatusValid {
			return err
		}
		wait.Sleep(ctx, max(pause, j.client.transport.retryAfter))
	}
	if c, _ := challengeOf(a, kind); c.Error != nil { // the CA was still retrying
		return challengeError(a, *c.Error)
	}
	return fmt.Errorf("%s: the CA did not finish the validation within %v", a.IdentifierValue(), maxAttempt)
}

// authorizationsOf fetches the authorizations of an order.
func (j *job) authorizationsOf(ctx context.Context, order acme.Order) ([]acme.Authorization, error) {
	all := make([]acme.Authorization, len(order.Authorizations))
	for i, url := range order.Authorizations {
		var err error
		if all[i], err = j.authorizationAt(ctx, url); err != nil {
			return nil, err
		}
	}
	return all, nil
}

func (j *job) authorizationAt(ctx context.Context, url string) (acme.Authorization, error) {
	return repeatNotFound(ctx, func() (acme.Authorization, error) { return j.client.GetAuthorization(ctx, j.account, url) })
}

// clean removes the DNS records of a failed order, which a previous leader may have left behind.
func (j *job) clean(ctx context.Context, authorizations []acme.Authorization) {
	if j.zone == nil {
		return
	}
	for i := range authorizations {
		authorizations[i].Status = acme.StatusInvalid // so that publish writes nothing
	}
	remove, err := j.zone.publish(ctx, authorizations)
	j.warnOfRecords(errors.Join(err, remove()))
}

// warnOfRecords logs why records could not be removed.
func (j *job) warnOfRecords(err error) {
	if err != nil {
		j.Log.Warn("a DNS-01 challenge record may have been left behind", "tenant", j.of.Tenant, "certificate", j.of.Name, "error", err)
	}
}

// challengeOf returns an authorization's challenge of the given type.
func challengeOf(name acme.Authorization, kind string) (acme.Challenge, bool) {
	i := slices.IndexFunc(name.Challenges, func(c acme.Challenge) bool { return c.Type == kind })
	if i < 0 {
		return acme.Challenge{}, false
	}
	return name.Challenges[i], true
}
