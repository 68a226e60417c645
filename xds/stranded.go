package xds

import (
	"slices"
	"strings"
	"unique"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

const (
	// maxKnownNodes bounds how many nodes a proxy can say that it knows.
	maxKnownNodes = 100
	// maxStranded is how many proxies an answer names.
	maxStranded = 10
)

// knownNodes returns the xDS addresses that a proxy knows, in one text: most proxies know the same. It is empty if the
// proxy does not say, or if it has a DNS name that always leads to the present nodes.
func knownNodes(node *corev3.Node) unique.Handle[string] {
	var known []string
	for _, v := range node.GetMetadata().GetFields()["nodes"].GetListValue().GetValues() {
		if len(known) < maxKnownNodes {
			known = append(known, cutText(v.GetStringValue()))
		}
	}
	return unique.Make(strings.Join(known, "\n"))
}

// severalNodes reports whether a result of knownNodes has more than one address.
func severalNodes(known unique.Handle[string]) bool { return strings.Contains(known.Value(), "\n") }

// answerStranded tells which proxies would find no node if only some addresses were left.
func (s *Server) answerStranded(q *fsmpb.StrandedQuery) *fsmpb.StrandedAnswer {
	judged, seen, a := map[unique.Handle[string]]bool{}, map[proxyKey]struct{}{}, &fsmpb.StrandedAnswer{}
	for _, st := range s.tracked() {
		stranded, known := judged[st.nodes]
		if !known {
			addresses := strings.Split(st.nodes.Value(), "\n")
			stranded = st.nodes.Value() != "" && !slices.ContainsFunc(addresses, func(at string) bool { return slices.Contains(q.GetAddresses(), at) })
			judged[st.nodes] = stranded
		}
		key := proxyKey{st.id.Tenant, st.id.Proxy}
		if _, again := seen[key]; again || !stranded {
			continue
		}
		seen[key] = struct{}{}
		if a.Proxies++; a.Proxies <= maxStranded {
			a.First = append(a.First, &fsmpb.ProxyKey{Tenant: key.tenant, Id: key.proxy})
		}
	}
	return a
}
