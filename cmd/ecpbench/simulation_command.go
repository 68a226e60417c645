package main

import (
	"cmp"
	"crypto/x509"
	"fmt"
	"net"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
)

// defaultServer is the first node of "make run", as in ecpctl.
const defaultServer = "http://127.0.0.1:8080"

// simulationOptions are the flags of the proxies command.
type simulationOptions struct {
	proxies, rejecting, silent int

	servers                      []string
	tenant, token, tokenFile, ca string
	xds                          []string // empty: the addresses that the nodes advertise
	pkiDir                       string   // empty: xDS without TLS

	cleanUp string // delete this fleet of an earlier run, and connect nothing
}

func (a *app) proxiesCommand() *cobra.Command {
	o := &simulationOptions{}
	cmd := &cobra.Command{
		Use:   "proxies",
		Short: "Connect simulated proxies to a running cluster until Ctrl-C",
		Long: `proxies connects simulated proxies, with three zones and two builds, to the nodes of a running
cluster. It needs no flags for the cluster of "make run". The proxies acknowledge clusters and
listeners, and reconnect as Envoy does. They serve no traffic, send no metrics, and do not
subscribe to routes, endpoints or secrets.

Each run creates a fleet with a random name. On exit, it deletes that fleet and the records of
its proxies. The events remain in the history and in the reports. With --rejecting, the fleet
sends each change to all proxies at once, and does not roll it back.

The connection flags and their variables work as in ecpctl, but contexts are not read. With
--pki-dir, each proxy gets its own certificate, and does not verify the node's certificate.`,
		Example: `  ecpbench proxies
  ecpbench proxies --proxies 10000 --rejecting 30 --silent 12
  ecpbench proxies --server https://cp.staging:8080 --token-file token --ca ca.crt --pki-dir pki`,
		Args: cobra.NoArgs,
	}
	o.addFlags(cmd.Flags())
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		a.started = true
		if cmd.Flags().Changed("clean-up") && o.cleanUp == "" {
			return misuse("--clean-up needs the name of a fleet")
		}
		if err := o.check(); err != nil {
			return err
		}
		api, err := o.clientOptions()
		if err != nil {
			return err
		}
		s := &simulation{app: a, options: o, apiOptions: api, connectionFlags: connectionFlags(cmd.Flags())}
		return s.run(cmd.Context())
	}
	return cmd
}

func (o *simulationOptions) addFlags(f *pflag.FlagSet) {
	f.IntVar(&o.proxies, "proxies", 2000, "number of proxies, each with one connection")
	f.IntVar(&o.rejecting, "rejecting", 0, "number of proxies that reject new and changed resources; they share an older build")
	f.IntVar(&o.silent, "silent", 0, "number of proxies that never acknowledge a change")
	f.StringSliceVar(&o.servers, "server", nil, "REST addresses of nodes, as `URL[,URL...]`; "+
		"HOST:PORT means HTTPS, except on loopback (ECP_SERVER; default "+defaultServer+")")
	f.StringVar(&o.tenant, "tenant", "", "tenant of the fleet (ECP_TENANT; default \""+client.DefaultTenant+"\")")
	f.StringVar(&o.token, "token", "", "bearer token (ECP_TOKEN)")
	f.StringVar(&o.tokenFile, "token-file", "", "`FILE` with the bearer token (ECP_TOKEN_FILE)")
	f.StringVar(&o.ca, "ca", "", "`FILE` with the CA certificates that verify the REST API (ECP_CA; default: the system trust store)")
	f.StringSliceVar(&o.xds, "xds", nil, "xDS addresses, as `HOST:PORT[,...]` (default: those that the nodes advertise)")
	f.StringVar(&o.pkiDir, "pki-dir", "", "`DIR` with the cluster's proxies.crt and proxies.key, for mTLS (default: plaintext xDS)")
	f.StringVar(&o.cleanUp, "clean-up", "", "only delete the `FLEET` and the proxy records that an earlier run has left")
}

func (o *simulationOptions) check() error {
	switch {
	case o.cleanUp != "":
		return nil
	case o.proxies < 1:
		return misuse("--proxies is %d; it must be at least 1", o.proxies)
	case o.rejecting < 0 || o.silent < 0:
		return misuse("--rejecting and --silent must not be negative")
	case o.rejecting > o.proxies-o.silent:
		return misuse("--rejecting and --silent together must not exceed --proxies, which is %d", o.proxies)
	}
	for _, address := range o.xds {
		if _, _, err := net.SplitHostPort(address); err != nil {
			return misuse("--xds contains %q; it must be HOST:PORT", address)
		}
	}
	limit, err := openFileLimit()
	if err != nil {
		return err
	}
	if needed := uint64(o.proxies) + spareFiles; needed > limit {
		return misuse(`%d proxies need %d open files, but a process may open only %d files; `+
			`lower --proxies, or raise the limit with "ulimit -n %[2]d"`, o.proxies, needed, limit)
	}
	return nil
}

// strategy returns the fleet's rollout strategy, or nil for the default. The default would roll back
// after the first rejection, so nobody would see the rejecting proxies.
func (o *simulationOptions) strategy() *wire.Strategy {
	if o.rejecting == 0 {
		return nil
	}
	return &wire.Strategy{Steps: []wire.StrategyStep{{Percent: 100}}, OnFailure: wire.OnFailureHold}
}

// clientOptions combines the connection flags with the environment. Flags take precedence.
func (o *simulationOptions) clientOptions() (client.Options, error) {
	api := client.Options{
		Servers: o.servers, Tenant: cmp.Or(o.tenant, os.Getenv("ECP_TENANT")), UserAgent: "ecpbench",
		// The decisions about what to create and delete must not rest on stale reads.
		Strong: true,
	}
	if len(api.Servers) == 0 {
		api.Servers = strings.Split(cmp.Or(os.Getenv("ECP_SERVER"), defaultServer), ",")
	}
	var err error
	if api.Token, err = o.readToken(); err != nil {
		return api, err
	}
	if file := cmp.Or(o.ca, os.Getenv("ECP_CA")); file != "" {
		api.Authorities, err = readCAs(file)
	}
	return api, err
}

func (o *simulationOptions) readToken() (string, error) {
	token := o.token
	file := o.tokenFile
	if token == "" && file == "" {
		token = os.Getenv("ECP_TOKEN")
		file = os.Getenv("ECP_TOKEN_FILE")
	}
	if file == "" {
		return token, nil
	}
	if token != "" {
		return "", misuse("specify either a token or a token file, not both")
	}
	raw, err := os.ReadFile(file)
	if err != nil {
		return "", fmt.Errorf("read the token: %w", err)
	}
	return strings.TrimSpace(string(raw)), nil
}

func readCAs(file string) (*x509.CertPool, error) {
	raw, err := os.ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("read the CA certificates: %w", err)
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(raw) {
		return nil, fmt.Errorf("%s contains no PEM certificate", file)
	}
	return pool, nil
}

// connectionFlags returns the given flags that a suggested command needs to reach the same cluster,
// each after a space. The token itself is never printed.
func connectionFlags(f *pflag.FlagSet) string {
	var text strings.Builder
	for _, name := range []string{"server", "tenant", "token", "token-file", "ca"} {
		flag := f.Lookup(name)
		if !flag.Changed {
			continue
		}
		value := flag.Value.String()
		if list, ok := flag.Value.(pflag.SliceValue); ok {
			value = strings.Join(list.GetSlice(), ",")
		}
		if name == "token" {
			value = "TOKEN"
		}
		fmt.Fprintf(&text, " --%s %s", name, wire.ShellWord(value))
	}
	return text.String()
}
