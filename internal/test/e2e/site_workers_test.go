//go:build full

package e2e

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

const (
	siteWorkers     = 16
	writesPerWorker = 12
	contendedHosts  = 8
	// servedFleet has an Envoy, which rejects some changes. Nothing ever rolls quietFleet back.
	servedFleet = "edge"
	quietFleet  = "inner"
)

// siteWorkload is a service that manages its customers' domains from many workers.
type siteWorkload struct {
	t *testing.T
	// reader reads strongly, through any node.
	reader    *client.Client
	ports     []int
	takenPort int
	// started counts the writes. Its value gives each one a backend address that no other has.
	started atomic.Int64

	mu     sync.Mutex
	writes []workerWrite
	// refusals counts the refused writes by their code.
	refusals map[wire.Code]int
}

// workerWrite is a write that has succeeded. Backends identify the states of a site; "" is no site.
type workerWrite struct {
	fleet, host string
	revision    uint64
	conditional bool
	// read is the backend that the worker has read, and left the one that it has written.
	read, left string
}

// TestSitesFromManyWorkers adds, edits and deletes overlapping sites through three nodes, while an Envoy
// rejects changes and the leader is killed.
func TestSitesFromManyWorkers(t *testing.T) {
	t.Parallel()
	seed := testkit.Seed(t)
	c := startCluster(t, 3, "", "--secrets-key-file", secretsKey(t))
	w := startSiteWorkload(c)

	var workers sync.WaitGroup
	defer workers.Wait()
	for i := range siteWorkers {
		api := c.siteClient(i)
		random := rand.New(rand.NewPCG(seed, uint64(i)))
		workers.Go(func() {
			for range writesPerWorker {
				w.write(api, random)
			}
		})
	}
	for i := range int64(3) {
		testkit.Until(t, "the workers make progress", func() bool { return w.started.Load() >= (i+1)*siteWorkers*writesPerWorker/4 })
		if i == 1 {
			leader := c.nodes[c.leader()]
			leader.Kill()
			<-leader.Done()
		} else {
			w.addRejectedSite(i)
		}
	}
	workers.Wait()
	c.start()

	t.Logf("%d writes have succeeded; refusals: %v", len(w.writes), w.refusals)
	if len(w.writes) < siteWorkers || w.refusals[wire.CodeRevisionConflict] == 0 {
		t.Error("the workers have not competed")
	}
	w.checkNoLostUpdate()
	testkit.Eventually(t, "exactly the served automatic sites are renewed", w.checkRenewals)
}

// siteClient returns a client that prefers one of the nodes.
func (c *cluster) siteClient(preferred int) *client.Client {
	c.t.Helper()
	first := preferred % len(c.urls)
	api, err := client.New(client.Options{Servers: slices.Concat(c.urls[first:], c.urls[:first]), Strong: true, RetryFor: testkit.Patience})
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(api.Close)
	return api
}

func startSiteWorkload(c *cluster) *siteWorkload {
	t, _ := c.t.(*testing.T)
	taken, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = taken.Close() })
	address, _ := taken.Addr().(*net.TCPAddr)
	w := &siteWorkload{t: t, reader: c.siteClient(0), ports: freePorts(t, 3), takenPort: address.Port, refusals: map[wire.Code]int{}}
	c.ecpctl(0, "", "issuers", "put", "lab", "--local", "lab")
	c.ecpctl(0, "", "certificates", "put", "manual.lab", "--names", "manual.lab", "--issuer", "lab")
	for _, fleet := range []string{servedFleet, quietFleet} {
		c.createFleetWithShortBake(fleet)
		if _, err := w.reader.PatchSite(t.Context(), fleet, "first.lab", w.patch(w.backend(1)), forcedSiteWrite()); err != nil {
			t.Fatal(err)
		}
	}
	c.startEnvoy(bootstrap.Options{Proxy: "edge-0", Fleet: servedFleet})
	testkit.Eventually(t, "the proxy is synced", func() error { return c.synced("edge-0", 1) })
	c.proven(servedFleet)
	return w
}

// createFleetWithShortBake creates a fleet whose revisions are stable after a second.
func (c *cluster) createFleetWithShortBake(fleet string) {
	c.t.Helper()
	strategy := &wire.Strategy{Steps: []wire.StrategyStep{{Proxies: 1, Per: wire.PerBuild}, {Percent: 100}}, Bake: "1s"}
	if _, err := c.siteClient(0).PutFleet(c.t.Context(), fleet, wire.FleetPut{Settings: &wire.FleetSettings{Strategy: strategy}}); err != nil {
		c.t.Fatal(err)
	}
}

func forcedSiteWrite() client.SiteOptions {
	return client.SiteOptions{Force: true, Probe: wire.ProbeOff}
}

// backend returns the nth loopback address, with the test's own port. Nothing sends requests there.
func (w *siteWorkload) backend(n int64) string {
	return fmt.Sprintf("127.0.%d.%d:%d", n/256, n%256, w.takenPort)
}

func (w *siteWorkload) patch(backend string) wire.SitePatch {
	return wire.SitePatch{Targets: []string{backend}, Bind: "127.0.0.1", HTTPPort: uint16(w.ports[0]), HTTPSPort: uint16(w.ports[1])}
}

// write makes one random write. It draws the same numbers whatever the other workers do.
func (w *siteWorkload) write(api *client.Client, random *rand.Rand) {
	ctx := w.t.Context()
	n := w.started.Add(1)
	x := workerWrite{
		fleet: []string{servedFleet, quietFleet}[random.IntN(2)], host: fmt.Sprintf("c%d.lab", random.IntN(contendedHosts)),
		conditional: random.IntN(3) > 0,
	}
	options := forcedSiteWrite()
	kind := random.IntN(8)
	if x.conditional {
		options.ExpectVersion = new(wire.VersionNone)
		site, err := api.Site(ctx, x.fleet, x.host, 0)
		if err != nil && client.CodeOf(err).Status() != http.StatusNotFound {
			w.t.Errorf("read %s: %v", x.host, err)
			return
		}
		if err == nil && site.Spec != nil {
			options.ExpectVersion, x.read = &site.Version, site.Spec.Targets[0]
		}
	}
	var done *wire.SiteChanged
	var err error
	if kind < 3 {
		options.Probe = ""
		done, err = api.DeleteSite(ctx, x.fleet, x.host, wire.SiteChangeOptions{}, options)
	} else {
		x.left = w.backend(n + 1)
		patch := w.patch(x.left)
		switch kind {
		case 3:
			patch.TLS, patch.HTTPSPort = &wire.SiteTLS{Mode: wire.TLSNone}, 0
		case 4:
			patch.TLS = &wire.SiteTLS{Mode: wire.TLSAuto}
		case 5:
			patch.TLS, patch.Alias = &wire.SiteTLS{Mode: wire.TLSAuto}, []string{"www." + x.host}
		default: // an existing site keeps its TLS mode, and a new one gets a certificate
			patch.HTTPSPort = 0
		}
		done, err = api.PatchSite(ctx, x.fleet, x.host, patch, options)
	}
	w.record(x, done, err)
}

func (w *siteWorkload) record(x workerWrite, done *wire.SiteChanged, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch code := client.CodeOf(err); {
	case err == nil && done.Change == nil: // there was no site to delete
	case err == nil:
		x.revision = done.Change.Revision
		w.writes = append(w.writes, x)
	case code.Status() == http.StatusConflict:
		w.refusals[code]++
	default:
		w.t.Errorf("write %+v: %v", x, err)
	}
}

// addRejectedSite adds a site on a port that Envoy cannot bind, and waits for the rollback.
func (w *siteWorkload) addRejectedSite(n int64) {
	w.t.Helper()
	host := fmt.Sprintf("rejected%d.lab", n)
	patch := w.patch(w.backend(1))
	patch.Gateway, patch.HTTPPort, patch.HTTPSPort = "taken", uint16(w.takenPort), uint16(w.ports[2])
	testkit.Eventually(w.t, host+" is added", func() error {
		_, err := w.reader.PatchSite(w.t.Context(), servedFleet, host, patch, forcedSiteWrite())
		return err
	})
	testkit.Until(w.t, host+" is rolled back", func() bool {
		_, err := w.reader.Site(w.t.Context(), servedFleet, host, 0)
		return client.CodeOf(err).Status() == http.StatusNotFound
	})
}

// checkNoLostUpdate replays the successful writes in the order of their revisions. Each conditional one
// must have read what its predecessor has left, unless a rollback may have come between them.
func (w *siteWorkload) checkNoLostUpdate() {
	w.t.Helper()
	slices.SortFunc(w.writes, func(a, b workerWrite) int {
		return cmp.Or(cmp.Compare(a.fleet, b.fleet), cmp.Compare(a.revision, b.revision))
	})
	backends := map[string]string{}
	var previous workerWrite
	for _, x := range w.writes {
		if x.fleet != previous.fleet {
			clear(backends)
		}
		if x.fleet == servedFleet && x.revision != previous.revision+1 {
			clear(backends) // the revision in between is not a worker's
		}
		backend, known := backends[x.host]
		if x.conditional && (known || x.fleet == quietFleet) && x.read != backend {
			w.t.Errorf("%+v has overwritten %q", x, backend)
		}
		backends[x.host] = x.left
		previous = x
	}
}

// checkRenewals compares the managed certificates with the hostnames that are served over HTTPS.
func (w *siteWorkload) checkRenewals() error {
	ctx := w.t.Context()
	want := map[string][]string{"manual.lab": nil}
	for _, fleet := range []string{servedFleet, quietFleet} {
		export, err := w.reader.ExportSites(ctx, fleet)
		if err != nil {
			return err
		}
		for _, site := range export.Set.Sites {
			if site.TLS != nil && site.TLS.Mode == wire.TLSNone {
				continue
			}
			for _, name := range append([]string{site.Host}, site.Alias...) {
				want[name] = append(want[name], fleet)
			}
		}
	}
	var renewed []string
	for x, err := range w.reader.Certificates(ctx) {
		if err != nil {
			return err
		}
		lacksAccess := func(fleet string) bool { return !slices.Contains(x.Fleets, fleet) }
		if x.Status.State != wire.CertificateValid || slices.ContainsFunc(want[x.Name], lacksAccess) {
			return fmt.Errorf("fleets %v cannot serve certificate %+v", want[x.Name], x)
		}
		renewed = append(renewed, x.Name)
	}
	if served := slices.Sorted(maps.Keys(want)); !slices.Equal(renewed, served) {
		return fmt.Errorf("renewed: %s\nserved:  %s", strings.Join(renewed, " "), strings.Join(served, " "))
	}
	return nil
}
