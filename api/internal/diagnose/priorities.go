package diagnose

import (
	"context"
	"fmt"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/diagnosis"
	"github.com/org/envoy-control-plane/internal/envoy/encoded"
	"github.com/org/envoy-control-plane/internal/envoy/nearest"
)

// maxPriorityNotes is the number of notes with one code that checkPriorities lists for a fleet. One cause,
// such as proxies without a locality, can affect thousands of sites.
const maxPriorityNotes = 20

// clusterNote is a note about a cluster, which is listed under the site that uses it.
type clusterNote struct {
	code           diagnosis.Code
	cluster, cause string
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
			if service == "" || encoded.Last(cluster.Body, encoded.ClusterChecks) != nil {
				continue
			}
			if _, known := hasStandby[service]; !known {
				hasStandby[service] = hasSeveralPriorities(t.endpointsOf(service))
			}
			if hasStandby[service] {
				cause := fmt.Sprintf("service %q has several priorities, but the site has no health check, "+
					"so requests may not fail over to the standby; add --health-check", service)
				notes = append(notes, clusterNote{diagnosis.StandbyUnchecked, cluster.Name, cause})
			}
		}
		if len(notes) > 0 {
			t.addClusterNotes(ctx, f, notes)
		}
	}
}

func preferenceNotes(advisor *nearest.Advisor, cluster *fsmpb.Resource) []clusterNote {
	if reason := advisor.WhyIneffective(cluster); reason != "" {
		cause := "the preference for the nearest endpoints has no effect: " + reason
		return []clusterNote{{diagnosis.PreferenceIneffective, cluster.Name, cause}}
	}
	if overload := advisor.Overload(cluster); overload != "" {
		cause := overload + "; add endpoints there, or use --prefer region"
		return []clusterNote{{diagnosis.ZoneOverloaded, cluster.Name, cause}}
	}
	return nil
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
func (t *tenantCheckup) addClusterNotes(ctx context.Context, f *fsmpb.Fleet, notes []clusterNote) {
	list, err := t.service.deps.SiteHealth.SitesOf(ctx, t.st, f)
	if err != nil {
		return // the checkup reports its timeout
	}
	hostOf := map[string]string{}
	for _, site := range list.Sites {
		for _, cluster := range site.Clusters {
			if hostOf[cluster] == "" {
				hostOf[cluster] = site.Host
			}
		}
	}
	listed := map[diagnosis.Code]map[string]bool{}
	for _, note := range notes {
		name, isSite := hostOf[note.cluster]
		next := t.ecpctl("sites", name, "--fleet", f.GetName())
		if !isSite {
			if note.code == diagnosis.StandbyUnchecked {
				continue // gRPC clients, for example, fail over without health checks
			}
			name = note.cluster
			next = t.ecpctl("resources", "get", "--fleet", f.GetName(), "--type", "cluster", name, "-o", "yaml")
		}
		if listed[note.code] == nil {
			listed[note.code] = map[string]bool{}
		}
		if names := listed[note.code]; !names[name] && len(names) < maxPriorityNotes {
			names[name] = true
			t.Add(note.code, diagnosis.Subject{Tenant: t.tenant, Fleet: f.GetName(), Name: name}, note.cause, next)
		}
	}
}
