package lint

import (
	"fmt"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	dnsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/clusters/dns/v3"
	caresv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/network/dns_resolver/cares/v3"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// slowResolvers returns a notice for each cluster that can keep a starting proxy from serving.
func slowResolvers(edits []edit) (out []wire.FieldError) {
	for _, e := range edits {
		if len(out) < maxNotices && hasSlowResolver(e.res) {
			out = append(out, wire.FieldError{Path: e.path, Detail: fmt.Sprintf(
				"cluster %q has its own DNS resolver with Envoy's default timeouts, so a silent name server keeps a "+
					"starting proxy from opening any listener for minutes; set query_timeout_seconds: 1 and "+
					"query_tries: 2 in its typed_dns_resolver_config", e.res.GetName())})
		}
	}
	return out
}

// hasSlowResolver reports whether a resource is a DNS cluster that delays startup, and replaces the
// bootstrap's resolver with a c-ares resolver that has no limits of its own.
func hasSlowResolver(res *fsmpb.Resource) bool {
	var c clusterv3.Cluster
	if res.GetTypeUrl() != fsm.TypeCluster || proto.Unmarshal(res.GetBody(), &c) != nil {
		return false
	}
	if wait := c.GetWaitForWarmOnInit(); wait != nil && !wait.GetValue() {
		return false
	}
	resolver := c.GetTypedDnsResolverConfig()
	var extension dnsv3.DnsCluster
	switch {
	case c.GetClusterType().GetTypedConfig().UnmarshalTo(&extension) == nil:
		resolver = extension.GetTypedDnsResolverConfig()
	case c.GetType() != clusterv3.Cluster_STRICT_DNS && c.GetType() != clusterv3.Cluster_LOGICAL_DNS:
		return false
	case resolver == nil:
		return len(c.GetDnsResolvers())+len(c.GetDnsResolutionConfig().GetResolvers()) > 0 //nolint:staticcheck // still in use
	}
	var cares caresv3.CaresDnsResolverConfig
	return resolver.GetTypedConfig().UnmarshalTo(&cares) == nil &&
		cares.GetQueryTimeoutSeconds() == nil && cares.GetQueryTries() == nil
}
