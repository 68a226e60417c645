package secret

import (
	"errors"
	"io/fs"
	"regexp"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/cmd/internal/inputfile"
)

const cloudflareFlag = "dns-cloudflare-token-file"

func usesCloudflare(proof *wire.DNSProof) bool { return proof != nil && proof.Cloudflare != nil }

// cloudflare returns the settings of an issuer that uses Cloudflare. If it already does, each flag
// changes only its own setting, so a new token keeps the zone, and a new zone keeps the token.
func (f *dnsFlags) cloudflare(old *wire.DNSProof) (*wire.DNSProof, error) {
	out := &wire.DNSProof{Cloudflare: &wire.DNSCloudflare{}}
	if usesCloudflare(old) {
		out = old
	}
	if f.flags.Changed("dns-zone") {
		out.Cloudflare.Zone = f.updates.Zone
	}
	if f.flags.Changed("dns-wait") {
		out.Wait = f.wait
	}
	if f.flags.Changed("dns-resolver") {
		out.Resolver = f.resolver
	}
	if !f.flags.Changed(cloudflareFlag) {
		return out, nil
	}
	text, err := inputfile.Read(f.tokenFile)
	if failed, ok := errors.AsType[*fs.PathError](err); ok {
		err = failed.Err // the path may be the token, passed by mistake
	}
	if err != nil {
		return nil, cli.Misuse("--%s: %w; pass the name of a file that contains the token", cloudflareFlag, err)
	}
	if out.Cloudflare.Token, err = parseCloudflareToken(string(text)); err != nil {
		return nil, cli.Misuse("--%s: %s %w", cloudflareFlag, f.tokenFile, err)
	}
	return out, nil
}

// tokenLine matches a line with a token. The token may have quotes, and follow "Bearer" or the name
// of a variable, as in an environment file or certbot's credentials file.
var tokenLine = regexp.MustCompile(`(?i)^(?:(?:export\s+)?\w*token\s*=\s*)?["']?(?:bearer\s+)?([\w.~+/-]+)["']?$`)

// parseCloudflareToken returns the token in a file. Its errors never quote the file.
func parseCloudflareToken(text string) (string, error) {
	var lines []string
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if line != "" && !strings.HasPrefix(line, "#") {
			lines = append(lines, line)
		}
	}
	if len(lines) == 0 {
		return "", errors.New("is empty")
	}
	match := tokenLine.FindStringSubmatch(lines[0])
	if len(lines) > 1 || match == nil {
		return "", errors.New("must contain only the API token, on one line")
	}
	return match[1], nil
}
