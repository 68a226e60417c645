//go:build linux

package envoy

import (
	"cmp"
	"context"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/org/envoy-control-plane/internal/envoy/sdsfile"
	"github.com/org/envoy-control-plane/internal/envoy/systemca"
	"github.com/org/envoy-control-plane/internal/probe/probename"
)

// kind is a class of xDS resources. Envoy counts a rejection for all subscriptions of its type, but
// the correction only for those that change, so subscriptions cannot be judged one by one.
type kind struct {
	name string
	// stats matches the statistics of the subscriptions, and log the line that explains a rejection.
	stats, log *regexp.Regexp
	// parent is the kind that refers to this one. Its update can remove the rejected resource.
	parent string
}

// kinds is ordered: a statistic belongs to the first kind that matches.
var kinds = []kind{
	newKind("listeners", `^listener_manager\.`, `\.Listener rejected: (.*)|final pre-worker listener init for (.*)`, ""),
	newKind("clusters", `^cluster_manager\.`, `\.Cluster rejected: (.*)`, ""),
	newKind("secrets", `^sds\.`, `\.Secret rejected: (.*)`, ""),
	newKind("routes", `\.(rds|scoped_rds|vhds)\.`, `(?:RouteConfiguration|VirtualHost) rejected: (.*)`, "listeners"),
	newKind("endpoints", `^cluster\.`, `\.ClusterLoadAssignment rejected: (.*)`, "clusters"),
	newKind("configuration", ``, `\.(?:TypedExtensionConfig|Runtime) rejected: (.*)`, "listeners"),
}

func newKind(name, stats, log, parent string) kind {
	return kind{name, regexp.MustCompile(stats), regexp.MustCompile(log), parent}
}

// Rejections tracks the configuration that one Envoy process has rejected. Envoy does not say
// whether a rejection still stands, so it counts until Envoy accepts a later update of its kind. If
// that update was unrelated, the next resend restores it. The zero value is ready for use.
type Rejections struct {
	mu      sync.Mutex
	checked time.Time
	last    map[string]rejection // by kind
	current []string
}

type rejection struct {
	count  uint64
	at     time.Time
	reason string
	// stands is set until Envoy accepts a correction.
	stands bool
}

// updates summarizes the statistics of a kind.
type updates struct {
	rejected uint64
	accepted time.Time
	// empty is set if a subscription has rejected an update, and has never accepted one.
	empty bool
}

// Current returns a sentence for each kind of configuration that Envoy rejects, or the previous
// result if Envoy does not respond. xdsCluster names the cluster whose endpoints the agent writes.
func (r *Rejections) Current(ctx context.Context, admin Admin, log Log, xdsCluster string) []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	// A listener fails without a NACK if its port is taken between bind and listen.
	stats, err := admin.usedStats(ctx, `\.(update_rejected|update_time|listener_create_failure)$|^extension_config_discovery\..*\.config_reload$`)
	if err != nil {
		return r.current
	}
	for _, file := range []string{
		"cluster." + xdsCluster, "sds." + sdsfile.CertificateName, "sds." + sdsfile.AuthorityName,
		"http." + HealthName + ".rds." + HealthName,
	} {
		delete(stats, file+".update_rejected")
		delete(stats, file+".update_time")
	}
	r.current = r.observe(stats, log, now)
	return r.current
}

// AffectListeners reports whether the last call of Current found a rejected listener or route.
func (r *Rejections) AffectListeners() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.last["listeners"].stands || r.last["routes"].stands
}

func (r *Rejections) observe(stats map[string]uint64, log Log, now time.Time) (current []string) {
	all, next := summarize(stats), map[string]rejection{}
	for _, k := range kinds {
		u, last := all[k.name], r.last[k.name]
		if u.rejected > last.count {
			// Without a log line, the rejection is known only to be later than the previous check.
			at, reason := log.lastMatch(k.log)
			reason = systemca.ExplainRejection(reason)
			last.at, last.reason = slices.MaxFunc([]time.Time{at, r.checked}, time.Time.Compare), cmp.Or(reason, last.reason)
		}
		last.count = u.rejected
		// The neighbours of a rejected route or extension arrive after it, and do not correct it.
		isLacking := u.empty && k.parent == "listeners"
		corrected := u.accepted.After(last.at) && !isLacking || all[k.parent].accepted.After(last.at)
		// The nodes withdraw a rejected probe, and send the rest of its update again.
		corrected = corrected || strings.Contains(last.reason, probename.Prefix)
		// A rejected secret is not retried later, so another secret's update must not hide one that is unusable.
		last.stands = u.rejected > 0 && (!corrected || u.empty && k.name == "secrets")
		if next[k.name] = last; last.stands {
			current = append(current, "Envoy rejected its "+k.name+": "+cmp.Or(last.reason, "its log has no reason"))
		}
	}
	r.last, r.checked = next, now
	return current
}

// splitTime is how long after a rejection the parts of the rejected response may arrive. Envoy counts a
// repeated extension as accepted without using it, so until then only a second version is a correction.
const splitTime = 30 * time.Second

func summarize(stats map[string]uint64) map[string]updates {
	all := map[string]updates{}
	for name, value := range stats {
		k := kinds[slices.IndexFunc(kinds, func(k kind) bool { return k.stats.MatchString(name) })]
		u := all[k.name]
		switch subscription, isTime := strings.CutSuffix(name, ".update_time"); {
		case value == 0, strings.HasSuffix(name, ".config_reload"):
		case isTime:
			at := time.UnixMilli(int64(value))
			if stats[subscription+".config_reload"] == 1 { // the first version of an extension
				at = at.Add(-splitTime)
			}
			if at.After(u.accepted) {
				u.accepted = at
			}
		default:
			u.rejected += value
			u.empty = u.empty || stats[strings.TrimSuffix(name, "rejected")+"time"] == 0
		}
		all[k.name] = u
	}
	return all
}
