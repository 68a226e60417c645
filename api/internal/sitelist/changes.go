package sitelist

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/fsm/rolloutstate"
	"github.com/org/envoy-control-plane/internal/revision/explain"
	"github.com/org/envoy-control-plane/internal/revision/impact"
	"github.com/org/envoy-control-plane/internal/traffic"
	"github.com/org/envoy-control-plane/internal/traffic/sitecheck"
)

// maxChanges is the number of changes that the API shows for a site, and of the fleet's revisions that
// it searches for them. Older ones are left out, as are those from more than a day ago.
const maxChanges = 20

const maxChangeAge = 24 * time.Hour

// change is a change with the evidence for blaming it.
type change struct {
	wire.SiteHistoryEntry

	// undoes is set if it restored earlier content, and so is probably a repair.
	undoes bool
	// certificate is set if it may have changed the site's certificate.
	certificate bool
	// createsSite is set if all of the site's rules are new.
	createsSite bool
	// delivered is when it reached all proxies, or zero if it has not.
	delivered time.Time
}

// AddChanges adds a site's recent changes to out, which must have its health and rules. If the site or
// a rule is failing, it also names the last change that preceded the failure, unless the failing
// rules have worked with it.
func (l *Live) AddChanges(ctx context.Context, out *wire.Site, list *List, site *explain.Site, gather Gather) {
	revisions := l.revisions(ctx, list, site)
	changesOf := func(site *explain.Site) []change {
		all := slices.DeleteFunc(append(l.liveChanges(site), revisions...), func(c change) bool { return l.Now.Sub(c.At) > maxChangeAge })
		slices.SortStableFunc(all, func(a, b change) int { return b.At.Compare(a.At) })
		return all[:min(len(all), maxChanges)]
	}
	changes := changesOf(site)
	for _, c := range changes {
		out.Changes = append(out.Changes, c.SiteHistoryEntry)
	}
	// The backends of rules that work are not to blame.
	failing := *site
	failing.Clusters, failing.Statistics = nil, nil
	for _, r := range out.Rules {
		if r.Traffic.Health == wire.TrafficFailing {
			failing.Clusters = append(failing.Clusters, r.Clusters...)
			if r.Metrics != nil {
				failing.Statistics = append(failing.Statistics, traffic.RouteName(r.Metrics))
			}
		}
	}
	if failing.Clusters != nil {
		out.LastChange = l.blame(&failing, changesOf(&failing), gather)
	} else if out.Traffic.Health == wire.TrafficFailing {
		out.LastChange = l.blame(site, changes, gather)
	}
}

func (l *Live) blame(site *explain.Site, changes []change, gather Gather) *wire.SiteHistoryEntry {
	unusable := func(at time.Time) bool {
		problem, pending := site.CertificateProblem(l.State, l.Tenant, l.Fleet, at)
		return problem != "" && !pending
	}
	if unusable(l.Now) {
		i := slices.IndexFunc(changes, func(c change) bool { return c.certificate })
		if i < 0 || !unusable(changes[i].At) { // it has expired since, which no rollback repairs
			return nil
		}
		return &changes[i].SiteHistoryEntry
	}
	f := l.fault(site)
	if f.health != "" && !f.backend { // a missing secret has no history
		return nil
	}
	began, lastError := l.outage(site)
	if f.health == wire.TrafficFailing {
		began, lastError = l.Now, l.Now
	}
	isDown := outageOf(l.Judgement, site.Host) != nil || l.listenerFault(site).health != ""
	if isDown && lastError.IsZero() { // no request links the outage to a change
		return nil
	}
	lastWorked := l.lastWorked(site, gather)
	for _, c := range changes {
		switch {
		case c.certificate && c.Kind == wire.SiteChangeSecret:
		case c.undoes && c.At.After(lastError):
			return nil // the errors may all be from before this repair
		case !c.At.After(began) && !l.workedWith(c, site, lastWorked):
			return &c.SiteHistoryEntry
		}
	}
	return nil
}

// outage returns the latest time at which a site's current errors can have begun, and the earliest
// time at which the last of them can have happened.
func (l *Live) outage(site *explain.Site) (began, lastError time.Time) {
	t := l.trend(site, site.Statistics)
	began = l.Now
	if t.Latest.Errors > 0 {
		lastError = l.Now.Add(-2*l.Routes.Interval - time.Second)
	}
	for i, o := range t.Timeline {
		successes, errors := o.Net()
		if errors > 0 {
			lastError = cmp.Or(lastError, l.slotStart(i).Add(-l.Routes.Interval))
		}
		if successes > 0 {
			break
		}
		if errors > 0 {
			began = l.slotStart(i - 1)
		}
	}
	return began, lastError
}

func (l *Live) revisions(ctx context.Context, list *List, site *explain.Site) (out []change) {
	for rev := range l.State.Revisions(l.Tenant, l.Fleet, 0) {
		n, at := rev.Info.GetRevision(), time.Unix(0, rev.Info.GetAt()).UTC()
		later := l.Revision.Info.GetRevision() - n
		previous, ok := l.State.Revision(l.Tenant, l.Fleet, n-1)
		if !ok || n == 1 || ctx.Err() != nil || later >= maxChanges || l.Now.Sub(at) > maxChangeAge {
			break
		}
		touched := list.touchedSites(previous, rev)
		if touched == nil { // an older revision must not get the blame for this one
			break
		}
		t, ok := touched[site.Host]
		if !ok {
			continue
		}
		entry := wire.SiteHistoryEntry{Kind: wire.SiteChangeRevision, Name: fmt.Sprint(n), At: at, Detail: t.detail, LaterRevisions: later}
		entry.By, entry.Message = rev.Info.GetBy(), rev.Info.GetMessage()
		// No command may restore a failed revision.
		r, _ := l.State.Rollout(l.Tenant, l.Fleet, n-1)
		failed := rolloutstate.HasFailed(sitecheck.WithRevert(l.State, r))
		if !failed && !l.replacedFailingBackend(n, site) {
			entry.Revert = l.revert("rollback --fleet", l.Fleet, n-1)
			entry.RevertTo = n - 1
			entry.RevertOnly = l.revertOnly(list, n)
		}
		undoes := rev.Info.GetUndo() != nil || rev.Info.GetRollbackOf() != 0 || sitecheck.IsRevert(rev.Info)
		out = append(out, change{
			SiteHistoryEntry: entry, undoes: undoes, certificate: t.aspects == 0 || t.aspects&impact.Other != 0,
			createsSite: !t.altersRules && t.addedRules >= len(site.Rules), delivered: l.deliveredAt(n, at),
		})
	}
	return out
}

// touchedSites compares two consecutive revisions once, even for concurrent requests, because consoles
// poll. It returns nil if they are too large.
func (l *List) touchedSites(previous, rev *fsm.Revision) touches {
	l.comparing.Lock()
	defer l.comparing.Unlock()
	return l.comparisons.get(previous, rev)
}

// liveChanges returns the changes of the endpoints and secrets that a site uses.
func (l *Live) liveChanges(site *explain.Site) (out []change) {
	names := map[fsmpb.Reference_Kind][]string{fsmpb.Reference_SECRET: slices.Concat(site.Secrets, site.Credentials)}
	for _, name := range site.Clusters {
		cluster, _ := l.Revision.Resource(fsm.TypeCluster, l.servingCluster(name))
		for _, ref := range cluster.GetReferences() {
			names[ref.GetKind()] = append(names[ref.GetKind()], ref.GetName())
		}
	}
	distinct := func(kind fsmpb.Reference_Kind) []string {
		return slices.Compact(slices.Sorted(slices.Values(names[kind])))
	}
	for _, name := range distinct(fsmpb.Reference_ENDPOINTS) {
		e, _ := l.State.Endpoints(l.Tenant, name)
		c := change{SiteHistoryEntry: wire.SiteHistoryEntry{Kind: wire.SiteChangeEndpoints, Name: name}}
		own := fsm.WrittenByHand(e)
		if own != nil || e == nil {
			out = append(out, l.replacements(c, "endpoints rollback", own, slices.Collect(l.State.PastEndpoints(l.Tenant, name)))...)
		}
		if e.GetAt() > own.GetAt() {
			c.At, c.Detail = time.Unix(0, e.GetAt()).UTC(), "changed by service discovery"
			c.delivered = c.At
			out = append(out, c)
		}
	}
	for _, name := range distinct(fsmpb.Reference_SECRET) {
		secret, _ := l.State.Secret(l.Tenant, name)
		c := change{SiteHistoryEntry: wire.SiteHistoryEntry{Kind: wire.SiteChangeSecret, Name: name}, certificate: slices.Contains(site.Secrets, name)}
		past := slices.DeleteFunc(slices.Collect(l.State.PastSecrets(l.Tenant, name)), func(p *fsmpb.Past) bool { return !fsm.Serves(p.GetSecret(), l.Fleet) })
		out = append(out, l.replacements(c, "secrets rollback", secret, past)...)
	}
	return out
}

// version is one content of endpoints or of a secret. It may be a nil pointer.
type version interface {
	GetHash() []byte
	GetAt() int64
	GetBy() string
}

func versionOf(p *fsmpb.Past) version {
	if p.GetSecret() != nil {
		return p.GetSecret()
	}
	return p.GetEndpoints()
}

// replacements returns a copy of c for the end of each previous version, newest first.
func (l *Live) replacements(c change, command string, current version, past []*fsmpb.Past) (out []change) {
	next := current
	for i, p := range past {
		c.At, c.Revert = time.Unix(0, p.GetUntil()).UTC(), l.revert(command, c.Name, p.GetNumber())
		c.RevertTo = p.GetNumber()
		c.By = ""
		if next.GetAt() == p.GetUntil() { // otherwise the version was deleted, and nothing records by whom
			c.By = next.GetBy()
		}
		c.delivered = c.At
		c.undoes = slices.ContainsFunc(past[i:], func(p *fsmpb.Past) bool { return bytes.Equal(versionOf(p).GetHash(), next.GetHash()) })
		out = append(out, c)
		next = versionOf(p)
	}
	return out
}

// revert names the tenant and the version, so that the command means the same wherever and however
// often it runs.
func (l *Live) revert(command, name string, to uint64) string {
	return fmt.Sprintf("ecpctl %s %s --to %d --tenant %s", command, wire.ShellWord(name), to, l.Tenant)
}
