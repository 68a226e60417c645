package site

import (
	"fmt"
	"slices"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

// printBackendTraffic shows the requests and errors of each side of a split.
func printBackendTraffic(t *cli.Table, s *wire.Site) {
	counted := slices.DeleteFunc(slices.Clone(s.Backends), func(b wire.SiteBackend) bool { return b.Traffic == nil })
	if len(counted) == 0 {
		return
	}
	t.Line("")
	t.Row("BACKEND", "REQUESTS", "4XX", "ERRORS", "DETAIL")
	for _, b := range counted {
		x := b.Traffic
		detail := ""
		if x.Shared {
			detail = "includes the requests for other hostnames"
		}
		addresses := backendAddresses([]wire.SiteBackend{b}, 2)
		if b.Service != "" {
			addresses = b.Service + cli.Prefixed(": ", addresses)
		}
		t.Row(addresses, x.Requests, countAndShare(x.ClientErrors, x.Requests), countAndShare(x.Errors, x.Requests), detail)
	}
}

func countAndShare(n, total int64) string {
	if n == 0 {
		return "0"
	}
	return fmt.Sprintf("%d (%s)", n, cli.FormatShare(100*float64(n)/float64(max(n, total)), float64(total)))
}
