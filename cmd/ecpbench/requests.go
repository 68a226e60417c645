package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/org/envoy-control-plane/cmd/ecpbench/internal/threenodes"
	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/local"
)

const (
	nginxName, caddyName = "nginx", "caddy"
	// requestStreams is the number of concurrent requests on the client's connection.
	requestStreams = 32
	responseBytes  = 1 << 10
)

// neighborOptions are those of the second site. An earlier version gets the ones that it has.
const neighborOptions = `--basic-auth-user=ann --hide-credentials --allow=127.0.0.0/8 --auth-url=http://BACKEND/auth --rate-limit=100/s
	--health-check=/ --sticky --sticky-target --compress --max-body=10MB --path=/api=BACKEND --public=/hooks`

type requestsOptions struct {
	clusterOptions

	proxies  []string
	requests int
	neighbor bool
}

func (a *app) requestsCommand() *cobra.Command {
	o := &requestsOptions{}
	cmd := &cobra.Command{
		Use:   "requests",
		Short: "Measure a proxy's CPU per request",
		Long: `requests sends HTTP/2 requests without TLS through a proxy with one worker, to an HTTP/1.1 backend
that responds with 1 KiB. It compares an Envoy that "ecpctl expose" has configured, and that sends its
metrics, with nginx, Caddy and Traefik. These keep their backend connections open and write no access
log. Ratios are relative to nginx, or to --release. All traffic stays on 127.0.0.1.

It needs a checkout, from which it installs the other proxies; installing nginx needs root.`,
		Example: `  ecpbench requests
  ecpbench requests --servers ecp --release ../old/bin --rounds 9`,
		Args: cobra.NoArgs,
	}
	all := []string{nginxName, caddyName, traefikName, threenodes.ECP}
	f := cmd.Flags()
	o.addCluster(f, 5)
	f.StringSliceVar(&o.proxies, "servers", all, "proxies to measure")
	f.StringVar(&o.release, "release", "", "`DIR` with the binaries of another version, which is measured too")
	f.IntVar(&o.requests, "requests", 50_000, "number of requests per round")
	f.BoolVar(&o.neighbor, "neighbor", false, "give Envoy a second, idle site on the same port, with logins, limits and the other options")
	o.servers, o.clients, o.lasting = []string{threenodes.ECP}, 1, time.Second
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if o.requests < requestStreams {
			return misuse("--requests is %d; it must be at least %d", o.requests, requestStreams)
		}
		if err := checkNames(o.proxies, all); err != nil {
			return err
		}
		if err := o.check(); err != nil {
			return err
		}
		if o.release != "" {
			o.proxies = slices.Insert(o.proxies, 0, release)
		}
		return a.measureClusters(cmd.Context(), "requests", &o.clusterOptions, ClusterSetup{}, o.measure)
	}
	return cmd
}

func (o *requestsOptions) measure(ctx context.Context, r *clusterRun) error {
	if o.neighbor { // its password is a secret
		file, key := filepath.Join(r.dir, "secrets.key"), []byte(rand.Text() + rand.Text())[:32]
		if err := os.WriteFile(file, base64.StdEncoding.AppendEncode(nil, key), 0o600); err != nil {
			return err
		}
		r.ecpArgs = append(r.ecpArgs, "--secrets-key-file", file)
	}
	body := bytes.Repeat([]byte{'x'}, responseBytes)
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(body) }))
	defer backend.Close()
	samples, err := runRounds(r.app, r.rounds, o.proxies, func(name string) (float64, error) {
		ports, err := launch.FreePorts(1)
		if err != nil {
			return 0, err
		}
		s := proxiedSite{port: ports[0], backend: backend.Listener.Addr().String(), requests: o.requests, neighbor: o.neighbor}
		if s.dir, err = os.MkdirTemp(r.dir, name+"-"); err != nil {
			return 0, err
		}
		if name != release && name != threenodes.ECP {
			return s.throughOther(ctx, name)
		}
		bin, err := r.program(name)
		if err != nil {
			return 0, err
		}
		return withCluster(ctx, r, name, false, func(ctx context.Context, c *threenodes.Cluster) (float64, error) {
			return s.throughEnvoy(ctx, c, filepath.Join(filepath.Dir(bin), "ecpctl"))
		})
	}, func(us float64) string { return short(us) + " us per request" })
	if err != nil {
		return err
	}
	for _, name := range o.proxies {
		cost := median("CPU per request", "us", samples[name], func(us float64) float64 { return us })
		r.result.Servers = append(r.result.Servers, outcome{Server: name, Figures: []figure{cost}})
	}
	r.result.compare(nginxName)
	return nil
}

// proxiedSite is one site, which one proxy serves in one round.
type proxiedSite struct {
	dir, backend   string
	port, requests int
	neighbor       bool
}

// expose creates the site and its neighbor.
func (s proxiedSite) expose(ctx context.Context, c *threenodes.Cluster, ecpctl string) error {
	run := func(args ...string) (string, error) {
		common := []string{"--no-tls", "--http-port", strconv.Itoa(s.port), "--bind", "127.0.0.1", "--fleet", fleetName(0), "--server", c.URL(0)}
		out, err := exec.CommandContext(ctx, ecpctl, append(args, common...)...).CombinedOutput() //nolint:gosec // the user's own program
		if err != nil {
			return "", fmt.Errorf("ecpctl expose: %w: %s", err, out)
		}
		return string(out), nil
	}
	if _, err := run("expose", siteName(0), s.backend); err != nil || !s.neighbor {
		return err
	}
	help, err := run("expose", "--help")
	if err != nil {
		return err
	}
	args := []string{"expose", siteName(1), s.backend}
	for option := range strings.FieldsSeq(neighborOptions) {
		if flag, _, _ := strings.Cut(option, "="); strings.Contains(help, flag+" ") {
			args = append(args, strings.ReplaceAll(option, "BACKEND", s.backend))
		}
	}
	_, err = run(args...)
	return err
}

func (s proxiedSite) throughEnvoy(ctx context.Context, c *threenodes.Cluster, ecpctl string) (float64, error) {
	if err := s.expose(ctx, c, ecpctl); err != nil {
		return 0, err
	}
	config, err := bootstrap.Envoy(bootstrap.Options{
		Proxy: "bench", Fleet: fleetName(0), XDS: []string{c.XDS(0)}, MetricsInterval: 10 * time.Second,
	})
	if err != nil {
		return 0, err
	}
	envoy, err := launch.StartEnvoy(ctx, launch.EnvoyOptions{Bootstrap: config, Dir: s.dir})
	if err != nil {
		return 0, err
	}
	defer envoy.Kill()
	return s.load(ctx, envoy.Pid())
}

// otherProxies has the arguments and the configuration of each proxy. The configuration is a format
// for the port, the backend and the hostname.
var otherProxies = map[string]struct{ args, file, config string }{
	nginxName: {"-p . -e stderr -c nginx.conf", "nginx.conf", `daemon off; master_process off; pid nginx.pid; events {}
http {
	access_log off; keepalive_requests 100000000;
	client_body_temp_path .; proxy_temp_path .; fastcgi_temp_path .; uwsgi_temp_path .; scgi_temp_path .;
	upstream site { server %[2]s; keepalive 64; keepalive_requests 100000000; }
	server {
		listen 127.0.0.1:%[1]d http2; server_name %[3]s;
		location / { proxy_pass http://site; proxy_http_version 1.1; proxy_set_header Connection ""; }
	}
}`},
	caddyName: {"run", "Caddyfile", `{
	admin off
	servers {
		protocols h1 h2c
	}
}
http://%[3]s:%[1]d {
	bind 127.0.0.1
	reverse_proxy %[2]s
}`},
	traefikName: {"--configfile traefik.yaml", "traefik.yaml", `global: {checkNewVersion: false, sendAnonymousUsage: false}
entryPoints: {http: {address: "127.0.0.1:%[1]d"}}
providers: {file: {filename: traefik.yaml}}
http:
  routers: {site: {rule: Host("%[3]s"), service: site}}
  services: {site: {loadBalancer: {servers: [{url: "http://%[2]s"}]}}}`},
}

func (s proxiedSite) throughOther(ctx context.Context, name string) (float64, error) {
	path, err := installProxy(ctx, name)
	if err != nil {
		return 0, err
	}
	p := otherProxies[name]
	if err := os.WriteFile(filepath.Join(s.dir, p.file), fmt.Appendf(nil, p.config, s.port, s.backend, siteName(0)), 0o600); err != nil {
		return 0, err
	}
	proxy, err := local.StartProgram(ctx, local.ProgramOptions{
		Path: path, Args: strings.Fields(p.args), Dir: s.dir,
		Env: []string{"GOMAXPROCS=1", "XDG_CONFIG_HOME=" + s.dir, "XDG_DATA_HOME=" + s.dir},
	})
	if err != nil {
		return 0, err
	}
	defer proxy.Kill()
	return s.load(ctx, proxy.Pid())
}

func installProxy(ctx context.Context, name string) (string, error) {
	if name == nginxName {
		return local.FindDebian(ctx, name, name)
	}
	paths, err := local.Make(ctx, name)
	if err != nil {
		return "", err
	}
	return paths[0], nil
}

// load waits until the site is served, and returns the CPU that a process uses per request, in
// microseconds.
func (s proxiedSite) load(ctx context.Context, pid int) (float64, error) {
	transport := &http.Transport{Protocols: &http.Protocols{}, MaxConnsPerHost: 1, DisableCompression: true}
	transport.Protocols.SetUnencryptedHTTP2(true)
	defer transport.CloseIdleConnections()
	starting, cancel := context.WithTimeout(ctx, threenodes.RequestTimeout)
	defer cancel()
	for err := s.get(starting, transport); err != nil; err = s.get(starting, transport) {
		if stopped := pause(starting, 10*probePause); stopped != nil {
			return 0, fmt.Errorf("wait for the site: %w", errors.Join(stopped, err))
		}
	}
	before, err := readCPU(pid)
	if err != nil {
		return 0, err
	}
	each := s.requests / requestStreams
	streams, ctx := errgroup.WithContext(ctx)
	for range requestStreams {
		streams.Go(func() error {
			for range each {
				if err := s.get(ctx, transport); err != nil {
					return err
				}
			}
			return nil
		})
	}
	if err := streams.Wait(); err != nil {
		return 0, err
	}
	after, err := readCPU(pid)
	return micros(after.since(before).total()) / float64(each*requestStreams), err
}

func (s proxiedSite) get(ctx context.Context, transport *http.Transport) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+launch.Loopback(s.port), http.NoBody)
	if err != nil {
		return err
	}
	request.Host = siteName(0)
	response, err := transport.RoundTrip(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	n, err := io.Copy(io.Discard, response.Body)
	if err == nil && (response.StatusCode != http.StatusOK || n != responseBytes) {
		err = fmt.Errorf("status %s with %d bytes", response.Status, n)
	}
	return err
}
