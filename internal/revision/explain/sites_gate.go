package explain

import (
	"slices"

	accesslogv3 "github.com/envoyproxy/go-control-plane/envoy/config/accesslog/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/org/envoy-control-plane/internal/envoy/names"
	"github.com/org/envoy-control-plane/internal/gateway/generated"
	"github.com/org/envoy-control-plane/internal/revision"
)

// gate is what one filter chain contributes to the sites behind it.
type gate struct {
	secrets  []string
	clientCA *clientCA
	// protection applies to every connection. filters may protect single routes.
	protection []string
	filters    []guard
	logged     bool
	// statistics is the statistics name of the connection manager.
	statistics string
}

// guard is an HTTP filter that controls access.
type guard struct {
	*hcmv3.HttpFilter

	protection string
	// inert is set if the filter lets everything pass on routes that have no configuration for it.
	inert bool
}

// protectionOf returns the protection that a kind of filter gives, or "". The filter has no effect
// unless its configuration sets one of the fields, if there are any.
func protectionOf(kind string) (protection, fields string) {
	switch kind {
	case "jwt_authn":
		return "jwt", "rules filter_state_rules"
	case "basic_auth":
		return "basic_auth", ""
	case "api_key_auth":
		return "api_key", ""
	case "oauth2":
		return "oidc", "config"
	case "ext_authz":
		return "ext_auth", ""
	case "rbac":
		return "allow_list", "rules matcher"
	case "local_ratelimit":
		return "rate_limit", "token_bucket"
	case "ratelimit":
		return "rate_limit", ""
	}
	return "", ""
}

// setsAny reports whether a configuration has one of the fields, which are separated by spaces.
func setsAny(config *anypb.Any, fields string) (found bool) {
	message, err := config.UnmarshalNew()
	if err != nil {
		return false
	}
	message.ProtoReflect().Range(func(f protoreflect.FieldDescriptor, _ protoreflect.Value) bool {
		found = hasWord(fields, string(f.Name()))
		return !found
	})
	return found
}

// newGate describes a filter chain.
func (m *mapper) newGate(settings revision.ChainSettings) *gate {
	g := &gate{logged: slices.ContainsFunc(settings.Manager.GetAccessLog(), func(l *accesslogv3.AccessLog) bool {
		return l.GetTypedConfig().MessageName().Name() == "HttpGrpcAccessLogConfig"
	})}
	g.statistics = names.Stat(settings.Manager.GetStatPrefix())
	for _, secret := range settings.TLS.GetCommonTlsContext().GetTlsCertificateSdsSecretConfigs() {
		if revision.FromUs(secret.GetSdsConfig()) {
			g.secrets = append(g.secrets, secret.GetName())
		}
	}
	g.clientCA = clientCAOf(settings.TLS)
	if settings.TLS.GetRequireClientCertificate().GetValue() {
		g.protection = append(g.protection, "client_certificate")
	}
	for _, f := range settings.Chain.GetFilters() {
		protection, fields := protectionOf(extensionName(f.GetTypedConfig(), "network"))
		if protection != "" && (fields == "" || setsAny(f.GetTypedConfig(), fields)) {
			g.protection = appendNew(g.protection, protection)
		}
	}
	x := &exchange{evaluation: m.evaluation()}
	for _, f := range settings.Manager.GetHttpFilters() {
		if generated.IsFilter(f.GetName()) {
			continue
		}
		config, _ := x.filterConfig(f) // a filter that cannot be read is not claimed as protection
		if protection, fields := protectionOf(extensionName(config, "http")); protection != "" {
			g.filters = append(g.filters, guard{f, protection, fields != "" && !setsAny(config, fields)})
		}
	}
	return g
}

// gateOf returns the filter chain that a client reaches with a site's name, or nil if there is none.
func (in *entrance) gateOf(host string) *gate { return in.gates[in.source.ChainFor(host)] }

// addProtection adds the protection of the filters that are active for the exchange's route.
func (x *exchange) addProtection(found []string, filters []guard) []string {
	for _, f := range filters {
		if slices.Contains(found, f.protection) {
			continue
		}
		overrides, active := x.overridesOf(f.HttpFilter)
		switch {
		case !active, len(overrides) == 0 && f.inert:
		case len(overrides) > 0 && f.protection == "allow_list" && len(overrides[0].GetValue()) == 0: // this disables RBAC
		default:
			found = append(found, f.protection)
		}
	}
	return found
}
