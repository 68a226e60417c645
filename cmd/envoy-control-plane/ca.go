package main

import (
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/cmd/envoy-control-plane/internal/config"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/spiffe"
	"github.com/org/envoy-control-plane/internal/pki"
)

func caCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "ca",
		Short: "Create certificate authorities and mTLS certificates for nodes and proxies",
		Long: `Create two small certificate authorities (CAs), one for nodes and one for proxies,
and issue mTLS certificates from them. This is intended for development and for
virtual machines. On Kubernetes, use the chart's generateKeys or cert-manager instead.`,
		Example: `  envoy-control-plane ca init --dir pki
  envoy-control-plane ca issue --dir pki --node cp-0 --host cp-0.example.com --out cp-0`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(caInitCommand(), caIssueCommand())
	return cmd
}

func caInitCommand() *cobra.Command {
	var dir, trustDomain string
	cmd := &cobra.Command{
		Use:   "init --dir DIR",
		Short: "Create the certificate authorities of a cluster",
		Long: `Create the node CA (nodes.crt, nodes.key) and the proxy CA (proxies.crt,
proxies.key). Existing CAs are left unchanged. Anyone with nodes.key can join the
cluster, so put it on the nodes only if they issue their own certificates
(serve --pki-dir).`,
		Example: `  envoy-control-plane ca init --dir pki`,
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if dir == "" {
				return config.UsageError{Err: errors.New("--dir is required")}
			}
			if err := pki.Init(dir, trustDomain); err != nil {
				return err
			}
			fmt.Fprintf(cmd.OutOrStdout(), "%s has the authorities of %s: nodes.crt for --peer-ca, proxies.crt for --xds-client-ca\n", dir, trustDomain)
			return nil
		},
	}
	cmd.Flags().StringVar(&dir, "dir", "", "directory of the CA certificates and keys")
	cmd.Flags().StringVar(&trustDomain, "trust-domain", pki.DefaultTrustDomain, "SPIFFE trust domain of the cluster; must match --trust-domain of its nodes")
	return cmd
}

func caIssueCommand() *cobra.Command {
	var (
		dir, out  string
		node      string
		proxy     spiffe.Name
		hosts     []string
		validFor  time.Duration
		authority string
	)
	cmd := &cobra.Command{
		Use:   "issue --dir DIR (--node ID | --tenant T --fleet F [--proxy P]) --out PREFIX",
		Short: "Issue a certificate for a node, a proxy, or all proxies of a fleet",
		Long: `Issue a certificate and write it to PREFIX.crt, with its private key in
PREFIX.key. Nodes and Envoys reload the files when they change.`,
		Example: `  envoy-control-plane ca issue --dir pki --node cp-0 --host cp-0.example.com --out cp-0
  envoy-control-plane ca issue --dir pki --tenant default --fleet edge --out edge`,
		Args: cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			who := proxy
			switch {
			case dir == "" || out == "":
				return config.UsageError{Err: errors.New("--dir and --out are required")}
			case node != "" && (proxy.Fleet != "" || proxy.Proxy != ""):
				return config.UsageError{Err: errors.New("--node cannot be combined with --fleet or --proxy")}
			case node != "":
				who, authority = spiffe.Name{Node: node}, pki.Nodes
			case proxy.Fleet == "" || proxy.Tenant == "":
				return config.UsageError{Err: errors.New("specify either --node, or both --tenant and --fleet")}
			default:
				authority = pki.Proxies
			}
			if validFor <= 0 {
				return config.UsageError{Err: errors.New("--valid-for must be positive")}
			}
			a, err := pki.Open(dir, authority)
			if err != nil {
				return err
			}
			// The alerts watch only the certificate, so it must not hide the expiry of its CA.
			if left := time.Until(a.Certificate().NotAfter); left > 0 {
				validFor = min(validFor, left)
			}
			pair, err := a.Issue(pki.Request{Who: who, Hosts: hosts, For: validFor})
			if err != nil {
				return err
			}
			return pair.Write(out)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&dir, "dir", "", "directory of the CA certificates and keys")
	flags.StringVar(&out, "out", "", "path prefix of the output files; .crt and .key are appended")
	flags.StringVar(&node, "node", "", "id of the node")
	flags.StringVar(&proxy.Tenant, "tenant", fsm.DefaultTenant, "tenant of the proxy")
	flags.StringVar(&proxy.Fleet, "fleet", "", "fleet of the proxy")
	flags.StringVar(&proxy.Proxy, "proxy", "", "id of the proxy (default: the certificate is for all proxies of the fleet)")
	flags.StringSliceVar(&hosts, "host", nil, "DNS names and IP addresses of the node; needed if the certificate is also used for --http-cert")
	flags.DurationVar(&validFor, "valid-for", 90*24*time.Hour, "how long the certificate is valid; at most until its CA expires")
	return cmd
}
