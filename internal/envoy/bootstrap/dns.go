package bootstrap

import (
	"bytes"
	"errors"
	"slices"

	"sigs.k8s.io/yaml"

	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
)

const resolverField, reloadField = "typed_dns_resolver_config", "max_udp_channel_duration"

// ReloadsResolvConf is the first Envoy release that can safely reread resolv.conf. Envoy 1.36 has
// the setting, but can deadlock or crash if the name servers change during a query.
const ReloadsResolvConf = "1.37"

// addResolver configures the default DNS resolver, unless the bootstrap has DNS settings already.
//
// Envoy opens no listener until every DNS cluster has a response or has given up, which by default
// takes two minutes for each silent name server. These settings make that about five seconds.
// Clusters with wait_for_warm_on_init: false would start sooner, but would also fail requests after
// each of their updates, until the name is resolved again.
func addResolver(b object, envoyVersion string) {
	if b[resolverField] != nil || b["dns_resolution_config"] != nil || b["use_tcp_for_dns_lookups"] != nil {
		return
	}
	if envoyfile.OlderThan(envoyVersion, "1.33") { // It would reject the fields.
		return
	}
	config := object{
		"@type":                 "type.googleapis.com/envoy.extensions.network.dns_resolver.cares.v3.CaresDnsResolverConfig",
		"query_timeout_seconds": 1,
		"query_tries":           2, // One lost packet must not fail a lookup.
	}
	if envoyfile.ValidVersion(envoyVersion) && !envoyfile.OlderThan(envoyVersion, ReloadsResolvConf) {
		// Unlike reinit_channel_on_timeout, this also replaces a name server that still responds, and
		// Envoy 1.36 does not reject it.
		config[reloadField] = "5s"
	}
	b[resolverField] = object{"name": "envoy.network.dns_resolver.cares", "typed_config": config}
}

// marshal returns a bootstrap as YAML. A resolver that depends on Envoy's version comes first, with
// a comment, because the file may be used with another Envoy than the one it was generated for.
func marshal(b object) ([]byte, error) {
	resolver, err := yaml.Marshal(object{resolverField: b[resolverField]})
	if !bytes.Contains(resolver, []byte(reloadField)) {
		return yaml.Marshal(b)
	}
	delete(b, resolverField)
	rest, restErr := yaml.Marshal(b)
	const comment = "# For an Envoy before " + ReloadsResolvConf + ", delete " + reloadField + ".\n"
	return slices.Concat([]byte(comment), resolver, rest), errors.Join(err, restErr)
}
