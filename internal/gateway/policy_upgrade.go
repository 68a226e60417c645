package gateway

import (
	"strings"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// httpUpgrade allows only the listed upgrades, so WebSockets must be listed too.
func (b *builder) httpUpgrade(p *policy, spec *policyapi.BackendTrafficPolicySpec) *setting {
	if len(spec.HTTPUpgrade) == 0 {
		return nil
	}
	enabled, names := map[string]bool{"websocket": false}, []string{}
	for i, upgrade := range spec.HTTPUpgrade {
		name := strings.ToLower(upgrade.Type)
		if name == "connect" {
			b.rejectField(p, specOf(p.id).item("httpUpgrade", i).field("type"), "CONNECT is not supported; use a TCPRoute or TLSRoute")
		}
		enabled[name], names = true, append(names, name)
	}
	var configs []*routev3.RouteAction_UpgradeConfig
	for _, name := range sortedKeys(enabled) {
		configs = append(configs, &routev3.RouteAction_UpgradeConfig{UpgradeType: name, Enabled: wrapperspb.Bool(enabled[name])})
	}
	return &setting{
		name: "http_upgrade", summary: "upgrades only to " + strings.Join(names, ", "),
		route: forwarding(func(_ *generator, action *routev3.RouteAction, _ *rule) { action.UpgradeConfigs = configs }),
	}
}
