package preflight

import (
	"cmp"
	"crypto/sha256"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	upstreamhttpv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/upstreams/http/v3"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/encoded"
	"github.com/org/envoy-control-plane/internal/gateway/generated"
	"github.com/org/envoy-control-plane/internal/revision"
)

// cluster is a cluster whose addresses are known.
type cluster struct {
	name string
	// service is the name of its endpoints, or "" if the addresses are inline.
	service string
	// addresses is empty only for a service without usable endpoints.
	addresses []address
	labels    map[string]bool
	// addressDigest is equal for clusters with the same addresses, in any order.
	addressDigest [sha256.Size]byte
	// settings is the cluster without its addresses.
	settings *clusterv3.Cluster
	// connection identifies the settings that decide whether a connection works.
	connection string
}

// address is an endpoint of a cluster.
type address struct {
	// label is the host and port, or the path of a Unix socket.
	label    string
	endpoint *endpointv3.LbEndpoint
}

// cluster returns nil for a cluster that cannot be probed: it is in the proxies' bootstrap, only they
// know its addresses, or the change replaces one of its secrets.
func (c *config) cluster(name string) *cluster {
	known, found := c.clusters[name]
	if !found {
		known = c.readCluster(name)
		c.clusters[name] = known
	}
	return known
}

func (c *config) readCluster(name string) *cluster {
	if primary, standby := generated.SplitStandby(name); standby != "" {
		if first := c.cluster(primary); first == nil || len(first.addresses) > 0 {
			return first
		}
		return c.cluster(standby)
	}
	res, stored := c.Revision.Resource(fsm.TypeCluster, name)
	settings := &clusterv3.Cluster{}
	isChangedSecret := func(ref *fsmpb.Reference) bool {
		return ref.GetKind() == fsmpb.Reference_SECRET && c.changedSecrets[ref.GetName()]
	}
	if !stored || slices.ContainsFunc(res.GetReferences(), isChangedSecret) || !c.decode(res.GetBody(), settings) {
		return nil
	}

	out := &cluster{name: name, settings: settings, labels: map[string]bool{}}
	assignment := settings.GetLoadAssignment()
	if settings.GetType() == clusterv3.Cluster_EDS {
		eds := settings.GetEdsClusterConfig()
		out.service = cmp.Or(eds.GetServiceName(), name)
		assignment = &endpointv3.ClusterLoadAssignment{}
		if !revision.FromUs(eds.GetEdsConfig()) || !c.decode(c.endpoints(out.service), assignment) {
			return nil
		}
	}
	if !out.addAddresses(assignment) || len(out.addresses) == 0 && out.service == "" {
		return nil
	}
	out.addressDigest = sha256.Sum256([]byte(strings.Join(slices.Sorted(maps.Keys(out.labels)), "\n")))
	settings.LoadAssignment = nil
	out.connection = connectionOf(settings)
	return out
}

func (c *config) decode(body []byte, into proto.Message) bool {
	return c.charge(len(body)) == nil && proto.Unmarshal(body, into) == nil
}

// addAddresses adds the endpoints that get requests. It reports false if one has no plain address.
func (c *cluster) addAddresses(assignment *endpointv3.ClusterLoadAssignment) bool {
	for _, locality := range assignment.GetEndpoints() {
		if locality.GetLedsClusterLocalityConfig() != nil {
			return false
		}
		for _, endpoint := range locality.GetLbEndpoints() {
			label := labelOf(endpoint.GetEndpoint().GetAddress())
			if label == "" {
				return false
			}
			if isInService(endpoint.GetHealthStatus()) && !c.labels[label] {
				c.labels[label] = true
				c.addresses = append(c.addresses, address{label: label, endpoint: endpoint})
			}
		}
	}
	return true
}

func isInService(status corev3.HealthStatus) bool {
	return status == corev3.HealthStatus_UNKNOWN || status == corev3.HealthStatus_HEALTHY || status == corev3.HealthStatus_DEGRADED
}

func labelOf(a *corev3.Address) string {
	if socket := a.GetSocketAddress(); socket != nil {
		return net.JoinHostPort(socket.GetAddress(), strconv.Itoa(int(socket.GetPortValue())))
	}
	return a.GetPipe().GetPath()
}

// connectionOf encodes a cluster's TLS settings and HTTP version.
func connectionOf(c *clusterv3.Cluster) string {
	relevant := &clusterv3.Cluster{
		TransportSocket:        c.GetTransportSocket(),
		TransportSocketMatches: c.GetTransportSocketMatches(),
		UpstreamBindConfig:     c.GetUpstreamBindConfig(),
	}
	version := "HTTP/1.1"
	if c.GetHttp2ProtocolOptions() != nil { //nolint:staticcheck // deprecated, but Envoy still reads it
		version = "HTTP/2"
	}
	var serverName []byte
	for _, config := range c.GetTypedExtensionProtocolOptions() {
		var options upstreamhttpv3.HttpProtocolOptions
		if config.UnmarshalTo(&options) != nil {
			continue
		}
		serverName = encoded.Marshal(options.GetUpstreamHttpProtocolOptions())
		switch explicit := options.GetExplicitHttpConfig(); {
		case explicit.GetHttp2ProtocolOptions() != nil:
			version = "HTTP/2"
		case explicit.GetHttp3ProtocolOptions() != nil:
			version = "HTTP/3"
		case explicit == nil:
			version = "negotiated"
		}
	}
	return version + "\x00" + string(serverName) + "\x00" + string(encoded.Marshal(relevant))
}
