package certificates

import (
	"regexp"
	"strings"

	"github.com/org/envoy-control-plane/api/internal/decode"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

var (
	// bearerToken matches any token that fits into an Authorization header (RFC 6750). It says nothing
	// about lengths or prefixes, which Cloudflare has changed before.
	bearerToken = regexp.MustCompile(`^[\w.~+/-]+=*$`)
	// cloudflareGlobalKey matches the new and the usual old format of the Global API Key.
	cloudflareGlobalKey = regexp.MustCompile(`^(cfk_.*|[0-9a-f]{37})$`)
)

// decodeCloudflare validates the settings for Cloudflare and trims the token. No error quotes the token.
func decodeCloudflare(d *decode.Decoder, in *wire.DNSCloudflare, spec *fsmpb.DNSProof) {
	const at = "dns.cloudflare."
	spec.Cloudflare = true
	spec.Zone = strings.ToLower(strings.TrimSuffix(in.Zone, "."))
	isDomain := isZone(spec.Zone) && strings.Contains(spec.Zone, ".")
	if in.Zone != "" && !isDomain {
		d.Fail(wire.CodeInvalid, at+"zone", "must be the name of a zone, such as example.com, not its ID")
	}
	if in.Token == "" {
		return
	}
	in.Token = strings.TrimSpace(in.Token)
	switch {
	case len(in.Token) > maxPasswordBytes || !bearerToken.MatchString(in.Token):
		d.Fail(wire.CodeInvalid, at+"token", "must be only the API token, without quotes, spaces or other text")
	case cloudflareGlobalKey.MatchString(in.Token):
		d.Fail(wire.CodeInvalid, at+"token", "this is the Global API Key, which controls the whole account: "+
			"create an API token with the permissions Zone > Zone > Read and Zone > DNS > Edit instead")
	}
}

// keepCloudflare completes DNS settings that name no provider, if the stored issuer uses Cloudflare.
// A client that predates the field sends such settings when it changes something else.
func (s *Service) keepCloudflare(c *rest.Call, in *wire.DNSProof) error {
	if in == nil || dnsProviders(in) > 0 {
		return nil
	}
	st, err := s.node.ConfirmedState(c.Ctx)
	if err != nil {
		return err
	}
	old, _ := st.Issuer(c.Param("tenant"), c.Param("issuer"))
	if stored := old.GetSpec().GetDns(); stored.GetCloudflare() {
		in.Cloudflare = &wire.DNSCloudflare{Zone: stored.GetZone()}
	}
	return nil
}
