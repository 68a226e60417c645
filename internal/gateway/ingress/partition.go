package ingress

import (
	"strings"

	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

// Partition splits the Ingresses of a Gateway into groups that cannot affect each other, so that a change
// needs the conversion of only one. The groups and their members keep the order of the argument.
func Partition(gateway *gatewayv1.Gateway, ingresses []*Ingress) (groups [][]*Ingress) {
	// This is a union-find structure over the positions of the Ingresses.
	parent, first := make([]int, len(ingresses)), make(map[string]int, len(ingresses))
	root := func(i int) int {
		for ; parent[i] != i; i = parent[i] {
			parent[i] = parent[parent[i]]
		}
		return i
	}
	join := func(i int, name string) (found bool) {
		j, found := first[name]
		if found {
			a, b := root(i), root(j)
			parent[max(a, b)] = min(a, b)
		}
		return found
	}
	names, wildcards := make([][]string, len(ingresses)), false
	for i, in := range ingresses {
		parent[i], names[i] = i, in.names(gateway.Annotations)
		for _, name := range names[i] {
			if wildcards = wildcards || strings.HasPrefix(name, "*"); !join(i, name) {
				first[name] = i
			}
		}
	}
	for i := 0; wildcards && i < len(names); i++ { // a host can use the certificate of any wildcard above it
		for _, rest := range names[i] {
			for rest != "" {
				_, rest, _ = strings.Cut(rest, ".")
				join(i, "*."+rest)
			}
		}
	}
	position := make([]int, len(ingresses))
	for i, in := range ingresses {
		if root(i) == i {
			position[i], groups = len(groups), append(groups, nil)
		}
		at := position[root(i)]
		groups[at] = append(groups[at], in)
	}
	return groups
}

// names returns a superset of the hosts that an Ingress serves with some default annotations.
func (in *Ingress) names(defaults map[string]string) (names []string) {
	if len(in.Spec.Rules) == 0 {
		return []string{""}
	}
	const alias, www = kinds.AnnotationServerAlias, prefix + "from-to-www-redirect"
	for _, r := range in.Spec.Rules {
		if names = append(names, r.Host); in.Annotations[www] != "" || defaults[www] != "" {
			names = append(names, toggleWWW(r.Host))
		}
	}
	return append(append(names, kinds.ServerAliases(in.Annotations[alias])...), kinds.ServerAliases(defaults[alias])...)
}
