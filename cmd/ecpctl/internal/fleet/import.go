package fleet

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/change"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/proxy"
	"github.com/org/envoy-control-plane/cmd/internal/manifest"
	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
)

const importHelp = `Read an Envoy bootstrap, or the output of the admin endpoint /config_dump, and apply its listeners,
clusters, routes, endpoints and secrets to a fleet. The configuration may come from static files, a
Kubernetes ConfigMap or another control plane. Files that use the v2 API are converted to v3. Pass
all of an Envoy's configuration files together, or pass their directory.

The command reports everything that it converts or skips, such as bootstrap-only settings and
private keys, which /config_dump redacts. Endpoints and secrets are shared within the tenant, so
importing overwrites any with the same names. Afterwards, use "ecpctl get resources" to export the
configuration for version control.

After a conversion from v2, the gRPC servers that Envoy calls must implement the v3 API. The command
lists these servers, and warns about rate limits that fail open. An ext_authz filter that fails open
needs "transport_api_version: V3" in the input. Nothing is written if a setting has no v3
equivalent, if RE2 rejects a regular expression or, with --bootstrap, if the new bootstrap would be invalid.

With --bootstrap, the command also writes a bootstrap that connects the Envoy to the fleet and keeps
its admin port, stats, tracing and the clusters that they refer to. Stop the old Envoy before you
start the new one, or hot restart with --restart-epoch 1. To create a bootstrap for another Envoy,
run "ecpctl bootstrap edge-2 --fleet edge --merge envoy.yaml".

So that a change that breaks an HTTP route is rolled back automatically, routes get a stat_prefix and a
name unless they have them, listeners report failed requests, and the bootstrap sends metrics, which
are not stored. Its own sinks and flush interval stay, but its stats_matcher is changed if it hides the
statistics of routes. --live-metrics=false adds none of this.`

// ImportCommand returns the command "ecpctl import".
func ImportCommand(env *cli.Env) *cobra.Command {
	m := &moving{}
	f := &change.Flags{}
	cmd := &cobra.Command{
		Use:   "import FILE|DIR|- --fleet FLEET",
		Short: "Create a fleet from an existing Envoy configuration",
		Long:  importHelp,
		Example: `  ecpctl import envoy.yaml --fleet edge --bootstrap edge-1.yaml && envoy -c edge-1.yaml
  ecpctl import envoy.yaml --fleet edge --dry-run
  ecpctl import /etc/envoy --fleet edge
  curl -s 'http://127.0.0.1:9901/config_dump?include_eds' | ecpctl import - --fleet edge`,
		ValidArgsFunction: cli.CompleteFiles,
		Args: func(cmd *cobra.Command, args []string) error {
			for _, arg := range args {
				if _, err := time.ParseDuration(arg); err == nil {
					return cli.NoArguments(cmd, []string{arg}) // it belongs to --wait
				}
			}
			f.Files = append(f.Files, args...)
			return nil
		},
	}
	cmd.Flags().StringArrayVarP(&f.Files, "filename", "f", nil, "`FILE`, directory, or - for standard input; repeatable")
	cmd.Flags().BoolVar(&m.live, "live", false, "also import the endpoints and secrets that Envoy reads from files")
	cmd.Flags().BoolVar(&m.liveMetrics, "live-metrics", true, "set up the metrics and the request log for automatic rollbacks; nothing is stored in Postgres")
	cmd.Flags().StringVar(&m.out, "bootstrap", "", "also write the proxy's new bootstrap to this `FILE`")
	cmd.Flags().StringVar(&m.id, "id", "", "proxy `ID` for --bootstrap (default: the imported node.id, or else the bootstrap's file name)")
	cmd.Flags().StringVar(&m.pki, "pki", "", "`DIRECTORY` of the CA that issues an mTLS certificate for --bootstrap (default: connect without TLS)")
	cmd.Flags().StringSliceVar(&m.xds, "xds", nil, "xDS addresses of the control plane nodes for --bootstrap, as `HOST:PORT,...` (default: all nodes)")
	proxy.AddEnvoyVersionFlag(cmd.Flags(), &m.options.EnvoyVersion)
	cmd.Flags().BoolVar(&f.Strict, "strict", false, "treat warnings, such as a filter that fails open, as errors and write nothing")
	change.RunApply(env, cmd, f)
	cmd.Flag("fleet").Usage = "fleet to create or change"
	apply := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		c, err := env.Client()
		if err != nil {
			return err
		}
		defer c.Close()
		m.liveMetricsGiven = cmd.Flags().Changed("live-metrics")
		m.taken = func(name string, secret json.RawMessage) (bool, error) {
			return secretTaken(cmd.Context(), c, f.Fleet, name, secret)
		}
		f.Load = func() ([]manifest.Document, error) { return loadImport(cmd.Context(), env, c, f, m) }
		if err := apply(cmd, args); err != nil {
			return err
		}
		if m.out == "" || f.DryRun {
			return nil
		}
		if err := bootstrap.WriteFile(m.out, m.options, m.material); err != nil {
			return fmt.Errorf("the configuration was imported, but the bootstrap was not written: %w", err)
		}
		env.Say("envoy -c %s    # proxy %s", cli.PathWord(m.out), cli.Clean(m.options.Proxy))
		return nil
	}
	return cmd
}

// loadImport reads and checks the files, and returns their resources.
func loadImport(
	ctx context.Context, env *cli.Env, c *client.Client, f *change.Flags, m *moving,
) ([]manifest.Document, error) {
	reader := envoyReader(env)
	reader.DuplicateKey = func(err error) { forgive(env, err); m.warnings++ }
	files, err := reader.Read(f.Files)
	if err != nil {
		return nil, err
	}
	docs, err := importFrom(env, files, m)
	if err == nil {
		err = checkImport(ctx, env, c, f.Fleet, files, m)
	}
	if err == nil && !f.Force {
		err = checkFailsClosed(m.found)
	}
	if err == nil && m.out != "" {
		err = prepareBootstrap(ctx, env, f.Fleet, m)
	}
	f.Warned = m.warnings
	return docs, err
}

// moving is the state of an import.
type moving struct {
	out, id, pki string
	xds          []string
	live         bool
	liveMetrics  bool
	taken        func(name string, secret json.RawMessage) (bool, error)
	warnings     int // the number printed so far
	// liveMetricsGiven means that liveMetrics is not just the default.
	liveMetricsGiven bool
	// found is the content of the input.
	found *envoyfile.Imported
	// options and material describe the new bootstrap, which is written last.
	options  bootstrap.Options
	material *bootstrap.Material
}

// secretTaken reports whether another fleet than the given one needs a secret with a name, and would get another content.
func secretTaken(ctx context.Context, c *client.Client, fleet, name string, secret json.RawMessage) (bool, error) {
	if written, err := c.TrySecret(ctx, name, secret); err != nil || written.Unchanged {
		return false, nil // the import itself names a mistake
	}
	for f, err := range c.FleetsWithSecret(ctx, name) {
		if err != nil {
			return false, err
		}
		if f.Name != fleet {
			return true, nil
		}
	}
	return false, nil
}

// prepareBootstrap does everything for --bootstrap except writing it, so that an error occurs before
// the fleet has changed.
func prepareBootstrap(ctx context.Context, env *cli.Env, fleet string, m *moving) (err error) {
	if err := cli.RequireFleet(fleet); err != nil {
		return err
	}
	if m.found.Bootstrap == nil {
		return errors.New("--bootstrap: the input contains no Envoy bootstrap; generate a new one with \"ecpctl bootstrap\"")
	}
	if err := checkWritable(m.out); err != nil {
		return fmt.Errorf("nothing was imported: --bootstrap %s: %w", m.out, err)
	}
	node, _ := m.found.Bootstrap["node"].(map[string]any)
	known, _ := node["id"].(string)
	name := strings.TrimSuffix(filepath.Base(m.out), filepath.Ext(m.out))
	o := bootstrap.Options{Proxy: cmp.Or(m.id, known, name), Fleet: fleet, XDS: m.xds, Own: m.found.Bootstrap, Sources: m.found.Sources}
	o.EnvoyVersion = m.options.EnvoyVersion
	// The default must not override a choice to store the metrics.
	if m.liveMetrics && (m.liveMetricsGiven || !bootstrap.SendsMetrics(o.Own)) {
		m.warnings += proxy.EnableLiveMetrics(env, &o)
	}
	if before, _ := node["cluster"].(string); before != "" && before != fleet {
		env.Note("the new bootstrap changes node.cluster from %q to the fleet name, which may affect tracing and rate limiting", cli.Clean(before))
	}
	if env.Tenant != client.DefaultTenant {
		o.Tenant = env.Tenant
	}
	if len(o.XDS) == 0 {
		if o.XDS, err = proxy.XDSAddresses(ctx, env); err != nil {
			return err
		}
		o.OwnAddresses = true
	}
	if m.pki != "" {
		if m.material, err = proxy.IssueCertificate(m.pki, o); err != nil {
			return err
		}
	}
	text, err := bootstrap.Envoy(o)
	if err != nil {
		return cli.Misuse("%w", err)
	}
	if bytes.Contains(text, []byte("[redacted]")) || bytes.Contains(text, []byte("W3JlZGFjdGVkXQ==")) { // as text, as bytes
		env.Advise([]wire.FieldError{{Path: m.out, Detail: "some values in the bootstrap were redacted in the config dump: fill them in before you start Envoy"}})
	}
	m.options = o
	return nil
}

// forgive warns of what Envoy ignores.
func forgive(env *cli.Env, mistake error) {
	env.Note("warning: %s; using the last value", cli.Clean(mistake.Error()))
}

// importFrom returns the resources in the files of an Envoy, and prints what it leaves out.
func importFrom(env *cli.Env, files []manifest.Document, m *moving) ([]manifest.Document, error) {
	envoy := envoyfile.NewImporter(envoyfile.Options{Live: m.live, Bootstrap: m.out != "", SiteCheck: m.liveMetrics, Taken: m.taken})
	for _, f := range files {
		if err := envoy.Read(f.Origin.File(), f.Raw); err != nil {
			return nil, fmt.Errorf("%s: %w", f.Origin, err)
		}
	}
	found, err := envoy.Finish()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", files[0].Origin.File(), err)
	}
	m.found = found
	for _, remark := range found.Remarks {
		env.Note("%s", cli.Clean(remark))
		if strings.HasPrefix(remark, "warning: ") {
			m.warnings++
		}
	}
	if len(found.Resources) == 0 {
		return nil, fmt.Errorf("%s: found no resources to import", files[0].Origin)
	}
	docs := make([]manifest.Document, len(found.Resources))
	for i, r := range found.Resources {
		docs[i] = manifest.Imported(files[r.File], r)
	}
	return docs, nil
}

// envoyReader returns a reader that accepts the same files as Envoy, also inside ConfigMaps.
func envoyReader(env *cli.Env) manifest.Reader {
	return manifest.Reader{
		Stdin:        env.In,
		Expand:       func(d manifest.Document) ([]manifest.Document, error) { return envoyFiles(env, d) },
		DuplicateKey: func(err error) { forgive(env, err) },
	}
}

// envoyFiles returns the file of an Envoy, or those in an object of Kubernetes.
func envoyFiles(env *cli.Env, d manifest.Document) ([]manifest.Document, error) {
	if o := openObject(d.Raw); o.Version != "" && o.Kind != "" {
		return importObject(env, d, o)
	}
	return []manifest.Document{d}, nil
}

// object is one of Kubernetes.
type object struct {
	Version  string `json:"apiVersion"`
	Kind     string
	Metadata struct{ Name string }
	Data     map[string]string
	Items    []json.RawMessage
}

// openObject returns an object without a kind if raw is none of Kubernetes.
func openObject(raw json.RawMessage) (o object) {
	_ = json.Unmarshal(raw, &o) // other files have other fields
	return o
}

// importObject imports the files of Envoys in a ConfigMap, or in those of a list. It leaves out all other objects.
func importObject(env *cli.Env, d manifest.Document, o object) (docs []manifest.Document, err error) {
	var errs []error
	for _, key := range slices.Sorted(maps.Keys(o.Data)) {
		if o.Kind != "ConfigMap" || !strings.Contains(o.Data[key], "_resources") && !strings.Contains(o.Data[key], "type.googleapis.com/envoy.") {
			continue // it is not for an Envoy
		}
		found, err := envoyReader(env).Parse(d.Origin.File()+", "+key, []byte(o.Data[key]))
		docs, errs = append(docs, found...), append(errs, err)
	}
	for _, item := range o.Items {
		found, err := importObject(env, d, openObject(item))
		docs, errs = append(docs, found...), append(errs, err)
	}
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	switch {
	case len(docs) > 0 || o.Items != nil:
	case strings.HasPrefix(o.Version, "gateway.networking."):
		env.Note(`skipping %s %s: use "ecpctl apply -f" for Gateway API documents`, cli.Clean(o.Kind), cli.Clean(o.Metadata.Name))
	default:
		env.Note("skipping %s %s: it contains no Envoy configuration", cli.Clean(o.Kind), cli.Clean(o.Metadata.Name))
	}
	return docs, nil
}
