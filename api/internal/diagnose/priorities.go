package diagnose

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/diagnosis"
	"github.com/org/envoy-control-plane/internal/envoy/encoded"
	"github.com/org/envoy-control-plane/internal/envoy/nearest"
	"github.com/org/envoy-control-plane/internal/revision/explain"
)

// maxPriorityNotes is the number of notes with one code that checkPriorities lists for a fleet. One cause,
// such as proxies without a locality, can affect thousands of sites.
const maxPriorityNotes = 20

// clusterNote is a note about a cluster, which is listed under the sites that use it.
type clusterNote struct {
	code    diagnosis.Code
	cluster string
	// service is empty for a cluster of addresses.
	service string
	cause   string
}

// checkPriorities adds notes for the clusters whose requests will not follow their priorities as intended:
// those that prefer the nearest endpoints, and those with a standby.
func (t *tenantCheckup) checkPriorities(ctx context.Context) {
	hasStandby := map[string]bool{} // by service
	for f := range t.fleets {
		revision, exists := t.st.Revision(t.tenant, f.GetName(), 0)
		if !exists || ctx.Err() != nil {
			continue
		}
		var notes []clusterNote
		advisor := nearest.NewAdvisor(t.st, t.tenant, f.GetName())
		for cluster := range revision.Resources(fsm.TypeCluster) {
			notes = append(notes, preferenceNotes(advisor, cluster)...)
			service := nearest.ServiceOf(cluster)
			if service == "" {
				continue
			}
			if _, known := hasStandby[service]; !known {
				hasStandby[service] = hasSeveralPriorities(t.endpointsOf(service))
			}
			if hasStandby[service] && !hasHealthCheck(cluster) {
				cause := fmt.Sprintf("service %q has several priorities, but the site has no health check, "+
					"so requests may not fail over to the standby; add --health-check", service)
				notes = append(notes, clusterNote{diagnosis.StandbyUnchecked, cluster.Name, service, cause})
			}
		}
		if len(notes) > 0 {
			t.addClusterNotes(ctx, f, revision, notes)
		}
	}
}

func preferenceNotes(advisor *nearest.Advisor, cluster *fsmpb.Resource) []clusterNote {
	if _, hasPreference := nearest.Of(cluster); !hasPreference {
		return nil
	}
	service := nearest.ServiceOf(cluster)
	if reason := advisor.WhyIneffective(cluster); reason != "" {
		cause := "the preference for the nearest endpoints has no effect: " + reason
		return []clusterNote{{diagnosis.PreferenceIneffective, cluster.Name, service, cause}}
	}
	var notes []clusterNote
	if reason := advisor.WhyPartlyIneffective(cluster); reason != "" {
		cause := "the preference for the nearest endpoints works only in part: " + reason
		notes = append(notes, clusterNote{diagnosis.PreferenceIneffective, cluster.Name, service, cause})
	}
	if cause := advisor.Overload(cluster); cause != "" {
		notes = append(notes, clusterNote{diagnosis.ZoneOverloaded, cluster.Name, service, cause})
	}
	return notes
}

// hasSeveralPriorities ignores localities without endpoints. The row may be nil.
func hasSeveralPriorities(row *fsmpb.Endpoints) bool {
	priorities := map[uint64]bool{}
	for group := range encoded.Values(row.GetBody(), encoded.AssignmentLocalities) {
		if encoded.Last(group, encoded.LocalityItems) != nil {
			priorities[encoded.Uint(group, encoded.LocalityPriority)] = true
		}
	}
	return len(priorities) > 1
}

// addClusterNotes lists each code once for each site, or for the cluster itself if no site uses it.
func (t *tenantCheckup) addClusterNotes(ctx context.Context, f *fsmpb.Fleet, revision *fsm.Revision, notes []clusterNote) {
	list, err := t.service.deps.SiteHealth.SitesOf(ctx, t.st, f)
	if err != nil {
		return // the checkup reports its timeout
	}
	sitesOf := sitesByCluster(list.Sites)
	listed := map[diagnosis.Code]map[string]bool{}
	add := func(code diagnosis.Code, name, cause, next string) {
		if listed[code] == nil {
			listed[code] = map[string]bool{}
		}
		if names := listed[code]; !names[name] && len(names) < maxPriorityNotes {
			names[name] = true
			t.Add(code, diagnosis.Subject{Tenant: t.tenant, Fleet: f.GetName(), Name: name}, cause, next)
		}
	}
	for _, note := range notes {
		sites := sitesOf[note.cluster]
		for _, site := range sites {
			if cause := note.causeFor(site, revision); cause != "" {
				add(note.code, site.Host, cause, t.ecpctl("sites", site.Host, "--fleet", f.GetName()))
			}
		}
		// gRPC clients, for example, fail over to a standby without health checks.
		if len(sites) == 0 && note.code != diagnosis.StandbyUnchecked {
			next := t.ecpctl("resources", "get", "--fleet", f.GetName(), "--type", "cluster", note.cluster, "-o", "yaml")
			add(note.code, note.cluster, note.cause, next)
		}
	}
}

// sitesByCluster returns the sites that use each cluster. Of those with the same routes, such as a site and
// its aliases, it has only the first.
func sitesByCluster(sites []*explain.Site) map[string][]*explain.Site {
	type use struct{ cluster, routes string }
	seen := map[use]bool{}
	sitesOf := map[string][]*explain.Site{}
	for _, site := range sites {
		routes := strings.Join(site.RouteSources, " ")
		for _, cluster := range site.Clusters {
			if u := (use{cluster, routes}); !seen[u] {
				seen[u] = true
				sitesOf[cluster] = append(sitesOf[cluster], site)
			}
		}
	}
	return sitesOf
}

// causeFor returns the cause of the note for a site, whose other clusters can change it. It returns "" if
// the note does not apply to the site.
func (n clusterNote) causeFor(site *explain.Site, revision *fsm.Revision) string {
	hasCluster := func(matches func(*fsmpb.Resource) bool) bool {
		return slices.ContainsFunc(site.Clusters, func(name string) bool {
			cluster, exists := revision.Resource(fsm.TypeCluster, name)
			return exists && matches(cluster)
		})
	}
	switch {
	case n.code == diagnosis.StandbyUnchecked && hasCluster(hasHealthCheck):
		return fmt.Sprintf("service %q has several priorities, but the site's health check does not cover its path, so "+
			"requests may not fail over to the standby; give the service a site of its own, with --health-check", n.service)
	case n.code == diagnosis.PreferenceIneffective && n.service == "" && hasCluster(prefersService):
		return "" // a site's preference applies to all of its paths, so it cannot omit those with addresses
	}
	return n.cause
}

func hasHealthCheck(cluster *fsmpb.Resource) bool {
	return encoded.Last(cluster.Body, encoded.ClusterChecks) != nil
}

func prefersService(cluster *fsmpb.Resource) bool {
	p, _ := nearest.Of(cluster)
	return p.Valid() && nearest.ServiceOf(cluster) != ""
}
