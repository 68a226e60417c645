package main

import (
	"context"
	"fmt"
	"time"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/cmd/ecpbench/internal/threenodes"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/local"
)

const (
	traefikName = "traefik"
	// allComponents is the name for the sum of a gateway's components.
	allComponents = "all processes"
)

// gateway is an implementation of the Gateway API.
type gateway struct {
	name, controllerName string
	// components are the names that usage is reported for.
	components []string
	program    local.ProgramOptions
	// started is called after each start of the controller. It may be nil.
	started func(context.Context) error

	// controller is the process that watches the API server.
	controller *launch.Process
	// Traefik has neither of these.
	nodes *threenodes.Cluster
	envoy *launch.Envoy
}

// newTraefik returns a Traefik whose throttles are off.
func newTraefik(path string, api *apiServer) *gateway {
	provider, https := "--providers.kubernetesgateway", []string(nil)
	if api.ingresses { // our Gateway also serves every Ingress over HTTPS
		provider = "--providers.kubernetesingress"
		https = []string{"--entrypoints.https.address=" + launch.Loopback(httpsPort), "--entrypoints.https.http.tls"}
	}
	return &gateway{
		name: traefikName, controllerName: "traefik.io/gateway-controller", components: []string{allComponents},
		program: local.ProgramOptions{
			Path: path, Dir: api.dir, Env: []string{"KUBECONFIG=" + api.kubeconfig, "KUBERNETES_SERVICE_HOST="},
			Args: append([]string{
				"--entrypoints.http.address=" + launch.Loopback(gatewayPort),
				provider, provider + ".throttleduration=0",
				"--providers.providersthrottleduration=0",
				"--global.checknewversion=false", "--global.sendanonymoususage=false",
			}, https...),
		},
	}
}

// newECPGateway returns our controller with an Envoy. Both use a follower, which is the slower and the
// more likely case.
func (o *routesOptions) newECPGateway(ctx context.Context, nodes *threenodes.Cluster, api *apiServer) (*gateway, error) {
	bin, err := o.program(threenodes.ECP)
	if err != nil {
		return nil, err
	}
	leader, err := nodes.Leader(ctx)
	if err != nil {
		return nil, err
	}
	follower := (leader + 1) % threenodes.Members
	g := &gateway{
		name: threenodes.ECP, controllerName: "ecp.internal/gateway", nodes: nodes,
		components: []string{allComponents, "controller", "three nodes", "Envoy"},
		program: local.ProgramOptions{Path: bin, Dir: api.dir, Args: []string{
			"gateway-controller", "--server", nodes.URL(follower), "--tenant", tenantName, "--kubeconfig", api.kubeconfig,
			"--lease", "default/bench", "--service-type", "none", "--log-level", "warn",
		}},
	}
	if api.ingresses {
		g.program.Args = append(g.program.Args, "--ingress-gateways", "default/sites")
	}
	g.started = func(ctx context.Context) (err error) {
		if g.envoy != nil {
			return nil
		}
		if err := awaitFleet(ctx, g.controller, nodes.URL(follower)); err != nil {
			return err
		}
		g.envoy, err = o.startEnvoy(ctx, api.dir, gatewayFleet, nodes.XDS(follower))
		return err
	}
	return g, nil
}

// awaitFleet waits until the controller has created the Gateway's fleet.
func awaitFleet(ctx context.Context, controller *launch.Process, server string) error {
	api, err := client.New(client.Options{Servers: []string{server}})
	if err != nil {
		return err
	}
	defer api.Close()
	ctx, cancel := context.WithTimeout(ctx, serveTimeout)
	defer cancel()
	if err := controller.WaitUntil(ctx, func(ctx context.Context) bool {
		_, err := api.GetFleet(ctx, gatewayFleet)
		return err == nil
	}); err != nil {
		return fmt.Errorf("wait for the controller to create fleet %s: %w", gatewayFleet, err)
	}
	return nil
}

func (g *gateway) start(ctx context.Context) (err error) {
	if g.controller, err = local.StartProgram(ctx, g.program); err != nil || g.started == nil {
		return err
	}
	return g.started(ctx)
}

func (g *gateway) kill() {
	if g.controller != nil {
		g.controller.Kill()
	}
	if g.envoy != nil {
		g.envoy.Kill()
	}
}

func (g *gateway) cpu() (map[string]time.Duration, error) {
	return sumByComponent(g, func(pid int) (time.Duration, error) {
		used, err := readCPU(pid)
		return used.total(), err
	})
}

// peakMemory returns MiB.
func (g *gateway) peakMemory() (map[string]float64, error) {
	return sumByComponent(g, func(pid int) (float64, error) {
		m, err := readMemory(pid)
		return float64(m.peak) / (1 << 20), err
	})
}

func sumByComponent[T time.Duration | float64](g *gateway, read func(pid int) (T, error)) (map[string]T, error) {
	components := map[int]string{g.controller.Pid(): "controller"}
	if g.nodes != nil {
		components[g.envoy.Pid()] = "Envoy"
		for i := range threenodes.Members {
			components[g.nodes.PID(i)] = "three nodes"
		}
	}
	sums := map[string]T{}
	for pid, name := range components {
		value, err := read(pid)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		sums[name] += value
		sums[allComponents] += value
	}
	return sums, nil
}
