package gateway

import (
	"regexp"
	"slices"
	"strings"

	mutationv3 "github.com/envoyproxy/go-control-plane/envoy/config/common/mutation_rules/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	earlymutationv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/http/early_header_mutation/header_mutation/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"

	"github.com/org/envoy-control-plane/fsm"
)

// CGI and its descendants turn header names into variables. All of them read an underscore as a
// hyphen, PHP also a dot, and some servers any punctuation. So Remote.User can pass for Remote-User,
// and a header that the proxy vouches for must be removed in every spelling. Dropping all names with
// punctuation, as nginx does, would break the applications that use such names.

// Classes of the punctuation that a header name can have. They use ranges, because each range is
// one instruction for RE2.
const (
	anySeparator = `[!-.^-\x60|-~]`
	// otherSeparator lacks the hyphen, and rareSeparator also the underscore.
	otherSeparator = `[!-,.^-\x60|-~]`
	rareSeparator  = `[!-,.^\x60|-~]`
)

// separatorCharacters are the members of anySeparator.
const separatorCharacters = "!\"#$%&'()*+,-.^_`|}~"

// removeAllSpellings removes a header, whose name is in lower case, with any separators. It estimates the
// size of its pattern without parsing it, because a policy can name a thousand headers for each route.
func removeAllSpellings(name string) *mutationv3.HeaderMutation {
	const instructionsPerSeparator = 6 // at most
	if !strings.ContainsAny(name, separatorCharacters) {
		return &mutationv3.HeaderMutation{Action: &mutationv3.HeaderMutation_Remove{Remove: name}}
	}
	var pattern strings.Builder
	pattern.Grow(len(name) + strings.Count(name, "-")*len(anySeparator))
	instructions := 0
	for i := range len(name) {
		if strings.IndexByte(separatorCharacters, name[i]) >= 0 {
			pattern.WriteString(anySeparator)
			instructions += instructionsPerSeparator
		} else {
			pattern.WriteString(regexp.QuoteMeta(name[i : i+1]))
			instructions++
		}
	}
	if instructions > smallRegexSize {
		return removeMatching(raisedMatcher(pattern.String()))
	}
	return removeMatching(&matcherv3.RegexMatcher{Regex: pattern.String()})
}

// listLookalikes returns other spellings of a header, whose name is in lower case. Their number grows
// exponentially, so the more separators a name has, the fewer kinds of punctuation are combined.
func listLookalikes(name string) []string {
	words := strings.Split(strings.NewReplacer("_", "-", ".", "-").Replace(name), "-")
	var combined string
	switch separators := len(words) - 1; {
	case separators <= 1:
		combined = "-_.!#$%&'*+^`|~"
	case separators <= 4:
		combined = "-_."
	case separators <= 7:
		combined = "-_"
	default:
		combined = "-"
	}
	all := []string{words[0]}
	for _, word := range words[1:] {
		var longer []string
		for _, start := range all {
			for _, separator := range combined {
				longer = append(longer, start+string(separator)+word)
			}
		}
		all = longer
	}
	all = append(all, strings.Join(words, "_"), strings.Join(words, "."))
	slices.Sort(all)
	return slices.DeleteFunc(slices.Compact(all), func(other string) bool { return other == name })
}

func removeMatching(names *matcherv3.RegexMatcher) *mutationv3.HeaderMutation {
	matcher := &matcherv3.StringMatcher{MatchPattern: &matcherv3.StringMatcher_SafeRegex{SafeRegex: names}}
	return &mutationv3.HeaderMutation{Action: &mutationv3.HeaderMutation_RemoveOnMatch_{
		RemoveOnMatch: &mutationv3.HeaderMutation_RemoveOnMatch{KeyMatcher: matcher},
	}}
}

// A lookalike is a spelling of a header with at least one separator other than a hyphen. In these
// patterns, "_" stands for such a separator, "~" for any separator, and "…" for any text. Each pattern
// must stay within Envoy's default limit of 100 instructions.

// forwardedLookalikes returns the patterns for X-Forwarded-*, X-Envoy-* and X-Real-IP.
func forwardedLookalikes() []string {
	return []string{
		`x(?:_(?:forwarded|envoy)~…|-(?:forwarded|envoy)(?:-…)?_…)`,
		`x(?:_real~|-real_)ip`,
	}
}

// nginxLookalikes returns the patterns for the other headers that ingress-nginx sets or removes.
func nginxLookalikes() []string {
	return []string{
		`ssl(?:_client~…|-client(?:-…)?_…)|x(?:_scheme|(?:_sent~|-sent_)from)`,
		`x(?:(?:_original~|-original_)forwarded~|-original-forwarded_)for`,
		`x(?:(?:_auth~|-auth_)request~|-auth-request_)redirect`,
	}
}

// removeLookalikes removes the headers that match some patterns, with the class separators for "_".
func removeLookalikes(patterns []string, separators string) (out []*mutationv3.HeaderMutation) {
	expand := strings.NewReplacer("_", separators, "~", anySeparator, "…", "[!-~]*")
	for _, pattern := range patterns {
		out = append(out, removeMatching(&matcherv3.RegexMatcher{Regex: expand.Replace(pattern)}))
	}
	return out
}

// removeListenerLookalikes protects the headers in which a listener describes the client's certificate,
// or describes the client as ingress-nginx does.
func (g *generator) removeListenerLookalikes(m *hcmv3.HttpConnectionManager, l *listener) {
	if l.clientCA == nil && !l.clientSettings.NginxHeaders {
		return
	}
	patterns := forwardedLookalikes()
	if l.clientSettings.NginxHeaders {
		patterns = append(patterns, nginxLookalikes()...)
	}
	separators := otherSeparator
	if l.port.gateway.AllowUnderscores { // the owner has turned this safeguard off
		separators = rareSeparator
	}
	m.EarlyHeaderMutationExtensions = append(m.EarlyHeaderMutationExtensions, &corev3.TypedExtensionConfig{
		Name:        fsm.GeneratedPrefix + "lookalike-headers",
		TypedConfig: g.pack(&earlymutationv3.HeaderMutation{Mutations: removeLookalikes(patterns, separators)}),
	})
}
