package xds

import (
	"testing"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// A gRPC application opens a stream for each channel. Such a stream is no restart, and does not get
// the stable revision first.
func TestGRPCClientBeginsWithItsOwnRevision(t *testing.T) {
	for _, library := range []string{"gRPC Go", "gRPC C-core linux", "gRPC Java", "gRPC Node Pure JS"} {
		t.Run(library, func(t *testing.T) {
			simulated(t, func(t *testing.T) {
				f := newRollouts(t)
				f.settledProxies(adsState, 1)
				revision := f.replace(cluster(t, "a", 1), listener(t, "l", 80), listener(t, "m", 81))
				f.advance()

				job := node("job", "web", "")
				job.UserAgentName = library
				for range 6 {
					channel := f.connectAs(adsState, job)
					channel.subscribe(fsm.TypeListener, "m")
					channel.ack(channel.want("listener m"), "m")
					channel.close()
					testkit.Until(t, "the stream has ended", func() bool { return f.server.Streams() == 1 })
				}
				testkit.Until(t, "the streams are reported", f.server.reporter.idle)
				fleet, _ := f.current().Fleet("default", "web")
				if p := f.proxy("job"); p.RestartedAt != 0 || fleet.Revision != revision {
					t.Errorf("revision %d, want %d; proxy %v", fleet.Revision, revision, p)
				}
			})
		})
	}
}
