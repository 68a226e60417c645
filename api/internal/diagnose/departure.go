package diagnose

import (
	"fmt"
	"maps"
	"slices"

	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/internal/sitelist"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/departure"
	"github.com/org/envoy-control-plane/internal/diagnosis"
)

// checkDepartures lists a fleet's lost zones, and returns its other disconnected proxies that are worth
// listing. Those of a scale-down are a note, and only if no proxy is missing.
func (t *tenantCheckup) checkDepartures(fleet string) proxyGroup {
	row, exists := t.st.Fleet(t.tenant, fleet)
	if !exists || t.proxiesGone(fleet) {
		return proxyGroup{}
	}
	byVerdict := map[departure.Verdict][]*fsmpb.Proxy{}
	f := departure.Fleet{State: t.st, Tenant: t.tenant, Name: fleet, Now: t.now, EnvoyDown: t.envoyDown}
	for _, d := range f.Departures() {
		if d.Verdict == departure.Missing && isListedAsRestarting(row, d.Proxy.GetId()) {
			continue
		}
		t.lost[d.Proxy.GetId()] = d.Verdict == departure.Missing || d.Verdict == departure.InLostZone
		byVerdict[d.Verdict] = append(byVerdict[d.Verdict], d.Proxy)
	}
	t.addLostZones(fleet, byVerdict[departure.InLostZone])
	group := proxyGroup{fleet: fleet, code: diagnosis.ProxiesLost, rows: byVerdict[departure.Missing]}
	if len(group.rows) == 0 && len(byVerdict[departure.InLostZone]) == 0 {
		group.rows = byVerdict[departure.ScaledDown]
		group.isNote = true
	}
	return group
}

// addLostZones lists one problem for each zone of the given proxies.
func (t *tenantCheckup) addLostZones(fleet string, rows []*fsmpb.Proxy) {
	counts := map[string]int{}
	emptySince := map[string]int64{}
	for _, row := range rows {
		zone := row.GetLocality().GetZone()
		counts[zone]++
		emptySince[zone] = max(emptySince[zone], row.GetChangedAt())
	}
	for _, zone := range slices.Sorted(maps.Keys(counts)) {
		missing := fmt.Sprintf("%d proxies are", counts[zone])
		if counts[zone] == 1 {
			missing = "1 proxy is"
		}
		cause := fmt.Sprintf("zone %s has had no connected proxy since %s, and %s missing; restore the zone, or retire it if it was shut down on purpose",
			zone, rest.FormatTime(emptySince[zone]), missing)
		t.Add(diagnosis.ProxiesLost, diagnosis.Fleet(t.tenant, fleet), cause, t.ecpctl("proxies", "delete", "--fleet", fleet, "--zone", zone))
	}
}

// proxiesGone reports whether a fleet has lost all its proxies, which addSites lists.
func (t *tenantCheckup) proxiesGone(fleet string) bool {
	return !sitelist.ProxiesGoneSince(t.st, t.tenant, fleet, t.now).IsZero()
}

func (k *checkup) envoyDown(agent *fsmpb.Agent) bool {
	return k.agents.State(k.st, agent, k.now) == wire.AgentEnvoyDown
}
