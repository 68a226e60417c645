package controller

import (
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/kubernetes/controller/workload"
)

var defaultMemory = workload.Memory{Heap: 327 << 20, DrainTime: 10 * time.Minute}

// TestPacingOfEndlessBurst offers a change every second for an hour.
func TestPacingOfEndlessBurst(t *testing.T) {
	for name, c := range map[string]struct {
		serving, size int64
		undelayed     int
		longestWait   time.Duration
	}{
		"10 Ingresses":    {25 << 20, 120 << 10, 3600, time.Second},
		"300 Ingresses":   {60 << 20, 4 << 20, 40, 4 * time.Minute},
		"1,000 Ingresses": {130 << 20, 12 << 20, 6, 4 * time.Minute},
		"too many":        {340 << 20, 30 << 20, 1, defaultMemory.DrainTime},
	} {
		d := drainLog{footprint: footprint{serving: c.serving, listeners: map[string]int64{"https": c.size}}}
		now := time.Now()
		last := now
		for i := range 3600 {
			now = now.Add(time.Second)
			if d.delay(defaultMemory, now) == 0 {
				d.replacements = append(d.replacements, replacement{at: now, size: c.size})
				last = now
			} else if i < c.undelayed || now.Sub(last) >= c.longestWait {
				t.Fatalf("%s: change %d still waits after %v", name, i, now.Sub(last))
			}
			if copies := int64(len(d.replacements)); copies > 1 && c.serving+(copies+3)*c.size > defaultMemory.Heap {
				t.Fatalf("%s: %d copies leave no reserve", name, copies)
			}
		}
	}
}

func TestUrgentChangesCannotStarveABatch(t *testing.T) {
	now := time.Now()
	p := pacer{since: now.Add(time.Second - defaultMemory.DrainTime)}
	p.replacements = []replacement{{at: now, size: defaultMemory.Heap}}
	if got := p.pause(defaultMemory, now); got != time.Second {
		t.Errorf("the batch waits for another %v", got)
	}
}

func TestCopiesAreCountedFromHistory(t *testing.T) {
	revision := func(n uint64, age time.Duration, op, listener string) wire.Revision {
		return wire.Revision{Revision: n, At: time.Now().Add(-age), Changed: []wire.Change{{Op: op, Type: typeListener, Name: listener}}}
	}
	for name, c := range map[string]struct {
		history []wire.Revision
		copies  int64
	}{
		"new fleet":      {[]wire.Revision{revision(2, 0, wire.OpUpdated, "https"), revision(1, 0, wire.OpAdded, "https")}, 1},
		"drained":        {[]wire.Revision{revision(9, 0, wire.OpUpdated, "https"), revision(8, time.Hour, wire.OpUpdated, "https")}, 1},
		"small listener": {[]wire.Revision{revision(2, 0, wire.OpUpdated, "tcp"), revision(1, 0, wire.OpAdded, "tcp")}, 0},
		"short history":  {[]wire.Revision{revision(5, 0, wire.OpUpdated, "https")}, 5},
	} {
		chains := slices.Repeat([]fields{{"filter_chain_match": fields{}}}, 100)
		listeners := []wire.Resource{{Name: "https", Resource: encode(fields{"filter_chains": chains})}, {Name: "tcp", Resource: []byte("{}")}}
		lists := fields{"revisions": c.history, "resources": listeners}
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			_, _ = w.Write(encode(fields{"items": lists[path.Base(r.URL.Path)]}))
		}))
		t.Cleanup(node.Close)
		api, err := client.New(client.Options{Servers: []string{node.URL}, Tenant: "shop"})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(api.Close)
		f := &fleet{leader: &leader{Controller: &Controller{Config: Config{API: api}}}, name: "edge", revision: c.history[0].Revision}
		for range 2 {
			if err := f.countReplacements(t.Context(), defaultMemory); err != nil {
				t.Fatal(err)
			}
		}
		var used int64
		for _, r := range f.pacer.replacements {
			used += r.size
		}
		if got := used / f.pacer.footprint.maxCost(); got != c.copies {
			t.Errorf("%s: counted %d copies, want %d", name, got, c.copies)
		}
	}
}
