package dev

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/spiffe"
	"github.com/org/envoy-control-plane/internal/atomicfile"
	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/pki"
)

func (c *cluster) startPostgres(ctx context.Context) error {
	switch c.Postgres {
	case "none":
		return nil
	case "auto":
	default:
		c.database = c.Postgres
		return nil
	}
	c.say("starting Postgres ...")
	port := c.port(postgresPort)
	if inUse(port) {
		port = 0 // any free port: many laptops already run a Postgres
	}
	var err error
	c.postgres, err = launch.StartPostgres(ctx, launch.PostgresOptions{Dir: filepath.Join(c.Dir, "postgres"), Port: port})
	if err != nil {
		return err
	}
	c.database = c.postgres.URL
	return nil
}

// Files by which nodes and Envoys prove who they are, and the keys that encrypt secrets and gossip.
func (c *cluster) pki() string                  { return filepath.Join(c.Dir, "pki") }
func (c *cluster) authority(name string) string { return filepath.Join(c.pki(), name+".crt") }
func (c *cluster) secretsKey() string           { return filepath.Join(c.Dir, "secrets.key") }
func (c *cluster) gossipKey() string            { return filepath.Join(c.Dir, "gossip.key") }

// certificateLife is more than a cluster runs without being started again.
const certificateLife = 90 * 24 * time.Hour

// makeKeys makes the authorities and keys, unless there are some.
func (c *cluster) makeKeys(context.Context) error {
	return errors.Join(pki.Init(c.pki(), pki.DefaultTrustDomain), makeKey(c.secretsKey()), makeKey(c.gossipKey()))
}

// makeKey writes a random key to a file, unless the file exists.
func makeKey(path string) error {
	if _, err := os.Stat(path); err == nil {
		return nil
	}
	secret := make([]byte, 32)
	_, _ = rand.Read(secret) // it never fails
	if err := atomicfile.Write(path, []byte(base64.StdEncoding.EncodeToString(secret)+"\n"), 0o600); err != nil {
		return fmt.Errorf("dev: cannot write a key: %w", err)
	}
	return nil
}

func nodeID(i int) string { return fmt.Sprintf("node-%d", i) }

// options returns the options of node i.
func (c *cluster) options(i int) launch.NodeOptions {
	o := launch.NodeOptions{
		Bin: c.Bin, ID: nodeID(i), Ports: launch.PortsAt(c.PortOffset + i), DatabaseURL: c.database,
	}
	// These nodes need no authentication: ignore a JWT secret in the environment.
	o.Dir = filepath.Join(c.Dir, o.ID)
	o.Env = []string{
		"JWT_SECRET=", "JWT_SECRET_FILE=", "JWKS_URL=", "JWKS_FILE=", "OIDC_ISSUER=", "OIDC_CLIENT_ID=", "OIDC_CLIENT_SECRET_FILE=", "OIDC_CA=",
		"SECRETS_KEY_FILE=" + c.secretsKey(), "GOSSIP_KEY_FILE=" + c.gossipKey(),
		"PEER_TLS=only", "PEER_CERT=" + c.certificate(o.ID) + ".crt", "PEER_KEY=" + c.certificate(o.ID) + ".key", "PEER_CA=" + c.authority(pki.Nodes),
		"XDS_TLS=accept", "PKI_DIR=" + c.pki(), "XDS_CLIENT_CA=" + c.authority(pki.Proxies), "SOURCE_NETWORKS=127.0.0.0/8",
	}
	// An added node expects no others, so it only joins, and never bootstraps a cluster.
	added := i >= c.Nodes
	if !added {
		o.Expect = c.Nodes
	}
	if added || c.Nodes > 1 {
		for n := range c.Nodes {
			o.Join = append(o.Join, launch.Loopback(launch.PortsAt(c.PortOffset+n).Gossip))
		}
	}
	return o
}

// certificate returns where the certificate of a node is, without .crt and .key.
func (c *cluster) certificate(node string) string { return filepath.Join(c.pki(), node) }

// startNode issues the certificate of node i, starts the node, and appends it to c.nodes.
func (c *cluster) startNode(i int) error {
	authority, err := pki.Open(c.pki(), pki.Nodes)
	if err != nil {
		return fmt.Errorf("dev: %w", err)
	}
	pair, err := authority.Issue(pki.Request{Who: spiffe.Name{Node: nodeID(i)}, For: certificateLife})
	if err == nil {
		err = pair.Write(c.certificate(nodeID(i)))
	}
	if err != nil {
		return fmt.Errorf("dev: cannot issue a node certificate: %w", err)
	}
	node, err := launch.StartNode(c.options(i))
	if err != nil {
		return err
	}
	c.nodes = append(c.nodes, node)
	return nil
}

func (c *cluster) startNodes(ctx context.Context) error {
	c.say("starting the control plane ...")
	for i := range c.countNodes() {
		if err := c.startNode(i); err != nil {
			return err
		}
	}
	group, ctx := errgroup.WithContext(ctx)
	for _, node := range c.nodes {
		group.Go(func() error { return node.WaitReady(ctx) })
	}
	return group.Wait()
}

// servers returns the REST addresses of all nodes.
func (c *cluster) servers() string {
	urls := make([]string, len(c.nodes))
	for i, n := range c.nodes {
		urls[i] = n.URL()
	}
	return strings.Join(urls, ",")
}

// ecpctlWith runs ecpctl against the nodes, with input on its standard input.
func (c *cluster) ecpctlWith(ctx context.Context, input string, args ...string) error {
	//nolint:gosec // our own program
	cmd := exec.CommandContext(ctx, c.ecpctl, append([]string{"--server", c.servers()}, args...)...)
	cmd.Stdin = strings.NewReader(input)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%w\n%s", err, out)
	}
	return nil
}

// metricsInterval is how often the Envoys send their metrics to the nodes.
const metricsInterval = 5 * time.Second

func (c *cluster) startEnvoys(ctx context.Context) error {
	xds := make([]string, len(c.nodes))
	for i, n := range c.nodes {
		xds[i] = n.XDS()
	}
	for i := range c.Envoys {
		id := fmt.Sprintf("%s-%d", fleet, i)
		c.say("starting Envoy %s ...", id)
		dir := filepath.Join(c.Dir, id)
		if err := os.MkdirAll(dir, 0o750); err != nil {
			return fmt.Errorf("dev: %w", err)
		}
		// Each Envoy tries another node first, so that they are spread over the nodes.
		order := append(append([]string{}, xds[i%len(xds):]...), xds[:i%len(xds)]...)
		options := bootstrap.Options{
			Proxy: id, Fleet: fleet, XDS: order, Admin: launch.Loopback(c.port(adminPort) + i), MetricsInterval: metricsInterval,
		}
		material, err := pki.ForProxy(c.pki(), fsm.DefaultTenant, fleet, id, certificateLife)
		if err != nil {
			return fmt.Errorf("dev: cannot issue an Envoy certificate: %w", err)
		}
		path, err := bootstrap.Write(dir, options, *material)
		if err != nil {
			return fmt.Errorf("dev: %w", err)
		}
		text, err := os.ReadFile(path)
		if err != nil {
			return fmt.Errorf("dev: %w", err)
		}
		envoy, err := launch.StartEnvoy(ctx, launch.EnvoyOptions{Bootstrap: text, Dir: dir})
		if err != nil {
			return err
		}
		c.envoys = append(c.envoys, envoy)
	}
	return nil
}

// routed returns the URL of the Envoys' listener.
func (c *cluster) routed() string { return "http://" + launch.Loopback(c.port(listenerPort)) + "/" }

// waitRouted waits until an Envoy routes a request to the upstream.
func (c *cluster) waitRouted(ctx context.Context) error {
	if c.Envoys == 0 {
		return nil
	}
	if err := waitOK(ctx, c.routed()); err != nil {
		return fmt.Errorf("dev: no successful response from Envoy at %s: %w; see %s", c.routed(), err, c.envoys[0].LogFile())
	}
	return nil
}

// configureTimeout is how long a restart waits for the Envoys to load the stored configuration.
const configureTimeout = 15 * time.Second

// waitConfigured gives the Envoys time to load their configuration. It is no error if they do not: the
// user may have broken the configuration, and needs the running cluster to fix it.
func (c *cluster) waitConfigured(ctx context.Context) error {
	limited, cancel := context.WithTimeout(ctx, configureTimeout)
	defer cancel()
	for _, e := range c.envoys {
		if waitOK(limited, "http://"+e.Admin+"/ready") != nil && ctx.Err() == nil {
			c.say("Envoy has not loaded its configuration yet; see \"ecpctl status\" and %s", e.LogFile())
			break
		}
	}
	return ctx.Err()
}

// waitOK waits until a URL responds with 200.
func waitOK(ctx context.Context, url string) error {
	for {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
		if err != nil {
			return err
		}
		if resp, err := http.DefaultClient.Do(req); err == nil {
			_ = resp.Body.Close()
			if resp.StatusCode == http.StatusOK {
				return nil
			}
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(50 * time.Millisecond):
		}
	}
}
