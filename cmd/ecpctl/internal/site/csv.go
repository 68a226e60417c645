package site

import (
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

// The columns of -o csv.
const (
	siteColumns = `host fleet source alias_of traffic.health traffic.requests traffic.requests_per_second
		traffic.client_error_percent traffic.error_percent traffic.p50_ms traffic.p99_ms traffic.estimated
		backends.service backends.endpoints more_endpoints more_backends certificate.secret certificate.expires
		protection traffic.reason traffic.partial partial_protection`
	requestColumns = `time status grpc_status duration_ms method host path site client backend proxy route policy
		request_id cause reason details`
)

// moreEndpoints returns the number of a site's endpoints that the API only counts.
func moreEndpoints(s wire.Site) int {
	total := 0
	for _, b := range s.Backends {
		total += b.MoreEndpoints
	}
	return total
}

// warnOfOmittedSites says why the CSV output of a list of sites is incomplete, if it is.
func warnOfOmittedSites(env *cli.Env, all *wire.Sites) {
	env.WarnCSV(siteWarnings(all)...)
	if more := all.Total - len(all.Items); more > 0 {
		env.WarnCSV("the list omits " + cli.Plural(more, "more site") + "; use --search, or --limit 0")
	}
}
