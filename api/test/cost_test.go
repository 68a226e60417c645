package api_test

import (
	"context"
	"fmt"
	"net/http"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// meteredResources takes a simulated millisecond for each message, and records how many it handles
// concurrently.
type meteredResources struct {
	api.Resources
	mu            sync.Mutex
	running, peak int
}

func (m *meteredResources) work() {
	add := func(n int) {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.running += n
		m.peak = max(m.peak, m.running)
	}
	add(1)
	time.Sleep(time.Millisecond)
	add(-1)
}

func (m *meteredResources) Decode(ctx context.Context, path string, raw []byte) (*fsmpb.Resource, []wire.FieldError) {
	m.work()
	return m.Resources.Decode(ctx, path, raw)
}

func (m *meteredResources) DecodeEndpoints(ctx context.Context, service string, raw []byte) (body, hash []byte, notes []wire.FieldError) {
	m.work()
	return m.Resources.DecodeEndpoints(ctx, service, raw)
}

func (m *meteredResources) JSON(typeURL string, body []byte) ([]byte, error) {
	m.work()
	return m.Resources.JSON(typeURL, body)
}

// TestExpensiveRequestsTakeTurns sends the same request concurrently in two tenants. Each tenant
// gets half of the CPUs for expensive requests, cheap ones are not limited, and none is rejected.
func TestExpensiveRequestsTakeTurns(t *testing.T) {
	t.Parallel()
	turns := max(1, runtime.GOMAXPROCS(0)/2)
	padding := strings.Repeat("x", 200<<10)
	endpoints := `{"cluster_name":"web","endpoints":[{"locality":{"zone":"` + padding + `"}}]}`
	documents := []string{gatewayWith(plainListener)}
	for i := range 15 {
		documents = append(documents, httpRoute(fmt.Sprint("site-", i), "{}"))
	}
	for name, c := range map[string]struct {
		method, path, body string
		want               int
	}{
		"small write":       {http.MethodPut, "/endpoints/web", `{"cluster_name":"web"}`, turns + 2},
		"large write":       {http.MethodPut, "/endpoints/web", endpoints, turns},
		"many documents":    {http.MethodPost, "/fleets/edge/changes?dry_run=true", withDocuments(`"upsert":[`+cluster("b", "")+`],`, documents...), turns},
		"endpoints":         {http.MethodGet, "/endpoints/web", "", turns},
		"list of endpoints": {http.MethodGet, "/endpoints", "", turns},
		"resource":          {http.MethodGet, "/fleets/edge/resources/cluster/a", "", turns},
		"list of resources": {http.MethodGet, "/fleets/edge/resources", "", turns},
		"diff":              {http.MethodGet, "/fleets/edge/revisions/1/diff?content=true", "", turns},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				meter := &meteredResources{}
				r := newRig(t, withEnvoy, withoutNetwork, func(_ *rig, _ *api.Config, d *api.Deps) {
					meter.Resources, d.Resources = d.Resources, meter
				})
				tenants := []string{"/api/v1/tenants/one", "/api/v1/tenants/two"}
				for _, tenant := range tenants {
					r.put(tenant, "").is(http.StatusCreated)
					r.put(tenant+"/endpoints/web", endpoints).is(http.StatusCreated)
					r.put(tenant+"/fleets/edge", "").is(http.StatusCreated)
					r.post(tenant+"/fleets/edge/changes", `{"upsert":[`+cluster("a", `,"alt_stat_name":"`+padding+`"`)+`]}`).is(http.StatusCreated)
				}
				var requests sync.WaitGroup
				for i := range len(tenants) * (turns + 2) {
					requests.Go(func() {
						if got := r.send(c.method, tenants[i%2]+c.path, c.body); got.status != http.StatusOK {
							t.Errorf("status %d: %.300s", got.status, got.raw)
						}
					})
				}
				requests.Wait()
				if want := len(tenants) * c.want; meter.peak != want {
					t.Errorf("%d requests ran concurrently, want %d", meter.peak, want)
				}
			})
		})
	}
}
