//go:build full

package statefulset

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/test/history"
	"github.com/org/envoy-control-plane/internal/test/load"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

const (
	// writers is the number of concurrent clients.
	writers = 6
	// attemptTime is how long a client waits for one answer before it tries another
	// node.
	attemptTime = 12 * time.Second
)

// world is a set with all its users.
type world struct {
	t       *testing.T
	set     *set
	api     string // name of the service
	xds     string // host:port that resolves to all nodes
	token   string
	own     *load.Client // for requests of the test itself
	history *history.Recorder
	swarm   *swarm
	traffic *traffic
	seed    uint64
	round   int
	turn    int // counts the changes
}

// newWorld waits for the set, creates two fleets and starts the proxies.
func newWorld(t *testing.T, o *objects, proxies int) *world {
	t.Helper()
	w := &world{t: t, set: runSet(t, o, recordTTL), token: signed(t), history: history.New(), seed: testkit.Seed(t)}
	w.api, w.xds = w.set.service("http"), w.set.domain()+":18000"
	w.own = w.client(-1, history.New())
	w.own.Attempts = 5
	w.set.rolledOut(t)
	w.traffic = startUpstreams(t)
	w.fleet("edge", fmt.Sprintf(edgeFleet, w.traffic.port))
	w.fleet("swarm", `[{"@type": "type.googleapis.com/envoy.config.cluster.v3.Cluster", "name": "swarm", "type": "EDS",
		"eds_cluster_config": {"eds_config": {"ads": {}, "resource_api_version": "V3"}}}]`)
	testkit.Eventually(t, "the first endpoints", func() error {
		_, err := w.change()
		return err
	})
	w.traffic.start(t, w.set.objects)
	w.swarm = startSwarm(proxies, "swarm", "swarm", w.xds, w.set.trace.Note)
	t.Cleanup(w.swarm.close)
	testkit.Eventually(t, "all proxies are connected", w.converged)
	return w
}

func signed(t *testing.T) string {
	t.Helper()
	claims := jwt.MapClaims{"sub": "driver", "role": "admin", "tenant": "*", "exp": time.Now().Add(24 * time.Hour).Unix()}
	token, err := jwt.NewWithClaims(jwt.SigningMethodHS256, claims).SignedString([]byte(jwtSecret))
	if err != nil {
		t.Fatal(err)
	}
	return token
}

// client returns a client of the API's service. After a failure it tries another
// pod. That one may be on a machine that is lost, so it tries three.
func (w *world) client(id int, h *history.Recorder) *load.Client {
	return load.New(load.Options{
		ID: id, Seed: w.seed + uint64(w.round), URLs: w.urls, History: h, Broken: w.t.Errorf, Token: w.token,
		Attempts: 3, AttemptTime: attemptTime, Obeys: true,
	})
}

// urls returns the API addresses of the ready pods.
func (w *world) urls() (urls []string) {
	for _, address := range w.set.endpoints(w.api, "http") {
		urls = append(urls, "http://"+address)
	}
	return urls
}

// setUp sends an idempotent write that precedes a scenario to a ready pod, until it succeeds. On a
// busy machine, an election can interrupt any single attempt.
func (w *world) setUp(what string, write func(url string) error) {
	w.t.Helper()
	testkit.Eventually(w.t, what, func() error {
		urls := w.urls()
		if len(urls) == 0 {
			return errors.New("no pod is ready")
		}
		return write(urls[0])
	})
}

// putFleet creates an empty fleet.
func (w *world) putFleet(name string) {
	w.t.Helper()
	w.setUp("create fleet "+name, func(url string) error { return w.own.PutFleet(w.t.Context(), url, name) })
}

// fleet creates a fleet with resources, a JSON list.
func (w *world) fleet(name, resources string) {
	w.t.Helper()
	w.putFleet(name)
	var upsert []json.RawMessage
	if err := json.Unmarshal([]byte(resources), &upsert); err != nil {
		w.t.Fatal(err)
	}
	body, err := json.Marshal(wire.ChangeSet{Upsert: upsert})
	if err != nil {
		w.t.Fatal(err)
	}
	w.setUp("fill fleet "+name, func(url string) error {
		a, err := w.own.Send(w.t.Context(), http.MethodPost, url+load.TenantPath+"/fleets/"+name+"/changes", "fill "+name, body)
		if err == nil && a.Status/100 != 2 {
			err = fmt.Errorf("%d: %s", a.Status, a.Body)
		}
		return err
	})
}

// change moves the Envoy's requests to the other upstream, and gives the proxies
// of the swarm a new address.
func (w *world) change() (swarm string, err error) {
	w.turn++
	host, port := w.traffic.address(w.turn)
	swarm = fmt.Sprintf("10.20.%d.%d", w.turn/250, w.turn%250)
	return swarm, errors.Join(w.put("web", host, port), w.put("swarm", swarm, "80"))
}

func (w *world) put(service, host, port string) error {
	body := fmt.Appendf(nil, `{"endpoints": [{"lb_endpoints": [{"endpoint": {"address": {"socket_address":
		{"address": %q, "port_value": %s}}}}]}]}`, host, port)
	urls := w.urls()
	if len(urls) == 0 {
		return errors.New("no pod is ready")
	}
	ctx, cancel := context.WithTimeout(context.Background(), attemptTime)
	defer cancel()
	key := fmt.Sprintf("%s-%d-%d", service, w.turn, rand.Uint64())
	a, err := w.own.Send(ctx, http.MethodPut, urls[rand.IntN(len(urls))]+load.TenantPath+"/endpoints/"+service, key, body)
	if err == nil && a.Status/100 != 2 {
		err = fmt.Errorf("put %s: %d: %s", service, a.Status, a.Body)
	}
	return err
}

// converged makes a change, and returns nil when every proxy has received it.
func (w *world) converged() error {
	address, err := w.change()
	if err != nil {
		return err
	}
	for end := time.Now().Add(10 * time.Second); ; {
		err := w.swarm.has(address)
		if err == nil || time.Now().After(end) {
			return err
		}
		time.Sleep(20 * time.Millisecond)
	}
}

// during runs f while clients write and proxies are connected, and checks
// everything once the set has recovered. If a majority keeps running, no request
// to the API may fail.
func (w *world) during(what string, majority bool, f func()) {
	w.t.Helper()
	began, before := time.Now(), w.counts()
	w.set.trace.Note("== %s", what)
	k := load.KeysOfRound(w.round)
	w.round++
	for _, fleet := range k.Fleets {
		w.putFleet(fleet)
	}
	ctx, cancel := context.WithCancel(w.t.Context())
	defer cancel()
	var users []*load.Client
	for i := range writers {
		users = append(users, w.client(i, w.history))
	}
	var loads sync.WaitGroup
	loads.Go(func() { load.Run(ctx, k, users) })
	loads.Go(func() { w.changes(ctx) })
	f()
	w.set.rolledOut(w.t)
	testkit.Eventually(w.t, "the cluster is whole", w.whole)
	cancel()
	loads.Wait()
	took := time.Since(began)
	testkit.Eventually(w.t, "all proxies get a change", w.converged)
	ops := w.check(k)
	after := w.counts()
	w.t.Logf("%s: %s, %v, %d requests through Envoy, %d streams ended", what, took.Round(time.Second),
		history.Summary(ops), after.requests-before.requests, after.ends-before.ends)
	w.judge(before, after, ops, majority)
}

// changes makes changes until ctx ends.
func (w *world) changes(ctx context.Context) {
	for {
		select {
		case <-time.After(2 * time.Second):
			if _, err := w.change(); err != nil {
				w.set.trace.Note("a change: %s", strings.ReplaceAll(err.Error(), "\n", "; "))
			}
		case <-ctx.Done():
			return
		}
	}
}
