package fsm

import (
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// The leader follows sources, and decides what to believe of them (cluster/sources). Apply keeps what it reports, and holds two
// rules whatever the leader does: a report counts only if it knows all that came before it, and a service loses its last endpoints
// only by a report that says so.

// BySources is who the leader is in the log while it follows sources.
const BySources = "sources"

// InCluster is the address of a source that watches the Kubernetes cluster in which the nodes run.
const InCluster = "in-cluster"

// Source returns a tenant's source by name.
func (s *State) Source(tenant, name string) (*fsmpb.Source, bool) {
	return s.sources.Get(key(tenant, name))
}

// Sources yields a tenant's sources whose names lie after the given one, in order.
func (s *State) Sources(tenant, after string) iter.Seq[*fsmpb.Source] {
	return values(s.sources, prefix(tenant), after)
}

// Follows returns what a source says about a service, nil if it does not follow it.
func Follows(spec *fsmpb.SourceSpec, service string) *fsmpb.SourceService {
	i, ok := slices.BinarySearchFunc(spec.GetServices(), service, func(s *fsmpb.SourceService, name string) int {
		return strings.Compare(s.GetName(), name)
	})
	if !ok {
		return nil
	}
	return spec.Services[i]
}

func (t *transition) putSource(c *fsmpb.PutSource) (*fsmpb.Result, *Error) {
	if err := t.needTenant(c.GetTenant()); err != nil {
		return nil, err
	}
	if c.Name == "" || !slices.IsSortedFunc(c.GetSpec().GetServices(), func(a, b *fsmpb.SourceService) int { return strings.Compare(a.GetName(), b.GetName()) }) {
		return nil, Refusal(CodeInvalid, "a source needs a name, and services in the order of their names")
	}
	old, exists := t.Source(c.Tenant, c.Name)
	if exists && sameBytes(old.Spec, c.Spec) {
		return unchanged(), nil
	}
	if err := t.writable(); err != nil {
		return nil, err
	}
	row := &fsmpb.Source{
		Tenant: c.Tenant, Name: c.Name, Index: t.index, At: t.stamp, By: t.by, Spec: c.Spec, Status: old.GetStatus(), Touched: t.index, ReleasedAt: old.GetReleasedAt(),
	}
	var gone []string
	for _, s := range old.GetSpec().GetServices() {
		if Follows(c.Spec, s.Name) == nil {
			gone = append(gone, s.Name)
		}
	}
	if err := t.unfollow(old, gone, c.Keep, c.Force); err != nil {
		return nil, err
	}
	t.storeSource(old, row)
	t.emit(&fsmpb.Event{Tenant: c.Tenant, Data: &fsmpb.Event_SourcePut{SourcePut: &fsmpb.SourcePut{
		Name: c.Name, Kind: c.GetSpec().GetKind(), Address: c.GetSpec().GetAddress(), Services: uint32(len(c.GetSpec().GetServices())),
	}}})
	return &fsmpb.Result{Created: !exists}, nil
}

func (t *transition) storeSource(old, row *fsmpb.Source) {
	t.replaceRow(row.Tenant, sourceBytes(old), sourceBytes(row))
	t.sources = t.sources.Insert(key(row.Tenant, row.Name), row)
}

func (t *transition) source(tenant, name string) (*fsmpb.Source, *Error) {
	if err := t.needTenant(tenant); err != nil {
		return nil, err
	}
	row, ok := t.Source(tenant, name)
	if !ok {
		return nil, Refusal(CodeSourceNotFound, "tenant %q has no source %q", tenant, name)
	}
	return row, nil
}

func (t *transition) deleteSource(c *fsmpb.DeleteSource) (*fsmpb.Result, *Error) {
	old, err := t.source(c.GetTenant(), c.GetName())
	if err != nil {
		return nil, err
	}
	if err := t.writable(); err != nil {
		return nil, err
	}
	var all []string
	for _, s := range old.GetSpec().GetServices() {
		all = append(all, s.Name)
	}
	if err := t.unfollow(old, all, c.Keep, c.Force); err != nil {
		return nil, err
	}
	t.replaceRow(c.Tenant, sourceBytes(old), 0)
	t.sources = t.sources.Delete(key(c.Tenant, c.Name))
	t.emit(&fsmpb.Event{Tenant: c.Tenant, Data: &fsmpb.Event_SourceDeleted{SourceDeleted: &fsmpb.SourceDeleted{Name: c.Name}}})
	return &fsmpb.Result{}, nil
}

// unfollow removes what a source has found of some services, or makes it written by hand. It refuses to take away endpoints that a
// revision in service needs, unless force is set.
func (t *transition) unfollow(source *fsmpb.Source, services []string, keep, force bool) *Error {
	var needed map[string]string
	leavesEmptyList := force && t.level >= LevelSafeDefaults
	if !keep && (!force || leavesEmptyList) && len(services) > 0 {
		needed = t.needers(source.Tenant)
	}
	var changed []*fsmpb.DiscoveredService
	for _, service := range services {
		row, _ := t.Endpoints(source.Tenant, service)
		body := Found(row, source.Name)
		if body == nil {
			continue
		}
		all := portionsOf(row)
		rest := without(all, source.Name)
		by := needed[service]
		losesAll := by != "" && HasEndpoints(body) && !hasOthers(all, source.Name)
		switch {
		case losesAll && !force:
			return Refusal(CodeInUse, "%s needs the endpoints of service %q, which only the source %q has found", by, service, source.Name)
		case losesAll && len(rest) == 0: // in delta xDS, Envoy would keep sending traffic to removed endpoints
			rest = t.adopt(nil, appendBytesField(nil, assignmentName, []byte(service)))
		case keep:
			rest = t.adopt(rest, t.markDiscovered(service, body))
		}
		if err := t.storePortions(source.Tenant, service, rest); err != nil {
			return err
		}
		changed = append(changed, &fsmpb.DiscoveredService{Service: service})
	}
	t.tellDiscovered(source, changed)
	return nil
}

// adopt makes what a source has found a part of what is written by hand.
func (t *transition) adopt(rest []portion, body []byte) []portion {
	part := &fsmpb.EndpointsPart{Index: t.index, At: t.stamp, By: t.by}
	if len(rest) > 0 {
		part.Place = fsmpb.EndpointsPart_ADD
		if rest[0].byHand() {
			part.Place, body = rest[0].Place, slices.Concat(rest[0].body, body)
		}
	}
	part.Hash = ResourceHash(body, nil, 0)
	return with(rest, newPortion(part, body))
}

// needers names, for each service that a revision in service gets endpoints of, one resource that does.
func (t *transition) needers(tenant string) map[string]string {
	out := map[string]string{}
	for f := range t.Fleets(tenant, "") {
		for n, res := range t.InService(tenant, f.Name, TypeCluster) {
			for _, ref := range res.References {
				if ref.Kind == fsmpb.Reference_ENDPOINTS && out[ref.Name] == "" {
					out[ref.Name] = fmt.Sprintf("%s %q of fleet %q (revision %d)", ShortType(res.TypeUrl), res.Name, f.Name, n)
				}
			}
		}
	}
	return out
}

// tellDiscovered tells the node that endpoints have changed because of a source. The archive gets it only while there is room, and
// this never keeps changes from proxies.
func (t *transition) tellDiscovered(source *fsmpb.Source, changed []*fsmpb.DiscoveredService) {
	if len(changed) == 0 {
		return
	}
	for _, s := range changed {
		row, _ := t.Endpoints(source.Tenant, s.Service)
		s.Endpoints = uint32(CountEndpoints(Found(row, source.Name)))
	}
	ev := &fsmpb.Event{Tenant: source.Tenant, Data: &fsmpb.Event_EndpointsDiscovered{
		EndpointsDiscovered: &fsmpb.EndpointsDiscovered{Source: source.Name, Services: changed},
	}}
	if t.outbox.proxiesFull() {
		t.events = append(t.events, ev)
		return
	}
	t.emit(ev)
}

func (t *transition) releaseSource(c *fsmpb.ReleaseSource) (*fsmpb.Result, *Error) {
	old, err := t.source(c.GetTenant(), c.GetName())
	if err != nil {
		return nil, err
	}
	if err := t.writableForTraffic(); err != nil {
		return nil, err
	}
	row := copyOfSource(old)
	row.ReleasedAt, row.Touched = t.stamp, t.index
	t.storeSource(old, row)
	t.emit(&fsmpb.Event{Tenant: c.Tenant, Data: &fsmpb.Event_SourceReleased{SourceReleased: &fsmpb.SourceReleased{Name: c.Name}}})
	return &fsmpb.Result{}, nil
}

// copyOfSource returns a row that shares the definition and the status with the old one: the former can be large.
func copyOfSource(old *fsmpb.Source) *fsmpb.Source {
	return &fsmpb.Source{
		Tenant: old.Tenant, Name: old.Name, Index: old.Index, At: old.At, By: old.By, Spec: old.Spec, Status: old.Status, Touched: old.Touched, ReleasedAt: old.ReleasedAt,
	}
}

// reportSource works while the archive is behind. Its result is unchanged only if the leader did not know the newest state of the
// source.
func (t *transition) reportSource(c *fsmpb.ReportSource) (*fsmpb.Result, *Error) {
	old, ok := t.Source(c.GetTenant(), c.GetName())
	if !ok || old.Touched != c.Touched {
		return unchanged(), nil
	}
	row := copyOfSource(old)
	row.Touched = t.index
	if c.Status != nil {
		row.Status = c.Status
	}
	t.replaceRow(row.Tenant, sourceStatusBytes(old.Status), sourceStatusBytes(row.Status))
	t.sources = t.sources.Insert(key(row.Tenant, row.Name), row)
	var changed []*fsmpb.DiscoveredService
	for _, f := range c.Found {
		ok, err := t.take(row, f)
		if err != nil {
			return nil, err
		}
		if ok {
			changed = append(changed, &fsmpb.DiscoveredService{Service: f.Service})
		}
	}
	t.tellDiscovered(row, changed)
	t.tellStatus(row, old.GetStatus(), row.GetStatus())
	return &fsmpb.Result{}, nil
}

// take stores what a source has found of a service, and reports whether that is a change.
func (t *transition) take(source *fsmpb.Source, f *fsmpb.FoundEndpoints) (bool, *Error) {
	old, _ := t.Endpoints(source.Tenant, f.GetService())
	all, has := portionsOf(old), HasEndpoints(f.GetBody())
	before := Found(old, source.Name)
	switch {
	case Follows(source.Spec, f.GetService()) == nil, string(before) == string(f.GetBody()):
		return false, nil
	case !has && before == nil: // it has not found any yet
		return false, nil
	case !has && !f.MayEmpty && !hasOthers(all, source.Name):
		return false, nil
	}
	if own := WrittenByHand(old); own != nil && all[0].Place == fsmpb.EndpointsPart_PLACE_UNSPECIFIED {
		all = without(all, "")
		t.keepPast(&fsmpb.Past{Endpoints: own})
	}
	return true, t.storePortions(source.Tenant, f.Service, with(all, newPortion(&fsmpb.EndpointsPart{Source: source.Name}, f.Body)))
}

// tellStatus emits an event if there is something new to say about a source.
func (t *transition) tellStatus(source *fsmpb.Source, was, is *fsmpb.SourceStatus) {
	known := map[string]*fsmpb.SourceServiceStatus{}
	for _, s := range was.GetServices() {
		known[s.GetName()] = s
	}
	ev := &fsmpb.SourceChanged{Name: source.Name, State: is.GetState(), Detail: is.GetDetail()}
	for _, s := range is.GetServices() {
		if old := known[s.GetName()]; (old.GetState() != s.GetState() || old.GetDetail() != s.GetDetail()) && len(ev.Services) < maxWarnings {
			ev.Services = append(ev.Services, s)
		}
	}
	if was.GetState() != is.GetState() || was.GetDetail() != is.GetDetail() || ev.Services != nil {
		t.emit(&fsmpb.Event{Tenant: source.Tenant, Data: &fsmpb.Event_SourceChanged{SourceChanged: ev}})
	}
}
