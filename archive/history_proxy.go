package archive

import "fmt"

// An event concerns a proxy if its data has the ID in one of two fields; see package proxyevent.
const (
	eventProxy   = "data->>'proxy'"
	eventProxies = "data->'proxies'"
	isBatch      = "jsonb_typeof(" + eventProxies + ") = 'array'"
)

// pageOfProxy limits a query for events to the proxy in a parameter, and selects a page of them.
//
// The two fields are searched separately. The index of single events returns them in order, so only
// one page is read. That of batches has no order, but a proxy is in few batches. MATERIALIZED hides
// the page's order from that search, or Postgres would prefer to read all events in that order.
func pageOfProxy(events string, parameter int) string {
	const page = `WITH batches AS MATERIALIZED (%[1]s AND %[2]s AND %[3]s @> jsonb_build_array($%[4]d::text))
		(%[1]s AND %[5]s%[6]s) UNION ALL SELECT * FROM batches%[6]s`
	return fmt.Sprintf(page, events, isBatch, eventProxies, parameter, matchText(eventProxy, parameter), newestFirst)
}
