package lint

import (
	"fmt"
	"strings"

	"github.com/org/envoy-control-plane/api/envoyfile"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
)

// oldEnvoys returns one notice if connected proxies of a fleet run an unsupported Envoy version.
func oldEnvoys(st *fsm.State, tenant, fleet string) []wire.FieldError {
	var first, supported string
	count := 0
	for p := range st.ProxiesOf(tenant, fleet) {
		version, isEnvoy := strings.CutPrefix(p.GetBuild(), "envoy/")
		switch {
		case !isEnvoy || version == supported || len(p.GetStreams()) == 0:
		case !envoyfile.OlderThan(version, envoyfile.OldestSupported):
			supported = version // Most proxies of a large fleet have the same one.
		default:
			if count++; count == 1 {
				first = fmt.Sprintf("proxy %q runs Envoy %s, which is not supported", p.GetId(), version)
			}
		}
	}
	if count == 0 {
		return nil
	}
	if count > 1 {
		first += fmt.Sprintf(" (%d connected proxies are too old)", count)
	}
	return []wire.FieldError{{Detail: fmt.Sprintf(
		"%s; it may reject or ignore newer settings, so upgrade to Envoy %s or later", first, envoyfile.OldestSupported)}}
}
