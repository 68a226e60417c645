package site

import (
	"maps"
	"slices"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

// printReadiness prints nothing for nil, which a node of an older release returns.
func printReadiness(t *cli.Table, r *wire.SiteReadiness) {
	if r == nil {
		return
	}
	t.Row("Readiness:", r.Code+cli.Prefixed(": ", r.Detail))
	if r.Error != "" {
		t.Row("Error:", r.Error)
	}
	if r.Retries != nil {
		t.Row("Next attempt:", r.Retries)
	}
}

// printRolledBack prints the fleets from which a rollback has removed a host's site.
func printRolledBack(t *cli.Table, all *wire.Sites, host string) {
	for _, fleet := range slices.Sorted(maps.Keys(all.RolledBack)) {
		t.Line("")
		t.Row("Site:", host)
		t.Row("Fleet:", fleet)
		printReadiness(t, new(all.RolledBack[fleet]))
	}
}

// noSite returns the error message for a host that no fleet serves.
func noSite(all *wire.Sites, host string) string {
	text := "there is no site " + host
	for _, fleet := range slices.Sorted(maps.Keys(all.RolledBack)) {
		r := all.RolledBack[fleet]
		text += "; in fleet " + fleet + ", " + r.Detail + cli.Prefixed(": ", r.Error)
	}
	return text
}
