package gossip

import (
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/org/envoy-control-plane/cluster/clusterpb"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// withoutUDP drops the packets that a member sends, as a firewall does.
type withoutUDP struct{ memberlist.Transport }

func (withoutUDP) WriteTo([]byte, string) (time.Time, error) { return time.Now(), nil }

func TestBlockedUDP(t *testing.T) {
	ports := free(t, 2)
	var said lines
	startWith(t, "a/1", ports[0], Config{Log: said.logger()})

	conf := memberlist.DefaultLANConfig()
	conf.Name, conf.Logger = "b/1~1", slog.NewLogLogger(slog.DiscardHandler, slog.LevelDebug)
	conf.Delegate = (*delegate)(New(Config{Meta: func() *clusterpb.Meta {
		return &clusterpb.Meta{ServerId: "b/1", Host: "localhost", RaftPort: 7000, Start: 1}
	}}))
	port, err := memberlist.NewNetTransport(&memberlist.NetTransportConfig{
		BindAddrs: []string{"127.0.0.1"}, BindPort: ports[1], Logger: conf.Logger,
	})
	if err != nil {
		t.Fatal(err)
	}
	conf.Transport = withoutUDP{port}
	peer, err := memberlist.Create(conf)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = peer.Shutdown() })
	testkit.Until(t, "a warning", func() bool {
		// On a busy machine, a late TCP probe can remove the peer, which then has to join again.
		_, _ = peer.Join([]string{fmt.Sprintf("127.0.0.1:%d", ports[0])})
		return said.has("WARN", "UDP", "--gossip-port", "b/1")
	})
}

func TestOccasionalLostProbeIsNoWarning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var w logWriter
		for _, c := range []struct {
			every    time.Duration
			warnings int
		}{{20 * time.Second, 0}, {time.Second, 10}} {
			got := 0
			for range 10 * time.Minute / c.every {
				if w.probeWarningDue() {
					got++
				}
				time.Sleep(c.every)
			}
			if got != c.warnings {
				t.Errorf("a lost probe every %s causes %d warnings in ten minutes, want %d", c.every, got, c.warnings)
			}
			time.Sleep(2 * probeWindow)
		}
	})
}
