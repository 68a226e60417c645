package envoyfile

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/internal/envoy/xdscluster"
)

// prepareSiteCheck adds the route statistics and the request log by which the nodes judge a change.
func (i *Importer) prepareSiteCheck(fleet []message) []message {
	// A config dump can have the connection to the nodes, and the empty filter that they serve in
	// place of the request log's.
	fleet = slices.DeleteFunc(fleet, func(m message) bool {
		key := keyOf(m.body.text("@type"), nameOf(m.body))
		return key == keyOf(TypeCluster, xdscluster.Name) || key == keyOf(TypeExtension, xdscluster.RawRequestLog)
	})
	logged := false
	for _, m := range fleet {
		if strings.HasPrefix(nameOf(m.body), xdscluster.GeneratedPrefix) {
			continue // the nodes have prepared it, and accept only an exact copy
		}
		nameRoutes(m.body)
		if addRequestLog(m.body) {
			logged = true
			// Different applications often have the same domain, "*". The check would take them for one site.
			m.body.set(true, "metadata", "filter_metadata", "ecp.internal/site-check", "separate")
		}
		if part := uncheckedPart(m.body); part != "" {
			i.remark("%s has %s, whose failures cause no automatic rollback", what(m.body), part)
		}
	}
	if logged {
		fleet = append(fleet, message{body: requestLogExtension()})
	}
	return fleet
}

// uncheckedPart names a part of a resource that the site check skips, or returns "".
func uncheckedPart(resource object) (part string) {
	visit("", map[string]any(resource), func(key string, o object) {
		switch {
		case strings.HasSuffix(o.typeName(), ".TcpProxy"):
			part = "a TCP proxy"
		case strings.HasSuffix(o.typeName(), ".UdpProxyConfig"):
			part = "a UDP proxy"
		case isVirtualHost(key, o) && o.field("matcher") != nil:
			part = "routes in a matcher tree"
		}
	})
	return part
}

func isVirtualHost(key string, o object) bool {
	isListed := Snake(key) == "virtual_hosts" && o.field("domains") != nil // only HTTP has domains
	return isListed || o.typeName() == "envoy.config.route.v3.VirtualHost"
}

func isFilterChain(key string) bool {
	return Snake(key) == "filter_chains" || Snake(key) == "default_filter_chain"
}

// nameRoutes gives each forwarding route a stat_prefix and a name, unless it has them. They depend on
// the requests that the route matches, and not on its position or backend, so that another import
// keeps them. They also depend on the resource, because virtual hosts of one name share statistics.
func nameRoutes(resource object) {
	taken := map[string]bool{}
	visit("", map[string]any(resource), func(_ string, o object) { taken[o.text("stat_prefix")] = true })
	var chainMatch any
	visit("", map[string]any(resource), func(key string, o object) {
		if isFilterChain(key) {
			chainMatch = o.field("filter_chain_match")
		}
		if !isVirtualHost(key, o) {
			return
		}
		for _, route := range objects(o.field("routes")) {
			if route.field("route") == nil {
				continue
			}
			base := routeName(route.object("match"), what(resource), chainMatch, o.text("name"))
			name := base
			for n := 2; taken[name]; n++ {
				name = fmt.Sprintf("%s_%d", base, n)
			}
			taken[name] = true
			for _, field := range []string{"stat_prefix", "name"} {
				if value := route.field(field); value == nil || value == "" {
					route.set(name, field)
				}
			}
		}
	})
}

var pathWord = regexp.MustCompile(`[a-zA-Z0-9]{1,16}`)

// routeName returns a name such as api_v1_5f0c6c2e. Users' dashboards depend on it, so it cannot change.
func routeName(match object, place ...any) string {
	const maxWords = 3
	words := pathWord.FindAllString(match.text("prefix")+match.text("path")+match.text("path_separated_prefix"), maxWords)
	if len(words) == 0 {
		words = []string{"route"}
	}
	identity, _ := json.Marshal([]any{match, place}) // they were decoded from JSON
	digest := sha256.Sum256(identity)
	return fmt.Sprintf("%s_%x", strings.Join(words, "_"), digest[:4])
}

// objects returns the objects in a repeated field.
func objects(v any) (out []object) {
	for _, item := range list(v) {
		if o, ok := item.(map[string]any); ok {
			out = append(out, o)
		}
	}
	return out
}
