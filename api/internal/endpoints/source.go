package endpoints

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/assignment"
)

const (
	// maxSources is the number of sources in a tenant. An additional source gets quota_exceeded.
	maxSources = 100
	// maxHeard is the timeout for asking the leader when each source last responded. maxTried is
	// the timeout for a dry run of a source.
	maxHeard = 500 * time.Millisecond
	maxTried = 8 * time.Second
)

func (s *Service) sourceJSON(st *fsm.State, x *fsmpb.Source, heard map[string]int64) wire.Source {
	out := wire.Source{
		Name: x.GetName(), Tenant: x.GetTenant(), SourceDefinition: definitionJSON(x.GetSpec()), Index: x.GetIndex(), At: rest.Time(x.GetAt()), By: x.GetBy(),
		Status: wire.SourceStatus{
			State: strings.ToLower(x.GetStatus().GetState().String()), Detail: x.GetStatus().GetDetail(),
			Since: rest.OptionalTime(x.GetStatus().GetSince()), Answered: rest.OptionalTime(heard[x.GetName()]), Services: []wire.SourceServiceStatus{},
		},
	}
	if secret, ok := st.Secret(x.GetTenant(), x.GetSpec().GetSecret()); ok {
		out.Status.CredentialExpires = s.deps.Secrets.CredentialExpiry(secret)
	}
	said := map[string]*fsmpb.SourceServiceStatus{}
	for _, s := range x.GetStatus().GetServices() {
		said[s.GetName()] = s
	}
	for _, s := range x.GetSpec().GetServices() {
		row, _ := st.Endpoints(x.GetTenant(), s.GetName())
		about := said[s.GetName()]
		out.Status.Services = append(out.Status.Services, wire.SourceServiceStatus{
			Name: s.GetName(), State: strings.ToLower(about.GetState().String()), Detail: about.GetDetail(),
			Endpoints: fsm.CountEndpoints(fsm.Found(row, x.GetName())),
		})
	}
	return out
}

func (s *Service) listSources(c *rest.Call, st *fsm.State) (any, error) {
	if _, err := rest.TenantOf(c, st); err != nil {
		return nil, err
	}
	p, err := c.Page("sources")
	if err != nil {
		return nil, err
	}
	heard := s.askLeader(c.Ctx, maxHeard, &fsmpb.SourceQuery{Tenant: c.Param("tenant")}).GetHeard()
	return rest.Paginate(p, st.Sources(c.Param("tenant"), p.After), (*fsmpb.Source).GetName, nil, func(x *fsmpb.Source) wire.Source {
		return s.sourceJSON(st, x, heard)
	}), nil
}

func (s *Service) getSource(c *rest.Call, st *fsm.State) (any, error) {
	if _, err := rest.TenantOf(c, st); err != nil {
		return nil, err
	}
	row, ok := st.Source(c.Param("tenant"), c.Param("source"))
	if !ok {
		return nil, problem.New(wire.CodeSourceNotFound, "tenant %q has no source %q", c.Param("tenant"), c.Param("source"))
	}
	return s.sourceJSON(st, row, s.askLeader(c.Ctx, maxHeard, &fsmpb.SourceQuery{Tenant: row.GetTenant()}).GetHeard()), nil
}

// askLeader asks the leader about sources. Without an answer it returns nil.
func (s *Service) askLeader(ctx context.Context, within time.Duration, q *fsmpb.SourceQuery) *fsmpb.SourceAnswer {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	answers, _ := s.node.Cluster.Gather(ctx, &fsmpb.Query{Query: &fsmpb.Query_Source{Source: q}})
	for _, a := range answers {
		if a.GetSource().GetLeads() {
			return a.GetSource()
		}
	}
	return nil
}

func (s *Service) putSource(c *rest.Call) (*rest.Response, error) {
	raw, err := c.Body()
	if err != nil {
		return nil, err
	}
	var in wire.SourcePut
	d := rest.DecodeBody(raw, &in)
	spec := decodeSource(d, &in, c.Param("source"))
	if err := d.Err(); err != nil {
		return nil, err
	}
	command := &fsmpb.PutSource{Tenant: c.Param("tenant"), Name: c.Param("source"), Spec: spec}
	if command.Keep, command.Force, err = keepOrForce(c); err != nil {
		return nil, err
	}
	st, err := s.node.ConfirmedState(c.Ctx)
	if err != nil {
		return nil, err
	}
	if err := checkSource(st, command); err != nil {
		return s.node.ReplayOrRefuse(c, raw, err, func(first *fsmpb.Result) any {
			return wire.SourceWritten{Name: command.Name, Tenant: command.Tenant, Index: first.GetIndex(), Unchanged: first.GetUnchanged()}
		})
	}
	dry, err := c.QueryBool("dry_run")
	if err != nil {
		return nil, err
	}
	if dry {
		return s.trySource(c, command)
	}
	return s.writeSource(c, raw, command.Tenant, command.Name, &fsmpb.Command{Op: &fsmpb.Command_PutSource{PutSource: command}})
}

func (s *Service) writeSource(c *rest.Call, raw []byte, tenant, name string, command *fsmpb.Command) (*rest.Response, error) {
	r, err := s.node.Propose(c, raw, command)
	if err != nil {
		return nil, err
	}
	out := wire.SourceWritten{Name: name, Tenant: tenant, Index: r.GetIndex(), Unchanged: r.GetUnchanged()}
	if put := command.GetPutSource(); put != nil {
		out.Notices = sourceNotices(s.node.State(), tenant, put.GetSpec())
	}
	return &rest.Response{Status: rest.WriteStatus(r), Body: out}, nil
}

// keepOrForce reads what to do with endpoints that only a source has found, when it no longer does.
func keepOrForce(c *rest.Call) (keep, force bool, err error) {
	if keep, err = c.QueryBool("keep"); err != nil {
		return false, false, err
	}
	force, err = c.QueryBool("force")
	return keep, force, err
}

// checkSource refuses a source beyond the number that a tenant may have, and one whose secret is for another address. The leader
// looks at the secret again when it connects.
func checkSource(st *fsm.State, c *fsmpb.PutSource) error {
	if _, there := st.Source(c.Tenant, c.Name); !there && len(slices.Collect(st.Sources(c.Tenant, ""))) >= maxSources {
		return problem.New(wire.CodeQuotaExceeded, "a tenant can have at most %d sources", maxSources)
	}
	secret, ok := st.Secret(c.Tenant, c.Spec.GetSecret())
	if ok && c.Spec.GetSecret() != "" && secret.GetInfo().GetFor() != c.Spec.GetAddress() {
		return problem.InvalidBody([]wire.FieldError{{
			Path: c.Spec.GetKind() + ".secret", Code: wire.CodeInvalid, Detail: "the secret was not stored as a credential for this source's address; store it again with: ecpctl secrets put " + c.Spec.GetSecret() + " --for " + c.Spec.GetAddress(),
		}})
	}
	return nil
}

// trySource has the leader ask a source, and says what would change.
func (s *Service) trySource(c *rest.Call, command *fsmpb.PutSource) (*rest.Response, error) {
	before, r, err := s.node.DryRun(c, &fsmpb.Command{Op: &fsmpb.Command_PutSource{PutSource: command}})
	if err != nil {
		return nil, err
	}
	found := s.askLeader(c.Ctx, maxTried, &fsmpb.SourceQuery{Tenant: command.Tenant, Ask: command.Spec})
	switch {
	case found == nil:
		return nil, problem.New(wire.CodeUnavailable, "cannot test the source: only the leader queries sources, and the leader is not responding")
	case found.GetFailure() != "":
		return nil, problem.InvalidBody([]wire.FieldError{{Path: command.Spec.GetKind(), Detail: found.GetFailure(), Code: wire.CodeInvalid}})
	}
	out := wire.SourceWritten{Name: command.Name, Tenant: command.Tenant, Index: before.Index(), Unchanged: r.GetUnchanged(), DryRun: true}
	out.Notices = sourceNotices(before, command.Tenant, command.Spec)
	now := map[string][]string{}
	for _, f := range found.GetFound() {
		now[f.GetService()] = assignment.Addresses(f.GetBody())
	}
	for _, service := range command.Spec.GetServices() {
		out.Services = append(out.Services, difference(before, command, service.GetName(), now[service.GetName()], found.GetFailures()[service.GetName()]))
	}
	return &rest.Response{Body: out}, nil
}

// difference compares what a source has of a service with the endpoints that it would replace: its own, or those that were written by
// hand until now.
func difference(st *fsm.State, c *fsmpb.PutSource, service string, now []string, failure string) wire.SourceFound {
	row, _ := st.Endpoints(c.Tenant, service)
	had := assignment.Addresses(fsm.Found(row, c.Name))
	if own := fsm.WrittenByHand(row); own != nil && len(row.GetParts()) == 0 {
		body, _ := fsm.ServedEndpoints(own)
		had = assignment.Addresses(body)
	}
	out := wire.SourceFound{Name: service, Adds: []string{}, Removes: []string{}, Detail: failure}
	if failure == "" && len(now) == 0 {
		out.Detail = "the source has no endpoints of this service"
	}
	if len(now) == 0 { // what is there stays
		out.Keeps = len(had)
		return out
	}
	for _, a := range now {
		if !slices.Contains(had, a) {
			out.Adds = append(out.Adds, a)
		}
	}
	for _, a := range had {
		if !slices.Contains(now, a) {
			out.Removes = append(out.Removes, a)
		}
	}
	out.Keeps = len(had) - len(out.Removes)
	return out
}

func (s *Service) deleteSource(c *rest.Call) (*rest.Response, error) {
	command := &fsmpb.DeleteSource{Tenant: c.Param("tenant"), Name: c.Param("source")}
	var err error
	if command.Keep, command.Force, err = keepOrForce(c); err != nil {
		return nil, err
	}
	return s.node.Delete(c, &fsmpb.Command{Op: &fsmpb.Command_DeleteSource{DeleteSource: command}})
}

func (s *Service) releaseSource(c *rest.Call) (*rest.Response, error) {
	tenant, name := c.Param("tenant"), c.Param("source")
	return s.writeSource(c, nil, tenant, name, &fsmpb.Command{Op: &fsmpb.Command_ReleaseSource{ReleaseSource: &fsmpb.ReleaseSource{Tenant: tenant, Name: name}}})
}

func pairs(of map[string]string) (out []*fsmpb.Pair) {
	for _, key := range slices.Sorted(maps.Keys(of)) {
		out = append(out, &fsmpb.Pair{Key: key, Value: of[key]})
	}
	return out
}

// definitionJSON converts a source back into what was put.
func definitionJSON(spec *fsmpb.SourceSpec) wire.SourceDefinition {
	out := wire.SourceDefinition{
		Priority: spec.GetPriority(), Region: spec.GetRegion(), Zone: spec.GetZone(), KeepLast: spec.GetKeepLast(), Services: map[string]wire.SourceService{},
	}
	server := &wire.SourceServer{
		Address: spec.GetAddress(), Secret: spec.GetSecret(), CA: spec.GetCa(), Datacenter: spec.GetDatacenter(), Namespace: spec.GetNamespace(),
	}
	if spec.GetTrailingSlash() {
		server.Address += "/"
	}
	switch spec.GetKind() {
	case kindConsul:
		out.Consul = server
	case kindNomad:
		out.Nomad = server
	case kindKubernetes:
		out.Kubernetes = &wire.SourceKubernetes{Address: server.Address, Secret: server.Secret, CA: server.CA, Reach: spec.GetReach()}
	case kindDNS:
		out.DNS = &wire.SourceDNS{Servers: spec.GetServers()}
	case kindHTTP:
		out.HTTP = &wire.SourceHTTP{URL: server.Address, Secret: server.Secret, CA: server.CA}
		out.Every = (time.Duration(spec.GetEveryMs()) * time.Millisecond).String()
	}
	for _, s := range spec.GetServices() {
		one := wire.SourceService{
			Service: s.GetService(), Host: s.GetHost(), SRV: s.GetSrv(), Port: wire.Port(s.GetPort()), Tag: s.GetTag(), Filter: s.GetFilter(),
			Weight: s.GetWeight(), Region: s.GetRegion(), Zone: s.GetZone(), KeepLast: s.GetKeepLast(),
		}
		if s.Priority != nil {
			one.Priority = proto.Uint32(s.GetPriority())
		}
		for _, p := range s.GetWhere() {
			if one.Where == nil {
				one.Where = map[string]string{}
			}
			one.Where[p.GetKey()] = p.GetValue()
		}
		out.Services[s.GetName()] = one
	}
	return out
}
