package requestlog

import (
	"cmp"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"
	"unicode"
	"unicode/utf8"

	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

func rewritten() *httpEntry {
	e := request("backend.internal", "/v2/cart?token=secret", 200, "via_upstream")
	e.Request.OriginalPath, e.Request.RequestId = "/cart\x1b[2J\u202e?token=secret", strings.Repeat("é", 200)
	e.Request.Referer, e.Request.UserAgent = "secret", "secret"
	e.Request.RequestHeaders = map[string]string{"x-envoy-original-host": "Shop.example.com:8443", "cookie": "secret"}
	e.Response.ResponseTrailers = map[string]string{"grpc-status": "14"}
	return e
}

func TestOnlyShortPrintableFieldsAreKept(t *testing.T) {
	f := newFixture(t, "a")
	s := f.node("n")
	f.send(s, "a", rewritten())
	want := wire.LoggedRequest{
		Time: time.Unix(1e9, 5e6).UTC(), Proxy: "edge-1", Site: "shop.example.com", Host: "Shop.example.com:8443", Method: "GET",
		Path: "/cart\ufffd[2J\ufffd", Status: 200, GRPCStatus: "UNAVAILABLE", DurationMs: 3, Cause: wire.CauseGRPCError,
		Reason: "the backend responded with gRPC status UNAVAILABLE", Details: "via_upstream", Route: "route",
		Backend: "[2001:db8::5]:8080", RequestID: strings.Repeat("é", 128), Client: "192.0.2.7",
	}
	if got := f.log(s, "a", &trafficpb.RequestFilter{}).Items; len(got) != 1 || got[0] != want {
		t.Errorf("got %+v\nwant %+v", got, want)
	}
}

// A fleet that has not been retranslated still reports these details under the status of its error page.
func TestSignInCodesAreNotKept(t *testing.T) {
	f := newFixture(t, "a")
	s := f.node("n")
	f.send(s, "a", request("shop.example.com", "/", 403, "Code or state query param does not exist: ?code=secret"))
	if got := f.log(s, "a", &trafficpb.RequestFilter{}).Items; len(got) != 1 || got[0].Details != "Code or state query param does not exist" {
		t.Errorf("got %+v", got)
	}
}

// FuzzEntry checks the texts of any input, and compares valid entries with the full decoder's.
func FuzzEntry(f *testing.F) {
	x := newFixture(f)
	f.Add(x.marshal(rewritten()))
	f.Add(x.marshal(failure("a", "/"+strings.Repeat("\n", 300))))
	f.Add([]byte("\x1a\x04\x2a\x02\xff\x00\x0a"))
	f.Fuzz(func(t *testing.T, b []byte) {
		decode := func(b []byte) (*trafficpb.Request, error) {
			var r reader
			record := r.record(b)
			o, _ := outcomeOf(&record)
			return r.entry(&record, o), r.err
		}
		e, _ := decode(b)
		for _, s := range []string{e.Host, e.Path, e.RequestId, e.Route, e.Details, e.Client, e.Backend, e.Reason} {
			if len(s) > maxTextBytes || !utf8.ValidString(s) || strings.ContainsFunc(s, unicode.IsControl) || strings.Contains(e.Path, "?") {
				t.Fatalf("kept %q in %v", s, e)
			}
		}
		var full httpEntry
		if (proto.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(b, &full) != nil {
			return
		}
		b, _ = proto.Marshal(&full) // as Envoy would send it, with each field once
		e, err := decode(b)
		common, req := full.GetCommonProperties(), full.GetRequest()
		path, _, _ := strings.Cut(strings.ReplaceAll(cmp.Or(req.GetOriginalPath(), req.GetPath()), "#", "?"), "?")
		want := proto.CloneOf(e)
		want.Host = text([]byte(cmp.Or(req.GetRequestHeaders()["x-envoy-original-host"], req.GetAuthority())))
		want.Path, want.RequestId, want.Route = text([]byte(path)), text([]byte(req.GetRequestId())), text([]byte(common.GetRouteName()))
		want.Status, want.Details = min(full.GetResponse().GetResponseCode().GetValue(), 999), text(withoutQuotes([]byte(full.GetResponse().GetResponseCodeDetails())))
		want.Client = text([]byte(common.GetDownstreamRemoteAddress().GetSocketAddress().GetAddress()))
		want.Time = common.GetStartTime().GetSeconds()*1e9 + int64(common.GetStartTime().GetNanos())
		want.DurationMs = (common.GetDuration().GetSeconds()*1e9 + int64(common.GetDuration().GetNanos())) / 1e6
		if a := common.GetUpstreamRemoteAddress().GetSocketAddress(); a.GetAddress() != "" {
			want.Backend = text([]byte(net.JoinHostPort(text([]byte(a.GetAddress())), strconv.Itoa(int(a.GetPortValue())))))
		}
		if err != nil || !proto.Equal(e, want) {
			t.Fatalf("got %v, %v\nwant %v", e, err, want)
		}
	})
}

func TestOutcomes(t *testing.T) {
	const (
		connect = "upstream_reset_before_response_started{remote_connection_failure|"
		local   = addsRequest | addsFailure
	)
	for _, c := range []struct {
		status        uint64
		details       string
		x             record
		cause, reason string
		effect        effect
	}{
		{503, connect + "delayed_connect_error:_Connection_refused}", record{}, wire.CauseConnectFailed, "refused", isError},
		{503, connect, record{failure: []byte("CERTIFICATE_VERIFY_FAILED: certificate has expired")}, wire.CauseBackendCertificate, "has expired", isError},
		{503, connect + "CERTIFICATE_VERIFY_FAILED:verify_cert_failed:_SAN_matcher}", record{}, wire.CauseBackendCertificate, "is for another", isError},
		{503, connect + "CERTIFICATE_VERIFY_FAILED}", record{}, wire.CauseBackendCertificate, ", or is for", isError},
		{200, connect, record{grpcStatus: 14}, wire.CauseConnectFailed, "connect", isError},
		{503, "no_healthy_upstream", record{}, wire.CauseNoHealthyBackend, "healthy", isError},
		{504, "response_timeout", record{untilHeaders: time.Minute}, wire.CauseTimeout, "timeout", isError | isSlow},
		{200, "response_timeout", record{upstreamResponded: true}, wire.CauseTimeout, "cut off", isError | addsFailure},
		{200, "upstream_reset_after_response_started{x}", record{upstreamResponded: true}, wire.CauseBackendReset, "broke", isError | addsFailure},
		{503, "upstream_reset_before_response_started{connection_termination}", record{}, wire.CauseBackendReset, "closed", isError},
		{0, "downstream_remote_disconnect", record{}, wire.CauseClientLeft, "disconnected", 0},
		{0, "http2.remote_reset", record{duration: time.Minute}, wire.CauseClientLeft, "gave up", isSlow},
		{404, "via_upstream", record{}, wire.CauseBackendStatus, "404 Not Found", isClientError},
		{200, "via_upstream", record{grpcStatus: 13}, wire.CauseGRPCError, "INTERNAL", isError | addsFailure},
		{200, "via_upstream", record{grpcStatus: 5}, wire.CauseGRPCError, "NOT_FOUND", 0},
		{200, "via_upstream", record{untilHeaders: time.Second}, wire.CauseSlow, "second", isSlow},
		{401, "jwt_authn_access_denied{Jwt_is_expired}", record{}, wire.CauseJWT, "expired", isClientError | local},
		{200, "jwt_authn_access_denied{Jwt_is_missing}", record{grpcStatus: 16}, wire.CauseJWT, "no JWT", isClientError | local},
		{401, "invalid_credential_for_basic_auth", record{}, wire.CauseBasicAuth, "wrong", isClientError | local},
		{403, "rbac_access_denied_matched_policy[none]", record{}, wire.CauseDenied, "denied", isClientError | local},
		{429, "local_rate_limited", record{}, wire.CauseRateLimited, "limit", isClientError | local},
		{503, "overload", record{}, wire.CauseOther, "overloaded", isError | local},
		{404, "route_not_found", record{}, wire.CauseNoRoute, "route", isClientError | local},
		{400, "http1.codec_error", record{}, wire.CauseBadRequest, "HTTP", isClientError | local},
		{400, "http1.unexpected_underscore", record{}, wire.CauseBadRequest, "underscore", isClientError | local},
		{431, "http1.headers_too_large", record{}, wire.CauseBadRequest, "too large", isClientError | local},
		{0, "http2.too_many_headers", record{}, wire.CauseBadRequest, "too many", 0},
		{500, "direct_response", record{}, wire.CauseOther, "fixed", isError | local},
		{404, "ext_authz_denied", record{}, wire.CauseExtAuth, "check the path", isClientError | local},
		{403, "ext_authz_error", record{}, wire.CauseExtAuth, "authorization service failed", isError | local},
		{401, "jwt_authn_access_denied{Jwks_remote_fetch_is_failed}", record{}, wire.CauseJWT, "fetch", isError | local},
		{0, drained + ")", record{}, wire.CauseOther, "listener", 0},
		{200, drained + ")", record{upstreamResponded: true}, wire.CauseOther, "listener", isError | addsFailure},
		// These neither failed nor were slow.
		{101, "downstream_remote_disconnect", record{duration: time.Hour}, "", "", 0},
		{101, "upstream_reset_after_response_started{x}", record{duration: time.Hour}, "", "", 0},
		{101, drained + ")", record{duration: time.Hour}, "", "", 0},
		{200, "downstream_remote_disconnect", record{duration: time.Hour}, "", "", 0},
		{200, "via_upstream", record{duration: time.Hour}, "", "", 0},
		{0, "", record{intermediate: true}, "", "", 0},
	} {
		c.x.status, c.x.details = c.status, []byte(c.details)
		o, logged := outcomeOf(&c.x)
		if logged != (c.cause != "") || logged && (o.cause != c.cause || !strings.Contains(o.reason, c.reason) || o.effect != c.effect) {
			t.Errorf("%d %s: got %+v, %t", c.status, c.details, o, logged)
		}
	}
}

func TestSites(t *testing.T) {
	f := newFixture(t, "a")
	manager, err := anypb.New(&hcmv3.HttpConnectionManager{
		RouteSpecifier: &hcmv3.HttpConnectionManager_RouteConfig{RouteConfig: routes("inline.test")},
	})
	f.check(err)
	config := routes("Shop.example.com:443", "*.example.com", "*.eu.example.com", "api.*", "[::1]:80")
	config.VirtualHosts = append(config.VirtualHosts,
		&routev3.VirtualHost{Name: "gateway/misdirected", Domains: []string{"other.test"}}, &routev3.VirtualHost{Domains: []string{"*"}})
	f.replace("a", f.resource(fsm.TypeRoute, config),
		f.resource(fsm.TypeVirtualHost, &routev3.VirtualHost{Domains: []string{"vhds.test"}}),
		f.resource(fsm.TypeScopedRoute, &routev3.ScopedRouteConfiguration{RouteConfiguration: routes("scoped.test")}),
		f.resource(fsm.TypeListener, &listenerv3.Listener{FilterChains: []*listenerv3.FilterChain{{
			Filters: []*listenerv3.Filter{{ConfigType: &listenerv3.Filter_TypedConfig{TypedConfig: manager}}},
		}}}))
	st := f.open(f.node("n"), "a")
	for host, want := range map[string]string{
		"SHOP.example.com:80": "shop.example.com", "a.b.example.com": "*.example.com", "a.eu.example.com": "*.eu.example.com",
		"api.example.com": "*.example.com", "api.test": "api.*", "[::1]": "[::1]", "inline.test": "inline.test", "vhds.test": "vhds.test",
		"scoped.test": "scoped.test", ".example.com": "", "other.test": "", "": "",
	} {
		if got := st.sites().match(host); got != want {
			t.Errorf("%q belongs to %q, want %q", host, got, want)
		}
	}
	if f.serve("a", "*"); st.sites().match("other.test") != "*" {
		t.Error("the sites do not follow a new revision")
	}
}

func TestCounts(t *testing.T) {
	f := newFixture(t, "a")
	const shop = "shop.example.com"
	one, two := f.node("1"), f.node("2")
	two.deps.Proxies = func(_, _ string) (int, int) { return 1, 3 } // half of all report
	slow := request(shop, "/", 200, "via_upstream")
	slow.CommonProperties.TimeToFirstDownstreamTxByte = durationpb.New(time.Second)
	denied := request(shop, "/", 403, "rbac_access_denied")
	f.send(one, "a", failure(shop, "/"), failure(shop, "/"), denied, denied, slow, failure("invented.test", "/"))
	f.send(two, "a", rewritten(), denied)

	f.now = f.now.Add(2 * time.Minute)
	got := f.summary("a", 5*time.Minute, one, two)
	top := Outcome{wire.CauseDenied, "an access rule, such as an allow list, denied the request", 6}
	want := Counts{
		Requests: 6, Errors: 2, ClientErrors: 6, Slow: 2, Logged: 14, Top: top, TopClientError: top,
		TopError: Outcome{wire.CauseBackendStatus, "the backend responded with 500 Internal Server Error", 4},
	}
	if len(got.Sites) != 1 || *got.Sites[shop] != want {
		t.Errorf("%d sites, shop has %+v", len(got.Sites), got.Sites[shop])
	}
	if got := f.summary("a", time.Minute, one, two); len(got.Sites) != 0 {
		t.Errorf("counted before the window: %+v", got)
	}
	f.now = f.now.Add(210 * time.Second) // the same slot again
	if f.send(one, "a", denied); f.summary("a", 5*time.Minute, one).Sites[shop].Logged != 1 {
		t.Error("an old slot is counted again")
	}
}
