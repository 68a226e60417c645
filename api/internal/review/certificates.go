package review

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/org/envoy-control-plane/api/internal/certguard"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/names"
	"github.com/org/envoy-control-plane/internal/revision/explain"
)

// lostCertificates finds, in each fleet, the first site that gets an unusable certificate in place of a
// valid one. No rollout would notice, because clients fail before they send a request.
//
// Apply cannot check this, since it decodes no listeners. So two concurrent writes can still do it.
func (r *Review) lostCertificates(ctx context.Context) ([]wire.FieldError, error) {
	fleets := r.users(fsmpb.Reference_SECRET, r.change.Certificates...)
	changesListeners := r.change.WritesTLS || r.intent.Kind == Rollback && r.from != r.to
	if i, listed := slices.BinarySearch(fleets, r.change.Fleet); changesListeners && !listed {
		fleets = slices.Insert(fleets, i, r.change.Fleet)
	}
	change := certguard.Change{
		Before: r.earlierSecrets(), After: r.after, Tenant: r.change.Tenant, Secrets: r.change.Certificates, Now: time.Now(),
	}
	var details []string
	// Only the caller's fleets can have a loss: Apply refuses a secret that others may use.
	for _, change.Fleet = range fleets {
		change.From, change.To = r.revisionsOf(change.Fleet)
		if change.IsHarmless() {
			continue
		}
		loss, err := r.firstLoss(ctx, change)
		if err != nil {
			return nil, err
		}
		if loss != nil {
			details = append(details, fmt.Sprintf("this replaces the valid certificate of site %s in fleet %s (secret %s): %s",
				loss.Site.Host, change.Fleet, strings.Join(loss.Site.Secrets, ", "), loss.Problem))
		}
	}
	return list(wire.CodeUnusableCertificate, details, "further fleets lose a valid certificate"), nil
}

// revisionsOf returns any fleet's revisions before and after the change. They may be nil.
func (r *Review) revisionsOf(fleet string) (from, to *fsm.Revision) {
	if fleet == r.change.Fleet {
		return r.from, r.to
	}
	from, _ = r.change.Before.Revision(r.change.Tenant, fleet, 0)
	to, _ = r.after.Revision(r.change.Tenant, fleet, 0)
	return from, to
}

func (r *Review) firstLoss(ctx context.Context, change certguard.Change) (*certguard.Loss, error) {
	sites, err := explain.Sites(ctx, r.deps.Explained(r.after, change.Fleet, change.To))
	if err != nil {
		return nil, err
	}
	oldSites := sync.OnceValues(func() (*explain.SiteList, error) { // most writes do not need them
		before := r.deps.Explained(r.change.Before, change.Fleet, change.From)
		cached, err := r.deps.Sites.Get(ctx, change.Tenant, change.Fleet, before)
		if err != nil {
			return nil, err
		}
		return cached.SiteList, nil
	})
	return change.FirstLoss(sites, oldSites, r.isAwaited)
}

// isAwaited reports whether another request, or ACME, is about to replace a secret.
func (r *Review) isAwaited(secret, host string) bool {
	if r.change.Fleet == "" || slices.Contains(r.change.Certificates, secret) {
		return false
	}
	ordered, _ := r.after.Certificate(r.change.Tenant, secret)
	return slices.Contains(r.change.Awaited, secret) || names.CertificateCovers(ordered.GetSpec().GetNames(), host)
}

func (r *Review) pendingCertificates(context.Context) ([]wire.FieldError, error) {
	return PendingCertificates(r.change.Placeholders...), nil
}

// PendingCertificates returns the findings for [Scope.Placeholders].
func PendingCertificates(hosts ...string) []wire.FieldError {
	var details []string
	for _, host := range hosts {
		details = append(details, fmt.Sprintf("clients will reject %s until its own certificate is issued, because a copy of "+
			"the previous certificate could reach a fleet that may not have its key", host))
	}
	return list(wire.CodeCertificatePending, details, "further names wait for their certificates")
}
