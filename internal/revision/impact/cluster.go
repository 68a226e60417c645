package impact

import (
	"cmp"
	"fmt"
	"net"
	"slices"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	upstreamhttpv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/upstreams/http/v3"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/envoy/encoded"
	"github.com/org/envoy-control-plane/internal/envoy/nearest"
	"github.com/org/envoy-control-plane/internal/gateway/generated"
	"github.com/org/envoy-control-plane/internal/revision"
)

// cluster is a cluster without its name, which changes with a generated backend's port or protocol.
type cluster struct {
	label string
	// traits is empty for a cluster that is not in the revision, and trust for one without TLS. So a
	// change of the scheme is safe, but one from unverified to verified TLS is not.
	traits, trust []traits
}

func (x *index) cluster(name string) *cluster {
	name, _ = generated.SplitStandby(name) // the route's policies show the standby
	if known := x.clusters[name]; known != nil {
		return known
	}
	out, body := &cluster{label: "cluster " + name}, x.body(fsm.TypeCluster, name)
	x.clusters[name] = out
	if body == nil {
		if x.changed[fsm.TypeCluster][name] { // otherwise, the bootstrap may have it
			out.label = fmt.Sprintf("none (cluster %s is missing)", name)
		}
		return out
	}
	c, t := &clusterv3.Cluster{}, traits{}
	x.decode(encoded.Without(body, encoded.ClusterName, encoded.ClusterStats), c)
	var addresses []string
	hostnames := map[string]bool{}
	for _, locality := range c.GetLoadAssignment().GetEndpoints() {
		c.LoadAssignment.ClusterName = ""
		for _, e := range locality.GetLbEndpoints() {
			if a := e.GetEndpoint().GetAddress().GetSocketAddress(); a != nil {
				addresses, hostnames[a.GetAddress()] = append(addresses, net.JoinHostPort(a.GetAddress(), fmt.Sprint(a.GetPortValue()))), true
			}
		}
	}
	if eds := c.GetEdsClusterConfig(); eds != nil {
		eds.ServiceName = cmp.Or(eds.ServiceName, name)
		addresses = []string{eds.ServiceName}
	}
	out.label = cmp.Or(list(addresses, ","), out.label)
	if p, found := nearest.In(c.Metadata); found {
		t[trait{Balancing, "locality preference"}] = string(p)
		delete(c.Metadata.FilterMetadata, nearest.Namespace)
		if proto.Size(c.Metadata) == 0 {
			c.Metadata = nil
		}
	}
	isGenerated := x.revision.IsGenerated(name)
	if tls := new(tlsv3.UpstreamTlsContext); c.GetTransportSocket().GetTypedConfig().UnmarshalTo(tls) == nil {
		t[trait{Protocol, "backend TLS"}] = encode(c.TransportSocket)
		if params := tls.GetCommonTlsContext().GetTlsParams(); isGenerated && params != nil { // no document sets these
			params.EcdhCurves = nil
			params.SignatureAlgorithms = nil
		}
		out.label, out.trust, c.TransportSocket = "https://"+out.label, []traits{trustOf(tls, hostnames)}, nil
	}
	for key, config := range c.TypedExtensionProtocolOptions {
		var options upstreamhttpv3.HttpProtocolOptions
		if config.UnmarshalTo(&options) != nil {
			continue
		}
		// A body limit is not part of the protocol. The second filter is always the codec.
		if f := options.HttpFilters; len(f) == 2 && f[0].Name == generated.StreamedSizeFilter {
			t.addFilter(generated.BodyLimitFilter, "", encode(f[0])+encode(c.Metadata))
			options.HttpFilters, c.Metadata = nil, nil
		}
		if options.HttpFilters == nil && options.HeaderValidationConfig == nil {
			t[fieldTrait("http_protocol_options")] = encode(&options)
			delete(c.TypedExtensionProtocolOptions, key)
		}
	}
	out.traits = []traits{t.addFields(c)}
	return out
}

// trustOf returns the TLS settings that do not simply follow from the backend's address and protocol.
func trustOf(tls *tlsv3.UpstreamTlsContext, hostnames map[string]bool) traits {
	tls.Sni, tls.AutoHostSni, tls.CommonTlsContext = "", false, cmp.Or(tls.CommonTlsContext, &tlsv3.CommonTlsContext{})
	tls.CommonTlsContext.AlpnProtocols = nil
	v := tls.CommonTlsContext.GetValidationContext()
	isOther := func(m *tlsv3.SubjectAltNameMatcher) bool { return !hostnames[m.GetMatcher().GetExact()] }
	if names := v.GetMatchTypedSubjectAltNames(); names != nil && !slices.ContainsFunc(names, isOther) {
		v.MatchTypedSubjectAltNames = []*tlsv3.SubjectAltNameMatcher{{}}
	}
	return traits{{Protection, "backend verification"}: encode(tls)}
}

// targets identifies the first servers of a cluster without decoding it. Each site has its own cluster, even
// for the same address.
func (x *index) targets(name string) (out []string) {
	name, _ = generated.SplitStandby(name)
	body := x.body(fsm.TypeCluster, name)
	if !x.charge(len(body) / revision.ScanRatio) {
		return nil
	}
	for endpoint := range encoded.Values(body, encoded.ClusterAssignment, encoded.AssignmentLocalities, encoded.LocalityItems) {
		if address := encoded.Last(endpoint, encoded.ItemEndpoint, encoded.EndpointAddress); address != nil {
			out = append(out, string(address))
		}
	}
	if out == nil {
		return []string{cmp.Or(encoded.Text(body, encoded.ClusterEDS, encoded.EDSService), name)}
	}
	return out[:min(len(out), maxPeers)]
}
