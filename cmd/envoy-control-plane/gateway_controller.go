package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/spf13/cobra"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/klog/v2"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"
	gatewayvalidation "sigs.k8s.io/gateway-api/apis/v1/util/validation"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/cmd/envoy-control-plane/internal/config"
	"github.com/org/envoy-control-plane/cmd/envoy-control-plane/internal/metrics"
	"github.com/org/envoy-control-plane/cmd/internal/inputfile"
	"github.com/org/envoy-control-plane/internal/build"
	"github.com/org/envoy-control-plane/internal/kubernetes/controller"
	"github.com/org/envoy-control-plane/internal/kubernetes/controller/envoyproxy"
	"github.com/org/envoy-control-plane/internal/pki"
)

// controllerFlags are the settings of gateway-controller.
type controllerFlags struct {
	server, tenant, tokenFile, ca, kubeconfig string
	name, serviceType, reach                  string
	lease, healthAddress, logLevel            string
	externalHosts, ingressGateways            []string

	proxies, proxyDefaults, pkiDir, trustDomain, xds string
}

func gatewayControllerCommand() *cobra.Command {
	var f controllerFlags
	cmd := &cobra.Command{
		Use:   "gateway-controller --server URL --tenant TENANT",
		Short: "Serve the Gateway API objects of a Kubernetes cluster",
		Long: `Serve the Gateway API objects of a Kubernetes cluster. Each Gateway whose class has
this controller's name becomes the fleet NAMESPACE.NAME, and gets a Service. With
--proxies, the controller also runs the Gateway's Envoys and renews their
certificate. Without it, existing ones keep running, but their certificate expires
within 30 days.

Give it a tenant of its own, and a token with the operator role there. Replicas
elect a leader. The Helm chart runs it if gatewayController.enabled is true; see
docs/kubernetes/quickstart.md.`,
		Example: `  envoy-control-plane gateway-controller --server https://ecp.example.com:8080 --tenant kubernetes --token-file token`,
		Args:    cobra.NoArgs,
		RunE:    func(cmd *cobra.Command, _ []string) error { return f.run(cmd.Context(), cmd.ErrOrStderr()) },
	}
	flags := cmd.Flags()
	flags.StringVar(&f.server, "server", "", "URLs of control plane nodes, separated by commas; "+
		"HOST:PORT means HTTPS, except on loopback (required)")
	flags.StringVar(&f.tenant, "tenant", "", "tenant for the fleets, endpoints and secrets; it must exist (required)")
	flags.StringVar(&f.tokenFile, "token-file", "", "file with the token for the REST API; it is read for each request")
	flags.StringVar(&f.ca, "ca", "", "file with the CA certificates that verify the nodes (default: the system's)")
	flags.StringVar(&f.kubeconfig, "kubeconfig", "", "kubeconfig file (default: as for kubectl, or the pod's service account)")
	flags.StringVar(&f.name, "controller-name", "ecp.internal/gateway", "controllerName of the GatewayClasses to serve")
	flags.StringVar(&f.serviceType, "service-type", "LoadBalancer",
		"type of each Gateway's Service: LoadBalancer, NodePort, ClusterIP, or none for proxies outside the cluster")
	flags.StringVar(&f.reach, "reach", "pods", "how proxies reach backends: pods, or nodes for node ports")
	flags.StringSliceVar(&f.externalHosts, "external-hosts", nil,
		"hosts allowed in ExternalName Services, Backends, auth-url, http:// URLs of policies and OTLP collectors: "+
			"DNS names, *.DOMAIN, CIDRs or * (default: none)")
	flags.StringSliceVar(&f.ingressGateways, "ingress-gateways", nil,
		"NAMESPACE/NAME of the Gateways that may serve Ingresses, and so receive their Secrets (default: none)")
	flags.StringVar(&f.proxies, "proxies", "none",
		"which Gateways get a Deployment of Envoy: none, annotated (with ecp.internal/proxies: managed) or all")
	flags.StringVar(&f.proxyDefaults, "proxy-defaults", "", "EnvoyProxy spec, as JSON, for all Gateways that get proxies")
	flags.StringVar(&f.pkiDir, "pki-dir", "",
		"directory with proxies.crt, proxies.key and nodes.crt, reread when they change (required with --proxies)")
	flags.StringVar(&f.trustDomain, "trust-domain", pki.DefaultTrustDomain, "SPIFFE trust domain of the nodes")
	flags.StringVar(&f.xds, "xds", "", "HOST:PORT at which the proxies reach the nodes (required with --proxies)")
	flags.StringVar(&f.lease, "lease", "envoy-gateway-controller", "[NAMESPACE/]NAME of the Lease for leader election")
	flags.StringVar(&f.healthAddress, "health-address", "", "HOST:PORT for /healthz, /readyz and /metrics (default: none)")
	flags.StringVar(&f.logLevel, "log-level", "info", "debug, info, warn or error")
	return cmd
}

func (f *controllerFlags) run(ctx context.Context, stderr io.Writer) error {
	var level slog.Level
	if level.UnmarshalText([]byte(f.logLevel)) != nil {
		return config.UsageError{Err: fmt.Errorf("--log-level must be debug, info, warn or error, not %q", f.logLevel)}
	}
	log, registry := slog.New(slog.NewJSONHandler(stderr, &slog.HandlerOptions{Level: level})), metrics.NewRegistry()
	defaults, warnings, err := envoyproxy.Parse([]byte(cmp.Or(f.proxyDefaults, "{}")), envoyproxy.Administrator)
	if err != nil {
		return config.UsageError{Err: fmt.Errorf("--proxy-defaults: %w", err)}
	}
	for _, warning := range warnings {
		log.Warn("a field of --proxy-defaults is ignored", "reason", warning)
	}
	cfg, err := f.config(ctx)
	if err != nil {
		return config.UsageError{Err: err}
	}
	defer cfg.API.Close()
	cfg.ProxyDefaults, cfg.Log, cfg.Registry = defaults, log, registry
	klog.SetSlogLogger(log)
	c, err := controller.New(cfg)
	if err != nil {
		return err
	}
	if f.healthAddress != "" {
		listener, err := net.Listen("tcp", f.healthAddress)
		if err != nil {
			return fmt.Errorf("--health-address: %w", err)
		}
		server := controllerHealthServer(c, registry, log)
		defer server.Close()
		go server.Serve(listener) //nolint:errcheck // failing probes report it
	}
	return c.Run(ctx)
}

func controllerHealthServer(c *controller.Controller, registry *prometheus.Registry, log *slog.Logger) *http.Server {
	server, mux := metrics.NewServer(registry, log), http.NewServeMux()
	mux.Handle("GET /metrics", server.Handler)
	mux.HandleFunc("GET /healthz", func(http.ResponseWriter, *http.Request) {})
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) {
		if err := c.Ready(); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		}
	})
	server.Handler = mux
	return server
}

var leasePattern = regexp.MustCompile(`^(?:([a-z0-9][-a-z0-9]*)/)?([a-z0-9][-a-z0-9.]*)$`)

// config checks the flags. It reads files, but connects to nothing.
func (f *controllerFlags) config(ctx context.Context) (c controller.Config, err error) {
	lease := leasePattern.FindStringSubmatch(f.lease)
	switch {
	case f.server == "" || f.tenant == "":
		return c, errors.New("--server and --tenant are required")
	case !gatewayvalidation.IsControllerNameValid(gatewayv1.GatewayController(f.name)):
		return c, fmt.Errorf("--controller-name must have the form DOMAIN/PATH, not %q", f.name)
	case !slices.Contains([]string{"LoadBalancer", "NodePort", "ClusterIP", "none"}, f.serviceType):
		return c, fmt.Errorf("--service-type must be LoadBalancer, NodePort, ClusterIP or none, not %q", f.serviceType)
	case f.reach != "pods" && f.reach != "nodes":
		return c, fmt.Errorf("--reach must be pods or nodes, not %q", f.reach)
	case lease == nil:
		return c, fmt.Errorf("--lease must be NAME or NAMESPACE/NAME in lowercase, not %q", f.lease)
	}
	c = controller.Config{Name: f.name, ReachNodes: f.reach == "nodes", LeaseNamespace: lease[1], LeaseName: lease[2]}
	if f.serviceType != "none" {
		c.ServiceType = corev1.ServiceType(f.serviceType)
	}
	if c.ExternalHosts, err = controller.ParseExternalHosts(f.externalHosts); err != nil {
		return c, fmt.Errorf("--external-hosts: %w", err)
	}
	for _, name := range f.ingressGateways {
		name = strings.TrimSpace(name)
		if parts := leasePattern.FindStringSubmatch(name); parts == nil || parts[1] == "" {
			return c, fmt.Errorf("--ingress-gateways must list NAMESPACE/NAME in lowercase, not %q", name)
		}
		if !slices.Contains(c.IngressGateways, name) {
			c.IngressGateways = append(c.IngressGateways, name)
		}
	}
	if c.Proxies, err = f.proxyConfig(); err != nil {
		return c, err
	}
	if c.API, err = f.client(ctx); err != nil {
		return c, err
	}
	rules := clientcmd.NewDefaultClientConfigLoadingRules()
	rules.ExplicitPath, rules.MigrationRules = f.kubeconfig, nil
	loader := clientcmd.NewNonInteractiveDeferredLoadingClientConfig(rules, &clientcmd.ConfigOverrides{})
	if c.Kubernetes, err = loader.ClientConfig(); clientcmd.IsEmptyConfig(err) {
		return c, errors.New("no Kubernetes cluster is configured; outside a pod, pass --kubeconfig")
	} else if err == nil && c.LeaseNamespace == "" {
		c.LeaseNamespace, _, err = loader.Namespace()
	}
	if err != nil {
		return c, fmt.Errorf("--kubeconfig: %w", err)
	}
	c.Kubernetes.UserAgent = controllerUserAgent()
	return c, nil
}

// proxyConfig returns nil for --proxies none, which ignores the flags that only pods need.
func (f *controllerFlags) proxyConfig() (*controller.Proxies, error) {
	switch {
	case f.proxies == "none":
		return nil, nil
	case f.proxies != "annotated" && f.proxies != "all":
		return nil, fmt.Errorf("--proxies must be none, annotated or all, not %q", f.proxies)
	case f.pkiDir == "" || f.xds == "":
		return nil, fmt.Errorf("--proxies %s requires --pki-dir and --xds", f.proxies)
	case f.serviceType == "none":
		return nil, fmt.Errorf("--proxies %s requires a --service-type other than none", f.proxies)
	}
	host, port, err := config.SplitHost(f.xds, 0)
	if err != nil {
		return nil, fmt.Errorf("--xds must be HOST:PORT, not %q", f.xds)
	}
	cas, err := pki.OpenDirectory(f.pkiDir, f.trustDomain)
	if err != nil {
		return nil, fmt.Errorf("--pki-dir: %w", err)
	}
	return &controller.Proxies{All: f.proxies == "all", CAs: cas, XDS: net.JoinHostPort(host, strconv.Itoa(port))}, nil
}

func controllerUserAgent() string { return "envoy-gateway-controller/" + build.Version() }

// client returns a client that rereads its token and CA files, which Kubernetes rotates in place.
func (f *controllerFlags) client(ctx context.Context) (*client.Client, error) {
	o := client.Options{Servers: strings.Split(f.server, ","), Tenant: f.tenant, UserAgent: controllerUserAgent()}
	if f.tokenFile != "" {
		o.TokenFunc = func(context.Context) (string, error) { return readSettingFile("token-file", f.tokenFile) }
		if _, err := o.TokenFunc(ctx); err != nil {
			return nil, err
		}
	}
	if f.ca != "" {
		if _, err := f.tlsConfig(); err != nil {
			return nil, err
		}
		o.Transport = &http.Transport{
			MaxIdleConnsPerHost: 32, IdleConnTimeout: time.Minute,
			DialTLSContext: func(ctx context.Context, network, address string) (net.Conn, error) {
				config, err := f.tlsConfig()
				if err != nil {
					return nil, err
				}
				dialer := tls.Dialer{NetDialer: &net.Dialer{Timeout: 5 * time.Second}, Config: config}
				return dialer.DialContext(ctx, network, address)
			},
		}
	}
	c, err := client.New(o)
	if err != nil {
		return nil, fmt.Errorf("--server: %w", err)
	}
	return c, nil
}

func (f *controllerFlags) tlsConfig() (*tls.Config, error) {
	bundle, err := readSettingFile("ca", f.ca)
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM([]byte(bundle)) {
		return nil, fmt.Errorf("--ca: %s contains no PEM certificate", f.ca)
	}
	return &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}, nil
}

// readSettingFile returns the text in the file that a flag names, without a BOM or surrounding space.
func readSettingFile(flag, path string) (string, error) {
	raw, err := inputfile.Read(path)
	if err != nil {
		return "", fmt.Errorf("--%s: %w", flag, err)
	}
	text := strings.TrimSpace(string(raw))
	if text == "" {
		return "", fmt.Errorf("--%s: %s is empty", flag, path)
	}
	return text, nil
}
