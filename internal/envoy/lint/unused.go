package lint

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

const (
	// maxSuspects is the maximum number of resources in one query to the nodes.
	maxSuspects = 1000
	// maxParsed is the maximum number of resources that are parsed to find what they request.
	maxParsed = 1000
)

// suspect is a resource that nothing in its fleet refers to. It may still be in use, because a
// proxy's bootstrap can refer to it too.
type suspect struct {
	index int // in the list of resources being checked
	key   *fsmpb.ResourceKey
	// detail explains why the resource is unused.
	detail string
	// certain means that the warning applies even when no proxy is connected to confirm it.
	// misnamed means that the cause may be a wrong name.
	certain, misnamed bool
}

// analysis finds the resources of a revision that no proxy requests.
//
// It first inspects the revision locally: every unreferenced resource is a suspect. It then asks
// all nodes whether a proxy requests a suspect, because bootstraps refer to resources too.
// Resources that typically only a bootstrap refers to (runtime layers, routes of static listeners)
// count as unused only once proxies have started without requesting them.
type analysis struct {
	ctx    context.Context //nolint:containedctx // an analysis lasts for one request
	linter *Linter
	st     *fsm.State
	rev    *fsm.Revision
	// wildcards is described at [Linter.Unused].
	wildcards bool
	// requested holds the resources that listeners and extensions request, by type and name. It is
	// nil until first needed. truncated is set if maxParsed was reached while filling it.
	requested map[string]map[string]requester
	truncated bool
	// hosts caches the results of hostSource.
	hosts map[string]requester
}

// requester is a resource that makes a proxy request other resources.
type requester struct {
	res  *fsmpb.Resource
	file string // the file it reads them from; empty for the control plane
}

// Unused returns the resources of a revision that no proxy requests. With wildcards, it also checks
// whether the proxies subscribe to clusters and listeners at all. That check always queries every
// node, which is too expensive to do for each change.
func (l *Linter) Unused(ctx context.Context, st *fsm.State, rev *fsm.Revision, wildcards bool) []wire.UnusedResource {
	a := &analysis{ctx: ctx, linter: l, st: st, rev: rev, wildcards: wildcards}
	var all []*fsmpb.Resource
	for _, url := range rev.Types() {
		if !fsm.IsServed(url) {
			continue
		}
		for res := range rev.Resources(url) {
			if all = append(all, res); wildcardDetails[url] != "" {
				break // one resource represents the whole type
			}
		}
	}
	var out []wire.UnusedResource
	for _, x := range a.unused(all) {
		out = append(out, wire.UnusedResource{Type: fsm.ShortType(x.key.GetTypeUrl()), Name: x.key.GetName(), Detail: x.detail})
	}
	return append(out, a.misnamedServices()...)
}

// misnamedServices returns the services that no cluster of the fleet refers to, while a cluster
// refers to a similar name that has no endpoints.
func (a *analysis) misnamedServices() (out []wire.UnusedResource) {
	tenant, checked := a.rev.Info.GetTenant(), 0
	for c := range a.rev.Resources(fsm.TypeCluster) {
		for _, ref := range c.GetReferences() {
			if ref.GetKind() != fsmpb.Reference_ENDPOINTS {
				continue
			}
			if _, ok := a.st.Endpoints(tenant, ref.GetName()); ok {
				continue
			}
			suggested := ClosestService(a.st, tenant, ref.GetName(), nil)
			row := &fsmpb.Resource{TypeUrl: fsm.TypeEndpoints, Name: suggested}
			if suggested != "" && a.unreferenced(fsmpb.Reference_ENDPOINTS, []*fsmpb.Resource{row}, fsm.TypeCluster)[suggested] {
				out = append(out, wire.UnusedResource{
					Type: fsm.ShortType(fsm.TypeEndpoints), Name: suggested,
					Detail: fmt.Sprintf("not referenced by any cluster; cluster %q references %q, which has no endpoints", c.GetName(), ref.GetName()),
				})
			}
			if checked++; checked == maxSuggestions || a.ctx.Err() != nil {
				return out
			}
		}
	}
	return out
}

// unused returns the resources that no proxy requests, in their original order.
func (a *analysis) unused(resources []*fsmpb.Resource) []suspect {
	return a.confirm(a.suspects(resources))
}

// suspects returns the resources that nothing in the revision refers to. It returns at most one
// cluster and one listener, because Envoy subscribes to all of them or to none.
func (a *analysis) suspects(resources []*fsmpb.Resource) []suspect {
	routes := a.unreferenced(fsmpb.Reference_ROUTE, resources, fsm.TypeListener, fsm.TypeScopedRoute, fsm.TypeExtension)
	extensions := a.unreferenced(fsmpb.Reference_EXTENSION, resources, append([]string{fsm.TypeListener}, a.rev.Types()...)...)
	var all []suspect
	seen := map[string]bool{}
	for i, res := range resources {
		url, name := res.GetTypeUrl(), res.GetName()
		if a.rev.IsGenerated(name) && wildcardDetails[url] == "" {
			continue
		}
		x := suspect{index: i, key: &fsmpb.ResourceKey{TypeUrl: url, Name: name}, certain: a.rev.Len(fsm.TypeListener) > 0}
		switch url {
		case fsm.TypeCluster, fsm.TypeListener:
			if a.wildcards && !seen[url] {
				x.detail, x.certain = wildcardDetails[url], false
			}
			seen[url] = true
		case fsm.TypeRuntime:
			x.detail, x.certain, x.misnamed = "no connected proxy has a runtime layer with this name", false, true
		case fsm.TypeRoute:
			if routes[name] {
				x.detail, x.misnamed = a.whyUnrequested(url, name, "not referenced by any listener")
			}
		case fsm.TypeExtension:
			if extensions[name] {
				x.detail, x.misnamed = a.whyUnrequested(url, name, "not referenced by any filter")
			}
		case fsm.TypeScopedRoute:
			x.detail, _ = a.whyUnrequested(url, "", "no listener uses scoped_rds")
		case fsm.TypeVirtualHost:
			x.detail, x.certain = a.whyHostUnused(name)
		default:
			x.detail, x.certain, x.misnamed = a.whyOtherUnused(url, name)
		}
		if x.detail != "" {
			all = append(all, x)
		}
		if len(all) == maxSuspects || a.ctx.Err() != nil {
			break
		}
	}
	return all
}

// wildcardDetails holds the warnings for the types that Envoy subscribes to with a wildcard.
var wildcardDetails = map[string]string{
	fsm.TypeCluster:  "no connected proxy subscribes to clusters; the bootstrap has no cds_config for this control plane",
	fsm.TypeListener: "no connected proxy subscribes to listeners; the bootstrap has no lds_config for this control plane",
}

// unreferenced returns the names of the resources that no resource of the given types refers to.
func (a *analysis) unreferenced(kind fsmpb.Reference_Kind, resources []*fsmpb.Resource, types ...string) map[string]bool {
	left := map[string]bool{}
	for _, res := range resources {
		if res.GetTypeUrl() == typeOfKind[kind] {
			left[res.GetName()] = true
		}
	}
	for _, url := range types {
		for res := range a.rev.Resources(url) {
			if len(left) == 0 {
				return nil
			}
			for _, ref := range res.GetReferences() {
				if ref.GetKind() == kind {
					delete(left, ref.GetName())
				}
			}
		}
	}
	return left
}

// typeOfKind maps a kind of reference to the type URL of its target.
var typeOfKind = map[fsmpb.Reference_Kind]string{
	fsmpb.Reference_CLUSTER:   fsm.TypeCluster,
	fsmpb.Reference_ROUTE:     fsm.TypeRoute,
	fsmpb.Reference_EXTENSION: fsm.TypeExtension,
	fsmpb.Reference_ENDPOINTS: fsm.TypeEndpoints,
	fsmpb.Reference_SECRET:    fsm.TypeSecret,
}

// whyUnrequested explains why no listener requests a resource (or, if name is empty, any resource
// of the type). It returns "" if one does. The explanation is otherwise, unless a listener reads
// the resource from a file.
func (a *analysis) whyUnrequested(url, name, otherwise string) (detail string, unreferenced bool) {
	x, found := a.requests()[url][name]
	switch {
	case found && x.file != "":
		return fmt.Sprintf("%s %q loads this resource from the file %q, not from the control plane", fsm.ShortType(x.res.GetTypeUrl()), x.res.GetName(), x.file), false
	case found, a.truncated && name == "":
		return "", false
	}
	return otherwise, true
}

// requests returns the resources that the revision's listeners and extensions request.
func (a *analysis) requests() map[string]map[string]requester {
	if a.requested != nil {
		return a.requested
	}
	a.requested = map[string]map[string]requester{}
	read := 0
	for _, by := range [...]string{fsm.TypeListener, fsm.TypeExtension} {
		for res := range a.rev.Resources(by) {
			if a.rev.IsGenerated(res.GetName()) {
				continue // it requests only what its references name
			}
			if read++; read > maxParsed || a.ctx.Err() != nil {
				a.truncated = true
				return a.requested
			}
			// An error means that this build does not know the type, so there is nothing to record.
			_ = a.linter.Resources.Discovers(by, res.GetBody(), func(url, name, file string) {
				if a.requested[url] == nil {
					a.requested[url] = map[string]requester{}
				}
				if x, found := a.requested[url][name]; !found || x.file != "" {
					a.requested[url][name] = requester{res, file}
				}
			})
		}
	}
	return a.requested
}

// whyHostUnused explains why no proxy requests the virtual host "<route config>/<host>". It returns
// "" if a proxy might.
func (a *analysis) whyHostUnused(name string) (detail string, certain bool) {
	config, _, _ := strings.Cut(name, "/")
	for i := range name { // both parts may contain slashes
		if name[i] != '/' {
			continue
		}
		x, found := a.hostSource(name[:i])
		switch {
		case !found:
		case x.res == nil:
			return fmt.Sprintf("route configuration %q does not use VHDS, so proxies never request this virtual host", name[:i]), true
		case x.file != "":
			return fmt.Sprintf("route configuration %q loads its virtual hosts from the file %q, not from the control plane", name[:i], x.file), true
		default:
			return "", false
		}
	}
	return fmt.Sprintf("there is no route configuration %q", config) + Suggestion(ClosestName(config, a.names(fsm.TypeRoute))), a.rev.Len(fsm.TypeRoute) > 0
}

// hostSource returns the VHDS source of a route configuration. x.res is nil if it has none.
func (a *analysis) hostSource(config string) (x requester, found bool) {
	res, found := a.rev.Resource(fsm.TypeRoute, config)
	if !found {
		return x, false
	}
	if x, known := a.hosts[config]; known {
		return x, true
	}
	_ = a.linter.Resources.Discovers(res.GetTypeUrl(), res.GetBody(), func(url, _, file string) { // the type is known
		if url == fsm.TypeVirtualHost {
			x = requester{res, file}
		}
	})
	if a.hosts == nil {
		a.hosts = map[string]requester{}
	}
	a.hosts[config] = x
	return x, true
}

// whyOtherUnused explains why no proxy requests a resource of a less common type.
func (a *analysis) whyOtherUnused(url, name string) (detail string, certain, misnamed bool) {
	if !a.linter.Resources.Discovered(url) {
		short := url[strings.LastIndexAny(url, "./")+1:]
		return fmt.Sprintf("Envoy never requests a %s as a separate resource; embed it in its parent resource", short), true, false
	}
	if _, all := a.requests()[url][""]; all || a.truncated {
		return "", false, false
	}
	// Endpoints (which are not in the revision) and non-Envoy clients may request more resources.
	detail, misnamed = a.whyUnrequested(url, name, "not referenced by any resource")
	return detail, len(a.requests()[url]) > 0, misnamed
}

// names yields the names of the revision's resources of one type.
func (a *analysis) names(url string) iter.Seq[string] {
	return mapped(a.rev.Resources(url), (*fsmpb.Resource).GetName)
}

// confirm drops the suspects that a connected proxy requests. It also drops the uncertain ones,
// unless all nodes responded and at least one proxy has started.
func (a *analysis) confirm(all []suspect) []suspect {
	if len(all) == 0 {
		return nil
	}
	inUse, missing, started := map[int]bool{}, map[string][]string{}, false
	if a.connected() {
		q := &fsmpb.AskedQuery{Tenant: a.rev.Info.GetTenant(), Fleet: a.rev.Info.GetFleet()}
		for _, x := range all {
			q.Resources = append(q.Resources, x.key)
		}
		// A request clears an uncertain suspect for good. Usually all suspects are of that kind, and the
		// first proxy clears them, so that the nodes need not visit thousands.
		q.StopEarly = !slices.ContainsFunc(all, func(x suspect) bool { return x.certain })
		answers, failed := a.linter.Gather(a.ctx, &fsmpb.Query{Query: &fsmpb.Query_Asked{Asked: q}})
		for _, answer := range answers {
			started = started || answer.GetAsked().GetStarted() > 0
			for _, i := range answer.GetAsked().GetAsked() {
				inUse[int(i)] = true
			}
			for _, k := range answer.GetAsked().GetLacking() {
				missing[k.GetTypeUrl()] = append(missing[k.GetTypeUrl()], k.GetName())
			}
		}
		started = started && len(failed) == 0
		a.ignoreStaleRequests(all, inUse)
	}
	out := all[:0:0]
	for i, x := range all {
		if inUse[i] || !x.certain && !started {
			continue
		}
		if x.misnamed {
			x.detail += Suggestion(a.intendedName(x.key, missing[x.key.GetTypeUrl()]))
		}
		out = append(out, x)
	}
	return out
}

// drainTime is Envoy's default drain time. A replaced listener keeps its subscriptions this long.
const drainTime = 10 * time.Minute

// maxPreviousRevisions is the number of previous revisions that ignoreStaleRequests checks.
const maxPreviousRevisions = 10

// ignoreStaleRequests removes from inUse the resources that proxies request only because a previous
// revision referred to them.
func (a *analysis) ignoreStaleRequests(all []suspect, inUse map[int]bool) {
	var rows []*fsmpb.Resource
	var indexes []int
	for i, x := range all {
		if inUse[i] && x.certain {
			rows, indexes = append(rows, &fsmpb.Resource{TypeUrl: x.key.GetTypeUrl(), Name: x.key.GetName()}), append(indexes, i)
		}
	}
	if len(rows) == 0 {
		return
	}
	info, checked := a.rev.Info, 0
	replaced := info.GetAt() // when the revision being checked was superseded
	served := a.st.Delivery(info.GetTenant(), info.GetFleet()).Revisions()
	for older := range a.st.Revisions(info.GetTenant(), info.GetFleet(), info.GetRevision()) {
		if checked++; checked > maxPreviousRevisions || a.ctx.Err() != nil {
			return
		}
		if a.st.Stamp()-replaced > int64(drainTime) && !slices.Contains(served, older.Info.GetRevision()) {
			return
		}
		replaced = older.Info.GetAt()
		before := &analysis{ctx: a.ctx, linter: a.linter, st: a.st, rev: older}
		unreferenced := map[int]bool{}
		for _, x := range before.suspects(rows) {
			unreferenced[x.index] = true
		}
		for i := range rows {
			if !unreferenced[i] {
				delete(inUse, indexes[i])
			}
		}
	}
}

// connected reports whether the fleet has a connected proxy.
func (a *analysis) connected() bool {
	for p := range a.st.ProxiesOf(a.rev.Info.GetTenant(), a.rev.Info.GetFleet()) {
		if len(p.GetStreams()) > 0 {
			return true
		}
	}
	return false
}

// intendedName guesses the name that an unused resource should have had: the only name that is
// requested but missing, or else the closest one. missing lists the names that proxies request but
// the fleet lacks.
func (a *analysis) intendedName(k *fsmpb.ResourceKey, missing []string) string {
	url := k.GetTypeUrl()
	for name, x := range a.requests()[url] {
		if _, found := a.rev.Resource(url, name); !found && name != "" && x.file == "" {
			missing = append(missing, name)
		}
	}
	slices.Sort(missing)
	if missing = slices.Compact(missing); len(missing) == 1 {
		return missing[0]
	}
	return ClosestName(k.GetName(), slices.Values(missing), a.names(url))
}
