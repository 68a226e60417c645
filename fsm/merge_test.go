package fsm_test

import (
	"bytes"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"testing"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// parseLocalities parses "0 eu 3: a b*2; 1 - 0: c". Each locality has a priority, a region ("-" for
// none), a weight (0 for none), and hosts with optional weights. "a+b" is a dual-stack endpoint.
func parseLocalities(text string) *endpointv3.ClusterLoadAssignment {
	number := func(s string) uint32 { n, _ := strconv.ParseUint(s, 10, 32); return uint32(n) }
	weight := func(s string) *wrapperspb.UInt32Value {
		if number(s) == 0 {
			return nil
		}
		return wrapperspb.UInt32(number(s))
	}
	address := func(host string) *corev3.Address {
		return &corev3.Address{Address: &corev3.Address_SocketAddress{SocketAddress: &corev3.SocketAddress{
			Address: host, PortSpecifier: &corev3.SocketAddress_PortValue{PortValue: 80},
		}}}
	}
	m := &endpointv3.ClusterLoadAssignment{ClusterName: "web"}
	for group := range strings.SplitSeq(text, ";") {
		words := strings.Fields(group)
		if len(words) < 3 {
			continue
		}
		l := &endpointv3.LocalityLbEndpoints{
			Priority: number(words[0]), Locality: &corev3.Locality{Region: strings.Trim(words[1], "-")},
			LoadBalancingWeight: weight(strings.TrimSuffix(words[2], ":")),
		}
		for _, word := range words[3:] {
			hosts, w, _ := strings.Cut(word, "*")
			first, second, dual := strings.Cut(hosts, "+")
			e := &endpointv3.Endpoint{Address: address(first)}
			if dual {
				e.AdditionalAddresses = []*endpointv3.Endpoint_AdditionalAddress{{Address: address(second)}}
			}
			l.LbEndpoints = append(l.LbEndpoints, &endpointv3.LbEndpoint{
				HostIdentifier: &endpointv3.LbEndpoint_Endpoint{Endpoint: e}, LoadBalancingWeight: weight(w),
			})
		}
		m.Endpoints = append(m.Endpoints, l)
	}
	return m
}

// discovers makes a source report these endpoints for the service web.
func (m *machine) discovers(source, text string) {
	m.t.Helper()
	m.ok(putSource(source, "web"))
	m.ok(m.reportSource(source, nil, &fsmpb.FoundEndpoints{Service: "web", Body: encode(m.t, parseLocalities(text))}))
}

func (m *machine) putsManually(place fsmpb.EndpointsPart_Place, a *endpointv3.ClusterLoadAssignment) {
	m.t.Helper()
	c := byHand("web", place)
	put := c.GetPutEndpoints()
	put.Body = encode(m.t, a)
	put.Hash = fsm.ResourceHash(put.Body, nil, 0)
	m.ok(c)
}

func (m *machine) wantServed(want *endpointv3.ClusterLoadAssignment) (sources []string) {
	m.t.Helper()
	row, _ := m.state.Endpoints("default", "web")
	body, sources := fsm.ServedEndpoints(row)
	got := &endpointv3.ClusterLoadAssignment{}
	if err := proto.Unmarshal(body, got); err != nil || !proto.Equal(got, want) {
		m.t.Errorf("served (%v):\n%v\nwant:\n%v", err, got, want)
	}
	key := &fsmpb.ResourceKey{TypeUrl: fsm.TypeEndpoints, Name: "web"}
	if shown, _ := m.state.Content("default", "", key, fsm.ServedVersion(row)); !bytes.Equal(shown, body) {
		m.t.Error("the content of the served version is not the served content")
	}
	return sources
}

func TestMergedEndpoints(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		manual, a, b  string
		want, sources string
	}{
		"the best priority wins": {
			a: "1 r 2: 10.0.0.1 10.0.0.2", b: "0 m 1: 10.0.0.1",
			want: "1 r 1: 10.0.0.2; 0 m 1: 10.0.0.1", sources: "a,b",
		},
		"equal localities": {
			a: "0 eu 4: p q*3; 0 us 1: r", b: "0 eu 1: s",
			want: "0 eu 5: p q*3 s; 0 us 1: r", sources: "a,a,b,a",
		},
		"one locality at two priorities": {a: "0 eu 1: p", b: "1 eu 1: q", want: "0 eu 1: p; 1 eu 1: q", sources: "a,b"},
		"gaps":                           {a: "7 eu 1: p", b: "2 us 1: q", want: "1 eu 1: p; 0 us 1: q", sources: "a,b"},
		"a gap left by duplicates": {
			a: "0 eu 1: p; 2 eu 1: q", b: "1 us 1: p",
			want: "0 eu 1: p; 1 eu 1: q", sources: "a,a",
		},
		"only a reserve": {a: "1 eu 1: p", want: "0 eu 1: p", sources: "a"},
		"manual endpoints win a tie": {
			manual: "0 eu 0: p*5", a: "0 eu 2: p q",
			want: "0 eu 6: p*5 q", sources: ",a",
		},
		"a manual weight shrinks": {
			manual: "1 dc 100: p q", a: "0 eu 1: p",
			want: "1 dc 50: q; 0 eu 1: p", sources: ",a",
		},
		"the weight of an unnamed locality": {
			manual: "0 - 1: p q", a: "0 eu 1: r",
			want: "0 - 2: p q; 0 eu 1: r", sources: ",,a",
		},
		"two spellings of an address": {
			manual: "0 eu 1: 10.0.0.1+2001:DB8:0::1", a: "0 eu 2: 2001:db8::1 2001:db8::2",
			want: "0 eu 2: 10.0.0.1+2001:DB8:0::1 2001:db8::2", sources: ",a",
		},
		"weights beyond 32 bits": {
			manual: "0 eu 0: p*4294967295", a: "0 eu 1: q",
			want: "0 eu 1431655765: p*1431655765 q", sources: ",a",
		},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(t)
			if c.manual != "" {
				m.putsManually(fsmpb.EndpointsPart_ADD, parseLocalities(c.manual))
			}
			m.discovers("a", c.a)
			m.discovers("b", c.b)
			if got := strings.Join(m.wantServed(parseLocalities(c.want)), ","); got != c.sources {
				t.Errorf("sources %q, want %q", got, c.sources)
			}
			for _, source := range []string{"a", "b"} { // keeping the endpoints changes nothing for proxies
				m.ok(deleteSource(source, true, false))
				m.wantServed(parseLocalities(c.want))
			}
		})
	}
}

func TestMergeKeepsManualSettings(t *testing.T) {
	t.Parallel()
	customize := func(text string) *endpointv3.ClusterLoadAssignment {
		a := parseLocalities(text)
		a.Policy = &endpointv3.ClusterLoadAssignment_Policy{OverprovisioningFactor: wrapperspb.UInt32(200)}
		a.Endpoints[0].Proximity = wrapperspb.UInt32(3)
		a.Endpoints[0].LbEndpoints[0].HealthStatus = corev3.HealthStatus_DRAINING
		a.Endpoints[1].LbConfig = &endpointv3.LocalityLbEndpoints_LedsClusterLocalityConfig{
			LedsClusterLocalityConfig: &endpointv3.LedsClusterLocalityConfig{LedsCollectionName: "more"},
		}
		return a
	}
	m := newMachine(t)
	m.discovers("a", "0 eu 2: p q")
	m.putsManually(fsmpb.EndpointsPart_ADD, customize("0 eu 1: p; 0 us 9:"))
	m.wantServed(customize("0 eu 2: p q; 0 us 9:"))
}

// Manual endpoints are served as they were written, and so is a single source without gaps.
func TestSinglePartsAreNotMerged(t *testing.T) {
	unchanged := func(m *machine) {
		t.Helper()
		row, _ := m.state.Endpoints("default", "web")
		allocations := testing.AllocsPerRun(10, func() {
			if body, _ := fsm.ServedEndpoints(row); &body[0] != &row.Body[0] || fsm.ServedVersion(row) != row.Version {
				t.Errorf("%v was merged", row)
			}
		})
		if allocations > 0 {
			t.Errorf("%v allocations", allocations)
		}
	}
	m, odd := newMachine(t), parseLocalities("3 eu 0: p p; 3 eu 0: q")
	m.putsManually(fsmpb.EndpointsPart_PLACE_UNSPECIFIED, odd)
	unchanged(m)
	m.discovers("a", "0 eu 1: p; 0 us 1: q; 1 eu 1: r")
	unchanged(m)
	m.putsManually(fsmpb.EndpointsPart_INSTEAD, odd)
	unchanged(m)
}

// Older levels store kept endpoints as before, and those concatenations are merged too.
func TestEndpointsKeptAtAnOlderLevel(t *testing.T) {
	t.Parallel()
	m := founded(t, fsm.LevelSources)
	m.discovers("a", "1 eu 2: p q")
	m.discovers("b", "0 eu 1: p")
	before, _ := m.state.Endpoints("default", "web")
	m.ok(deleteSource("a", true, false))
	m.ok(deleteSource("b", true, false))
	if after, _ := m.state.Endpoints("default", "web"); !bytes.Equal(after.Body, before.Body) {
		t.Error("the stored bytes have changed")
	}
	m.wantServed(parseLocalities("1 eu 1: q; 0 eu 1: p"))
}

// FuzzServedEndpoints merges arbitrary bytes, and checks gRPC's rules on merged valid input.
func FuzzServedEndpoints(f *testing.F) {
	f.Add("3 eu 2: p q*7; 0 us 0: q", "3 eu 1: p r; 5 - 1: s+p", encode(f, parseLocalities("1 eu 1: ::1")))
	f.Fuzz(func(t *testing.T, first, second string, raw []byte) {
		merge := func(a, b []byte) ([]byte, []string) {
			return fsm.ServedEndpoints(&fsmpb.Endpoints{Service: "web", Body: slices.Concat(a, b), Parts: []*fsmpb.EndpointsPart{
				{Source: "a", Size: uint32(len(a))}, {Source: "b", Size: uint32(len(b))},
			}})
		}
		merge(raw, raw)
		valid := func(text string) []byte { return encode(t, parseLocalities(strings.ToValidUTF8(text, ""))) }
		body, sources := merge(valid(first), valid(second))
		var m endpointv3.ClusterLoadAssignment
		if err := proto.Unmarshal(body, &m); err != nil || fsm.CountEndpoints(body) != len(sources) {
			t.Fatalf("%v with the sources %v: %v", &m, sources, err)
		}
		seen, weights := map[string]bool{}, map[uint32]uint64{}
		once := func(key string) {
			if seen[key] {
				t.Fatalf("%s is repeated in %v", key, &m)
			}
			seen[key] = true
		}
		for _, l := range m.Endpoints {
			once(fmt.Sprintf("locality %d %s", l.Priority, l.Locality.Region))
			weights[l.Priority] += uint64(l.LoadBalancingWeight.Value)
			for _, e := range l.LbEndpoints {
				once(net.JoinHostPort(e.GetEndpoint().GetAddress().GetSocketAddress().GetAddress(), "80"))
			}
		}
		for i, priority := range slices.Sorted(maps.Keys(weights)) {
			if sum := weights[priority]; int(priority) != i || sum == 0 || sum >= 1<<32 {
				t.Fatalf("priority %d has the weight %d in %v", priority, sum, &m)
			}
		}
	})
}
