package revision

import (
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// UnusedCertificates returns those of a tenant's secrets that are site certificates, and that neither
// a revision in service nor a source refers to. Their expiry breaks nothing. It scans the tenant's
// resources at most once.
func UnusedCertificates(st *fsm.State, tenant string, secrets []string) map[string]bool {
	var certificates []string
	for _, name := range secrets {
		x, _ := st.Secret(tenant, name)
		if x.GetInfo().GetKind() == "tls_certificate" {
			certificates = append(certificates, name)
		}
	}
	unused := map[string]bool{}
	for name, fleets := range st.FleetsUsing(tenant, fsmpb.Reference_SECRET, certificates) {
		if len(fleets) == 0 {
			unused[name] = true
		}
	}
	for x := range st.Sources(tenant, "") {
		delete(unused, x.GetSpec().GetSecret())
	}
	return unused
}
