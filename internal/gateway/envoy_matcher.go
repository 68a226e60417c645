package gateway

import (
	xdscorev3 "github.com/cncf/xds/go/xds/core/v3"
	xdsmatcherv3 "github.com/cncf/xds/go/xds/type/matcher/v3"
	"google.golang.org/protobuf/proto"
)

// The parts of Envoy's generic matcher, with which several filters are configured.
type (
	predicate     = xdsmatcherv3.Matcher_MatcherList_Predicate
	predicateList = xdsmatcherv3.Matcher_MatcherList_Predicate_PredicateList
	matcherCase   = xdsmatcherv3.Matcher_MatcherList_FieldMatcher
)

// firstMatch returns a matcher that takes the action of the first case whose predicate holds.
func firstMatch(cases ...*matcherCase) *xdsmatcherv3.Matcher {
	if len(cases) == 0 { // Envoy rejects an empty list
		return &xdsmatcherv3.Matcher{}
	}
	list := &xdsmatcherv3.Matcher_MatcherList{Matchers: cases}
	return &xdsmatcherv3.Matcher{MatcherType: &xdsmatcherv3.Matcher_MatcherList_{MatcherList: list}}
}

func (g *generator) onMatch(name string, action proto.Message) *xdsmatcherv3.Matcher_OnMatch {
	return &xdsmatcherv3.Matcher_OnMatch{OnMatch: &xdsmatcherv3.Matcher_OnMatch_Action{Action: g.matcherExtension(name, action)}}
}

func (g *generator) matcherExtension(name string, config proto.Message) *xdscorev3.TypedExtensionConfig {
	return &xdscorev3.TypedExtensionConfig{Name: name, TypedConfig: g.pack(config)}
}

// andPredicate and orPredicate need at least one predicate. Envoy rejects a list of one.
func andPredicate(all ...*predicate) *predicate {
	if len(all) == 1 {
		return all[0]
	}
	return &predicate{MatchType: &xdsmatcherv3.Matcher_MatcherList_Predicate_AndMatcher{AndMatcher: &predicateList{Predicate: all}}}
}

func orPredicate(all ...*predicate) *predicate {
	if len(all) == 1 {
		return all[0]
	}
	return &predicate{MatchType: &xdsmatcherv3.Matcher_MatcherList_Predicate_OrMatcher{OrMatcher: &predicateList{Predicate: all}}}
}

func notPredicate(p *predicate) *predicate {
	return &predicate{MatchType: &xdsmatcherv3.Matcher_MatcherList_Predicate_NotMatcher{NotMatcher: p}}
}

func (g *generator) inputPredicate(input proto.Message, value *xdsmatcherv3.StringMatcher) *predicate {
	return &predicate{MatchType: &xdsmatcherv3.Matcher_MatcherList_Predicate_SinglePredicate_{
		SinglePredicate: &xdsmatcherv3.Matcher_MatcherList_Predicate_SinglePredicate{
			Input:   g.matcherExtension("input", input),
			Matcher: &xdsmatcherv3.Matcher_MatcherList_Predicate_SinglePredicate_ValueMatch{ValueMatch: value},
		},
	}}
}

func (g *generator) customPredicate(input, matcher proto.Message) *predicate {
	return &predicate{MatchType: &xdsmatcherv3.Matcher_MatcherList_Predicate_SinglePredicate_{
		SinglePredicate: &xdsmatcherv3.Matcher_MatcherList_Predicate_SinglePredicate{
			Input:   g.matcherExtension("input", input),
			Matcher: &xdsmatcherv3.Matcher_MatcherList_Predicate_SinglePredicate_CustomMatch{CustomMatch: g.matcherExtension("matcher", matcher)},
		},
	}}
}
