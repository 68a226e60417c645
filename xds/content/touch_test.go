package content

import (
	"slices"
	"strings"
	"testing"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/encoded"
	"github.com/org/envoy-control-plane/internal/gateway/generated"
)

func TestDiffersOnlyInChallenges(t *testing.T) {
	// Each host is a name, a domain and the names of its routes.
	routes := func(hosts []string) *fsmpb.Resource {
		table := &routev3.RouteConfiguration{}
		for _, text := range hosts {
			words := strings.Fields(text)
			host := &routev3.VirtualHost{Name: words[0], Domains: words[1:2]}
			for _, name := range words[2:] {
				route := &routev3.Route{Name: name}
				if target, ok := strings.CutPrefix(name, "https://"); ok {
					scheme := &routev3.RedirectAction_SchemeRedirect{SchemeRedirect: "https"}
					route.Action = &routev3.Route_Redirect{
						Redirect: &routev3.RedirectAction{SchemeRewriteSpecifier: scheme, HostRedirect: target},
					}
				}
				host.Routes = append(host.Routes, route)
			}
			table.VirtualHosts = append(table.VirtualHosts, host)
		}
		return &fsmpb.Resource{Body: encoded.Marshal(table)}
	}
	before := []string{"port * fallback", "wild *.test wild fallback"}
	for added, want := range map[string]bool{
		"a a.example acme-challenge":                          true,
		"a a.example acme-challenge " + generated.HealthRoute: true,
		"port a.example acme-challenge fallback":              true,
		"a a.test acme-challenge wild fallback":               true,
		"a a.example acme-challenge wild fallback":            false,
		"a a.example acme-challenge own fallback":             false,
		"a a.example acme-challenge https://":                 true,
		"a a.example acme-challenge https://a.example":        true,
		"a a.example acme-challenge https://b.example":        false,
		"a a.example": false,
	} {
		a, b := routes(before), routes(slices.Concat(before, []string{added}))
		if differsOnlyInChallenges(a, b) != want || differsOnlyInChallenges(b, a) != want {
			t.Errorf("%s: want %t", added, want)
		}
	}
}
