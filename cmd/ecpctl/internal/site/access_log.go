package site

import (
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

// proxyOutput is the destination of the access logs "stdout" and "json".
const proxyOutput = "Envoy's standard output on each proxy (ecp-agent's default: /var/lib/ecp-agent/log/envoy.log)"

// accessLogDestination says where a Gateway's access logs go. It returns "" if there are none.
func accessLogDestination(logs []string) string {
	var places []string
	if slices.Contains(logs, "stdout") || slices.Contains(logs, "json") {
		places = append(places, proxyOutput)
	}
	if slices.Contains(logs, "otlp") {
		places = append(places, "the OpenTelemetry collector in the Gateway's annotation ecp.internal/otlp")
	}
	return strings.Join(places, ", and to ")
}

// noteAccessLog says where the requests go after --access-log, since users expect them in "ecpctl logs".
func noteAccessLog(env *cli.Env, logs []string) {
	if destination := accessLogDestination(logs); destination != "" {
		env.Note(`All requests, including successful ones, are logged to %s. "ecpctl logs" lists only failed and slow ones.`, destination)
	}
}

// noteSuccessfulRequests says where to find the requests that "ecpctl logs" omits. site is nil if the
// log is not that of one known site.
func noteSuccessfulRequests(env *cli.Env, fleet string, site *wire.Site) {
	host := "HOST"
	if site != nil && site.Spec != nil {
		if destination := accessLogDestination(site.Spec.AccessLog); destination != "" {
			env.Note("Successful requests are in the access log, which goes to %s.", destination)
			return
		}
		host = cli.Clean(wire.ShellWord(site.Host))
	}
	env.Note(`Successful requests are only in the access log: "ecpctl expose %s --access-log stdout --fleet %s" writes it to %s.`,
		host, cli.Clean(fleet), proxyOutput)
}
