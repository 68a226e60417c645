package secret

import (
	"regexp"
	"strings"

	"github.com/spf13/pflag"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/cmd/internal/inputfile"
	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
)

// dnsFlags say how an issuer's names are proved in the DNS. Together they replace what the issuer had,
// unless it stays with Cloudflare.
type dnsFlags struct {
	updates               wire.DNSUpdates
	webhook               wire.DNSWebhook
	keyFile, passwordFile string
	tokenFile             string
	wait, resolver        string
	flags                 *pflag.FlagSet
}

func (f *dnsFlags) add(flags *pflag.FlagSet) {
	f.flags = flags
	flags.StringVar(&f.tokenFile, cloudflareFlag, "", "solve DNS-01 challenges through Cloudflare, with the API token in this `FILE`")
	flags.StringVar(&f.updates.Server, "dns-server", "", "solve DNS-01 challenges by sending RFC 2136 updates to this `HOST` (default port: 53)")
	flags.StringVar(&f.keyFile, "dns-key-file", "", "`FILE` with the TSIG key that signs the updates, in tsig-keygen format")
	flags.StringVar(&f.updates.Zone, "dns-zone", "", "DNS zone to update (default: the zone reported by the server or by Cloudflare)")
	flags.StringVar(&f.webhook.URL, "dns-webhook", "", "solve DNS-01 challenges with the webhook at this `URL` (compatible with lego's httpreq provider)")
	flags.StringVar(&f.webhook.User, "dns-user", "", "user name for the webhook")
	flags.StringVar(&f.passwordFile, "dns-password-file", "", "`FILE` with the password for --dns-user")
	flags.StringVar(&f.wait, "dns-wait", "", "`TIME` allowed for the challenge record to propagate to all of the zone's name servers, at most 3m (default: 1m)")
	flags.StringVar(&f.resolver, "dns-resolver", "", "`HOST` of the DNS server that resolves _acme-challenge CNAMEs (default: the control plane's resolver)")
}

// proof returns what the flags say, or the old one if there are none.
func (f *dnsFlags) proof(old *wire.DNSProof) (*wire.DNSProof, error) {
	out := &wire.DNSProof{Wait: f.wait, Resolver: f.resolver}
	server := f.updates.Server != ""
	webhook := f.webhook.URL != ""
	otherProvider := server || webhook
	token := f.flags.Changed(cloudflareFlag)
	cloudflare := token || usesCloudflare(old) && !otherProvider
	switch {
	case token && otherProvider:
		return nil, cli.Misuse("--%s cannot be used with --dns-server or --dns-webhook", cloudflareFlag)
	case server && webhook:
		return nil, cli.Misuse("specify either --dns-server or --dns-webhook, not both")
	case server != (f.keyFile != ""):
		return nil, cli.Misuse("--dns-server and --dns-key-file must be used together")
	case (f.webhook.User != "") != (f.passwordFile != ""):
		return nil, cli.Misuse("--dns-user and --dns-password-file must be used together")
	case f.updates.Zone != "" && !server && !cloudflare:
		return nil, cli.Misuse("--dns-zone requires --dns-server or --%s", cloudflareFlag)
	case f.webhook.User != "" && !webhook:
		return nil, cli.Misuse("--dns-user requires --dns-webhook")
	case cloudflare:
		return f.cloudflare(old)
	case server:
		text, err := inputfile.Read(f.keyFile)
		if err != nil {
			return nil, cli.Misuse("--dns-key-file: %w", err)
		}
		parts := tsigKey.FindSubmatch(text)
		if parts == nil {
			return nil, cli.Misuse(`--dns-key-file: %s contains no key in tsig-keygen format: key "NAME" { algorithm hmac-sha256; secret "..."; };`, f.keyFile)
		}
		f.updates.Key, f.updates.Algorithm, f.updates.Secret = string(parts[1]), string(parts[2]), string(parts[3])
		out.RFC2136 = &f.updates
	case webhook:
		if f.passwordFile != "" {
			text, err := inputfile.Read(f.passwordFile)
			if err == nil {
				err = envoyfile.CheckUTF8(text) // the JSON encoder would replace the other bytes
			}
			if err != nil {
				return nil, cli.Misuse("--dns-password-file: %w", err)
			}
			f.webhook.Password = strings.TrimRight(string(text), "\r\n")
		}
		out.Webhook = &f.webhook
	case f.wait != "" || f.resolver != "":
		return nil, cli.Misuse("--dns-wait and --dns-resolver require --dns-server, --dns-webhook or --%s", cloudflareFlag)
	default:
		return old, nil
	}
	return out, nil
}

// dnsProviderOf returns an issuer's cell in the column DNS.
func dnsProviderOf(proof *wire.DNSProof) string {
	switch {
	case proof == nil:
		return ""
	case proof.RFC2136 != nil:
		return "rfc2136"
	case proof.Webhook != nil:
		return "webhook"
	case proof.Cloudflare != nil:
		return strings.TrimSuffix("cloudflare:"+proof.Cloudflare.Zone, ":")
	}
	return ""
}

// tsigKey matches a key in the configuration of a DNS server.
var tsigKey = regexp.MustCompile(`key\s+"?([^\s"{]+)"?\s*\{\s*algorithm\s+"?([^\s";]+)"?\s*;\s*secret\s+"?([^\s";]+)"?\s*;`)
