package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/vishvananda/netlink"

	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/namespace"
)

// These exist only in the network namespace of routes --kubernetes. It needs one because the API
// server refuses loopback addresses in an EndpointSlice.
const (
	gatewayPort    = 8080
	backendPort    = 8081
	httpsPort      = 8443
	backendAddress = "192.0.2.1"
)

// isolatedVariable is set for a process that runs in that namespace.
const isolatedVariable = "ECPBENCH_ISOLATED"

const (
	gatewayFleet = "default.sites"
	gatewayAPI   = "/apis/gateway.networking.k8s.io/v1"
	routesPath   = gatewayAPI + "/namespaces/default/httproutes"

	classObject   = `{"apiVersion":"gateway.networking.k8s.io/v1","kind":"GatewayClass","metadata":{"name":"bench"},"spec":{"controllerName":%q}}`
	gatewayObject = `{"apiVersion":"gateway.networking.k8s.io/v1","kind":"Gateway","metadata":{"name":"sites"},
		"spec":{"gatewayClassName":"bench","listeners":[{"name":"http","protocol":"HTTP","port":%d}]}}`
	serviceObject = `{"apiVersion":"v1","kind":"Service","metadata":{"name":"web"},"spec":{"ports":[{"name":"http","port":80}]}}`
	sliceObject   = `{"apiVersion":"discovery.k8s.io/v1","kind":"EndpointSlice",
		"metadata":{"name":"web","labels":{"kubernetes.io/service-name":"web"}},"addressType":"IPv4",
		"ports":[{"name":"http","port":%d}],"endpoints":[{"addresses":[%q],"conditions":{"ready":true,"serving":true,"terminating":false}}]}`
)

// kubernetesTools holds the paths of what routes --kubernetes needs from a checkout.
type kubernetesTools struct {
	servers, traefik string
	definitions      []string
}

// findKubernetesTools installs the tools that are missing.
func findKubernetesTools(ctx context.Context, withTraefik bool) (*kubernetesTools, error) {
	targets := []string{"kubernetes"}
	if withTraefik {
		targets = append(targets, traefikName)
	}
	paths, err := local.Make(ctx, targets...)
	if err != nil {
		return nil, err
	}
	t := &kubernetesTools{servers: paths[0]}
	if withTraefik {
		t.traefik = paths[len(paths)-1]
	}
	if _, err := local.FindDebian(ctx, "etcd", "etcd-server"); err != nil {
		return nil, err
	}
	t.definitions, err = local.GatewayAPIDefinitions(ctx, "standard")
	return t, err
}

// isolate runs the command line again in new namespaces, unless this process is in them already. In
// that case it starts the backend, and returns it.
func isolate() (*launch.Upstream, error) {
	if os.Getenv(isolatedVariable) == "" || os.Getpid() != 1 {
		code, err := namespace.Run(isolatedVariable+"=1", "no_proxy=*", "NO_PROXY=*")
		if err != nil {
			return nil, err
		}
		return nil, exitCode(code)
	}
	if err := namespace.Settle(); err != nil {
		return nil, err
	}
	loopback, err := netlink.LinkByName("lo")
	if err == nil {
		err = netlink.AddrAdd(loopback, &netlink.Addr{IPNet: netlink.NewIPNet(net.ParseIP(backendAddress))})
	}
	if err != nil {
		return nil, fmt.Errorf("add the backend's address: %w", err)
	}
	return launch.StartUpstream(net.JoinHostPort(backendAddress, strconv.Itoa(backendPort)), http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
}

// apiServer is a real Kubernetes API server with the Gateway API. Its client has no rate limit.
type apiServer struct {
	*local.Kubernetes
	dir, kubeconfig string
	// ingresses means that the routes are Ingresses, which get no status. routeMetrics applies to them.
	ingresses, routeMetrics bool
}

func startAPIServer(ctx context.Context, tools *kubernetesTools, dir string) (_ *apiServer, err error) {
	a := &apiServer{dir: dir, kubeconfig: filepath.Join(dir, "kubeconfig")}
	defer func() {
		if err != nil {
			a.stop()
		}
	}()
	if a.Kubernetes, err = local.StartKubernetes(ctx, tools.servers, dir); err != nil {
		return nil, err
	}
	if err := a.InstallGatewayAPI(ctx, tools.definitions); err != nil {
		return nil, err
	}
	return a, os.WriteFile(a.kubeconfig, []byte(a.Config(a.Token)), 0o600)
}

func (a *apiServer) stop() {
	if a.Kubernetes == nil {
		return
	}
	if a.Process != nil {
		a.Kill()
	}
	a.Etcd.Kill()
}

// createGateway creates a Gateway of a controller, and the Service that all routes share.
func (a *apiServer) createGateway(ctx context.Context, controllerName string) error {
	gateway := fmt.Sprintf(gatewayObject, gatewayPort)
	if a.ingresses {
		if err := a.createDefaultCertificate(ctx); err != nil {
			return err
		}
		gateway = fmt.Sprintf(ingressGatewayObject, a.routeMetrics, gatewayPort, httpsPort)
	}
	return errors.Join(
		a.create(ctx, "/api/v1/namespaces/default/services", serviceObject),
		a.create(ctx, "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices", fmt.Sprintf(sliceObject, backendPort, backendAddress)),
		a.create(ctx, gatewayAPI+"/gatewayclasses", fmt.Sprintf(classObject, controllerName)),
		a.create(ctx, gatewayAPI+"/namespaces/default/gateways", gateway))
}

func (a *apiServer) createRoute(ctx context.Context, n int) error {
	if a.ingresses {
		return a.create(ctx, ingressesPath, fmt.Sprintf(ingressObject, siteName(n)))
	}
	return a.create(ctx, routesPath, fmt.Sprintf(routeDocument, siteName(n), ""))
}

// routeStatus waits until a route has a status, and returns it.
func (a *apiServer) routeStatus(ctx context.Context, n int) (json.RawMessage, error) {
	if a.ingresses {
		return nil, nil
	}
	body, err := a.await(ctx, routesPath+"/"+siteName(n), `"Accepted"`)
	if err != nil {
		return nil, err
	}
	var route struct{ Status json.RawMessage }
	err = json.Unmarshal(body, &route)
	return route.Status, err
}

func (a *apiServer) setRouteStatus(ctx context.Context, n int, status json.RawMessage) error {
	if a.ingresses {
		return nil
	}
	_, err := a.Do(ctx, http.MethodPatch, routesPath+"/"+siteName(n)+"/status", "application/merge-patch+json", `{"status":`+string(status)+`}`)
	return err
}

func (a *apiServer) create(ctx context.Context, path, object string) error {
	_, err := a.Do(ctx, http.MethodPost, path, "application/json", object)
	return err
}

// await reads a path until the response contains a text.
func (a *apiServer) await(ctx context.Context, path, text string) (body []byte, err error) {
	ctx, cancel := context.WithTimeout(ctx, serveTimeout)
	defer cancel()
	if stopped := a.WaitUntil(ctx, func(ctx context.Context) bool {
		body, err = a.Do(ctx, http.MethodGet, path, "", "")
		return err == nil && strings.Contains(string(body), text)
	}); stopped != nil {
		return nil, fmt.Errorf("wait for %s in %s: %w", text, path, errors.Join(err, stopped))
	}
	return body, nil
}
