package proxy

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
)

const (
	// liveMetricsInterval is the same as the agent's default.
	liveMetricsInterval = 10 * time.Second
	// maxCheckedInterval gives the site check its three reports within the default bake time.
	maxCheckedInterval = 20 * time.Second
)

type object = map[string]any

// EnableLiveMetrics implements --live-metrics for a bootstrap, and returns the number of warnings that
// it has printed. The flush interval in o.Own stays, unless o has one.
func EnableLiveMetrics(env *cli.Env, o *bootstrap.Options) (warnings int) {
	own := normalized(o.Own)
	if o.MetricsInterval == 0 {
		o.MetricsInterval = liveMetricsInterval
	} else if own != nil {
		own["stats_flush_interval"] = fmt.Sprintf("%gs", o.MetricsInterval.Seconds())
		delete(own, "stats_flush_on_admin")
	}
	o.KeepStats = true
	o.LiveMetricsOnly = true
	if matcher := normalized(normalized(own["stats_config"])["stats_matcher"]); len(matcher) > 0 {
		admitRouteStats(env, matcher)
	}
	interval := flushInterval(own["stats_flush_interval"], o.MetricsInterval)
	if interval <= maxCheckedInterval && own["stats_flush_on_admin"] == nil {
		return 0
	}
	env.Note("warning: the bootstrap flushes statistics too rarely for an automatic rollback; "+
		"it needs a stats_flush_interval of at most %s, and no stats_flush_on_admin", maxCheckedInterval)
	return 1
}

// flushInterval reads a duration in either of Envoy's notations.
func flushInterval(v any, fallback time.Duration) time.Duration {
	if fields, ok := v.(object); ok {
		v = fmt.Sprint(fields["seconds"], "s")
	}
	if interval, err := time.ParseDuration(fmt.Sprint(v)); err == nil {
		return interval
	}
	return fallback
}

// checkedStats are examples of the statistics that the site check needs.
var checkedStats = []string{
	"vhost.app.route.all.upstream_rq_total", "vhost.app.route.all.upstream_rq_2xx", "vhost.app.route.all.upstream_rq_3xx",
	"vhost.app.route.all.upstream_rq_4xx", "vhost.app.route.all.upstream_rq_5xx", "runtime.load_success",
}

// admitRouteStats makes a stats matcher keep the statistics that the site check needs. It admits as
// little as it can, because the user's own sinks get the same statistics.
func admitRouteStats(env *cli.Env, matcher object) {
	if rejectsAll, _ := matcher["reject_all"].(bool); rejectsAll {
		delete(matcher, "reject_all")
		matcher["inclusion_list"] = object{}
	}
	if included := normalized(matcher["inclusion_list"]); included != nil {
		for _, prefix := range []string{"vhost.", "runtime.load_success"} {
			patterns := patternsOf(included)
			if !slices.ContainsFunc(patterns, func(p any) bool { return normalized(p)["prefix"] == prefix }) {
				included["patterns"] = append(patterns, object{"prefix": prefix})
				env.Note("stats_matcher: added the prefix %q, which an automatic rollback needs", prefix)
			}
		}
	}
	if excluded := normalized(matcher["exclusion_list"]); excluded != nil {
		var kept []any
		for _, pattern := range patternsOf(excluded) {
			fields := normalized(pattern)
			hides := hidesCheckedStats(fields)
			text, _ := json.Marshal(pattern) // it was decoded from JSON
			if hides {
				env.Note("stats_matcher: removed the exclusion %s, which hides statistics that an automatic rollback needs",
					cli.Clean(string(text)))
				continue
			}
			kept = append(kept, pattern)
			if mayHideSomeRoutes(fields) {
				env.Note("hint: a route has no automatic rollback if the exclusion %s matches its statistics, "+
					"vhost.VIRTUAL_HOST.route.STAT_PREFIX.*", cli.Clean(string(text)))
			}
		}
		excluded["patterns"] = kept
		if len(kept) == 0 { // Envoy rejects an empty list
			delete(matcher, "exclusion_list")
			matcher["reject_all"] = false
		}
	}
}

func patternsOf(list object) []any {
	if single, ok := list["patterns"].(object); ok {
		return []any{single}
	}
	patterns, _ := list["patterns"].([]any)
	return patterns
}

// hidesCheckedStats reports whether a string matcher matches statistics that the site check needs.
func hidesCheckedStats(pattern object) bool {
	expression, _ := normalized(pattern["safe_regex"])["regex"].(string)
	for field, format := range map[string]string{"exact": "%s", "prefix": "%s.*", "suffix": ".*%s", "contains": ".*%s.*"} {
		if text, ok := pattern[field].(string); ok {
			expression = fmt.Sprintf(format, regexp.QuoteMeta(text))
		}
	}
	if ignoresCase, _ := pattern["ignore_case"].(bool); ignoresCase {
		expression = "(?i)" + expression
	}
	if whole, err := regexp.Compile("^(?:" + expression + ")$"); err == nil && slices.ContainsFunc(checkedStats, whole.MatchString) {
		return true
	}
	prefix, _ := pattern["prefix"].(string) // it may name one virtual host
	return strings.HasPrefix(prefix, "vhost.") && !strings.Contains(prefix, ".vcluster")
}

// mayHideSomeRoutes reports whether a string matcher looks as if it selects statistics by the name of
// a virtual host or a route. A bootstrap outlives today's routes, so their names cannot settle this.
func mayHideSomeRoutes(pattern object) bool {
	expression, _ := normalized(pattern["safe_regex"])["regex"].(string)
	unanchored := pattern["contains"] != nil || strings.HasPrefix(strings.TrimLeft(expression, "^("), ".")
	exact, _ := pattern["exact"].(string)
	return unanchored || strings.Contains(expression+exact, "vhost")
}

// noteUnstoredMetrics explains why --metrics-interval stores nothing with a merged bootstrap.
func noteUnstoredMetrics(env *cli.Env, own object) {
	node, _ := own["node"].(object)
	metadata, _ := node["metadata"].(object)
	if liveOnly, _ := metadata["live_metrics_only"].(bool); liveOnly {
		env.Note("the metrics are not stored; to store them, remove node.metadata.live_metrics_only from the existing bootstrap")
	}
}

// normalized renames the fields of a message to snake case, in place. It returns nil for other values.
func normalized(v any) object {
	message, _ := v.(object)
	for name, value := range message {
		if snake := envoyfile.Snake(name); snake != name {
			delete(message, name)
			message[snake] = value
		}
	}
	return message
}
