package e2e

import (
	"strings"

	"google.golang.org/grpc/resolver"
)

// addressList resolves "ipv4:HOST:PORT,HOST:PORT" for grpc-go, as gRPC's other libraries do. It stands for
// a DNS name with an address for each node, because the nodes of a test differ only in their ports.
type addressList struct{}

func (addressList) Scheme() string                           { return "ipv4" }
func (addressList) OverrideAuthority(resolver.Target) string { return "127.0.0.1" }
func (addressList) ResolveNow(resolver.ResolveNowOptions)    {}
func (addressList) Close()                                   {}

func (l addressList) Build(target resolver.Target, conn resolver.ClientConn, _ resolver.BuildOptions) (resolver.Resolver, error) {
	var state resolver.State
	for address := range strings.SplitSeq(target.Endpoint(), ",") {
		state.Addresses = append(state.Addresses, resolver.Address{Addr: address})
	}
	return l, conn.UpdateState(state)
}
