package certificates

import (
	"cmp"
	"encoding/base64"
	"net"
	"net/netip"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/api/internal/decode"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

const (
	maxPasswordBytes = 1024
	// defaultDNSWait is how long the servers of a zone get for a new record. maxDNSWait leaves time for the rest of an attempt.
	defaultDNSWait = time.Minute
	maxDNSWait     = 3 * time.Minute
	defaultTSIG    = "hmac-sha256"
)

func dnsProofJSON(p *fsmpb.DNSProof) *wire.DNSProof {
	if p == nil {
		return nil
	}
	out := &wire.DNSProof{Wait: rest.FormatMillis(p.GetWaitMs()), Resolver: p.GetResolver()}
	switch {
	case p.GetCloudflare():
		out.Cloudflare = &wire.DNSCloudflare{Zone: p.GetZone()}
	case p.GetServer() == "":
		out.Webhook = &wire.DNSWebhook{URL: p.GetUrl(), User: p.GetUser()}
	default:
		out.RFC2136 = &wire.DNSUpdates{Server: p.GetServer(), Key: p.GetKey(), Algorithm: p.GetAlgorithm(), Zone: p.GetZone()}
	}
	return out
}

// decodeDNSProof converts how names are proved in the DNS, but for the password; nil is nil.
func decodeDNSProof(d *decode.Decoder, in *wire.DNSProof) *fsmpb.DNSProof {
	if in == nil {
		return nil
	}
	spec := &fsmpb.DNSProof{WaitMs: defaultDNSWait.Milliseconds()}
	d.Parse("dns.wait", in.Wait, `a duration between "0s" and "3m"`, func(text string) bool {
		return decode.Millis(&spec.WaitMs)(text) && 0 <= spec.WaitMs && spec.WaitMs <= maxDNSWait.Milliseconds()
	})
	if in.Resolver != "" {
		spec.Resolver = decodeDNSServer(d, "dns.resolver", in.Resolver)
	}
	switch {
	case dnsProviders(in) != 1:
		d.Fail(wire.CodeInvalid, "dns", `exactly one of "rfc2136", "webhook" and "cloudflare" is required`)
	case in.Cloudflare != nil:
		decodeCloudflare(d, in.Cloudflare, spec)
	case in.RFC2136 != nil:
		decodeDNSUpdates(d, in.RFC2136, spec)
	default:
		decodeDNSWebhook(d, in.Webhook, spec)
	}
	return spec
}

// dnsProviders returns the number of providers that the settings name.
func dnsProviders(in *wire.DNSProof) int {
	count := 0
	for _, named := range []bool{in.RFC2136 != nil, in.Webhook != nil, in.Cloudflare != nil} {
		if named {
			count++
		}
	}
	return count
}

func decodeDNSUpdates(d *decode.Decoder, in *wire.DNSUpdates, spec *fsmpb.DNSProof) {
	const at = "dns.rfc2136."
	spec.Server, spec.Key, spec.Zone = decodeDNSServer(d, at+"server", in.Server), strings.TrimSuffix(in.Key, "."), strings.TrimSuffix(in.Zone, ".")
	spec.Algorithm = cmp.Or(in.Algorithm, defaultTSIG)
	d.OneOf(at+"algorithm", in.Algorithm, defaultTSIG, "hmac-sha384", "hmac-sha512")
	if !isZone(spec.Key) {
		d.Fail(wire.CodeInvalid, at+"key", "must be the name of the TSIG key that signs updates, not %.100q", in.Key)
	}
	if spec.Zone != "" && !isZone(spec.Zone) {
		d.Fail(wire.CodeInvalid, at+"zone", "%.100q is not a valid zone name", in.Zone)
	}
	if _, err := base64.StdEncoding.DecodeString(in.Secret); err != nil || len(in.Secret) > maxPasswordBytes {
		d.Fail(wire.CodeInvalid, at+"secret", "must be the TSIG secret in base64")
	}
}

func decodeDNSWebhook(d *decode.Decoder, in *wire.DNSWebhook, spec *fsmpb.DNSProof) {
	const at = "dns.webhook."
	spec.Url, spec.User = d.Text(at+"url", in.URL, decode.MaxURLBytes), d.Text(at+"user", in.User, maxPasswordBytes)
	u, err := url.Parse(in.URL)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.User != nil || strings.ContainsAny(in.URL, "?#") {
		d.Fail(wire.CodeInvalid, at+"url", "must be an http or https URL without credentials, query or fragment")
	}
	if strings.Contains(in.User, ":") || !rest.IsPrintableASCII(in.User) {
		d.Fail(wire.CodeInvalid, at+"user", "must contain only printable ASCII characters and no colon")
	}
	if in.User == "" && in.Password != "" {
		d.Fail(wire.CodeInvalid, at+"user", "a user is required when a password is set")
	}
	d.Text(at+"password", in.Password, maxPasswordBytes)
}

// decodeDNSServer returns the host and port of a DNS server; its port is 53 unless the text has another.
func decodeDNSServer(d *decode.Decoder, path, text string) string {
	host, port, err := net.SplitHostPort(text)
	if err != nil {
		host, port = text, "53"
	}
	number, err := strconv.ParseUint(port, 10, 16)
	if _, noIP := netip.ParseAddr(host); noIP != nil && !isZone(host) || err != nil || number == 0 {
		d.Fail(wire.CodeInvalid, path, "must be a DNS server as host or host:port (default port 53), not %.100q", text)
	}
	return net.JoinHostPort(host, port)
}

// isZone reports whether a zone or a key can have a name. Other than those of hosts, these names may have underscores.
func isZone(name string) bool {
	return len(name) <= maxDNSNameBytes && dnsName.MatchString(strings.ReplaceAll(strings.ToLower(name), "_", "x"))
}

// dnsPassword returns the password that a PUT has, and where it stands; "" if none is needed.
func dnsPassword(in *wire.DNSProof) (path, password string) {
	switch {
	case in == nil:
		return "", ""
	case in.RFC2136 != nil:
		return "dns.rfc2136.secret", in.RFC2136.Secret
	case in.Cloudflare != nil:
		return "dns.cloudflare.token", in.Cloudflare.Token
	case in.Webhook.User != "":
		return "dns.webhook.password", in.Webhook.Password
	}
	return "", ""
}

// sameDNSLogin reports whether the old password is for the server that is named now. Another server must not get it.
func sameDNSLogin(old, now *fsmpb.DNSProof) bool {
	if old.GetCloudflare() != now.GetCloudflare() {
		return false
	}
	return old.GetServer() == now.GetServer() && old.GetKey() == now.GetKey() && old.GetUrl() == now.GetUrl() && old.GetUser() == now.GetUser()
}
