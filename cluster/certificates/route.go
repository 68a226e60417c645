package certificates

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/gateway/generated"
)

const (
	// askFor is how long nodes may take to report the state of their proxies.
	askFor = 2 * time.Second
	// settle is how long documents may take to follow their certificate, and how long an ordinary
	// rollout goes unreported. Every report is also a certificate_failed event.
	settle = 10 * time.Second
	// minRoutePoll and maxRoutePoll limit the polling interval while an order waits for its challenge
	// route. No event reports that all proxies have a revision.
	minRoutePoll = 100 * time.Millisecond
	maxRoutePoll = 3 * time.Second
)

// Statuses of a certificate whose challenges no fleet would answer.
const (
	// noRoute keeps its released wording, because programs may match on it.
	noRoute   = "no fleet has proxies with the route that answers the authority: ecpctl certificates route --fleet FLEET --apply"
	noGateway = "no proxy has the HTTP-01 challenge route; use the certificate in a Gateway that has an HTTP listener, " +
		"or for raw listeners run: ecpctl certificates route --fleet FLEET --apply"
)

// obstacle is the reason why an order must wait.
type obstacle struct {
	detail string
	// since is when the certificate or its fleet last changed.
	since time.Time
	// transient is true if the obstacle normally clears without anyone's help.
	transient bool
}

// isRecent reports whether the change behind the obstacle may still be taking effect.
func (o *obstacle) isRecent(now time.Time) bool { return now.Sub(o.since).Abs() < settle }

// poll returns when to check again: soon after a change, and less often as time passes.
func (o *obstacle) poll(now time.Time) time.Duration {
	return min(max(now.Sub(o.since).Abs()/4, minRoutePoll), maxRoutePoll)
}

// gate holds back a tenant's HTTP-01 orders until proxies would answer their challenges, because
// CAs allow few failed validations. It caches what it learns, so it serves only one pass.
type gate struct {
	cluster    Cluster
	st         *fsm.State
	thumbprint string
	// generated has, by secret, the fleets whose documents use it and have a plain HTTP listener.
	generated map[string][]*fsmpb.Fleet
	// referenced has the secrets that listeners use. The value is true if a raw listener does.
	referenced   map[string]bool
	hasDocuments bool
	// raw has the fleets in which all proxies should have a raw challenge route.
	raw []*fsmpb.Fleet
	// lastPut is when a user last put one of the tenant's certificates.
	lastPut int64

	// answered has the names for which a revision has a generated route with the current thumbprint.
	answered map[*fsm.Revision]map[string]bool
	counts   map[fleetRevision]headcount
}

type fleetRevision struct {
	fleet    string
	revision uint64
}

func newGate(cluster Cluster, st *fsm.State, tenant string) *gate {
	account, _ := st.Account(tenant)
	g := &gate{
		cluster: cluster, st: st, thumbprint: account.GetThumbprint(),
		generated: map[string][]*fsmpb.Fleet{}, referenced: map[string]bool{},
		answered: map[*fsm.Revision]map[string]bool{}, counts: map[fleetRevision]headcount{},
	}
	for c := range st.Certificates(tenant, "") {
		g.lastPut = max(g.lastPut, c.GetAt())
	}
	for f := range st.Fleets(tenant, "") {
		if g.thumbprint != "" && hasRawRoute(g.spread(f), g.thumbprint) {
			g.raw = append(g.raw, f)
		}
		if newest, ok := st.Revision(tenant, f.GetName(), 0); ok {
			g.addListeners(f, newest)
		}
	}
	return g
}

// addListeners records which secrets the listeners in a fleet's newest revision use.
func (g *gate) addListeners(f *fsmpb.Fleet, newest *fsm.Revision) {
	g.hasDocuments = g.hasDocuments || newest.HasDocuments()
	plain := hasPlainListener(newest)
	for listener := range newest.Resources(fsm.TypeListener) {
		raw := !newest.IsGenerated(listener.GetName())
		for _, ref := range listener.GetReferences() {
			if ref.GetKind() != fsmpb.Reference_SECRET {
				continue
			}
			secret := ref.GetName()
			g.referenced[secret] = g.referenced[secret] || raw
			if !raw && plain && !slices.Contains(g.generated[secret], f) {
				g.generated[secret] = append(g.generated[secret], f)
			}
		}
	}
}

// check returns why a certificate must not be ordered yet, or nil.
//
// A generated route answers only for certain names, so each order waits for its own. We do not know
// which names a raw route answers for, so any raw route admits the orders that do not depend on
// documents.
func (g *gate) check(ctx context.Context, c *fsmpb.ManagedCertificate, now time.Time) *obstacle {
	var first *obstacle
	for _, f := range g.generated[c.GetName()] {
		o := g.checkGenerated(ctx, c, f)
		if o == nil {
			return nil
		}
		if first == nil || o.transient {
			first = o
		}
	}
	usedRaw, used := g.referenced[c.GetName()]
	if first != nil && !usedRaw {
		return first
	}
	if first == nil {
		first = &obstacle{detail: noRoute, since: time.Unix(0, c.GetAt())}
		if g.hasDocuments {
			first.detail = noGateway
		}
	}
	// Documents can reference a certificate only after it has been put. "ecpctl expose" names its
	// certificate after the hostname, and may be about to write the tenant's first documents.
	expectsDocuments := !used && (g.hasDocuments || slices.Contains(c.GetSpec().GetNames(), c.GetName()))
	if expectsDocuments && first.isRecent(now) {
		first.transient = true
		return first
	}
	if slices.ContainsFunc(g.raw, func(f *fsmpb.Fleet) bool { return g.proxies(ctx, f, f.GetRevision()).mostlySynced() }) {
		return nil
	}
	if expectsDocuments {
		// "ecpctl sites apply" writes its documents only after the last of its certificates.
		first.since, first.transient = time.Unix(0, g.lastPut), true
	}
	return first
}

// checkGenerated returns why a fleet's generated routes would not answer a certificate's
// challenges, or nil.
func (g *gate) checkGenerated(ctx context.Context, c *fsmpb.ManagedCertificate, f *fsmpb.Fleet) *obstacle {
	newest, _ := g.st.Revision(f.GetTenant(), f.GetName(), 0)
	spread := f.GetProof().GetSpread()
	o := &obstacle{since: time.Unix(0, max(c.GetAt(), newest.Info.GetAt()))}
	switch missing := g.unanswered(newest, c); {
	case missing != "":
		o.detail = fmt.Sprintf("fleet %s has no current HTTP-01 challenge route for %s; "+
			"run: ecpctl certificates route --fleet %[1]s --apply", f.GetName(), missing)
	case g.proxies(ctx, f, spread).connected == 0:
		o.detail = fmt.Sprintf("waiting for a proxy of fleet %s to connect and answer the HTTP-01 challenge", f.GetName())
	case g.unanswered(g.spread(f), c) != "" || !g.proxies(ctx, f, spread).mostlySynced():
		o.detail, o.transient = fmt.Sprintf("waiting for the HTTP-01 challenge route to reach the proxies; "+
			"see: ecpctl proxies --fleet %s", f.GetName()), true
	default:
		return nil
	}
	return o
}

// unanswered returns a name of the certificate for which a revision has no generated route with the
// current thumbprint, or "" if it has them all.
func (g *gate) unanswered(rev *fsm.Revision, c *fsmpb.ManagedCertificate) string {
	if g.answered[rev] == nil {
		g.answered[rev] = answeredNames(rev, g.thumbprint)
	}
	for _, name := range c.GetSpec().GetNames() {
		if !g.answered[rev][name] {
			return name
		}
	}
	return ""
}

// answeredNames returns the names for which a revision has a generated route with a thumbprint. rev
// may be nil.
func answeredNames(rev *fsm.Revision, thumbprint string) map[string]bool {
	names := map[string]bool{}
	for res := range rev.Resources(fsm.TypeTranslationInputs) {
		inputs := new(fsmpb.TranslationInputs)
		if proto.Unmarshal(res.GetBody(), inputs) != nil || inputs.GetThumbprint() != thumbprint {
			continue
		}
		for _, challenge := range inputs.GetChallenges() {
			for _, name := range challenge.GetNames() {
				names[name] = true
			}
		}
	}
	return names
}

// spread returns the newest revision that has reached all proxies of a fleet, or nil.
func (g *gate) spread(f *fsmpb.Fleet) *fsm.Revision {
	n := f.GetProof().GetSpread()
	if n == 0 {
		return nil
	}
	rev, _ := g.st.Revision(f.GetTenant(), f.GetName(), n)
	return rev
}

// proxies counts the connected proxies of a fleet, and those that run a revision's challenge route.
func (g *gate) proxies(ctx context.Context, f *fsmpb.Fleet, revision uint64) headcount {
	key := fleetRevision{f.GetName(), revision}
	n, ok := g.counts[key]
	if ok {
		return n
	}
	ctx, cancel := context.WithTimeout(ctx, askFor)
	defer cancel()
	answers, _ := g.cluster.Gather(ctx, &fsmpb.Query{Query: &fsmpb.Query_Fleet{Fleet: &fsmpb.FleetQuery{
		Tenant: f.GetTenant(), Fleet: f.GetName(), Revision: revision, MinIndex: g.st.Index(),
	}}})
	rev, _ := g.st.Revision(f.GetTenant(), f.GetName(), revision)
	path := challengePathOf(rev, g.thumbprint)
	for _, a := range answers {
		for _, p := range a.GetFleet().GetProxies() {
			n.connected++
			row, _ := g.st.Proxy(f.GetTenant(), p.GetProxy())
			if path.isServedBy(p, row.GetRejections(), revision) {
				n.synced++
			}
		}
	}
	g.counts[key] = n
	return n
}

type headcount struct{ connected, synced int }

// mostlySynced reports whether most proxies have the revision. A few that are behind must not
// prevent renewals.
func (n headcount) mostlySynced() bool { return 2*n.synced > n.connected }

// hasPlainListener reports whether a revision's documents serve HTTP without TLS.
func hasPlainListener(rev *fsm.Revision) bool {
	for res := range rev.Resources(fsm.TypeRoute) {
		if rev.IsGenerated(res.GetName()) && generated.IsPlainRoutes(res.GetName()) {
			return true
		}
	}
	return false
}

// hasRawRoute reports whether a raw resource contains the thumbprint. rev may be nil.
func hasRawRoute(rev *fsm.Revision, thumbprint string) bool {
	for _, url := range []string{fsm.TypeRoute, fsm.TypeListener, fsm.TypeVirtualHost} {
		for res := range rev.Resources(url) {
			if !rev.IsGenerated(res.GetName()) && bytes.Contains(res.GetBody(), []byte(thumbprint)) {
				return true
			}
		}
	}
	return false
}
