package gateway

import (
	"slices"
	"strings"

	mutationrulesv3 "github.com/envoyproxy/go-control-plane/envoy/config/common/mutation_rules/v3"
	headermutationv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/header_mutation/v3"
)

// controlsAccess reports whether routes have a login or an address rule, or are exempt from a login.
// Only those get [stripHeaders], which compares the name of every header of a request.
func (rp *routePolicies) controlsAccess() bool {
	restricts := func(s *setting) bool { return s.restricts() || s.checksAddress }
	return rp.invalid == "" && (rp.set[skipLoginSlot] != nil || slices.ContainsFunc(rp.settings, restricts))
}

// stripHeaders returns the configuration that removes the headers which a login sets from clients'
// requests. A backend would otherwise trust the client's value whenever the login omits a header.
func stripHeaders(names []string) *headermutationv3.HeaderMutationPerRoute {
	var mutations []*mutationrulesv3.HeaderMutation
	for _, name := range names {
		name = strings.ToLower(name)
		if slices.Contains([]string{"authorization", "cookie", "host"}, name) { // the login needs these
			continue
		}
		mutations = append(mutations, removeAllSpellings(name))
	}
	// A backend that trusts the proxy to control access also trusts it for the address and the URL. The
	// listener's settings decide about the spellings with underscores.
	mutations = append(mutations, removeLookalikes(forwardedLookalikes(), rareSeparator)...)
	return &headermutationv3.HeaderMutationPerRoute{Mutations: &headermutationv3.Mutations{RequestMutations: mutations}}
}
