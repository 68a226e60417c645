package api_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

func TestLargeReadsWait(t *testing.T) {
	t.Parallel()
	entered, finish := make(chan struct{}), make(chan struct{})
	r := newRig(t, withEnvoy, func(_ *rig, _ *api.Config, d *api.Deps) {
		d.TrafficRows = func(string, []string) int { return 50_000 }
		d.Traffic = func(_ context.Context, q *trafficpb.Query) ([]*trafficpb.Answer, map[string]error) {
			if q.GetRows().GetWindowMs() > 0 {
				entered <- struct{}{}
				<-finish
			}
			return nil, nil
		}
	}).withFleet()
	long := fmt.Sprintf(`"routes":[{"name":%q,"match":{"path":"/up"},"direct_response":{"status":200}},`, strings.Repeat("n", 600_000))
	r.change(web, strings.Replace(strings.Replace(hcm, "CLUSTER", "web", 1), `"routes":[`, long, 1))
	reads := map[string]func() *reply{
		"traffic": func() *reply { return r.get(fleetPath + "/traffic") },
		"summary": func() *reply { return r.get("/api/v1/tenants/default/traffic") },
		"map":     func() *reply { return r.get(fleetPath + "/routes") },
		"preview": func() *reply {
			return r.post("/api/v1/tenants/default/diff?fleet=new&create=true",
				`{"documents":[{"apiVersion":"v1","kind":"Namespace","metadata":{"name":"a"}}]}`)
		},
		"explain": func() *reply { return r.post(fleetPath+"/explain", `{"url":"http://a.test/"}`) },
	}

	var all sync.WaitGroup
	for range 2 {
		all.Go(func() { r.get(fleetPath + "/traffic?window=1m").is(200) })
		<-entered
	}
	for name, read := range reads {
		all.Go(func() {
			read().is(200)
			select {
			case <-finish:
			default:
				t.Errorf("%s did not wait for the two other large reads", name)
			}
		})
	}
	time.Sleep(500 * time.Millisecond)
	close(finish)
	all.Wait()
}
