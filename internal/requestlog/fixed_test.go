package requestlog

import (
	"strings"
	"testing"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

func TestFixedResponses(t *testing.T) {
	empty := &corev3.DataSource{Specifier: &corev3.DataSource_InlineString{}}
	for _, test := range []struct {
		config, route string
		status        uint32
		body          *corev3.DataSource
		reason        string
		errors        float64
	}{
		{"gateway/80", "maintenance", 503, empty, "is configured", 0},
		{"gateway/80", "gone", 410, nil, "is configured", 0},
		{"raw", "", 503, nil, "is configured", 0},
		{"gateway/80", "misdirected", 421, nil, "another hostname", 0},
		{"gateway/80", "gateway/ambiguous-path", 400, nil, "ambiguous", 0},
		{"gateway/80", "invalid", 500, nil, "not valid", 1},
	} {
		f, config := newFixture(t, "a"), routes("shop.test")
		config.Name, config.VirtualHosts[0].Routes[0] = test.config, &routev3.Route{
			Name:   test.route,
			Action: &routev3.Route_DirectResponse{DirectResponse: &routev3.DirectResponseAction{Status: test.status, Body: test.body}},
		}
		f.replace("a", f.resource(fsm.TypeRoute, config))
		node, e := f.node("n"), request("shop.test", "/", test.status, "direct_response")
		e.CommonProperties.RouteName = test.route
		f.send(node, "a", e)
		reason, counts := f.log(node, "a", &trafficpb.RequestFilter{}).Items[0].Reason, f.summary("a", time.Minute, node).Sites["shop.test"]
		if !strings.Contains(reason, test.reason) || counts.Errors != test.errors || counts.Requests != 1 {
			t.Errorf("route %q: %s, %g errors", test.route, reason, counts.Errors)
		}
	}
}

// During a rollout, a proxy's guard can have another status than that of the latest revision.
func TestGuardWithEitherStatus(t *testing.T) {
	marker := &structpb.Struct{Fields: map[string]*structpb.Value{policyapi.MetadataUnavailable: structpb.NewBoolValue(true)}}
	for _, test := range []struct {
		stored, logged uint32
		errors         float64
	}{{421, 421, 0}, {503, 421, 0}, {421, 503, 1}, {503, 503, 1}} {
		f, config := newFixture(t, "a"), routes("shop.test")
		config.Name = "gateway/80"
		config.VirtualHosts[0].Routes[0] = &routev3.Route{
			Name:     "shop",
			Metadata: &corev3.Metadata{FilterMetadata: map[string]*structpb.Struct{policyapi.MetadataNamespace: marker}},
			Action:   &routev3.Route_DirectResponse{DirectResponse: &routev3.DirectResponseAction{Status: test.stored}},
		}
		f.replace("a", f.resource(fsm.TypeRoute, config))
		node, e := f.node("n"), request("shop.test", "/", test.logged, "direct_response")
		e.CommonProperties.RouteName = "shop"
		f.send(node, "a", e)
		reason := f.log(node, "a", &trafficpb.RequestFilter{}).Items[0].Reason
		counts := f.summary("a", time.Minute, node).Sites["shop.test"]
		if !strings.Contains(reason, "connection is older") || counts.Errors != test.errors {
			t.Errorf("%+v: %s, %g errors", test, reason, counts.Errors)
		}
	}
}
