package revision

import (
	"bytes"
	"maps"
	"slices"
	"strings"
	"testing"

	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/envoy/encoded"
	"github.com/org/envoy-control-plane/internal/envoy/names"
	"github.com/org/envoy-control-plane/internal/gateway/generated"
)

// These targets compare the scans of a focus with package proto. A scan must not panic on any input, and
// must agree with the decoded message if that is encoded as a stored one is.

// stored decodes a message and encodes it again. It reports false if the message is invalid.
func stored(body []byte, into proto.Message) ([]byte, bool) {
	if (proto.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(body, into) != nil {
		return nil, false
	}
	return encoded.Marshal(into), true
}

func FuzzFocusOnChains(f *testing.F) {
	seed := &listenerv3.Listener{Name: "in"}
	for _, serverNames := range [][]string{nil, {"Kept.test"}, {"other.test"}, {"*.test"}, {"a.test", "b.test"}} {
		match := &listenerv3.FilterChainMatch{ServerNames: serverNames}
		seed.FilterChains = append(seed.FilterChains, &listenerv3.FilterChain{FilterChainMatch: match})
	}
	f.Add(encoded.Marshal(seed))
	seed.FilterChains[4].FilterChainMatch.ServerNames[0] = ""
	f.Add(encoded.Marshal(seed))
	f.Fuzz(func(t *testing.T, body []byte) {
		reader := NewReader(nil, nil).WithFocus(FocusOnSites("kept.test"))
		reader.withoutOmittedChains(&Listener{}, body)
		want := &listenerv3.Listener{}
		body, ok := stored(body, want)
		if !ok {
			return
		}
		want.FilterChains = slices.DeleteFunc(want.FilterChains, func(chain *listenerv3.FilterChain) bool {
			serverNames := chain.GetFilterChainMatch().GetServerNames()
			return len(serverNames) == 1 && reader.focus.Omits(strings.ToLower(serverNames[0]))
		})
		if got := reader.withoutOmittedChains(&Listener{}, body); !bytes.Equal(got, encoded.Marshal(want)) {
			t.Errorf("got %q, want %v", got, want)
		}
	})
}

func FuzzFocusOnHosts(f *testing.F) {
	for _, domains := range [][]string{nil, {"Kept.test"}, {"a.test", "a.test:443"}, {"a.test", "b.test"}, {"*"}, {"", "a.test"}} {
		f.Add(encoded.Marshal(&routev3.VirtualHost{Name: "site", Domains: domains}))
	}
	f.Add(encoded.Marshal(&routev3.VirtualHost{Name: generated.MisdirectedHost, Domains: []string{"a.test"}}))
	f.Fuzz(func(t *testing.T, body []byte) {
		focus := FocusOnSites("kept.test")
		focus.omitsHost(body)
		Host{Body: body, Generated: true}.OnlySite()
		host := &routev3.VirtualHost{}
		body, ok := stored(body, host)
		if !ok {
			return
		}
		isOfPort := generated.PortSite(host.GetName()) != ""
		isOmitted := !isOfPort && host.GetName() != generated.MisdirectedHost
		sites := map[string]bool{}
		for _, domain := range host.GetDomains() {
			sites[names.Site(domain)] = true
			isOmitted = isOmitted && focus.Omits(names.Site(domain))
		}
		if focus.omitsHost(body) != isOmitted {
			t.Errorf("%v is omitted: %t", host, !isOmitted)
		}
		want := ""
		if len(sites) == 1 && !isOfPort {
			want = slices.Collect(maps.Keys(sites))[0]
		}
		if got := (Host{Body: body, Generated: true}).OnlySite(); got != want {
			t.Errorf("%v has the only site %q, want %q", host, got, want)
		}
	})
}

func FuzzFocusOnManagers(f *testing.F) {
	for _, name := range []string{"raw", fsm.GeneratedPrefix + "routes"} {
		routes := &hcmv3.HttpConnectionManager_Rds{Rds: &hcmv3.Rds{RouteConfigName: name}}
		f.Add(encoded.Marshal(&hcmv3.HttpConnectionManager{StatPrefix: "in", RouteSpecifier: routes}))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		tableOf(managerOf(nil, body))
		manager := &hcmv3.HttpConnectionManager{}
		body, ok := stored(body, manager)
		if !ok {
			return
		}
		config := &anypb.Any{TypeUrl: fsm.TypePrefix + string(proto.MessageName(manager)), Value: body}
		filter := &listenerv3.Filter{ConfigType: &listenerv3.Filter_TypedConfig{TypedConfig: config}}
		chain := encoded.Marshal(&listenerv3.FilterChain{Filters: []*listenerv3.Filter{{Name: "first"}, filter}})
		want := manager.GetRds().GetRouteConfigName()
		got, isGenerated := tableOf(managerOf(nil, chain))
		if got != want || isGenerated != strings.HasPrefix(want, fsm.GeneratedPrefix) {
			t.Errorf("%v has the table %q (generated: %t)", manager, got, isGenerated)
		}
	})
}
