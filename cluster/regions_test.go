package cluster

import (
	"log/slog"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

func TestRegionsAreInLoadsAndReports(t *testing.T) {
	simulated(t, func(t *testing.T) {
		regions := []string{"eu", "us", ""}
		sites := newSites(t, 3, func(i int, c *Config, _ *Deps) {
			c.Region = regions[i]
			c.PreferLeader = i == 1
		})
		upAll(sites)
		awaitReady(t, sites...)
		report, _ := sites[0].node.report(t.Context())
		for i, s := range sites {
			testkit.Until(t, "gossip has the region of "+s.cfg.NodeID, func() bool {
				return slices.ContainsFunc(sites[0].node.Loads(), func(l Load) bool {
					return l.Node == s.cfg.NodeID && l.Region == regions[i]
				})
			})
			if got := report.Nodes[i]; got.Region != regions[i] || got.PreferLeader != (i == 1) {
				t.Errorf("reported as %v", got)
			}
		}
	})
}

// Before the upgrade is finalized, an older leader could still take over.
func TestRegionsCountOnlyFromTheirLevel(t *testing.T) {
	simulated(t, func(t *testing.T) {
		sites := newSites(t, 5, func(i int, c *Config, d *Deps) {
			c.Region = []string{"a", "a", "a", "b", "c"}[i]
			if i == 0 {
				d.supports = fsm.LevelRegions - 1
			}
		})
		upAll(sites)
		awaitReady(t, sites...)
		time.Sleep(10 * time.Second)
		n := sites[4].node
		if len(voters(n)) != 5 || recordedRegion(n.State(), n.ident.ServerID()) != "" {
			t.Fatalf("the membership is %v", n.State().Membership())
		}
		sites[0].kill()
		sites[0].deps.supports = 0
		sites[0].up()
		awaitReady(t, sites[0])
		must(t, until("the upgrade is finalized", func() bool {
			_, err := n.Finalize(t.Context(), "ann")
			return err == nil
		}))
		must(t, until("there are three voters", func() bool { return len(voters(n)) == 3 }))
	})
}

// A node whose metadata is too large would be invisible to the others.
func TestLongestNamesFitIntoGossip(t *testing.T) {
	longest := strings.Repeat("x", 63)
	cfg := Config{
		NodeID: longest, DataDir: t.TempDir(), Bind: "127.0.0.1", RaftPort: math.MaxUint16,
		Advertise: strings.Repeat("x", 253-len(longest)), Region: longest, Zone: longest, PreferLeader: true,
	}
	n, err := New(cfg, Deps{Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	meta := n.meta()
	meta.ClusterId, meta.Recovery = randomID(8), randomID(8)
	meta.Streams, meta.Queued = math.MaxUint32, math.MaxUint32
	meta.Ready, meta.Draining, meta.AddressGuessed = true, true, true
	if size := proto.Size(meta); size > memberlist.MetaMaxSize {
		t.Errorf("the metadata has %d bytes", size)
	}
	for _, wrong := range []struct{ advertise, region string }{
		{cfg.Advertise + "x", longest}, {"host", longest + "x"}, {"host", "\xff"},
	} {
		cfg.Advertise, cfg.Region = wrong.advertise, wrong.region
		if errs := cfg.Validate(); len(errs) != 1 || !strings.HasPrefix(errs[0].Error(), "region: ") {
			t.Errorf("%+v: %v", wrong, errs)
		}
	}
}

// A name that only looks like another would count as a separate region.
func TestRegionHasNoInvisibleCharacters(t *testing.T) {
	for region, valid := range map[string]bool{
		"": true, "eu-west-1": true, "West Europe": true, "Zürich": true,
		"us ": false, " us": false, " ": false, "us\r": false, "us\u00a0": false, "\ufeffus": false, "u\ns": false,
	} {
		cfg := Config{NodeID: "n", DataDir: "data", Bind: "127.0.0.1", Advertise: "host", Region: region}
		if errs := cfg.Validate(); (len(errs) == 0) != valid {
			t.Errorf("%q: got the errors %v", region, errs)
		}
	}
}
