package metrics

import (
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// sourceCollector tells how the sources of endpoints are. They are in the replicated state, so every node reports the same.
type sourceCollector struct {
	state                    func() *fsm.State
	present, endpoints, held *prometheus.Desc
}

func newSourceCollector(state func() *fsm.State) *sourceCollector {
	about := func(name, help string, more ...string) *prometheus.Desc {
		return prometheus.NewDesc(name, help, append([]string{"tenant", "source"}, more...), nil)
	}
	return &sourceCollector{
		state: state,
		present: about("ecp_source_state", "1 for the current state of a service discovery source, 0 for the other states. "+
			"The states are starting, following (working normally), failing, and held (keeping endpoints that the source no longer reports).", "state"),
		endpoints: about("ecp_source_endpoints", "Endpoints that a service discovery source provides, across all its services."),
		held: about("ecp_source_held_endpoints", "Endpoints in the held services of a service discovery source. A service is held "+
			"while the control plane keeps serving endpoints that the source no longer reports."),
	}
}

// Describe implements prometheus.Collector.
func (s *sourceCollector) Describe(ch chan<- *prometheus.Desc) {
	ch <- s.present
	ch <- s.endpoints
	ch <- s.held
}

// Collect implements prometheus.Collector.
func (s *sourceCollector) Collect(ch chan<- prometheus.Metric) {
	st := s.state()
	for t := range st.Tenants("") {
		for x := range st.Sources(t.GetName(), "") {
			gauge := func(d *prometheus.Desc, v int, more ...string) {
				ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, float64(v), append([]string{x.GetTenant(), x.GetName()}, more...)...)
			}
			for n, state := range fsmpb.SourceStatus_State_name {
				value := 0
				if n == int32(x.GetStatus().GetState()) {
					value = 1
				}
				gauge(s.present, value, strings.ToLower(state))
			}
			count := func(service string) int {
				row, _ := st.Endpoints(x.GetTenant(), service)
				return fsm.CountEndpoints(fsm.Found(row, x.GetName()))
			}
			all, held := 0, 0
			for _, service := range x.GetSpec().GetServices() {
				all += count(service.GetName())
			}
			for _, service := range x.GetStatus().GetServices() {
				if service.GetState() == fsmpb.SourceServiceStatus_EMPTY || service.GetState() == fsmpb.SourceServiceStatus_HELD {
					held += count(service.GetName())
				}
			}
			gauge(s.endpoints, all)
			gauge(s.held, held)
		}
	}
}
