package explain

import (
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	customheaderv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/http/original_ip_detection/custom_header/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
	"github.com/org/envoy-control-plane/internal/revision"
)

// exchange is an HTTP request on its way through a connection manager.
type exchange struct {
	*evaluation
	manager *hcmv3.HttpConnectionManager
	// headers are the request's, with the changes that Envoy has made so far.
	headers map[string]string

	// These are empty until they are selected.
	config   routeConfig
	host     virtualHost
	branches []branch
	// route and filters belong to the branch that is being evaluated.
	route   *routev3.Route
	filters []*hcmv3.HttpFilter
}

// serveHTTP evaluates an HTTP connection manager.
func (e *evaluation) serveHTTP(config *anypb.Any) error {
	x := &exchange{evaluation: e, manager: &hcmv3.HttpConnectionManager{}, headers: maps.Clone(e.req.headers)}
	if err := unpack(config, x.manager); err != nil {
		return err
	}
	err := e.run(x.decodeHeaders, x.mutateEarlyHeaders, x.normalizePath, x.normalizeHost, x.setScheme, x.loadRoutes, x.selectRoute, x.followBranches)
	if err != nil || e.out.Status == 0 && len(e.out.OtherResponses) == 0 {
		return err
	}
	if x.isGRPC() {
		e.note("Envoy converts its own responses to gRPC requests into a gRPC status")
	}
	if slices.ContainsFunc(x.manager.GetLocalReplyConfig().GetMappers(), func(m *hcmv3.ResponseMapper) bool {
		return m.GetStatusCode() != nil
	}) {
		return errors.New(strings.TrimSuffix("local_reply_config may change the status of Envoy's response: "+e.out.Detail, ": "))
	}
	return nil
}

// standardMethods are the methods that Envoy accepts in every version of HTTP.
const standardMethods = `ACL BIND CHECKOUT COPY DELETE GET HEAD LINK LOCK M-SEARCH MERGE MKACTIVITY MKCALENDAR MKCOL MOVE NOTIFY
	OPTIONS PATCH POST PROPFIND PROPPATCH PURGE PUT REBIND REPORT SEARCH SOURCE SUBSCRIBE TRACE UNBIND UNLINK UNLOCK UNSUBSCRIBE`

// decodeHeaders applies the checks of Envoy's HTTP codecs.
func (x *exchange) decodeHeaders() error {
	common, http1 := x.manager.GetCommonHttpProtocolOptions(), x.manager.GetHttpProtocolOptions()
	if err := understood(common, http1); err != nil {
		return err
	}
	switch method := x.headers[":method"]; {
	case method == http.MethodConnect:
		return errors.New("explain cannot evaluate CONNECT requests")
	case !hasWord(standardMethods, method) && !http1.GetAllowCustomMethods():
		return fmt.Errorf("method %s is not a standard method, so Envoy rejects it over HTTP/1.1 but not over HTTP/2", method)
	}
	size := 0
	for _, name := range slices.Sorted(maps.Keys(x.headers)) {
		size += len(name) + len(x.headers[name])
		if !strings.Contains(name, "_") {
			continue
		}
		switch common.GetHeadersWithUnderscoresAction() {
		case corev3.HttpProtocolOptions_REJECT_REQUEST:
			x.respond(http.StatusBadRequest, "the listener rejects header names with underscores, such as %s", name)
			x.note("over HTTP/2, Envoy resets the stream instead of responding")
			x.noteAllow("underscores")
			return nil
		case corev3.HttpProtocolOptions_DROP_HEADER:
			x.note("the listener drops header %s, because its name contains an underscore", name)
			delete(x.headers, name)
		}
	}
	// How Envoy counts pseudo-headers depends on the version of HTTP.
	count, kilobytes := common.GetMaxHeadersCount(), x.manager.GetMaxRequestHeadersKb()
	if count != nil && len(x.req.headers) >= int(count.GetValue()) || kilobytes != nil && size+64 >= int(kilobytes.GetValue())<<10 {
		return errors.New("the request may exceed the listener's limits on headers")
	}
	return nil
}

// noteAllow says how to turn off a request check, if the listener is generated from a Gateway.
func (x *exchange) noteAllow(check string) {
	if strings.HasPrefix(x.out.Listener, fsm.GeneratedPrefix) {
		x.note("to pass such requests on, add %s to the Gateway's annotation %s", check, kinds.AnnotationAllow)
	}
}

// normalizeHost removes the port and the trailing dot from the host, if the listener says so.
func (x *exchange) normalizeHost() error {
	host, port := splitPort(x.headers[":authority"])
	if x.manager.GetStripTrailingHostDot() {
		host = strings.TrimSuffix(host, ".")
	}
	number, err := strconv.ParseUint(strings.TrimPrefix(port, ":"), 10, 32)
	if err == nil && (x.manager.GetStripAnyHostPort() || x.manager.GetStripMatchingHostPort() && uint32(number) == x.boundPort) {
		port = ""
	}
	x.headers[":authority"] = host + port
	return nil
}

// splitPort splits an authority before the colon of its port.
func splitPort(authority string) (host, port string) {
	if i := strings.LastIndexByte(authority, ':'); i > strings.LastIndexByte(authority, ']') {
		return authority[:i], authority[i:]
	}
	return authority, ""
}

// setScheme sets x-forwarded-proto and :scheme. An edge proxy does not trust the client's value.
func (x *exchange) setScheme() error {
	for _, extension := range x.manager.GetOriginalIpDetectionExtensions() {
		var custom customheaderv3.CustomHeaderConfig
		if extension.GetTypedConfig().UnmarshalTo(&custom) == nil {
			_, err := netip.ParseAddr(x.headers[headerKey(custom.GetHeaderName())])
			if status := custom.GetRejectWithStatus(); err != nil && status != nil {
				x.respond(int(status.GetCode()), "the listener requires the client's address in header %s", custom.GetHeaderName())
				return nil
			}
		} else if name := typeName(extension.GetTypedConfig()); name != "envoy.extensions.http.original_ip_detection.xff.v3.XffConfig" {
			return fmt.Errorf("explain cannot evaluate %s", name)
		}
	}
	edge := x.manager.GetUseRemoteAddress().GetValue() && x.manager.GetXffNumTrustedHops() == 0
	if _, given := x.headers["x-forwarded-proto"]; edge || !given {
		x.headers["x-forwarded-proto"] = x.req.scheme
	}
	x.headers[":scheme"] = x.req.scheme
	if scheme := x.manager.GetSchemeHeaderTransformation().GetSchemeToOverwrite(); scheme != "" {
		x.headers[":scheme"], x.headers["x-forwarded-proto"] = scheme, scheme
	}
	return nil
}

// Before routing, Envoy may set or remove these headers, depending on the client's connection. It may
// also remove any that start with "x-envoy-".
const (
	settableHeaders = `x-forwarded-for x-forwarded-client-cert x-request-id x-envoy-internal x-envoy-external-address
		x-envoy-downstream-service-cluster x-envoy-downstream-service-node x-envoy-local-overloaded`
	removableHeaders = `connection upgrade keep-alive proxy-connection transfer-encoding te expect http2-settings
		x-forwarded-port`
)

// header returns the value of a header as routes see it.
func (x *exchange) header(name string) (value string, present bool, err error) {
	name = headerKey(name)
	value, present = x.headers[name]
	var volatile bool
	switch {
	case name == ":scheme": // Envoy derives it from x-forwarded-proto for HTTP/1.1 clients only
		volatile = value != x.headers["x-forwarded-proto"]
	case x.isWebSocket() && (name == "upgrade" || name == "connection"):
	case hasWord(settableHeaders, name), name == "via" && x.manager.GetVia() != "",
		name == "x-forwarded-port" && x.manager.GetAppendXForwardedPort():
		volatile = true
	case present:
		volatile = hasWord(removableHeaders, name) || strings.HasPrefix(name, "x-envoy-") ||
			slices.ContainsFunc(x.config.GetInternalOnlyHeaders(), func(h string) bool { return lower(h) == name })
	default:
		volatile = name == "user-agent" && x.manager.GetAddUserAgent().GetValue()
	}
	if volatile {
		err = fmt.Errorf("header %s depends on the client's connection, because Envoy may set or remove it", name)
	}
	return value, present, err
}

func (x *exchange) isGRPC() bool {
	rest, ok := strings.CutPrefix(x.headers["content-type"], "application/grpc")
	return ok && (rest == "" || rest[0] == '+')
}

// upgradeType returns the protocol that the client wants to switch to, or "".
func (x *exchange) upgradeType() string {
	for token := range strings.SplitSeq(x.headers["connection"], ",") {
		if lower(strings.TrimSpace(token)) == "upgrade" {
			return lower(x.headers["upgrade"])
		}
	}
	return ""
}

func (x *exchange) isWebSocket() bool { return x.upgradeType() == "websocket" }

// upgrade rejects a WebSocket request unless the route or the listener enables WebSocket. It evaluates
// another protocol only if the route enables it. Envoy ignores or rejects some, depending on its version.
func (x *exchange) upgrade() error {
	if x.upgradeType() == "" || x.route == nil {
		return nil
	}
	mayBeIgnored := func(m *matcherv3.StringMatcher) bool {
		ignored, _, err := x.matchString(m, x.headers["upgrade"])
		return ignored || err != nil
	}
	listed := slices.ContainsFunc(x.route.GetRoute().GetUpgradeConfigs(), func(c *routev3.RouteAction_UpgradeConfig) bool {
		return lower(c.GetUpgradeType()) == x.upgradeType() && !strings.HasPrefix(x.upgradeType(), "h2c") &&
			(c.GetEnabled() == nil || c.GetEnabled().GetValue())
	})
	if !x.isWebSocket() && !listed || slices.ContainsFunc(x.manager.GetHttpProtocolOptions().GetIgnoreHttp_11Upgrade(), mayBeIgnored) {
		return fmt.Errorf("explain cannot evaluate this upgrade to %s", x.upgradeType())
	}
	enabled := false
	for _, c := range x.manager.GetUpgradeConfigs() {
		if lower(c.GetUpgradeType()) != x.upgradeType() {
			continue
		}
		if len(c.GetFilters()) > 0 {
			x.filters = c.GetFilters()
		}
		enabled = c.GetEnabled() == nil || c.GetEnabled().GetValue()
	}
	for _, c := range x.route.GetRoute().GetUpgradeConfigs() {
		if lower(c.GetUpgradeType()) == x.upgradeType() {
			enabled = c.GetEnabled() == nil || c.GetEnabled().GetValue()
		}
	}
	if !enabled {
		x.respond(http.StatusForbidden, "WebSocket is not enabled in the upgrade_configs of the listener or the route")
	}
	return nil
}

// loadRoutes finds the route configuration.
func (x *exchange) loadRoutes() error {
	x.config.RouteConfiguration = x.manager.GetRouteConfig()
	if rds := x.manager.GetRds(); rds != nil {
		name := rds.GetRouteConfigName()
		if !revision.FromUs(rds.GetConfigSource()) {
			return fmt.Errorf("route configuration %s does not come from this control plane", name)
		}
		var err error
		if x.config, err = x.loadConfig(name); errors.Is(err, revision.ErrNotStored) {
			x.conclude(wire.ExplainNoRoute, "route configuration %s is not in this revision", name)
			x.out.Status = http.StatusNotFound
		} else if err != nil {
			return err
		}
	}
	return understood(x.config.RouteConfiguration)
}
