package lint

import (
	"fmt"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
)

// oldEnvoys returns one notice if connected proxies of a fleet run an unsupported Envoy version.
func oldEnvoys(st *fsm.State, tenant, fleet string) []wire.FieldError {
	first, count := olderProxies(st, tenant, fleet, envoyfile.OldestSupported)
	if count == 0 {
		return nil
	}
	return []wire.FieldError{{Detail: fmt.Sprintf(
		"%s, which is not supported%s; it may reject or ignore newer settings, so upgrade to Envoy %s or later",
		first, tooOld(count), envoyfile.OldestSupported)}}
}

// olderProxies counts a fleet's connected proxies from before an Envoy release, and describes the first.
func olderProxies(st *fsm.State, tenant, fleet, release string) (first string, count int) {
	var recent string
	for p := range st.ProxiesOf(tenant, fleet) {
		version, isEnvoy := strings.CutPrefix(p.GetBuild(), "envoy/")
		switch {
		case !isEnvoy || version == recent || len(p.GetStreams()) == 0:
		case !envoyfile.OlderThan(version, release):
			recent = version // Most proxies of a large fleet have the same one.
		default:
			if count++; count == 1 {
				first = fmt.Sprintf("proxy %q runs Envoy %s", p.GetId(), version)
			}
		}
	}
	return first, count
}

func tooOld(count int) string {
	if count == 1 {
		return ""
	}
	return fmt.Sprintf(" (%d connected proxies are too old)", count)
}
