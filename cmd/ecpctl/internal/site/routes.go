package site

import (
	"cmp"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

// sayRoutes prints where the site's requests go.
func (e *exposure) sayRoutes() {
	spec, origin := e.Result.Spec, strings.TrimSuffix(e.Result.URL, "/")
	backend := cmp.Or(strings.Join(spec.Targets, ", "), cli.Prefixed("service ", spec.Service), cli.Prefixed("redirect to ", spec.Redirect))
	respondsToAll := slices.ContainsFunc(spec.Respond, func(item string) bool { return strings.HasPrefix(item, "/=") })
	if backend != "" || !respondsToAll {
		e.Say("%s -> %s", e.Result.URL, cli.Clean(cmp.Or(backend, "the backends in its route")))
	}
	if share, targets, found := strings.Cut(spec.Split, "="); found {
		e.Say("%s -> %s for %s of the requests", e.Result.URL, spaced(targets), cli.Clean(share))
	}
	for _, item := range spec.Path {
		prefix, targets, _ := strings.Cut(item, "=")
		stripped := ""
		if slices.Contains(spec.Strip, prefix) {
			stripped = ", without the prefix"
		}
		e.Say("%s%s -> %s%s", origin, cli.Clean(prefix), spaced(targets), stripped)
	}
	for _, item := range spec.Respond {
		prefix, response, _ := strings.Cut(item, "=")
		e.Say("%s%s responds with %.100s", origin, cli.Clean(prefix), cli.Clean(response))
	}
	for _, prefix := range spec.Public {
		e.Say("%s%s is public", origin, cli.Clean(prefix))
	}
	for _, alias := range spec.Alias {
		e.Say("%s is an alias", cli.Clean(strings.Replace(e.Result.URL, "//"+e.Host, "//"+alias, 1)))
	}
	if spec.Maintenance != "" {
		e.Say("%s is in maintenance, so every request gets 503; to end that, use --without maintenance", e.Result.URL)
	}
}

// spaced returns a list of targets for people.
func spaced(targets string) string { return cli.Clean(strings.ReplaceAll(targets, ",", ", ")) }
