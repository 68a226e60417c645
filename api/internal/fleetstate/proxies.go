package fleetstate

import (
	"cmp"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// HasConnectedProxy reports whether one of a fleet's proxies has an xDS stream.
func HasConnectedProxy(st *fsm.State, f *fsmpb.Fleet) bool {
	for p := range st.ProxiesOf(f.GetTenant(), f.GetName()) {
		if len(p.GetStreams()) > 0 {
			return true
		}
	}
	return false
}

// IsRollingOut reports whether a fleet's latest revision is still withheld from some proxies.
func IsRollingOut(f *fsmpb.Fleet) bool {
	return cmp.Or(f.GetProof().GetSpread(), f.GetRevision()) < f.GetRevision()
}

// HasProxies reports whether a fleet has a proxy record, connected or not.
func HasProxies(st *fsm.State, f *fsmpb.Fleet) bool {
	for range st.ProxiesOf(f.GetTenant(), f.GetName()) {
		return true
	}
	return false
}
