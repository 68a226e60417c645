package gateway

import (
	"regexp"
	"slices"
	"strings"

	mutationrulesv3 "github.com/envoyproxy/go-control-plane/envoy/config/common/mutation_rules/v3"
	headermutationv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/header_mutation/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
)

// stripHeaders returns the configuration that removes the headers which a login sets from clients'
// requests, or nil if there are none. A backend would otherwise trust the client's value whenever
// the login omits a header.
func stripHeaders(names []string) *headermutationv3.HeaderMutationPerRoute {
	var mutations []*mutationrulesv3.HeaderMutation
	remove := func(name string) {
		mutations = append(mutations, &mutationrulesv3.HeaderMutation{Action: &mutationrulesv3.HeaderMutation_Remove{Remove: name}})
	}
	for _, name := range names {
		name = strings.ToLower(name)
		if slices.Contains([]string{"authorization", "cookie", "host"}, name) { // the login needs these
			continue
		}
		// CGI and its descendants do not distinguish underscores from hyphens.
		hyphens, underscores := strings.ReplaceAll(name, "_", "-"), strings.ReplaceAll(name, "-", "_")
		const maxProgramSize = 90 // Envoy rejects regular expressions above 100
		switch separators := strings.Count(hyphens, "-"); {
		case separators > 1 && len(name)+2*separators <= maxProgramSize:
			regex := &matcherv3.RegexMatcher{Regex: strings.ReplaceAll(regexp.QuoteMeta(hyphens), "-", "[-_]")}
			mutations = append(mutations, &mutationrulesv3.HeaderMutation{Action: &mutationrulesv3.HeaderMutation_RemoveOnMatch_{
				RemoveOnMatch: &mutationrulesv3.HeaderMutation_RemoveOnMatch{
					KeyMatcher: &matcherv3.StringMatcher{MatchPattern: &matcherv3.StringMatcher_SafeRegex{SafeRegex: regex}},
				},
			}})
		default:
			for _, spelling := range slices.Compact([]string{hyphens, name, underscores}) {
				remove(spelling)
			}
		}
	}
	if mutations == nil {
		return nil
	}
	return &headermutationv3.HeaderMutationPerRoute{Mutations: &headermutationv3.Mutations{RequestMutations: mutations}}
}
