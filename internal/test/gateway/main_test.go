package gateway

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/local"
)

// The fixtures that all tests share.
var (
	bin      string // directory of the binaries
	cluster  *local.Cluster
	api      *client.Client
	edge     *launch.Envoy // the only proxy of the fleet "edge"
	certs    map[string]*certificate
	backends map[string]*backend
)

func TestMain(m *testing.M) {
	code := local.RunTests(m, func(ctx context.Context, dir string) (err error) {
		if err := startNode(ctx, dir); err != nil {
			return err
		}
		certs = issueCertificates()
		if backends, err = startBackends(); err != nil {
			return err
		}
		if err := errors.Join(putSecrets(ctx), putEndpoints(ctx)); err != nil {
			return err
		}
		edge, err = startProxy(ctx, "edge", launch.EnvoyOptions{Dir: dir})
		return err
	})
	if edge != nil {
		edge.Kill()
	}
	if cluster != nil {
		cluster.Stop()
	}
	os.Exit(code)
}

func startNode(ctx context.Context, dir string) (err error) {
	if bin, err = local.Binaries(ctx); err != nil {
		return err
	}
	keyFile := filepath.Join(dir, "secrets.key")
	if err := os.WriteFile(keyFile, []byte(base64.StdEncoding.EncodeToString([]byte(rand.Text() + rand.Text())[:32])), 0o600); err != nil {
		return err
	}
	options := local.ClusterOptions{
		Bin: filepath.Join(bin, "envoy-control-plane"), Nodes: 1, Dir: dir,
		Each: func(_ int, o *launch.NodeOptions) { o.Args = []string{"--secrets-key-file", keyFile} },
	}
	if cluster, err = local.NewCluster(options); err != nil {
		return err
	}
	if err := cluster.Start(ctx); err != nil {
		return err
	}
	api, err = client.New(client.Options{Servers: cluster.URLs()})
	return err
}

// startProxy creates a fleet and starts its only Envoy, whose ID is the fleet's name.
func startProxy(ctx context.Context, fleet string, o launch.EnvoyOptions) (_ *launch.Envoy, err error) {
	if _, err := api.PutFleet(ctx, fleet, wire.FleetPut{}); err != nil {
		return nil, err
	}
	if o.Bootstrap == nil {
		o.Bootstrap, err = bootstrap.Envoy(bootstrap.Options{Proxy: fleet, Fleet: fleet, XDS: cluster.XDS()})
		if err != nil {
			return nil, err
		}
	}
	return launch.StartEnvoy(ctx, o)
}

func putSecrets(ctx context.Context) error {
	for name, cert := range map[string]string{
		"site": "site", "second": "second", "team/site": "second", "client": "client", "team/client": "client",
	} {
		secret := fmt.Appendf(nil,
			`{"tls_certificate": {"certificate_chain": {"inline_string": %q}, "private_key": {"inline_string": %q}}}`,
			certs[cert].pem, certs[cert].keyPEM)
		if _, err := api.PutSecret(ctx, name, secret); err != nil {
			return fmt.Errorf("put secret %s: %w", name, err)
		}
	}
	return nil
}

// putEndpoints publishes each backend under its own name, and defines a few more services.
func putEndpoints(ctx context.Context) error {
	closed, err := launch.FreePorts(1)
	if err != nil {
		return err
	}
	services := map[string][]string{
		"team/a": {backends["b"].address}, "team/b": {backends["c"].address},
		"half-down": {launch.Loopback(closed[0]), backends["a"].address},
		"empty":     {},
	}
	for name, b := range backends {
		services[name] = []string{b.address}
	}
	for name, addresses := range services {
		if _, err := api.PutEndpoints(ctx, name, assignment(name, addresses)); err != nil {
			return fmt.Errorf("put endpoints %s: %w", name, err)
		}
	}
	return nil
}

type object = map[string]any

func assignment(name string, addresses []string) json.RawMessage {
	endpoints := []object{}
	for _, address := range addresses {
		host, port, _ := net.SplitHostPort(address)
		socket := object{"address": host, "port_value": must(strconv.Atoi(port))}
		endpoints = append(endpoints, object{"endpoint": object{"address": object{"socket_address": socket}}})
	}
	return must(json.Marshal(object{"cluster_name": name, "endpoints": []object{{"lb_endpoints": endpoints}}}))
}

// must is for operations that fail only if the test itself is wrong.
func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
