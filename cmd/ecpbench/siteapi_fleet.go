package main

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/local"
)

// The values of site-api's --fleet.
const (
	mixedFleet    = "mixed"
	wildcardFleet = "wildcard"
	plainFleet    = "plain"
)

// coveredSites is the number of sites that the wildcard of a mixed fleet covers.
const coveredSites = 10

const (
	// htpasswd has the user "bench" with the password "password".
	htpasswd = "bench:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=\n" //nolint:gosec // protects nothing

	handWrittenRoute = `{"apiVersion":"gateway.networking.k8s.io/v1","kind":"HTTPRoute","metadata":{"name":"hand-written"},
		"spec":{"parentRefs":[{"name":"expose"}],"hostnames":["hand-written.example.org"],
			"rules":[{"backendRefs":[{"name":"web","port":80}]}]}}`
)

// siteFleet is a cluster with an archive and one Envoy, whose sites are changed through the REST API.
type siteFleet struct {
	*exposedSites

	options  *siteAPIOptions
	sample   *siteSample
	postgres *launch.Postgres
	cluster  *local.Cluster
}

// start starts all processes and stores the certificates. A single node also gets the sites. The
// caller must call stop even after an error.
func (f *siteFleet) start(ctx context.Context, nodes int) error {
	if err := f.startCluster(ctx, nodes); err != nil {
		return err
	}
	withSites := nodes == 1
	if withSites {
		if err := f.nameWildcard(); err != nil {
			return err
		}
	}
	if err := f.putSecrets(ctx, f.sites); err != nil {
		return err
	}
	if withSites {
		if err := f.putSites(ctx); err != nil {
			return err
		}
	}
	if err := f.startEnvoy(ctx); err != nil {
		return err
	}
	for i, node := range f.cluster.Nodes[1:] {
		f.pids["node "+strconv.Itoa(i+2)] = node.Pid()
	}
	if !withSites {
		return nil
	}
	return f.awaitSite(ctx, f.sites[1]) // the first may be the wildcard
}

func (f *siteFleet) startCluster(ctx context.Context, nodes int) error {
	bin, err := f.run.program(f.kind)
	if err != nil {
		return err
	}
	secrets, err := secretsArgs(f.dir)
	if err != nil {
		return err
	}
	if f.postgres, err = launch.StartPostgres(ctx, launch.PostgresOptions{}); err != nil {
		return err
	}
	f.cluster, err = local.NewCluster(local.ClusterOptions{
		Bin: bin, Nodes: nodes, Dir: f.dir, DatabaseURL: f.postgres.URL,
		Each: func(_ int, o *launch.NodeOptions) {
			o.Args = slices.Concat(secrets, f.run.ecpArgs)
			o.Env = []string{"LOG_LEVEL=warn", "JWT_SECRET=", "JWT_SECRET_FILE="}
		},
	})
	if err != nil {
		return err
	}
	if err := f.cluster.Start(ctx); err != nil {
		return err
	}
	f.node = f.cluster.Nodes[0]
	if f.api, err = client.New(client.Options{Servers: []string{f.node.URL()}}); err != nil {
		return err
	}
	_, err = f.api.PutFleet(ctx, fleetName(0), wire.FleetPut{})
	return err
}

func (f *siteFleet) stop(ctx context.Context) error {
	f.exposedSites.stop(ctx)
	if f.cluster != nil {
		for _, node := range f.cluster.Nodes {
			if node != nil {
				node.Kill()
			}
		}
	}
	if f.postgres == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
	defer cancel()
	return f.postgres.Stop(ctx)
}

// nameWildcard makes the first site a wildcard. In a mixed fleet, it covers only the next ones.
func (f *siteFleet) nameWildcard() error {
	var names []string
	switch f.options.fleet {
	case wildcardFleet:
		names = []string{"*.example.com"}
	case mixedFleet:
		names = []string{"*.apps.example.com"}
		for i := range coveredSites {
			names = append(names, fmt.Sprintf("app-%d.apps.example.com", i))
		}
	}
	for i, name := range names {
		f.sites[i].name = name
		if err := f.issue(&f.sites[i]); err != nil {
			return err
		}
	}
	return nil
}

// entry returns all settings of a site. Its authorization servers are the benchmark's own backends.
func (f *siteFleet) entry(i int) wire.SiteEntry {
	site := f.sites[i]
	entry := wire.SiteEntry{Host: site.name, SiteSpec: f.spec(site)}
	if f.options.fleet == plainFleet {
		return entry
	}
	switch i % 40 {
	case 9:
		entry.BasicAuth = htpasswd
	case 19:
		entry.OIDCIssuer = f.issuer()
		entry.OIDCClientID = site.name
		entry.OIDCClientSecret = "client-secret"
		entry.OIDCAllow = []string{"email=bench@example.com"}
	case 29:
		entry.RateLimit = "100/s"
	case 39:
		entry.ForwardAuth = f.backends[0].URL + "/auth"
	}
	return entry
}

func (f *siteFleet) issuer() string { return f.backends[0].URL }

func (f *siteFleet) providers() map[string]wire.OIDCProvider {
	return map[string]wire.OIDCProvider{f.issuer(): {
		AuthorizationEndpoint: f.issuer() + "/authorize", TokenEndpoint: f.issuer() + "/token", JWKSURI: f.issuer() + "/keys",
	}}
}

// creation returns the patch that creates a site.
func (f *siteFleet) creation(i int) wire.SitePatch {
	entry := f.entry(i)
	patch := wire.SitePatch{SiteSpec: entry.SiteSpec, BasicAuth: entry.BasicAuth, OIDCClientSecret: entry.OIDCClientSecret}
	patch.Bind = "127.0.0.1"
	if entry.OIDCIssuer != "" {
		patch.OIDCProviders = f.providers()
	}
	return patch
}

// putSites creates all sites in bulk, and the hand-written route.
func (f *siteFleet) putSites(ctx context.Context) error {
	var entries []wire.SiteEntry
	for i := range f.sites {
		entries = append(entries, f.entry(i))
	}
	options := withoutProbe()
	options.Force = true // or the node refuses to grow the fleet so fast
	for batch := range slices.Chunk(entries, sitesPerFile) {
		set := wire.SiteSet{Bind: "127.0.0.1", OIDCProviders: f.providers(), Sites: batch}
		if _, err := f.api.PutSites(ctx, fleetName(0), set, client.SiteSetOptions{SiteOptions: options}); err != nil {
			return err
		}
	}
	if f.options.fleet == plainFleet {
		return nil
	}
	documents := []json.RawMessage{[]byte(handWrittenRoute), fmt.Appendf(nil, serviceDocument, f.backend(0))}
	changed, err := f.api.Change(ctx, fleetName(0), wire.ChangeSet{Documents: documents}, options.ChangeOptions)
	if err == nil && len(changed.Warnings) > 0 {
		err = fmt.Errorf("the fleet has a warning: %s", changed.Warnings[0].Detail)
	}
	return err
}

func (f *siteFleet) addPeakMemory() error {
	var peak uint64
	for _, node := range f.cluster.Nodes {
		used, err := readMemory(node.Pid())
		if err != nil {
			return err
		}
		peak = max(peak, used.peak)
	}
	f.sample.add("peak memory of a node", "MiB", float64(peak)/(1<<20))
	return nil
}
