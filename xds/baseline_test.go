package xds

import (
	"slices"
	"strings"
	"testing"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// sitesListener returns a listener with a filter chain for each site, given as HOST=SECRET.
func sitesListener(t *testing.T, sites ...string) *fsmpb.Resource {
	l := &listenerv3.Listener{Name: "l", Address: address(443)}
	var references []*fsmpb.Reference
	for _, site := range sites {
		host, secret, _ := strings.Cut(site, "=")
		config, err := anypb.New(&tlsv3.DownstreamTlsContext{CommonTlsContext: &tlsv3.CommonTlsContext{
			TlsCertificateSdsSecretConfigs: []*tlsv3.SdsSecretConfig{{Name: secret}},
		}})
		check(t, err)
		l.FilterChains = append(l.FilterChains, &listenerv3.FilterChain{
			FilterChainMatch: &listenerv3.FilterChainMatch{ServerNames: []string{host}},
			TransportSocket:  &corev3.TransportSocket{ConfigType: &corev3.TransportSocket_TypedConfig{TypedConfig: config}},
		})
		references = append(references, &fsmpb.Reference{Kind: fsmpb.Reference_SECRET, Name: secret})
	}
	res := resource(t, fsm.TypeListener, "l", l)
	res.References = references
	return res
}

// withDeletedSecret returns a fleet whose only proxy lacks the secret of site m.
func withDeletedSecret(t *testing.T, method string) (*fixture, *client) {
	f := newRollouts(t)
	f.secret("deleted", "x")
	f.secret("kept", "y")
	f.replace(sitesListener(t, "m=deleted", "n=kept"))
	c := f.connect(method)
	c.subscribe(fsm.TypeListener)
	c.accept("listener l")
	c.subscribe(fsm.TypeSecret, "deleted", "kept")
	c.ack(c.next(), "deleted", "kept")
	testkit.Until(t, "the proxy is in the state", func() bool {
		return len(slices.Collect(f.current().ProxiesOf("default", "web"))) == 1
	})
	f.advance()
	f.do(&fsmpb.Command{Op: &fsmpb.Command_DeleteSecret{DeleteSecret: &fsmpb.DeleteSecret{
		Tenant: "default", Name: "deleted", Force: true,
	}}})
	if c.delta {
		c.ack(c.want("secret -deleted"))
	}
	return f, c
}

func TestADeletedSecretPausesOnlyItsNewUses(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		method string
		sites  []string
		synced bool
	}{
		"another site":             {adsDelta, []string{"a=kept", "m=deleted", "n=kept"}, true},
		"a new site uses it":       {adsDelta, []string{"a=deleted", "m=deleted", "n=kept"}, false},
		"the sites swap secrets":   {adsDelta, []string{"m=kept", "n=deleted"}, false},
		"a raw listener, no delta": {adsState, []string{"a=kept", "m=deleted", "n=kept"}, false},
	} {
		t.Run(name, func(t *testing.T) {
			simulated(t, func(t *testing.T) {
				f, c := withDeletedSecret(t, test.method)
				f.replace(sitesListener(t, test.sites...))
				c.accept("listener l")
				a := f.count(time.Minute)
				lacking := len(a.Others) == 1 && a.Others[0].Lacking
				if (a.Synced == 1) != test.synced || lacking == test.synced {
					t.Errorf("the rollout sees %v, want synced: %t", a, test.synced)
				}
				status := f.ask(&fsmpb.Query{Query: &fsmpb.Query_Fleet{Fleet: &fsmpb.FleetQuery{Tenant: "default", Fleet: "web"}}})
				if !status.GetFleet().GetProxies()[0].Lacking {
					t.Errorf("the fleet's status does not report the secret: %v", status)
				}
			})
		})
	}
}

// Certificate orders wait until the proxies have the revision that has reached all of them.
func TestADeletedSecretDoesNotHoldBackAStableRevision(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f, _ := withDeletedSecret(t, adsDelta)
		time.Sleep(time.Minute) // simulated
		a := f.ask(&fsmpb.Query{Query: &fsmpb.Query_Fleet{Fleet: &fsmpb.FleetQuery{Tenant: "default", Fleet: "web", Revision: 1}}})
		if p := a.GetFleet().GetProxies()[0]; p.State != fsmpb.ProxySync_SYNCED {
			t.Errorf("got %v", p)
		}
	})
}
