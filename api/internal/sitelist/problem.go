package sitelist

import (
	"fmt"
	"slices"
	"time"

	"github.com/org/envoy-control-plane/internal/probe/preflight"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

const silentProxies = "no proxy sends metrics, so failing sites can go unnoticed; " +
	"run Envoy with ecp-agent, or generate its bootstrap with --live-metrics"

// Report has the problems of some fleets, and the numbers of sites and stream routes that were checked.
type Report struct {
	Problems       []Problem
	Sites, Streams int
	// Notes are failures that may need no action.
	Notes []Problem
}

// Problem is something that an operator must be told about.
type Problem struct {
	Kind  ProblemKind
	Fleet string
	// Subject is a site's host, the name of a stream route, or the fleet.
	Subject string
	Cause   string
	// Since is zero if it is unknown.
	Since  time.Time
	Origin Origin
}

// ProblemKind says what is wrong with the subject of a problem. Nodes exchange these numbers, so only append.
type ProblemKind uint32

// The kinds of problems.
const (
	SiteFailing ProblemKind = iota
	StreamFailing
	// ProxiesGone replaces all other problems of its fleet.
	ProxiesGone
	// Unchecked means that the subject may or may not work.
	Unchecked
	// NoMetrics means that no proxy of the fleet sends metrics, which may be intended.
	NoMetrics
	// SiteErrors are failures that do not prove an outage.
	SiteErrors
	// BackendErrors are like SiteErrors, but only the statistics of clusters show them.
	BackendErrors
	// SiteSlow means that neither a visitor nor a probe has waited long enough for a response.
	SiteSlow
	// BackendUnreachable means that the last probe could not connect to one of a site's backends.
	BackendUnreachable
	// SiteDegraded means that the site's health is degraded, and that no other note says why.
	SiteDegraded
)

// Origin is the kind of a problem's cause. Nodes exchange these numbers, so only append.
type Origin uint32

// The origins of problems.
const (
	// FromRequests covers those of visitors, probes and health checks.
	FromRequests Origin = iota
	FromRejection
	FromCertificate
	// FromSecret is a missing secret with passwords or API keys, or an expired client CA.
	FromSecret
	// FromEndpoints is a service with an empty list of endpoints.
	FromEndpoints
	FromRedirectLoop
	// FromProbe is a requested probe of an idle site, whose row therefore shows no failure.
	FromProbe
)

// Add adds a fleet's judgement.
func (r *Report) Add(j *trafficpb.Judgement, now time.Time) {
	r.Sites += int(j.Sites - j.Unmeasured)
	r.Streams += int(j.Streams)
	for _, o := range j.Outages {
		r.Problems = append(r.Problems, Problem{
			Kind: SiteFailing, Fleet: j.Fleet, Subject: o.Site, Cause: o.Cause, Since: time.Unix(0, o.Since).UTC(),
			Origin: Origin(o.Origin),
		})
	}
	for _, n := range j.Notes {
		r.Notes = append(r.Notes, Problem{Kind: ProblemKind(n.Kind), Fleet: j.Fleet, Subject: n.Site, Cause: n.Cause})
	}
	previous := ""
	for _, s := range j.Suspects {
		if isUnverifiable(s) && s.Site != previous && outageOf(j, s.Site) == nil {
			r.AddUnchecked(j.Fleet, s.Site, unverifiable)
			previous = s.Site
		}
	}
	if j.Unchecked != "" {
		r.AddUnchecked(j.Fleet, j.Fleet, j.Unchecked)
	} else if j.SilentSince != 0 && now.Sub(time.Unix(0, j.SilentSince)) >= metricsGrace {
		r.Problems = append(r.Problems, Problem{Kind: NoMetrics, Fleet: j.Fleet, Subject: j.Fleet, Cause: silentProxies})
	}
}

// AddUnchecked records why a fleet or one of its sites could not be checked.
func (r *Report) AddUnchecked(fleet, subject, cause string) {
	r.Problems = append(r.Problems, Problem{Kind: Unchecked, Fleet: fleet, Subject: subject, Cause: cause})
}

// AddProbes adds the results of the probes that an operator has asked for. The targets are sorted by
// site, and the last ones may have no results.
func (r *Report) AddProbes(fleet string, targets []preflight.Target, results []preflight.TargetResult) {
	var unchecked []string
	lastFailing := ""
	for i, target := range targets {
		switch {
		case target.Site == lastFailing:
		case i >= len(results), results[i].Condition == preflight.Inconclusive, results[i].Condition == preflight.Unsupported:
			unchecked = append(unchecked, target.Site)
		case results[i].Condition != preflight.Responding:
			r.Problems = append(r.Problems, Problem{
				Kind: SiteFailing, Fleet: fleet, Subject: target.Site, Cause: results[i].Detail, Origin: FromProbe,
			})
			lastFailing = target.Site
		default:
			for _, b := range results[i].Backends {
				if b.Failure != "" {
					r.Notes = append(r.Notes, Problem{Kind: BackendUnreachable, Fleet: fleet, Subject: target.Site, Cause: describeDeadBackend(b.Failure)})
				}
			}
		}
	}
	switch unchecked = slices.Compact(unchecked); len(unchecked) {
	case 0:
	case 1:
		r.AddUnchecked(fleet, unchecked[0], "no proxy could probe its backends")
	default:
		r.AddUnchecked(fleet, fleet, fmt.Sprintf("no proxy could probe the backends of %d sites, such as %s", len(unchecked), unchecked[0]))
	}
}
