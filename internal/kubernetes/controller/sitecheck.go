package controller

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

// maxFindingAge is how long after its rollout has ended a finding gets an Event from a new leader.
const maxFindingAge = 5 * time.Minute

// siteCheck is a fleet's state for the nodes' site check.
type siteCheck struct {
	// annotation is the last value that was validated.
	annotation string
	// reported has the revisions whose findings have an Event.
	reported []uint64
	// reverted has the documents of a revision that the check has rolled back, until its changes are held.
	reverted documents
}

// setSiteCheck gives the fleet the mode in the annotation of its Gateway, which may be nil. The default
// only reports, because Kubernetes applies routes and Deployments in any order.
func (f *fleet) setSiteCheck(ctx context.Context, remote *wire.Fleet, gateway *object) error {
	if gateway == nil {
		return nil
	}
	value := cmp.Or(gateway.Annotations[kinds.AnnotationSiteCheck], wire.SiteCheckReport)
	mode := value
	if err := kinds.ValidateSiteCheck(value); err != nil {
		mode = wire.SiteCheckReport
		if value != f.sites.annotation {
			f.recorder.Eventf(gateway.reference(), corev1.EventTypeWarning, "InvalidAnnotation",
				"%s has no effect: %.500s", kinds.AnnotationSiteCheck, err)
		}
	}
	f.sites.annotation = value
	if mode == remote.Settings.SiteCheck {
		return nil
	}
	if _, err := f.API.PatchFleet(ctx, f.name, wire.FleetPatch{Settings: &wire.FleetSettingsPatch{SiteCheck: &mode}}); err != nil {
		return fmt.Errorf("set the fleet's site check: %w", err)
	}
	return nil
}

// reportFindings gives the Gateway one Event for each rollout with a suspect or broken site.
func (f *fleet) reportFindings(p progress) {
	gateway, earlier := f.gatewayOf(f.name), f.sites.reported
	f.sites.reported = nil
	for _, r := range p.findings {
		f.sites.reported = append(f.sites.reported, r.To)
		if gateway == nil || slices.Contains(earlier, r.To) || !r.Ended.IsZero() && time.Since(r.Ended) > maxFindingAge {
			continue
		}
		reason, outcome := "SiteSuspect", "was not rolled back"
		if r.SiteCheck.IsBroken() {
			reason = "SiteBroken"
		}
		if r.State == wire.RolloutDegraded {
			outcome = "was rolled back"
		}
		f.recorder.Eventf(gateway.reference(), corev1.EventTypeWarning, reason,
			"A site is %s after revision %d, which %s: %.800s", r.SiteCheck.Result, r.To, outcome, r.SiteCheck.Detail)
	}
}

// holdCulprits holds the reverted changes to the broken sites' routes and backends. A search would
// break the sites again with each trial, and the check ignores a site that has just been failing.
// Only if no such change is found does the search run.
func (f *fleet) holdCulprits(p progress) {
	reverted := f.sites.reverted
	f.sites.reverted = nil
	i := slices.IndexFunc(p.findings, func(r wire.Rollout) bool { return r.To == p.Culprit })
	if reverted == nil || i < 0 {
		return
	}
	involved := map[string]bool{}
	for id, o := range reverted {
		if (isRoute(o.kind) || o.kind == kindIngress) && servesBrokenSite(o, p.findings[i].SiteCheck.Findings) {
			involved[id] = true
			for _, ref := range o.refs {
				involved[ref.id] = true
			}
		}
	}
	for id, o := range f.plan.postponed {
		attached := o.kind == kindPolicy && slices.ContainsFunc(o.parents, func(target string) bool { return involved[target] })
		if (involved[id] || attached) && same(o, reverted[id]) {
			f.hold(o, f.plan.view.fingerprint(o), hold{reasonRolloutFailed, p.cause()}, release{})
			f.suspectAll, f.groups = false, nil
		}
	}
}

// servesBrokenSite reports whether a route's hostnames include the site of a broken rule.
func servesBrokenSite(route *object, findings []wire.SiteFinding) bool {
	hostnames := decode[struct{ Spec struct{ Hostnames []string } }](route.document).Spec.Hostnames
	if route.kind == kindIngress {
		hostnames = ingressOf(route).hosts()
	}
	return len(hostnames) == 0 || slices.Contains(hostnames, "") || slices.ContainsFunc(findings, func(finding wire.SiteFinding) bool {
		return finding.Result == wire.SiteCheckBroken && slices.ContainsFunc(hostnames, func(name string) bool {
			suffix, wildcard := strings.CutPrefix(name, "*")
			return name == finding.Site || wildcard && strings.HasSuffix(finding.Site, suffix)
		})
	})
}
