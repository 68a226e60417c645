package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpbench/internal/threenodes"
	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/launch"
)

const (
	// sitesPerFile is the most that "ecpctl sites apply" takes.
	sitesPerFile = 1000
	// secretWriters is the number of certificates that are stored concurrently.
	secretWriters = 16
	// envoyComponent is Envoy's key in usage.pids.
	envoyComponent = "Envoy"
)

// exposedSites is one node and one Envoy, whose sites are changed with ecpctl.
type exposedSites struct {
	*hosting

	run *clusterRun
	// kind is threenodes.ECP or release.
	kind   string
	ecpctl string
	node   *launch.Node
	envoy  *launch.Envoy
	api    *client.Client
	// direct makes the timed changes use the REST API with probe=off, instead of ecpctl.
	direct bool
}

func (e *exposedSites) start(ctx context.Context) error {
	if err := e.startNode(ctx); err != nil {
		return err
	}
	if err := e.putSecrets(ctx, e.sites); err != nil {
		return err
	}
	if err := e.applySites(ctx, e.sites, true); err != nil {
		return err
	}
	return e.startEnvoy(ctx)
}

func (e *exposedSites) startNode(ctx context.Context, args ...string) error {
	bin, err := e.run.program(e.kind)
	if err != nil {
		return err
	}
	e.ecpctl = filepath.Join(filepath.Dir(bin), "ecpctl")
	secrets, err := secretsArgs(e.dir)
	if err != nil {
		return err
	}
	p, err := launch.FreePorts(5)
	if err != nil {
		return err
	}
	e.node, err = launch.StartNode(launch.NodeOptions{
		Bin: bin, ID: nodeName, Dir: e.dir, Args: slices.Concat(secrets, args, e.run.ecpArgs),
		Ports: launch.Ports{HTTP: p[0], Metrics: p[1], XDS: p[2], Raft: p[3], Gossip: p[4]},
		Env:   []string{"LOG_LEVEL=warn", "JWT_SECRET=", "JWT_SECRET_FILE="},
	})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, threenodes.RequestTimeout)
	defer cancel()
	if err := e.node.WaitReady(ctx); err != nil {
		return err
	}
	e.run.app.note("%s: the node is at %s", e.kind, e.node.URL()) // for "ecpctl cluster profile"
	if e.api, err = client.New(client.Options{Servers: []string{e.node.URL()}}); err != nil {
		return err
	}
	_, err = e.api.PutFleet(ctx, fleetName(0), wire.FleetPut{})
	return err
}

func (e *exposedSites) startEnvoy(ctx context.Context) error {
	config, err := bootstrap.Envoy(bootstrap.Options{
		Proxy: "bench", Fleet: fleetName(0), XDS: []string{e.node.XDS()}, MetricsInterval: 10 * time.Second,
	})
	if err != nil {
		return err
	}
	if e.envoy, err = launch.StartEnvoy(ctx, launch.EnvoyOptions{Bootstrap: config, Dir: e.dir}); err != nil {
		return err
	}
	e.pids = map[string]int{"the node": e.node.Pid(), envoyComponent: e.envoy.Pid()}
	return nil
}

func (e *exposedSites) putSecrets(ctx context.Context, sites []hostedSite) error {
	writers, ctx := errgroup.WithContext(ctx)
	writers.SetLimit(secretWriters)
	for _, site := range sites {
		writers.Go(func() error {
			chain, errChain := os.ReadFile(site.files + ".crt")
			key, errKey := os.ReadFile(site.files + ".key")
			if err := errors.Join(errChain, errKey); err != nil {
				return err
			}
			_, err := e.api.PutSecret(ctx, site.secret(), fmt.Appendf(nil, certificateFormat, chain, key))
			return err
		})
	}
	return writers.Wait()
}

// applySites creates sites in bulk. Without withSecrets, their certificates are ordered.
func (e *exposedSites) applySites(ctx context.Context, sites []hostedSite, withSecrets bool) error {
	file := filepath.Join(e.dir, "sites.yaml")
	for batch := range slices.Chunk(sites, sitesPerFile) {
		text := []byte("bind: 127.0.0.1\nsites:\n")
		for _, site := range batch {
			text = fmt.Appendf(text, "  %s:\n    targets: %s\n    http-port: %d\n    https-port: %d\n",
				site.name, site.backend, e.httpPort, e.httpsPort)
			if withSecrets {
				text = fmt.Appendf(text, "    secret: %s\n", site.name)
			}
		}
		if err := writeFile(file, text); err != nil {
			return err
		}
		if err := e.command(ctx, "sites", "apply", "-f", file, "--force", "--wait=false"); err != nil { // or it refuses to grow so fast
			return err
		}
	}
	return nil
}

// command runs ecpctl.
func (e *exposedSites) command(ctx context.Context, args ...string) error {
	args = append(args, "--server", e.node.URL(), "--timeout", siteTimeout.String())
	return e.runCommand(exec.CommandContext(ctx, e.ecpctl, args...)) //nolint:gosec // the user's own program
}

func (e *exposedSites) expose(ctx context.Context, site hostedSite, flags ...string) error {
	args := []string{"expose", site.name, site.backend, "--https-port", strconv.Itoa(e.httpsPort), "--wait=false"}
	return e.command(ctx, append(args, flags...)...)
}

func (e *exposedSites) prepare(change string, i int) (func(context.Context) error, error) {
	site := e.sites[i]
	if e.direct {
		return func(ctx context.Context) error { return e.changeDirectly(ctx, change, site) }, nil
	}
	return func(ctx context.Context) error {
		if change != changedBackend {
			err := e.command(ctx, "secrets", "put", site.name, "--cert", site.files+".crt", "--key", site.files+".key")
			if err != nil || change == renewedCertificate {
				return err
			}
		}
		return e.expose(ctx, site, "--secret", site.name)
	}, nil
}

func (e *exposedSites) changeDirectly(ctx context.Context, change string, site hostedSite) error {
	if change != changedBackend {
		err := e.putSecrets(ctx, []hostedSite{site})
		if err != nil || change == renewedCertificate {
			return err
		}
	}
	_, err := e.api.PatchSite(ctx, fleetName(0), site.name, wire.SitePatch{SiteSpec: e.spec(site)}, withoutProbe())
	return err
}

// spec returns the settings of a site without options.
func (e *exposedSites) spec(site hostedSite) wire.SiteSpec {
	return wire.SiteSpec{
		Targets: []string{site.backend}, TLS: &wire.SiteTLS{Secret: site.secret()},
		HTTPPort: uint16(e.httpPort), HTTPSPort: uint16(e.httpsPort),
	}
}

func withoutProbe() client.SiteOptions {
	return client.SiteOptions{ChangeOptions: client.ChangeOptions{Probe: wire.ProbeOff}}
}

// measureCommands adds the times of the commands with which a user previews, adds and inspects a site.
func (e *exposedSites) measureCommands(ctx context.Context, repeats int, s *siteSample) error {
	const dryRun, expose, get = "expose --dry-run", "expose", "sites get"
	times := map[string][]time.Duration{}
	for range repeats {
		i, err := e.change(oneMoreSite)
		if err != nil {
			return err
		}
		site := e.sites[i]
		if err := e.command(ctx, "secrets", "put", site.name, "--cert", site.files+".crt", "--key", site.files+".key"); err != nil {
			return err
		}
		for _, step := range []struct {
			name string
			run  func() error
		}{
			{dryRun, func() error { return e.expose(ctx, site, "--secret", site.name, "--dry-run") }},
			{expose, func() error { return e.expose(ctx, site, "--secret", site.name) }},
			{get, func() error { return e.command(ctx, "sites", "get", site.name) }},
		} {
			if _, err := e.settle(ctx); err != nil {
				return err
			}
			start := time.Now()
			if err := step.run(); err != nil {
				return err
			}
			times[step.name] = append(times[step.name], time.Since(start))
		}
	}
	for _, name := range []string{expose, dryRun, get} {
		s.add(name, "ms", medianMillis(times[name]))
	}
	const nodeCPU = ", CPU of the node"
	s.addRatio("node CPU, renewal to backend change", s.figure(renewedCertificate+nodeCPU), s.figure(changedBackend+nodeCPU))
	s.addRatio(dryRun+" to expose", s.figure(dryRun), s.figure(expose))
	s.addRatio(get+" to expose", s.figure(get), s.figure(expose))
	return nil
}

func (e *exposedSites) stop(context.Context) {
	if e.api != nil {
		e.api.Close()
	}
	if e.envoy != nil {
		e.envoy.Kill()
	}
	if e.node != nil {
		e.node.Kill()
	}
}
