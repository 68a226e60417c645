package auth

import (
	"context"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"sigs.k8s.io/yaml"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/cmd/internal/inputfile"
)

func certsRevoke(env *cli.Env) *cobra.Command {
	var message, proxy string
	var force bool
	cmd := &cobra.Command{
		Use:   "revoke {--proxy PROXY | FILE | FINGERPRINT}",
		Short: "Revoke a proxy's mTLS certificate",
		Long: `Close all connections that use a certificate, and reject new ones. With --proxy, revoke the
certificate of the proxy's current or most recent connection. If the proxy has since been issued a
newer certificate, revoke that one too, by its SHA-256 fingerprint or its file (PEM, or the
certificate.yaml written by ecpctl bootstrap --out).

Revoking a certificate that a whole fleet shares disconnects the whole fleet. With --proxy,
revoking a shared certificate requires --force.

Revoking the certificate with which an agent's proxy is connected, or last connected, also removes
the agent, which would otherwise obtain a new one. See "ecpctl agents remove".`,
		Example: `  ecpctl certificates revoke --proxy edge-7 -m "stolen"
  ecpctl certificates revoke edge-7/certificate.yaml -m "stolen"`,
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: cli.CompleteFiles,
	}
	flags := cmd.Flags()
	flags.StringVarP(&message, "message", "m", "", "reason for the revocation")
	flags.StringVar(&proxy, "proxy", "", "revoke the certificate of this `PROXY`")
	flags.BoolVar(&force, "force", false, "with --proxy, revoke the certificate even if other proxies use it")
	cmd.RunE = env.WithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
		if (proxy == "") == (len(args) == 0) {
			return cli.Misuse("specify either --proxy or a certificate (as a file or a SHA-256 fingerprint)")
		}
		if proxy != "" {
			return revokeProxy(cmd.Context(), env, c, proxy, message, force)
		}
		fingerprint, notAfter, err := certificate(args[0])
		if err != nil {
			return err
		}
		w, err := c.RevokeCertificate(cmd.Context(), fingerprint, wire.RevocationPut{NotAfter: notAfter, Message: message})
		return env.ShowResult(w, err, func(t *cli.Table) { t.Line("certificate %s is revoked", w.Name) })
	})
	return cmd
}

// revokeProxy revokes the certificates with which a proxy is connected, or was last.
func revokeProxy(ctx context.Context, env *cli.Env, c *client.Client, proxy, message string, force bool) error {
	p, err := c.GetProxy(ctx, proxy)
	if err != nil {
		return err
	}
	found := fingerprints(p)
	if len(p.Streams) == 0 {
		if found, err = lastFingerprints(ctx, c, p); err != nil {
			return err
		}
	}
	if len(found) == 0 {
		state := "is connected without a certificate"
		if len(p.Streams) == 0 {
			state = "is not connected, and its last certificate is not in the history"
		}
		return fmt.Errorf("proxy %s %s; nothing was revoked\n"+
			"instead of --proxy, specify the certificate file (certificate.yaml if written by \"ecpctl bootstrap --out\") or its SHA-256 fingerprint", proxy, state)
	}
	if !force {
		if err := notShared(ctx, c, proxy, found); err != nil {
			return err
		}
	}
	revoked := []wire.AccessWritten{}
	for _, fingerprint := range found {
		w, err := c.RevokeCertificate(ctx, fingerprint, wire.RevocationPut{Message: message})
		if err != nil {
			return err
		}
		revoked = append(revoked, *w)
	}
	return env.Show(cli.AsList(revoked), func(t *cli.Table) {
		for _, w := range revoked {
			t.Line("certificate %s of proxy %s is revoked", w.Name, cli.Clean(proxy))
		}
	})
}

// fingerprints returns the certificates with which a proxy is connected.
func fingerprints(p *wire.Proxy) []string {
	var found []string
	for _, s := range p.Streams {
		if s.Certificate != "" {
			found = append(found, s.Certificate)
		}
	}
	slices.Sort(found)
	return slices.Compact(found)
}

// lastFingerprints returns the certificates with which a disconnected proxy was connected last, from the history. The
// end of its last stream is also the last change of its row.
func lastFingerprints(ctx context.Context, c *client.Client, p *wire.Proxy) ([]string, error) {
	q := client.HistoryQuery{
		Fleet: p.Fleet, Kind: "proxy_disconnected", Since: p.ChangedAt.Add(-time.Second), Until: p.ChangedAt.Add(time.Second), Limit: wire.MaxLimit,
	}
	var found []string
	for {
		page, err := c.History(ctx, q)
		if err != nil {
			return nil, err
		}
		for _, e := range page.Items {
			var ended struct {
				Proxy  string `json:"proxy"`
				Stream struct {
					Certificate string `json:"certificate"`
				} `json:"stream"`
			}
			if err := json.Unmarshal(e.Data, &ended); err != nil {
				return nil, fmt.Errorf("event %d: %w", e.Seq, err)
			}
			if ended.Proxy == p.ID && ended.Stream.Certificate != "" {
				found = append(found, ended.Stream.Certificate)
			}
		}
		if q.Cursor = page.Next; q.Cursor == "" {
			slices.Sort(found)
			return slices.Compact(found), nil
		}
	}
}

// notShared returns an error if other proxies are connected with one of the certificates.
func notShared(ctx context.Context, c *client.Client, proxy string, found []string) error {
	var others []string
	for p, err := range c.Proxies(ctx, client.ProxyQuery{Status: wire.StatusConnected}) {
		if err != nil {
			return err
		}
		if p.ID != proxy && slices.ContainsFunc(fingerprints(&p), func(f string) bool { return slices.Contains(found, f) }) {
			others = append(others, p.ID)
		}
	}
	if len(others) == 0 {
		return nil
	}
	return fmt.Errorf("nothing was revoked: %s (including %s) would also be disconnected, because the certificate of %s is shared\n"+
		"if this is intended, run the command again with --force", cli.Plural(len(others), "proxy"), others[0], proxy)
}

// certificate returns the fingerprint of a certificate in a file, and when it expires, or the argument itself.
func certificate(arg string) (fingerprint string, notAfter *time.Time, err error) {
	raw, err := inputfile.Read(arg)
	if err != nil {
		plain := strings.ToLower(strings.ReplaceAll(arg, ":", ""))
		if sum, bad := hex.DecodeString(plain); bad == nil && len(sum) == sha256.Size {
			return plain, nil, nil
		}
		if info, statErr := os.Stat(arg); statErr == nil && !info.IsDir() {
			return "", nil, cli.Misuse("%w", err)
		}
		return "", nil, cli.Misuse("%q is neither a file nor a SHA-256 fingerprint; to specify a proxy ID, use --proxy", arg)
	}
	block, _ := pem.Decode(raw)
	if block == nil {
		block, _ = pem.Decode(inSecret(raw))
	}
	if block == nil {
		return "", nil, cli.Misuse("%s contains no certificate", arg)
	}
	cert, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return "", nil, cli.Misuse("%s: %w", arg, err)
	}
	sum := sha256.Sum256(cert.Raw)
	return hex.EncodeToString(sum[:]), &cert.NotAfter, nil
}

// inSecret returns the certificate in a file that Envoy reads as a secret, as bootstrap --out writes it; nil without one.
func inSecret(raw []byte) []byte {
	var file struct {
		Resources []struct {
			Certificate struct {
				Chain struct {
					Text string `json:"inline_string"`
				} `json:"certificate_chain"`
			} `json:"tls_certificate"`
		} `json:"resources"`
	}
	if err := yaml.Unmarshal(raw, &file); err != nil || len(file.Resources) == 0 {
		return nil
	}
	return []byte(file.Resources[0].Certificate.Chain.Text)
}
