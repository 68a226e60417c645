package revision

import (
	"bytes"
	"cmp"

	"github.com/org/envoy-control-plane/internal/envoy/encoded"
	"github.com/org/envoy-control-plane/internal/envoy/names"
)

// ClusterStatName returns the name of an encoded cluster in statistics.
func ClusterStatName(name string, body []byte) string {
	return names.Stat(cmp.Or(encoded.Text(body, encoded.ClusterStats), name))
}

// ChainStats identifies the statistics of a filter chain. It is the zero value unless the chain ends
// with a connection manager or a TCP proxy.
type ChainStats struct {
	// Protocol is "http" or "tcp".
	Protocol, Name string
}

// Stats returns the name under which Envoy counts the chain's traffic.
func (c *Chain) Stats() ChainStats {
	if c.Manager != nil {
		return ChainStats{"http", names.Stat(encoded.Text(c.Manager, encoded.ManagerStats))}
	}
	if proxy := c.tcpProxy(); proxy != nil {
		return ChainStats{"tcp", names.Stat(encoded.Text(proxy, encoded.TCPProxyStats))}
	}
	return ChainStats{}
}

// TCPCluster returns the cluster of a chain that is a TCP proxy with a single one, or else "".
func (c *Chain) TCPCluster() string { return encoded.Text(c.tcpProxy(), encoded.TCPProxyCluster) }

func (c *Chain) tcpProxy() []byte {
	if !bytes.HasSuffix(encoded.Last(c.Filter, encoded.AnyType), []byte(".TcpProxy")) {
		return nil
	}
	return encoded.Last(c.Filter, encoded.AnyValue)
}
