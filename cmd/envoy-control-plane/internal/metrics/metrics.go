package metrics

import (
	"log/slog"
	"net/http"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cluster"
	"github.com/org/envoy-control-plane/cmd/envoy-control-plane/internal/config"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/agent/agentstatus"
	"github.com/org/envoy-control-plane/internal/build"
	"github.com/org/envoy-control-plane/internal/departure"
	"github.com/org/envoy-control-plane/internal/envoy/assignment"
	"github.com/org/envoy-control-plane/internal/revision"
)

// NewRegistry makes the registry of the node's metrics, with those of the Go runtime
// and the process.
func NewRegistry() *prometheus.Registry {
	registry := prometheus.NewRegistry()
	info := prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "ecp_build_info", Help: "Always 1, labelled with the build version.",
		ConstLabels: prometheus.Labels{"version": build.Version()},
	})
	info.Set(1)
	registry.MustRegister(
		collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
		info,
	)
	return registry
}

// RegisterNode adds the metrics of a node's settings and of the replicated state.
func RegisterNode(registry *prometheus.Registry, c *config.Config, warnings []config.Warning, node *cluster.Node) {
	fleets := newFleetCollector(node.State)
	agents := newAgentCollector(node.State, node.Gather)
	fleets.agents = agents.reports
	if c.Keys != nil {
		fleets.keys = c.Keys
	}
	registry.MustRegister(fleets, agents, newUpgradeCollector(node.State), newCertificateCollector(c.Identity.Certificates),
		newRenewedCollector(node.State), newSourceCollector(node.State), newWarningCollector(warnings),
		newKeyCollector(c, node.State))
}

// NewServer serves /metrics.
func NewServer(registry *prometheus.Registry, log *slog.Logger) *http.Server {
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{
		ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelWarn), EnableOpenMetrics: true,
	}))
	return &http.Server{
		Handler: mux, ReadHeaderTimeout: 10 * time.Second,
		ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelDebug),
	}
}

// maxFleetSeries is the number of fleets with their own metric series, in order of tenant and name.
// The remaining fleets share the series with tenant "" and fleet "".
const maxFleetSeries = 1000

// fleetCollector counts fleets and their proxies in the replicated state, so every
// node reports the same. Each scrape walks over all proxies.
type fleetCollector struct {
	state                     func() *fsm.State
	keys                      api.Sealer // decrypts credentials to find their expiry; may be nil
	agents                    func() agentstatus.Reports
	fleets, revision, proxies *prometheus.Desc
	rollout, bytes, bound     *prometheus.Desc
	ended                     *prometheus.Desc
	emptied, expiring         *prometheus.Desc
	replaced                  *prometheus.Desc
}

func newFleetCollector(state func() *fsm.State) *fleetCollector {
	d := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc(name, help, labels, nil)
	}
	return &fleetCollector{
		state:    state,
		agents:   func() agentstatus.Reports { return agentstatus.Reports{} },
		fleets:   d("ecp_fleets", "Number of fleets across all tenants."),
		revision: d("ecp_fleet_revision", "Current revision of a fleet.", "tenant", "fleet"),
		proxies: d("ecp_fleet_proxies", "Known proxies of a fleet, by status. The status rejected means that the proxy "+
			"is connected and has sent a NACK that is still unresolved.",
			"tenant", "fleet", "status"),
		replaced: d("ecp_fleet_replaced_proxies", "Disconnected proxies of a fleet that new proxies have replaced, as in a redeployment. "+
			"They also count in ecp_fleet_proxies.", "tenant", "fleet"),
		rollout: d("ecp_fleet_rollout", "Always 1, labelled with the state of a fleet's last rollout: progressing, paused, healthy or degraded.",
			"tenant", "fleet", "state"),
		emptied: d("ecp_fleet_emptied_clusters", "Upstream clusters that a fleet uses and that have lost all their endpoints.",
			"tenant", "fleet"),
		expiring: d("ecp_expiring_certificates",
			"Proxy certificates and certificates stored in secrets (including service discovery credentials) that are overdue for renewal. "+
				"A disconnected proxy's certificate counts only if it has expired and was already overdue when the proxy disconnected. "+
				"Overdue means that at most a week is left, or a fifth of the lifetime if that is shorter. "+
				"The kind issuer counts local CAs that have at most 90 days left. Unused site certificates do not count.",
			"tenant", "kind"),
		bytes: d("ecp_state_bytes", "Memory used by the data that Raft replicates, by kind: content (current configuration), "+
			"history (old revisions), proxies (proxy records) or answers (responses stored for idempotency keys).", "kind"),
		bound: d("ecp_state_bound_used_ratio", "Fraction of the memory quota (--state-budget) used by all tenants together "+
			"(scope=cluster), or fraction of the per-tenant quota used by the largest tenant (scope=tenant).", "kind", "scope"),
		ended: d("ecp_state_ended_grants", "Revoked, replaced or narrowed tokens and role bindings that the cluster remembers, "+
			"so that a restore does not bring them back."),
	}
}

// Describe implements prometheus.Collector.
func (f *fleetCollector) Describe(ch chan<- *prometheus.Desc) {
	ch <- f.fleets
	ch <- f.revision
	ch <- f.proxies
	ch <- f.replaced
	ch <- f.rollout
	ch <- f.emptied
	ch <- f.expiring
	ch <- f.bytes
	ch <- f.bound
	ch <- f.ended
}

type fleetKey struct{ tenant, fleet string }

// count is the number of a fleet's proxies by status.
type count struct{ connected, disconnected, rejected int }

// Collect implements prometheus.Collector.
func (f *fleetCollector) Collect(ch chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
	}
	st := f.state()
	used, most, bounds := st.Used(), st.MostUsedByTenant(), st.Bounds()
	for _, k := range []struct {
		kind              string
		used, most, bound uint64
	}{
		{"content", used.Content, most.Content, bounds.Content},
		{"history", used.History, most.History, bounds.History},
		{"proxies", used.Proxies, most.Proxies, bounds.Proxies},
		{"answers", used.Answers, most.Answers, bounds.Answers},
	} {
		gauge(f.bytes, float64(k.used), k.kind)
		gauge(f.bound, float64(k.used)/float64(k.bound), k.kind, "cluster")
		gauge(f.bound, 2*float64(k.most)/float64(k.bound), k.kind, "tenant")
	}
	gauge(f.ended, float64(st.Access().EndedGrants()))
	counts := map[fleetKey]*count{}
	fleets, others := 0, 0
	for t := range st.Tenants("") {
		emptied := assignment.Emptied(st, t.Name)
		for fl := range st.Fleets(t.Name, "") {
			empty := len(assignment.Clusters(st, t.Name, fl.Name, emptied))
			if fleets++; fleets > maxFleetSeries {
				others += empty
			} else {
				counts[fleetKey{t.Name, fl.Name}] = &count{}
				gauge(f.revision, float64(fl.Revision), t.Name, fl.Name)
				gauge(f.emptied, float64(empty), t.Name, fl.Name)
				if r, ok := st.Rollout(t.Name, fl.Name, 0); ok {
					gauge(f.rollout, 1, t.Name, fl.Name, strings.ToLower(r.State.String()))
				}
			}
		}
	}
	f.countExpiring(st, gauge)
	gauge(f.fleets, float64(fleets))
	gauge(f.emptied, float64(others), "", "")
	f.countProxies(st, counts)
	for key, n := range counts {
		gauge(f.proxies, float64(n.connected), key.tenant, key.fleet, "connected")
		gauge(f.proxies, float64(n.disconnected), key.tenant, key.fleet, "disconnected")
		gauge(f.proxies, float64(n.rejected), key.tenant, key.fleet, "rejected")
		if key.fleet != "" {
			gauge(f.replaced, float64(countReplaced(st, key, n)), key.tenant, key.fleet)
		}
	}
}

// countReplaced applies the rules of "ecpctl status" to the state alone, so it needs no leader.
func countReplaced(st *fsm.State, key fleetKey, proxies *count) int {
	if proxies.disconnected == 0 {
		return 0
	}
	return departure.Fleet{State: st, Tenant: key.tenant, Name: key.fleet, Now: time.Now()}.CountReplaced()
}

// countExpiring counts certificates that need somebody, for the tenants that have any.
func (f *fleetCollector) countExpiring(st *fsm.State, gauge func(*prometheus.Desc, float64, ...string)) {
	now := time.Now()
	type key struct{ tenant, kind string }
	expiring := map[key]int{{"", wire.ExpiryProxy}: 0, {"", wire.ExpirySecret}: 0} // so that there are series
	agents := f.agents()
	for p := range st.AllProxies() {
		if overdue(p, agents.Certificate(p), now) {
			expiring[key{p.Tenant, wire.ExpiryProxy}]++
		}
	}
	for t := range st.Tenants("") {
		var secrets []string
		for x := range st.SecretsOf(t.Name, "") {
			if fsm.ExpiresSoon(api.Validity(f.keys, x), now) {
				secrets = append(secrets, x.GetName())
			}
		}
		if used := len(secrets) - len(revision.UnusedCertificates(st, t.Name, secrets)); used > 0 {
			expiring[key{t.Name, wire.ExpirySecret}] = used
		}
		for x := range st.Issuers(t.Name, "") {
			if _, soon := api.LocalCAExpiry(x.GetSpec().GetLocal(), now); soon {
				expiring[key{t.Name, wire.ExpiryIssuer}]++
			}
		}
	}
	for k, n := range expiring {
		gauge(f.expiring, float64(n), k.tenant, k.kind)
	}
}

// overdue reports whether a proxy's certificate needs attention. Expiry disconnects the proxy, and
// that must not resolve the alert. A proxy that left before renewal was due, such as one removed by
// an autoscaler, does not count.
func overdue(p *fsmpb.Proxy, certificate *fsmpb.Certificate, now time.Time) bool {
	if len(p.Streams) > 0 {
		return fsm.ExpiresSoon(certificate, now)
	}
	return certificate.GetNotAfter() <= now.UnixNano() && fsm.ExpiresSoon(certificate, time.Unix(0, p.ChangedAt))
}

// countProxies counts the proxies of each fleet. The key "" has those whose fleet
// does not exist or has no series.
func (f *fleetCollector) countProxies(st *fsm.State, counts map[fleetKey]*count) {
	others := &count{}
	counts[fleetKey{}] = others
	for p := range st.AllProxies() {
		n := counts[fleetKey{p.Tenant, p.Fleet}]
		if n == nil {
			n = others
		}
		switch {
		case len(p.Streams) == 0:
			n.disconnected++
		case len(p.Rejections) > 0:
			n.rejected++
		default:
			n.connected++
		}
	}
}
