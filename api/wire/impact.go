package wire

// The effects of a change on a rule. If several apply, the first one counts.
const (
	ImpactAdded      = "added"
	ImpactRemoved    = "removed"
	ImpactProtection = "protection"
	ImpactBackend    = "backend"
	ImpactChanged    = "changed"
)

// Impact is the effect of a previewed change on one rule of a site.
type Impact struct {
	Site string `json:"site"`
	// Rule describes the match, such as "/api".
	Rule   string `json:"rule"`
	Effect string `json:"effect"`
	Detail string `json:"detail"`
	// RequestsPerSecond counts the forwarded requests of the last five minutes, as far as the proxies have
	// had the rule in that time. It is nil if unknown.
	RequestsPerSecond *float64 `json:"requests_per_second,omitempty"`
}
