package requestlog

import (
	"net/http"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/traffic/journal"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

// appendEvidence adds what an entry means to the site check.
func appendEvidence(counts []journal.Count, e *trafficpb.Request, o outcome) []journal.Count {
	c := journal.Count{Name: journal.LogName(e.Site, e.Route), N: 1, Reason: o.reason, Duration: time.Duration(e.DurationMs) * time.Millisecond}
	switch {
	case e.Site == "", e.Route == "" && o.has(isError|addsFailure): // it could belong to any unnamed route
		return counts
	case o.has(addsRequest|isError) && hasPrefix(e.Details, "direct_response", "cluster_not_found"):
		c.Outcome = journal.Invalid
	case o.has(addsRequest):
		c.Outcome = journal.Denied
	case o.has(addsFailure):
		c.Outcome = journal.Hidden
	case o.cause == wire.CauseConnectFailed, o.cause == wire.CauseBackendCertificate, o.cause == wire.CauseNoHealthyBackend:
		c.Outcome = journal.Unreachable
	case o.has(isError):
		c.Outcome = journal.Failed
	case e.Status == http.StatusUnauthorized, e.Status == http.StatusForbidden, e.Status == http.StatusTooManyRequests:
		c.Outcome = journal.Refused
	case o.has(isClientError): // not only 404: an HTTPS server responds to plain HTTP with 400
		c.Outcome = journal.Misdirected
	case e.Status == 0:
		c.Outcome = journal.Abandoned
	default:
		return counts
	}
	return append(counts, c)
}
