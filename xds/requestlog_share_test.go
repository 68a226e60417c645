package xds

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/xdscluster"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

func networkFilter(t *testing.T, name, kind string) *fsmpb.Resource {
	t.Helper()
	return resource(t, fsm.TypeExtension, name, &corev3.TypedExtensionConfig{Name: name, TypedConfig: &anypb.Any{
		TypeUrl: "type.googleapis.com/envoy.extensions.filters.network." + kind, Value: textField(nil, 1, ""),
	}})
}

func requestLogFilter(t *testing.T) *fsmpb.Resource {
	t.Helper()
	return networkFilter(t, xdscluster.RequestLog, "set_filter_state.v3.Config")
}

// acceptFilter accepts the next response, and checks whether its only filter is empty.
func (c *client) acceptFilter(name string, full bool) *response {
	c.t.Helper()
	r := c.accept(fsm.ShortType(fsm.TypeExtension) + " " + name)
	filter, _ := r.bodies[name].(*corev3.TypedExtensionConfig)
	if got := len(filter.GetTypedConfig().GetValue()) > 0; got != full {
		c.t.Fatalf("the filter has a configuration: %v, want %v", got, full)
	}
	return r
}

func (f *fixture) connectLogger(method, id, fleet, tenant string) *client {
	c := f.connectAs(method, node(id, fleet, tenant))
	c.subscribe(fsm.TypeExtension, xdscluster.RequestLog)
	return c
}

func TestRequestLogVariants(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newFixture(t, func(c *Config) { c.RequestLogProxies = 1 })
		f.replace(requestLogFilter(t))
		first := f.connectLogger(method, "first", "web", "")
		first.acceptFilter(xdscluster.RequestLog, true)
		second := f.connectLogger(method, "second", "web", "")
		had := second.acceptFilter(xdscluster.RequestLog, false)

		// Both variants follow a revision that does not concern them, without a response.
		f.replace(requestLogFilter(t), cluster(t, "a", 1))
		f.replace(requestLogFilter(t), networkFilter(t, "other", "rbac.v3.RBAC"))
		f.wantSync("first", 3, "SYNCED", 3)
		f.wantSync("second", 3, "SYNCED", 3)
		first.wantNothing()
		second.wantNothing()

		second.close()
		second = f.connectAs(method, node("second", "web", ""))
		if second.delta {
			second.send(&discoveryv3.DeltaDiscoveryRequest{
				TypeUrl: fsm.TypeExtension, ResourceNamesSubscribe: had.names, InitialResourceVersions: had.versions,
			})
		} else {
			second.version[fsm.TypeExtension] = had.version
			second.subscribe(fsm.TypeExtension, had.names...)
		}
		second.wantNothing()

		first.close()
		second.acceptFilter(xdscluster.RequestLog, true)
		f.wantSync("second", 3, "SYNCED", 3)
	})
}

func TestOnlyTheRequestLogsFilterIsEmptied(t *testing.T) {
	for kind, full := range map[string]bool{"set_filter_state.v3.Config": false, "rbac.v3.RBAC": true} {
		t.Run(kind, func(t *testing.T) {
			simulated(t, func(t *testing.T) {
				f := newFixture(t, func(c *Config) { c.RequestLogProxies = -1 })
				f.replace(networkFilter(t, xdscluster.RawRequestLog, kind))
				c := f.connect(adsDelta)
				c.subscribe(fsm.TypeExtension, xdscluster.RawRequestLog)
				c.acceptFilter(xdscluster.RawRequestLog, full)
			})
		})
	}
}

func TestRequestLogIsSharedAmongTenantsThenFleets(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t, func(c *Config) { c.RequestLogProxies = 8 })
		f.tenant("other")
		fleets := []fleetKey{{"default", "large"}, {"default", "small"}, {"default", "off"}, {"other", "large"}}
		for i, size := range []int{10, 1, 2, 10} {
			key, filter := fleets[i], requestLogFilter(t)
			if key.fleet == "off" {
				filter = cluster(t, "a", 1)
			}
			f.replaceIn(key.tenant, key.fleet, filter)
			for n := range size {
				f.connectLogger(adsDelta, key.fleet+strconv.Itoa(n), key.fleet, key.tenant).next()
			}
		}
		want := func(shares string) {
			t.Helper()
			time.Sleep(shareInterval)
			testkit.Until(t, shares, func() bool {
				var got []string
				for _, key := range fleets {
					reporting, connected := f.server.RequestLogProxies(key.tenant, key.fleet)
					got = append(got, fmt.Sprintf("%d/%d", reporting, connected))
				}
				return fmt.Sprint(got) == shares
			})
		}
		want("[3/10 1/1 0/2 4/10]")
		if got := f.server.hub.silentProxies(); got != 13 {
			t.Errorf("%d proxies are silent, want 13", got)
		}
		f.replaceIn("other", "large", cluster(t, "a", 1))
		want("[7/10 1/1 0/2 0/10]")
	})
}

func TestRemainderOfTheRequestLogStays(t *testing.T) {
	t.Parallel()
	claims := []*claim{{wants: 5}, {wants: 9, has: 1}, {wants: 2}}
	holder := claims[1]
	divide(1, claims)
	if holder.gets != 1 || claims[1].gets+claims[2].gets != 0 {
		t.Errorf("the only place moved: %+v %+v %+v", claims[0], claims[1], claims[2])
	}
}
