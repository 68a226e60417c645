package gateway

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	xdsmatcherv3 "github.com/cncf/xds/go/xds/type/matcher/v3"
	mutationv3 "github.com/envoyproxy/go-control-plane/envoy/config/common/mutation_rules/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	rbacv3 "github.com/envoyproxy/go-control-plane/envoy/config/rbac/v3"
	rbacfilterv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/rbac/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	earlymutationv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/http/early_header_mutation/header_mutation/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"

	"github.com/org/envoy-control-plane/internal/gateway/generated"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// If Envoy cannot read the client's address in a header, it silently uses the connection's, so that a
// visitor gets the permissions of the load balancer. It cannot read an address with a port, and with
// trusted CIDRs, it gives up on a list of more than 20 entries, which any visitor can send.
//
// There are two defenses. An early mutation rewrites the header so that Envoy can read it. A filter then
// checks whether Envoy has done so, for the routes that have an address rule. The filter does not
// rely on the mutation: a CEL expression that fails has an empty result, which leaves the header alone.

const forwardedFor = "x-forwarded-for"

const (
	// maxForwardedEntries is Envoy's limit for a list that it compares with trusted CIDRs.
	maxForwardedEntries = 20
	// maxRewrittenEntries is the number of entries, from the right, that can lose a port or a prefix.
	maxRewrittenEntries = 6
	// maxRewrittenBytes limits the work for one request. Rewriting 60 KiB would take over 50 ms.
	maxRewrittenBytes = 1024
)

// In these patterns, \C is any byte; a dot would not match invalid UTF-8. No expression may have a pattern of
// over 100 instructions: Envoy 1.40 accepts one in re.extract, but each call then fails.
const (
	// decoratedEntry finds a port, a bracket, or the prefix of an IPv4-mapped address, with which the
	// address would be outside all IPv4 ranges.
	decoratedEntry = `\.\d+:\d|\]|(?i:::ffff:)\d+\.`
	// lastDecoration matches every list. Its groups are all of it but the decoration of one entry.
	lastDecoration = `^(\C*[, ])?(?:([\d.]+):\d+|(?i:::ffff:)([\d.]+)|\[(?:(?i:::ffff:)([\d.]+)|([\w:.]+))\](?::\d+)?)([, ]\C*)?$|^(\C*)$`
	// possibleEntry is a comma, and a short class with the characters of an address and its port.
	possibleEntry = `,[ .-f]*`
)

// addressHeader describes the header in which load balancers name a listener's clients.
type addressHeader struct {
	// name is in lower case, and empty if the listener uses the address of the connection.
	name string
	// hops is the position of the client from the right. It is 0 with trusted CIDRs, and for a custom
	// header, which has only one address.
	hops    uint32
	trusted []string
}

func (l *listener) addressHeader() addressHeader {
	if trusted := l.trustedProxies(); trusted != nil {
		return addressHeader{name: forwardedFor, trusted: trusted}
	}
	hops := l.port.gateway.TrustedHops
	if l.clients != nil && l.clients.ClientIPDetection != nil {
		switch d := l.clients.ClientIPDetection; {
		case d.CustomHeader != nil:
			return addressHeader{name: strings.ToLower(d.CustomHeader.Name)}
		case d.XForwardedFor.NumTrustedHops == nil:
			return addressHeader{name: forwardedFor, trusted: d.XForwardedFor.TrustedCIDRs}
		default:
			hops = *d.XForwardedFor.NumTrustedHops
		}
	}
	if hops == 0 {
		return addressHeader{}
	}
	return addressHeader{name: forwardedFor, hops: hops}
}

func (h addressHeader) isList() bool { return h.hops > 0 || len(h.trusted) > 0 }

// mustBeReadable reports whether a setting refuses a request whose header is unreadable. Only address
// rules do. Such requests are common where some clients pass fewer load balancers than others, so a rate
// limit counts them as the load balancer's, and an authorization server still decides about them.
func (h addressHeader) mustBeReadable(s *setting) bool {
	isAddressRule := s.name == policyapi.FeatureAuthorization && s.checksAddress
	return h.name != "" && isAddressRule
}

// guardClientAddress adds both defenses to a complete connection manager. The mutation comes last, since
// a policy's own may set the header. The filter comes first, since that for nginx's headers overwrites it.
func (g *generator) guardClientAddress(m *hcmv3.HttpConnectionManager, l *listener, routes *routeTable) {
	h := l.addressHeader()
	if h.name == "" {
		return
	}
	if h.name != "host" { // Envoy would reject the listener
		m.EarlyHeaderMutationExtensions = append(m.EarlyHeaderMutationExtensions, &corev3.TypedExtensionConfig{
			Name: generated.AddressMutation, TypedConfig: g.pack(&earlymutationv3.HeaderMutation{Mutations: h.mutations()}),
		})
	}
	if routes.policyFilters {
		deny := g.onMatch("action", &rbacv3.Action{Name: "unreadable-client-address", Action: rbacv3.RBAC_DENY})
		matcher := firstMatch(&matcherCase{Predicate: g.isUnreadable(h), OnMatch: deny})
		matcher.OnNoMatch = g.onMatch("action", &rbacv3.Action{Name: "default"})
		filter := g.disabledFilter(generated.UnreadableAddressFilter, &rbacfilterv3.RBAC{Matcher: matcher})
		m.HttpFilters = slices.Insert(m.HttpFilters, 0, filter)
	}
}

// isUnreadable matches a request whose header should name the client, but has yielded no usable address.
func (g *generator) isUnreadable(h addressHeader) *predicate {
	fromHeader := g.addressIsFromHeader()

	// By now, Envoy has appended the peer to a list, even to a missing one.
	header := &matcherv3.HttpRequestHeaderMatchInput{HeaderName: h.name}
	sent := g.inputContains(header, ",")
	if !h.isList() {
		sent = g.inputPredicate(header, &xdsmatcherv3.StringMatcher{MatchPattern: &xdsmatcherv3.StringMatcher_SafeRegex{
			SafeRegex: &xdsmatcherv3.RegexMatcher{
				EngineType: &xdsmatcherv3.RegexMatcher_GoogleRe2{GoogleRe2: &xdsmatcherv3.RegexMatcher_GoogleRE2{}}, Regex: `\C+`,
			},
		}})
	}
	ignored := []*predicate{notPredicate(fromHeader), sent}
	if len(h.trusted) > 0 {
		ignored = append(ignored, g.clientIsIn(h.trusted))
	}
	stillMapped := andPredicate(fromHeader, g.clientIsIn([]string{"::ffff:0:0/96"}))
	return orPredicate(andPredicate(ignored...), stillMapped)
}

// unsafeInFormat finds the characters of a header name that could end a CEL string or a format command.
var unsafeInFormat = regexp.MustCompile(`[%']`)

// mutations returns the changes that make a header readable. They leave an ordinary one as it is, and
// only search it, because Envoy compiles the pattern of re.extract for each call.
func (h addressHeader) mutations() (out []*mutationv3.HeaderMutation) {
	name := unsafeInFormat.ReplaceAllStringFunc(h.name, func(char string) string { return fmt.Sprintf(`\x%x`, char) })
	value := "request.headers['" + name + "']"
	set := func(expression string) {
		out = append(out, &mutationv3.HeaderMutation{Action: &mutationv3.HeaderMutation_Append{Append: &corev3.HeaderValueOption{
			Header:       &corev3.HeaderValue{Key: h.name, Value: "%CEL(" + expression + ")%"},
			AppendAction: corev3.HeaderValueOption_OVERWRITE_IF_EXISTS_OR_ADD,
		}}})
	}
	decorated := celMatches(value, decoratedEntry)
	plain := undecorate(value, 1)
	if h.hops > 1 || len(h.trusted) > 0 {
		several := celMatches(value, `(?:(?:`+decoratedEntry+`)\C*){2}`)
		plain = celIf(several, undecorate(value, maxRewrittenEntries), plain)
	}
	plain = celIf(decorated+" && !("+tooLong(value)+")", plain, "''")
	if !h.isList() {
		// Envoy would read the first of several lines, which may be the visitor's. Joined, they are unreadable.
		set(celIf(value+".contains(',')", value, plain))
		return out
	}

	shorten := tooLong(value) + " && " + decorated
	if len(h.trusted) > 0 {
		shorten += " || " + celMatches(value, fmt.Sprintf(`(?:,\C*){%d}`, maxForwardedEntries))
	}
	most := lastEntries(value, maxForwardedEntries-1)
	set(celIf(shorten, celIf(tooLong(most), lastEntries(value, 1), most), "''"))
	set(plain)
	return out
}

// lastEntries returns an expression for at most n entries from the end of a list. "unknown" replaces the
// others, so that the last trusted proxy cannot pass for the client.
func lastEntries(list string, n int) string {
	return fmt.Sprintf(`re.extract(%s, r'(?:%s){0,%d}$', r'unknown\0')`, list, possibleEntry, n)
}

// undecorate returns an expression for a list in which the last n decorated entries are plain addresses.
// Envoy's CEL has neither loops nor a function that replaces all matches.
func undecorate(list string, n int) string {
	for range n {
		list = `re.extract(` + list + `, r'` + lastDecoration + `', r'\1\2\3\4\5\6\7')`
	}
	return list
}

func tooLong(text string) string { return fmt.Sprintf("size(bytes(%s)) > %d", text, maxRewrittenBytes) }

func celMatches(text, pattern string) string { return text + ".matches(r'" + pattern + "')" }

func celIf(condition, then, otherwise string) string {
	return "(" + condition + " ? " + then + " : " + otherwise + ")"
}
