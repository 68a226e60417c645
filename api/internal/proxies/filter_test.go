package proxies

import (
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// sampleMembers returns a synced, a rejecting and a disconnected proxy of a fleet.
func sampleMembers(fleet string) []member {
	streams := []*fsmpb.Stream{{Node: "cp-0"}}
	synced := &fsmpb.Proxy{
		Id: "a", Fleet: fleet, Build: "envoy/1.37.2", Locality: &fsmpb.Locality{Zone: "eu-1a"},
		Labels: map[string]string{"rack": "r7", "pair": "x=y"}, Streams: streams,
	}
	return []member{
		{row: synced, revision: 7, synced: true},
		{row: &fsmpb.Proxy{Id: "b", Fleet: fleet, Streams: streams, Rejections: []*fsmpb.Rejection{{}}}, revision: 6},
		{row: &fsmpb.Proxy{Id: "c", Fleet: fleet, Labels: map[string]string{"rack": "r70"}}},
	}
}

// FuzzFilter checks that a query is refused as invalid, or selects only visible proxies that have exactly
// the requested values.
func FuzzFilter(f *testing.F) {
	for _, seed := range []string{
		"", "fleet=hidden", "status=synced&zone=eu-1a", "status=stuck", "build=envoy/1.37.2&by=build", "node=&revision=",
		"revision=07&by=revision", "revision=18446744073709551616", "label=rack=r7&label=pair=x=y", "label=rack=",
		"label==", "label=rack", "search=RACK%3Dr7+%ff", "by=label:rack", "by=label:",
		strings.Repeat("label=a=&", wire.MaxLabelFilters+1),
	} {
		f.Add(seed)
	}
	viewer := fsm.Principal{Grants: []*fsmpb.Grant{{Role: rest.Viewer, Tenant: "default", Fleet: "edge"}}}
	members := slices.Concat(sampleMembers("edge"), sampleMembers("hidden"))
	f.Fuzz(func(t *testing.T, text string) {
		query, err := url.ParseQuery(text)
		if err != nil {
			return
		}
		parsed, err := parseFilter(&rest.Call{
			Route: &rest.Route{Role: rest.Viewer}, Params: map[string]string{"tenant": "default"}, Query: query, Principal: viewer,
		})
		if err != nil {
			if p, ok := errors.AsType[*wire.Problem](err); !ok || p.Status != http.StatusBadRequest {
				t.Fatalf("%q is refused with %v", text, err)
			}
			return
		}
		groupOf := attributeNamed(query.Get("by"))
		label, hasPrefix := strings.CutPrefix(query.Get("by"), "label:")
		groupsByLabel := hasPrefix && label != ""
		for _, m := range members {
			if !parsed.selects(m) {
				continue
			}
			if m.row.GetFleet() != "edge" || !hasExactValues(m, query) {
				t.Errorf("%q selects %v", text, m.row)
			}
			if groupsByLabel && groupOf(m) != m.row.GetLabels()[label] {
				t.Errorf("%q puts %v into the group %q", text, m.row, groupOf(m))
			}
		}
	})
}

// hasExactValues reports whether a proxy has the zone, the build and the labels that a query names.
func hasExactValues(m member, query url.Values) bool {
	for name, value := range map[string]string{"zone": m.row.GetLocality().GetZone(), "build": m.row.GetBuild()} {
		if query.Has(name) && query.Get(name) != value {
			return false
		}
	}
	return !slices.ContainsFunc(query["label"], func(pair string) bool {
		name, value, _ := strings.Cut(pair, "=")
		return m.row.GetLabels()[name] != value
	})
}
