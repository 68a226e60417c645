package fsm_test

import (
	"bytes"
	"maps"
	"slices"
	"strings"
	"testing"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

func putSource(name string, services ...string) *fsmpb.Command {
	spec := &fsmpb.SourceSpec{Kind: "http", Address: "https://inventory.example"}
	for _, s := range services {
		spec.Services = append(spec.Services, &fsmpb.SourceService{Name: s})
	}
	return &fsmpb.Command{By: "ann", Op: &fsmpb.Command_PutSource{PutSource: &fsmpb.PutSource{Tenant: "default", Name: name, Spec: spec}}}
}

func deleteSource(name string, keep, force bool) *fsmpb.Command {
	return &fsmpb.Command{Op: &fsmpb.Command_DeleteSource{DeleteSource: &fsmpb.DeleteSource{Tenant: "default", Name: name, Keep: keep, Force: force}}}
}

func releaseSource(name string) *fsmpb.Command {
	return &fsmpb.Command{Op: &fsmpb.Command_ReleaseSource{ReleaseSource: &fsmpb.ReleaseSource{Tenant: "default", Name: name}}}
}

// found is what a source has found of a service.
func found(service string, addresses ...string) *fsmpb.FoundEndpoints {
	return &fsmpb.FoundEndpoints{Service: service, Body: assignment(service, addresses...)}
}

func assignment(service string, addresses ...string) []byte {
	m := &endpointv3.ClusterLoadAssignment{ClusterName: service}
	for _, a := range addresses {
		m.Endpoints = append(m.Endpoints, &endpointv3.LocalityLbEndpoints{LbEndpoints: []*endpointv3.LbEndpoint{{
			HostIdentifier: &endpointv3.LbEndpoint_Endpoint{Endpoint: &endpointv3.Endpoint{Address: &corev3.Address{
				Address: &corev3.Address_SocketAddress{SocketAddress: &corev3.SocketAddress{Address: a}},
			}}},
		}}})
	}
	raw, err := proto.MarshalOptions{Deterministic: true}.Marshal(m)
	if err != nil {
		panic(err)
	}
	return raw
}

func addresses(body []byte) (out []string) {
	var m endpointv3.ClusterLoadAssignment
	if err := proto.Unmarshal(body, &m); err != nil {
		return []string{err.Error()}
	}
	for _, l := range m.Endpoints {
		for _, e := range l.LbEndpoints {
			out = append(out, e.GetEndpoint().GetAddress().GetSocketAddress().GetAddress())
		}
	}
	return out
}

// reportSource knows the newest state of the source.
func (m *machine) reportSource(name string, status *fsmpb.SourceStatus, all ...*fsmpb.FoundEndpoints) *fsmpb.Command {
	row, _ := m.state.Source("default", name)
	return &fsmpb.Command{By: fsm.BySources, Op: &fsmpb.Command_ReportSource{ReportSource: &fsmpb.ReportSource{
		Tenant: "default", Name: name, Touched: row.GetTouched(), Found: all, Status: status,
	}}}
}

func byHand(service string, place fsmpb.EndpointsPart_Place, addresses ...string) *fsmpb.Command {
	body := assignment(service, addresses...)
	return &fsmpb.Command{By: "ann", Op: &fsmpb.Command_PutEndpoints{PutEndpoints: &fsmpb.PutEndpoints{
		Tenant: "default", Service: service, Body: body, Hash: fsm.ResourceHash(body, nil, 0), Place: place,
	}}}
}

// served returns the addresses that proxies get.
func (m *machine) served(service string) string {
	e, ok := m.state.Endpoints("default", service)
	if !ok {
		return "-"
	}
	return strings.Join(addresses(e.Body), " ")
}

func (m *machine) serves(service, want string) {
	m.t.Helper()
	if got := m.served(service); got != want {
		m.t.Fatalf("%s has %q, want %q", service, got, want)
	}
}

// TestMovingIn: a source takes the place of what somebody has written until now, when it has found some.
func TestMovingIn(t *testing.T) {
	m := newMachine(t)
	m.ok(byHand("web", 0, "old"))
	m.ok(putSource("a", "web"))
	m.ok(m.reportSource("a", nil, found("web")))
	m.serves("web", "old")
	m.ok(byHand("web", 0, "new"))
	m.ok(m.reportSource("a", nil, found("web", "1", "2"), found("other", "3")))
	m.serves("web", "1 2")
	m.serves("other", "-")
	if got := kinds(m.events); got != "endpoints_discovered;" {
		t.Errorf("events %s", got)
	}
	m.refused(fsm.CodeHasSource, byHand("web", 0, "old"))
	m.refused(fsm.CodeHasSource, deleteEndpoints("web"))
	for past := range m.state.PastEndpoints("default", "web") {
		if got := addresses(past.Endpoints.Body); !slices.Equal(got, []string{"new"}) {
			t.Errorf("the newest earlier content is %v", got)
		}
		break
	}
}

// TestBesideSources: what is written by hand can stand beside what sources have found, or instead of it.
func TestBesideSources(t *testing.T) {
	m := newMachine(t)
	m.ok(putSource("b", "web"))
	m.ok(putSource("a", "web"))
	m.ok(m.reportSource("b", nil, found("web", "b1")))
	m.ok(m.reportSource("a", nil, found("web", "a1")))
	m.serves("web", "a1 b1")
	m.ok(byHand("web", fsmpb.EndpointsPart_ADD, "own"))
	m.serves("web", "own a1 b1")
	if r := m.ok(byHand("web", fsmpb.EndpointsPart_ADD, "own")); !r.Unchanged {
		t.Error("the same again is a change")
	}
	m.ok(byHand("web", fsmpb.EndpointsPart_INSTEAD, "own"))
	m.serves("web", "own")
	m.ok(m.reportSource("a", nil, found("web", "a2")))
	m.serves("web", "own")
	m.ok(deleteEndpoints("web"))
	m.serves("web", "a2 b1")
}

// TestReportsOfOldLeaders: a report counts only if the leader knows all that came before it.
func TestReportsOfOldLeaders(t *testing.T) {
	m := newMachine(t)
	m.ok(putSource("a", "web"))
	late, first := m.reportSource("a", nil, found("web", "late")), m.reportSource("a", nil, found("web", "1"))
	m.ok(first)
	for _, between := range []*fsmpb.Command{putSource("a", "api", "web"), releaseSource("a"), nil} {
		if r := m.ok(late); !r.Unchanged || m.served("web") != "1" {
			t.Errorf("a late report counts: %v", r)
		}
		if between != nil {
			late = m.reportSource("a", nil, found("web", "late"))
			m.ok(between)
		}
	}
}

// TestLastEndpoints: a source cannot take away the last endpoints of a service by mistake.
func TestLastEndpoints(t *testing.T) {
	m := newMachine(t)
	m.ok(putSource("a", "web"))
	m.ok(putSource("b", "web"))
	m.ok(m.reportSource("a", nil, found("web", "1")))
	m.ok(m.reportSource("b", nil, found("web", "2")))
	m.ok(m.reportSource("a", nil, found("web")))
	m.serves("web", "2")
	m.ok(m.reportSource("b", nil, found("web")))
	m.serves("web", "2")
	none := found("web")
	none.MayEmpty = true
	m.ok(m.reportSource("b", nil, none))
	m.serves("web", "")
}

// TestDeletedSources: endpoints that clusters need go only by force, and can stay.
func TestDeletedSources(t *testing.T) {
	prepared := func() *machine {
		m := newMachine(t)
		m.ok(putSource("a", "api", "web"))
		m.ok(m.reportSource("a", nil, found("web", "1"), found("api", "2")))
		m.ok(putFleet("default", "edge"))
		cluster := resource(fsm.TypeCluster, "web", "x")
		cluster.References = []*fsmpb.Reference{{Kind: fsmpb.Reference_ENDPOINTS, Name: "web"}}
		m.ok(change("edge", cluster))
		return m
	}
	m := prepared()
	if r := m.refused(fsm.CodeInUse, deleteSource("a", false, false)); !strings.Contains(r.Detail, `cluster "web" of fleet "edge"`) {
		t.Errorf("the reason is %s", r.Detail)
	}
	m.refused(fsm.CodeInUse, putSource("a", "api"))
	m.ok(putSource("a", "web"))
	m.serves("api", "-")
	m.ok(deleteSource("a", false, true))
	m.serves("web", "") // an empty list stops the traffic
	m.refused(fsm.CodeSourceNotFound, deleteSource("a", false, true))

	m = prepared()
	m.ok(deleteSource("a", true, false))
	m.serves("web", "1")
	m.ok(byHand("web", 0, "3"))
	m.serves("web", "3")
}

// TestFullOutboxAndSources: addresses do not freeze because the archive is away, and proxies get them.
func TestFullOutboxAndSources(t *testing.T) {
	m := newMachine(t)
	m.ok(putSource("a", "web"))
	m.ok(archive(&fsmpb.ArchiveSettings{Enabled: true, MaxOutboxBytes: 1}))
	m.refused(fsm.CodeOutboxFull, putSource("b"))
	seq := m.state.Seq()
	m.ok(m.reportSource("a", nil, found("web", "1")))
	m.serves("web", "1")
	if got := kinds(m.events); got != "endpoints_discovered;" || m.state.Seq() != seq {
		t.Errorf("events %s, of which %d are kept", got, m.state.Seq()-seq)
	}
}

func TestSourceStatus(t *testing.T) {
	m := newMachine(t)
	m.ok(putSource("a", "web"))
	failing := &fsmpb.SourceStatus{State: fsmpb.SourceStatus_FAILING, Detail: "403", Services: []*fsmpb.SourceServiceStatus{{Name: "web", State: fsmpb.SourceServiceStatus_EMPTY}}}
	m.ok(m.reportSource("a", failing))
	if got := kinds(m.events); got != "source_changed;" {
		t.Errorf("events %s", got)
	}
	m.ok(m.reportSource("a", failing))
	if row, _ := m.state.Source("default", "a"); len(m.events) > 0 || row.Status.Detail != "403" {
		t.Errorf("events %s of %v", kinds(m.events), row)
	}
}

// Secrets for one address are never sent to a proxy.
func TestCredentials(t *testing.T) {
	c := putSecret("token", "x")
	c.GetPutSecret().Info.For = "https://consul.example"
	m := founded(t, fsm.LevelSources-1)
	m.refused(fsm.CodeInvalid, c)
	m = newMachine(t)
	m.ok(c)
	if row, _ := m.state.Secret("default", "token"); fsm.Serves(row, "edge") {
		t.Error("a fleet may use it")
	}
	source := putSource("a", "web")
	source.GetPutSource().Spec.Secret = "token"
	m.ok(source)
	m.refused(fsm.CodeInUse, deleteSecret("token"))

	// Nor does one take the place of a secret that proxies need.
	m.ok(putSecret("cert", "x"))
	m.ok(putFleet("default", "edge"))
	listener := resource(fsm.TypeListener, "l", "x")
	listener.References = []*fsmpb.Reference{{Kind: fsmpb.Reference_SECRET, Name: "cert"}}
	m.ok(change("edge", listener))
	c = putSecret("cert", "y")
	c.GetPutSecret().Info.For = "https://consul.example"
	m.refused(fsm.CodeInUse, c)
}

// modelledService is a slow implementation of a service with parts.
type modelledService struct {
	own    string // addresses written by hand, "-" for none
	place  fsmpb.EndpointsPart_Place
	others map[string]string // by source
}

func (s *modelledService) served() string {
	if s.own == "-" && len(s.others) == 0 {
		return "-"
	}
	var out []string
	if s.own != "-" {
		out = append(out, strings.Fields(s.own)...)
	}
	if s.place != fsmpb.EndpointsPart_INSTEAD || s.own == "-" {
		for _, source := range slices.Sorted(maps.Keys(s.others)) {
			out = append(out, strings.Fields(s.others[source])...)
		}
	}
	return strings.Join(out, " ")
}

func (s *modelledService) found(source, now string, mayEmpty bool) {
	had, followed := s.others[source]
	left := s.own != "-" && s.own != ""
	for other, has := range s.others {
		left = left || other != source && has != ""
	}
	switch {
	case now == "" && !followed, now == "" && !mayEmpty && !left, followed && now == had:
		return
	case s.own != "-" && s.place == fsmpb.EndpointsPart_PLACE_UNSPECIFIED:
		s.own = "-"
	}
	s.others[source] = now
}

func (s *modelledService) drop(source string, keep bool) {
	had, followed := s.others[source]
	delete(s.others, source)
	if !followed || !keep {
		return
	}
	if s.own == "-" {
		s.own, s.place = had, fsmpb.EndpointsPart_PLACE_UNSPECIFIED
		if len(s.others) > 0 {
			s.place = fsmpb.EndpointsPart_ADD
		}
		return
	}
	s.own = strings.TrimSpace(s.own + " " + had)
}

// TestRandomParts compares random histories of sources and hands with a simple model.
func TestRandomParts(t *testing.T) {
	rapid.Check(t, func(r *rapid.T) {
		m, sources := newMachine(t), map[string][]string{}
		services := map[string]*modelledService{}
		for _, name := range []string{"api", "web"} {
			services[name] = &modelledService{own: "-", others: map[string]string{}}
		}
		for range rapid.IntRange(1, 30).Draw(r, "steps") {
			source, service := rapid.SampledFrom([]string{"a", "b"}).Draw(r, "source"), rapid.SampledFrom([]string{"api", "web"}).Draw(r, "service")
			x, flag := services[service], rapid.Bool().Draw(r, "flag")
			now := rapid.SampledFrom([]string{"", "1", "1 2", "3"}).Draw(r, "addresses")
			switch verb := rapid.SampledFrom([]string{"put", "delete", "report", "report", "report", "write", "write", "erase"}).Draw(r, "verb"); verb {
			case "put":
				of := [][]string{{"api"}, {"api", "web"}, {"web"}}[rapid.IntRange(0, 2).Draw(r, "of")]
				c := putSource(source, of...)
				c.GetPutSource().Keep = flag
				m.ok(c)
				for name, s := range services {
					if !slices.Contains(of, name) {
						s.drop(source, flag)
					}
				}
				sources[source] = of
			case "delete":
				if sources[source] == nil {
					m.refused(fsm.CodeSourceNotFound, deleteSource(source, flag, false))
					break
				}
				m.ok(deleteSource(source, flag, false))
				delete(sources, source)
				for _, s := range services {
					s.drop(source, flag)
				}
			case "report":
				f := found(service, strings.Fields(now)...)
				f.MayEmpty = flag
				m.ok(m.reportSource(source, nil, f))
				if slices.Contains(sources[source], service) {
					x.found(source, now, flag)
				}
			case "write":
				place := fsmpb.EndpointsPart_Place(rapid.IntRange(0, 2).Draw(r, "place"))
				c := byHand(service, place, strings.Fields(now)...)
				if len(x.others) > 0 && place == 0 {
					m.refused(fsm.CodeHasSource, c)
					break
				}
				m.ok(c)
				x.own, x.place = now, place
			case "erase":
				switch {
				case x.own != "-":
					m.ok(deleteEndpoints(service))
					x.own = "-"
				case len(x.others) > 0:
					m.refused(fsm.CodeHasSource, deleteEndpoints(service))
				default:
					m.refused(fsm.CodeEndpointsNotFound, deleteEndpoints(service))
				}
			}
			for name, s := range services {
				if got, want := m.served(name), s.served(); got != want {
					r.Fatalf("%s has %q, want %q", name, got, want)
				}
			}
		}
		var snapshot bytes.Buffer
		if err := m.state.WriteSnapshot(&snapshot); err != nil {
			r.Fatal(err)
		}
		read, err := fsm.ReadSnapshot(&snapshot)
		if err != nil {
			r.Fatal(err)
		}
		if read.Used() != m.state.Used() {
			r.Fatalf("%+v are counted after a snapshot, %+v before", read.Used(), m.state.Used())
		}
	})
}
