package main

import (
	"context"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/internal/test/local"
)

// silentAddress is the loopback address of a server that never responds to a challenge.
const silentAddress = "127.0.0.2"

// orderedSites are sites whose certificates come from Pebble, through HTTP-01 challenges.
type orderedSites struct {
	*exposedSites

	pebble *local.Pebble
}

// measureOrders adds many sites at once. While their orders run, it adds more and renews one.
func (o *sitesOptions) measureOrders(ctx context.Context, r *clusterRun, name string, count int) (*siteSample, error) {
	dir, err := os.MkdirTemp(r.dir, name+"-")
	if err != nil {
		return nil, err
	}
	h, err := newHosting(dir, 0)
	if err != nil {
		return nil, err
	}
	defer h.close()
	// Nothing accepts the connections, so they stay in the backlog.
	silent, err := new(net.ListenConfig).Listen(ctx, "tcp", net.JoinHostPort(silentAddress, strconv.Itoa(h.httpPort)))
	if err != nil {
		return nil, err
	}
	defer silent.Close()
	e := &orderedSites{exposedSites: &exposedSites{hosting: h, run: r, kind: name}}
	if e.pebble, err = local.StartPebble(ctx, local.PebbleOptions{Dir: h.dir, Answers: h.httpPort}); err != nil {
		return nil, err
	}
	defer e.pebble.Kill()
	defer e.stop(ctx)
	if err := e.startWithOneSite(ctx); err != nil {
		return nil, err
	}
	broken, err := e.brokenSites(ctx, o.broken)
	if err != nil {
		return nil, err
	}
	for range count - 1 {
		e.addSite()
	}
	s := &siteSample{}
	start := time.Now()
	if err := e.applySites(ctx, append(broken, e.sites[1:]...), false); err != nil {
		return nil, err
	}
	s.add("sites apply", "s", time.Since(start).Seconds())
	return s, e.measureBacklog(ctx, o.changes, s)
}

func (e *orderedSites) startWithOneSite(ctx context.Context) error {
	if err := e.startNode(ctx, "--acme-directories", e.pebble.Directory); err != nil {
		return err
	}
	if err := e.command(ctx, "issuers", "put", "pebble", "--directory-ca", e.pebble.CA, "--accept-terms"); err != nil {
		return err
	}
	e.addSite()
	if err := e.applySites(ctx, e.sites, false); err != nil {
		return err
	}
	if err := e.startEnvoy(ctx); err != nil {
		return err
	}
	return e.awaitSite(ctx, e.sites[0])
}

func (e *orderedSites) addSite() hostedSite {
	site := hostedSite{name: siteName(len(e.sites)), backend: e.backend(0), isCurrent: isFromPebble}
	e.sites = append(e.sites, site)
	return site
}

func isFromPebble(leaf *x509.Certificate) bool {
	return strings.Contains(leaf.Issuer.CommonName, "Pebble")
}

// withAnyCertificate returns a site that also counts as served with its placeholder certificate.
func withAnyCertificate(site hostedSite) hostedSite {
	site.isCurrent = func(*x509.Certificate) bool { return true }
	return site
}

// brokenSites returns sites whose orders fail. In turn, the challenge times out, the name does not
// resolve, and the CA refuses the name.
func (e *orderedSites) brokenSites(ctx context.Context, count int) (sites []hostedSite, err error) {
	for i := range count {
		name := fmt.Sprintf("broken-%d.example.com", i)
		switch i % 3 {
		case 0:
			err = e.pebble.SetAddress(ctx, name, silentAddress)
		case 1:
			err = e.pebble.FailLookups(ctx, name)
		default:
			name = fmt.Sprintf("broken-%d.%s", i, local.BlockedName)
		}
		if err != nil {
			return nil, err
		}
		sites = append(sites, hostedSite{name: name, backend: e.backend(0)})
	}
	return sites, nil
}

// measureBacklog measures the time from the end of "sites apply" until all certificates are served.
func (e *orderedSites) measureBacklog(ctx context.Context, changes int, s *siteSample) error {
	start := time.Now()
	before, err := e.cpu()
	if err != nil {
		return err
	}
	if err := e.awaitSite(ctx, withAnyCertificate(e.sites[len(e.sites)-1])); err != nil {
		return err
	}
	if err := e.measureLatecomers(ctx, changes, s); err != nil {
		return err
	}
	revisions, updates, err := e.countUpdates(ctx)
	if err != nil {
		return err
	}
	for _, site := range e.sites {
		if err := e.awaitSite(ctx, site); err != nil {
			return err
		}
	}
	s.add("until all certificates are served", "s", time.Since(start).Seconds())
	after, err := e.cpu()
	if err != nil {
		return err
	}
	for _, component := range e.components() {
		s.add("CPU of "+component+" per certificate", "ms", micros(after[component]-before[component])/1000/float64(len(e.sites)))
	}
	revisionsAfter, updatesAfter, err := e.countUpdates(ctx)
	s.add("revisions after the last expose", "", float64(revisionsAfter-revisions))
	s.add("listener updates after the last expose", "", float64(updatesAfter-updates))
	return err
}

// measureLatecomers renews the first site's certificate and adds sites, while other orders wait.
func (e *orderedSites) measureLatecomers(ctx context.Context, changes int, s *siteSample) error {
	renewed := e.sites[0]
	var old *x509.Certificate
	renewed.isCurrent = func(leaf *x509.Certificate) bool {
		if old == nil {
			old = leaf
		}
		return !leaf.Equal(old)
	}
	if _, _ = e.dial(ctx, renewed); old == nil { // the handshake only records the certificate
		return fmt.Errorf("%s presents no certificate", renewed.name)
	}
	start := time.Now()
	if err := e.command(ctx, "certificates", "renew", renewed.name); err != nil {
		return err
	}
	if err := e.awaitSite(ctx, renewed); err != nil {
		return err
	}
	s.add("a renewal meanwhile, until served", "ms", micros(time.Since(start))/1000)
	var served, issued []time.Duration
	for range changes {
		site := e.addSite()
		start := time.Now()
		if err := e.expose(ctx, site); err != nil {
			return err
		}
		if err := e.awaitSite(ctx, withAnyCertificate(site)); err != nil {
			return err
		}
		served = append(served, time.Since(start))
		if err := e.awaitSite(ctx, site); err != nil {
			return err
		}
		issued = append(issued, time.Since(start))
	}
	s.add("one more site meanwhile, until served", "ms", medianMillis(served))
	s.add("one more site meanwhile, until its certificate", "ms", medianMillis(issued))
	return nil
}

// countUpdates returns the fleet's revisions, and the number of times that Envoy has replaced a listener.
// The temporary listeners of probes are only added and removed, so they do not count.
func (e *orderedSites) countUpdates(ctx context.Context) (revisions, listeners int, err error) {
	for _, err := range e.api.Revisions(ctx, fleetName(0)) {
		if err != nil {
			return 0, 0, err
		}
		revisions++
	}
	const counter = "listener_manager.listener_modified"
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+e.envoy.Admin+"/stats?filter=^"+counter, http.NoBody)
	if err != nil {
		return 0, 0, err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return 0, 0, err
	}
	defer response.Body.Close()
	_, err = fmt.Fscanf(response.Body, counter+": %d", &listeners)
	return revisions, listeners, err
}
