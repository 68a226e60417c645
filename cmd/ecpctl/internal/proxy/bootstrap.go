package proxy

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"sigs.k8s.io/yaml"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/cmd/internal/inputfile"
	"github.com/org/envoy-control-plane/cmd/internal/manifest"
	"github.com/org/envoy-control-plane/cmd/internal/printable"
	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
	"github.com/org/envoy-control-plane/internal/pki"
)

const bootstrapHelp = `Print the bootstrap configuration that connects an Envoy to a fleet. Without --xds, it lists the xDS
addresses of all control plane nodes, so that the proxy can fail over between them. Only cluster
administrators can look up these addresses.

With --merge, settings from an existing bootstrap are kept, such as the admin port, stats, tracing
and the clusters that they refer to. Listeners and other clusters are dropped; use "ecpctl import"
to move them to the fleet.

Envoy sends metrics every 10 seconds, which automatic rollbacks need; --live-metrics=false turns that
off. A merged bootstrap keeps its own sinks and flush interval, but its stats_matcher is changed if it
hides the statistics of routes. A renewal keeps the bootstrap's settings for metrics.

With --out, the bootstrap and the proxy's mTLS certificate are written to a directory. The
certificate is issued by the certificate authority (CA) from "envoy-control-plane ca init", or read
from --cert and --key. To renew it, run the command again: a running Envoy picks up the new
certificate immediately, and your edits to bootstrap.yaml are preserved.

bootstrap.yaml contains absolute paths. To use the directory elsewhere, copy it and run:
cd DIRECTORY && envoy -c portable.yaml

With --grpc, the output is the GRPC_XDS_BOOTSTRAP file for a proxyless gRPC application. The
application joins the fleet like a proxy; its gRPC library must support xDS.`

// BootstrapCommand returns the command "ecpctl bootstrap".
func BootstrapCommand(env *cli.Env) *cobra.Command {
	var o bootstrap.Options
	var given []string
	var grpc, liveMetrics bool
	merge := ""
	issue := &issuing{}
	cmd := &cobra.Command{
		Use:   "bootstrap PROXY --fleet FLEET [--xds HOST:PORT,...]",
		Short: "Generate the bootstrap configuration for Envoy or a gRPC application",
		Long:  bootstrapHelp,
		Example: `  ecpctl bootstrap edge-1 --fleet edge > bootstrap.yaml && envoy -c bootstrap.yaml
  ecpctl bootstrap edge-1 --fleet edge --xds cp.example.com:18000 --zone eu-1a --label stage=canary
  ecpctl bootstrap edge-1 --fleet edge --merge envoy.yaml > bootstrap.yaml
  ecpctl bootstrap edge-1 --fleet edge --pki pki --out edge-1 && envoy -c edge-1/bootstrap.yaml
  ecpctl --tenant acme bootstrap mesh-1 --fleet mesh --sotw -o json
  ecpctl bootstrap shop-1 --fleet shop --grpc > grpc.json && export GRPC_XDS_BOOTSTRAP=grpc.json`,
		Args: cobra.ExactArgs(1),
	}
	flags := cmd.Flags()
	cli.AddFleetFlag(cmd, &o.Fleet, "fleet that the proxy joins")
	flags.StringSliceVar(&o.XDS, "xds", nil, "xDS addresses of the control plane nodes, as `HOST:PORT,...` (default: all nodes)")
	flags.StringVar(&o.Region, "region", "", "region of the proxy's locality")
	flags.StringVar(&o.Zone, "zone", "", "zone of the proxy's locality")
	flags.StringVar(&o.SubZone, "sub-zone", "", "sub-zone of the proxy's locality")
	flags.StringArrayVar(&given, "label", nil, "proxy label, as `NAME=VALUE`; repeatable")
	flags.StringVar(&o.Admin, "admin", "", "`HOST:PORT` of Envoy's admin interface (default: a free port on loopback)")
	flags.BoolVar(&o.SotW, "sotw", false, "use state-of-the-world xDS instead of delta xDS")
	flags.BoolVar(&o.Services, "services", false, "use one stream per discovery service instead of ADS")
	flags.DurationVar(&o.InitialFetchTimeout, "initial-fetch-timeout", 0,
		"how long Envoy waits for its initial configuration before starting without it; 0 waits indefinitely")
	flags.DurationVar(&o.MetricsInterval, "metrics-interval", 0,
		"send metrics this often, such as 10s, and store them for reports, which takes about 73 MB a day with 20 busy sites; 0 disables metrics")
	flags.BoolVar(&liveMetrics, "live-metrics", true,
		`send metrics for automatic rollbacks and "ecpctl top" without storing them; if given, even with --metrics-interval`)
	flags.BoolVar(&grpc, "grpc", false, "generate a JSON bootstrap for a gRPC application")
	flags.StringVar(&merge, "merge", "", "merge with the existing bootstrap in this `FILE`")
	AddEnvoyVersionFlag(flags, &o.EnvoyVersion)
	issue.register(flags)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := env.CheckOffline(); err != nil {
			return err
		}
		o.Proxy = args[0]
		if env.Tenant != client.DefaultTenant {
			o.Tenant = env.Tenant
		}
		var err error
		if o.Labels, err = cli.ParseLabels(given); err != nil {
			return err
		}
		if name := envoyOnlyFlag(cmd); grpc && name != "" {
			return cli.Misuse("specify either --grpc or --%s, not both: --%s applies only to Envoy", name, name)
		}
		if merge == "" && issue.out != "" && !grpc {
			if merge = existingBootstrap(issue.out); merge != "" && !flags.Changed("envoy-version") {
				o.EnvoyVersion = "" // A renewal may run unattended, for any supported version.
			}
		}
		isRenewal := merge != "" && !flags.Changed("merge")
		if merge != "" {
			if err := ownBootstrap(env, merge, &o, isRenewal); err != nil {
				return err
			}
		}
		if !flags.Changed("live-metrics") {
			// The default must not override a choice, such as that to store the metrics.
			hasChosen := flags.Changed("metrics-interval") || isRenewal || bootstrap.SendsMetrics(o.Own)
			liveMetrics = !hasChosen && !grpc
		}
		switch {
		case liveMetrics && flags.Changed("metrics-interval") && o.MetricsInterval == 0:
			return cli.Misuse("specify either --live-metrics or --metrics-interval 0, not both")
		case liveMetrics:
			EnableLiveMetrics(env, &o)
		case o.MetricsInterval > 0:
			noteUnstoredMetrics(env, o.Own)
		}
		return writeBootstrap(cmd.Context(), env, o, issue, grpc)
	}
	return cmd
}

// existingBootstrap returns the path of the bootstrap in a directory, or "" if there is none.
func existingBootstrap(dir string) string {
	path := filepath.Join(dir, "bootstrap.yaml")
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		return ""
	}
	return path
}

// envoyVersion is the value of --envoy-version.
type envoyVersion string

func (v *envoyVersion) String() string { return string(*v) }
func (*envoyVersion) Type() string     { return "string" }

func (v *envoyVersion) Set(text string) error {
	if *v = envoyVersion(strings.TrimPrefix(text, "v")); !envoyfile.ValidVersion(string(*v)) {
		return errors.New("must be a version such as 1.36")
	}
	return nil
}

// AddEnvoyVersionFlag adds --envoy-version to a command that writes a bootstrap.
func AddEnvoyVersionFlag(flags *pflag.FlagSet, version *string) {
	*version = bootstrap.ReloadsResolvConf
	flags.Var((*envoyVersion)(version), "envoy-version",
		"oldest Envoy `VERSION` that will use the bootstrap; an older one gets fewer DNS settings")
}

// envoyOnlyFlag returns the first given flag that does not apply to gRPC applications, or "".
func envoyOnlyFlag(cmd *cobra.Command) string {
	for _, name := range []string{"admin", "sotw", "services", "initial-fetch-timeout", "metrics-interval", "live-metrics", "merge", "envoy-version"} {
		if cmd.Flags().Changed(name) {
			return name
		}
	}
	return ""
}

// ownBootstrap reads an existing bootstrap into o, and prints what it translates. It fails if Envoy
// would reject a setting that stays, except in a renewal: that must not let a certificate expire.
func ownBootstrap(env *cli.Env, path string, o *bootstrap.Options, renewal bool) error {
	whole := func(d manifest.Document) ([]manifest.Document, error) { return []manifest.Document{d}, nil }
	docs, err := manifest.Reader{Stdin: env.In, Expand: whole}.ReadFile(path)
	if err != nil {
		return err
	}
	if len(docs) != 1 {
		return fmt.Errorf("%s: found %s, but a bootstrap must be a single document", path, cli.Plural(len(docs), "document"))
	}
	envoy := envoyfile.NewImporter(envoyfile.Options{Bootstrap: true})
	if err := envoy.Read(path, docs[0].Raw); err != nil {
		return fmt.Errorf("%s: %w", docs[0].Origin, err)
	}
	found, err := envoy.Finish()
	if err != nil {
		return fmt.Errorf("%s: %w", docs[0].Origin, err)
	}
	for _, remark := range found.Remarks {
		if strings.HasPrefix(remark, "translated: ") {
			env.Note("%s", cli.Clean(remark))
		}
	}
	o.Own, o.Sources = found.Bootstrap, found.Sources
	problems := bootstrapProblems(docs[0], found)
	if renewal {
		env.Advise(problems)
		return nil
	}
	return ListErrors("no bootstrap was written, because Envoy would reject it; fix the input and try again", problems)
}

func writeBootstrap(ctx context.Context, env *cli.Env, o bootstrap.Options, issue *issuing, grpc bool) error {
	if err := cli.RequireFleet(o.Fleet); err != nil {
		return err
	}
	if o.InitialFetchTimeout < 0 {
		return cli.Misuse("--initial-fetch-timeout must not be negative")
	}
	if o.MetricsInterval != 0 && (o.MetricsInterval < time.Second || o.MetricsInterval > 5*time.Minute) {
		return cli.Misuse("--metrics-interval must be between 1s and 5m, or 0 to disable metrics") // Envoy allows at most 5m
	}
	env.WarnAboutKeyPair(issue.cert, issue.key)
	if len(o.XDS) == 0 {
		found, err := XDSAddresses(ctx, env)
		if err != nil {
			return err
		}
		o.XDS, o.OwnAddresses = found, true
		noteUnknownFleet(ctx, env, o.Fleet) // with --xds, the command works offline
	}
	if grpc {
		return grpcBootstrap(env, o, issue)
	}
	if issue.out != "" {
		material, err := issue.material(o)
		if err != nil {
			return err
		}
		path, err := bootstrap.Write(issue.out, o, *material)
		if err != nil {
			return err
		}
		env.Say("envoy -c %s", cli.PathWord(path))
		env.Note("to use the directory elsewhere, copy it and run: cd DIRECTORY && envoy -c %s", bootstrap.Portable)
		return nil
	}
	text, err := bootstrap.Envoy(o)
	if err != nil {
		return cli.Misuse("%w", err)
	}
	if env.Output == "json" {
		var v any
		if err := yaml.Unmarshal(text, &v); err != nil {
			return err
		}
		return env.Show(v, nil)
	}
	return printBootstrapYAML(env, text)
}

// printBootstrapYAML encodes a bootstrap again only if it needs escapes, because that drops its comment.
func printBootstrapYAML(env *cli.Env, text []byte) error {
	if env.WantsASCII() && bytes.ContainsFunc(text, func(r rune) bool { return r > unicode.MaxASCII }) {
		asJSON, err := yaml.YAMLToJSON(text)
		if err != nil {
			return err
		}
		if text, err = env.YAML(json.RawMessage(asJSON)); err != nil {
			return err
		}
	}
	_, err := env.Out.Write(text)
	return err
}

// grpcBootstrap prints the bootstrap of a gRPC application, or writes it with the certificate.
func grpcBootstrap(env *cli.Env, o bootstrap.Options, issue *issuing) error {
	if issue.out == "" {
		text, err := bootstrap.GRPC(o, "")
		if err != nil {
			return cli.Misuse("%w", err)
		}
		if env.WantsASCII() {
			text = printable.ASCIIJSON(text)
		}
		_, err = env.Out.Write(text)
		return err
	}
	material, err := issue.material(o)
	if err != nil {
		return err
	}
	path, err := bootstrap.WriteGRPC(issue.out, o, *material)
	if err != nil {
		return err
	}
	env.Say("export GRPC_XDS_BOOTSTRAP=%s", cli.PathWord(path))
	env.Note("to use the directory elsewhere, copy it and run: cd DIRECTORY && export GRPC_XDS_BOOTSTRAP=%s", bootstrap.PortableGRPC)
	return nil
}

// proxyLife is how long the certificate of a proxy is valid, unless somebody wants something else.
const proxyLife = 30 * 24 * time.Hour

// issuing says where the certificate of a proxy comes from, and where it goes.
type issuing struct {
	out, pki, cert, key, nodes, trustDomain string
	validFor                                time.Duration
}

func (i *issuing) register(flags *pflag.FlagSet) {
	flags.StringVar(&i.out, "out", "", "write the bootstrap and the certificate to this `DIRECTORY`")
	flags.StringVar(&i.pki, "pki", ".dev/pki", "`DIRECTORY` of the CA that issues the certificate")
	i.validFor = proxyLife
	flags.Var((*cli.DurationFlag)(&i.validFor), "valid-for", "lifetime of the certificate, such as 90d")
	flags.StringVar(&i.cert, "cert", "", "`FILE` with the proxy's certificate; overrides --pki")
	flags.StringVar(&i.key, "key", "", "`FILE` with the private key for --cert")
	flags.StringVar(&i.nodes, "nodes-ca", "", "`FILE` with the CA certificate that verifies the control plane; used with --cert")
	flags.StringVar(&i.trustDomain, "trust-domain", pki.DefaultTrustDomain, "SPIFFE trust domain of the cluster; used with --cert")
}

// IssueCertificate issues a proxy's certificate from the CA in a directory, with the default lifetime.
func IssueCertificate(pkiDir string, o bootstrap.Options) (*bootstrap.Material, error) {
	return (&issuing{pki: pkiDir, validFor: proxyLife}).material(o)
}

// material issues the certificate, or reads it.
func (i *issuing) material(o bootstrap.Options) (*bootstrap.Material, error) {
	if i.cert == "" && i.key == "" {
		m, err := pki.ForProxy(i.pki, cmp.Or(o.Tenant, client.DefaultTenant), o.Fleet, o.Proxy, i.validFor)
		if err != nil {
			return nil, cli.Misuse("--pki: %w; no certificate was issued. Set --pki to the directory of the cluster's existing CAs "+
				"(the control plane rejects certificates from a new CA), or use --cert", err)
		}
		return m, nil
	}
	if i.cert == "" || i.key == "" || i.nodes == "" {
		return nil, cli.Misuse("--cert, --key and --nodes-ca must be used together")
	}
	m := &bootstrap.Material{TrustDomain: i.trustDomain}
	var err1, err2, err3 error
	m.Certificate, err1 = inputfile.Read(i.cert)
	m.Key, err2 = inputfile.Read(i.key)
	m.Authority, err3 = inputfile.Read(i.nodes)
	return m, errors.Join(err1, err2, err3)
}

func noteUnknownFleet(ctx context.Context, env *cli.Env, fleet string) {
	if c, err := env.Client(); err == nil { // the notice is optional
		defer c.Close()
		env.NoteUnknownFleet(ctx, c, fleet)
	}
}

// XDSAddresses asks the cluster for the xDS addresses of its nodes.
func XDSAddresses(ctx context.Context, env *cli.Env) ([]string, error) {
	c, err := env.Client()
	if err != nil {
		return nil, err
	}
	defer c.Close()
	cl, err := c.Cluster(ctx)
	if err != nil {
		return nil, err
	}
	var addresses []string
	for _, n := range cl.Nodes {
		if at := n.XDSAddress; at != "" {
			addresses = append(addresses, at)
		}
	}
	slices.Sort(addresses)
	if len(addresses) == 0 {
		return nil, errors.New("the cluster returned no xDS addresses (only cluster administrators can see them); specify them with --xds")
	}
	return slices.Compact(addresses), nil
}
