package lint

import (
	"fmt"

	"github.com/org/envoy-control-plane/fsm"
)

// Newer names a field or filter that the translator uses although some supported Envoys lack it.
//
// All proxies get the same resources, so that responses stay shared, and an agent's snapshot still
// works after an Envoy is replaced. An older Envoy ignores an unknown field, and a filter that is
// marked as optional. Access control and limits therefore never depend on such a setting alone:
// their fallback is in the same resources.
type Newer string

// The newer settings.
const (
	CookieChunking Newer = "token_cookie_chunking"
	BodySizeLimit  Newer = "body_size_limit"
	WeakETag       Newer = "weaken_etag_on_compress"
	RetryAfter     Newer = "enable_retry_after_header"
	PausedUpgrade  Newer = "http_pause_generic_upgrade_request_body"
)

// availability has the first Envoy release with a setting, and completes the sentence "An older proxy".
type availability struct{ since, otherwise string }

// newerSettings is repeated in docs/proxies/import.md. Remove a row and its fallback once all supported
// versions have the setting.
func newerSettings() map[Newer]availability {
	return map[Newer]availability{
		CookieChunking: {"1.40", "cannot sign in users whose tokens exceed about 3 KB, or before 1.38.3 any users"},
		BodySizeLimit:  {"1.40", "buffers request bodies that have no Content-Length in order to limit them"},
		WeakETag:       {"1.38", "removes the ETag of the responses that it compresses"},
		RetryAfter:     {"1.40", "omits Retry-After if the rules of a rate limit have different rates"},
		PausedUpgrade:  {"1.39.3", "refuses upgrades other than WebSocket on paths that lack the access control of others on their host"},
	}
}

// Notice says what a fleet's connected proxies do without the setting, or returns "" if all have it.
func (n Newer) Notice(st *fsm.State, tenant, fleet string) string {
	a := newerSettings()[n]
	first, count := olderProxies(st, tenant, fleet, a.since)
	if count == 0 {
		return ""
	}
	return fmt.Sprintf("%s, which %s%s; upgrade to Envoy %s or later", first, a.otherwise, tooOld(count), a.since)
}
