package site

import (
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/sitefile"
	"github.com/org/envoy-control-plane/internal/site"
)

const specifyTargets = "specify the targets after the hostname: addresses such as 10.0.0.5:8080, or the name of a service"

// newChange validates the arguments and flags of expose.
func newChange(f *exposeFlags, args []string) (*site.Change, error) {
	if err := f.validate(args); err != nil {
		return nil, err
	}
	host, err := parseSiteHost(args[0], f)
	if err != nil {
		return nil, suggestArguments(err, args)
	}
	c := &site.Change{Host: host, Force: f.Force, DryRun: f.DryRun}
	if f.remove {
		return c, nil
	}
	if _, err := time.ParseDuration(args[len(args)-1]); err == nil && f.Wait.On {
		return nil, cli.Misuse("unexpected argument %q; use --wait=%[1]s", args[len(args)-1])
	}
	c.Patch = f.patch(host, args[1:])
	scheme, _, _ := site.SplitURL(args[0])
	f.impliesHTTPS = !isPortSite(host) && (scheme == "https" || c.Patch.HTTPSPort != 0)
	errs := site.Normalize(c.Patch)
	switch {
	case errs == nil:
		return c, nil
	case strings.HasPrefix(errs[0].Path, "targets["):
		return nil, suggestArguments(cli.Misuse("%s", errs[0].Detail), args)
	case errs[0].Path == "targets":
		return nil, cli.Misuse("a site %s", errs[0].Detail)
	}
	return nil, cli.Misuse("--%s %s", site.FlagFor(errs[0].Path), errs[0].Detail)
}

// suggestArguments adds the right form to an error, if the arguments are a hostname and a target in
// another form than "HOST TARGET".
func suggestArguments(err error, args []string) error {
	var host, target string
	switch {
	case len(args) == 2 && isTarget(args[0]) && isDomain(args[1]):
		host, target = args[1], args[0]
	case len(args) == 3 && isTarget(args[2]) && slices.Contains([]string{"to", "at", "->", "=>", "="}, args[1]):
		host, target = args[0], args[2]
	case len(args) == 3 && !isTarget(args[1]) && isTarget(net.JoinHostPort(args[1], args[2])):
		host, target = args[0], net.JoinHostPort(args[1], args[2])
	default:
		return err
	}
	return cli.Misuse("%w\nDid you mean: ecpctl expose %s %s", err, wire.ShellWord(host), wire.ShellWord(target))
}

func isDomain(word string) bool {
	_, err := site.ParseHost(word)
	return err == nil && strings.Contains(word, ".")
}

// patch returns the settings in the flags and targets.
func (f *exposeFlags) patch(host string, targets []string) *wire.SitePatch {
	p := new(f.settings.Patch)
	p.TLS = f.settings.TLS()
	asksForAutomatic := f.namesTLS || p.AcceptTerms
	if p.TLS == nil && asksForAutomatic && !isPortSite(host) {
		p.TLS = &wire.SiteTLS{Mode: wire.TLSAuto}
	}
	if f.namesAccessLog && (len(p.AccessLog) == 0 || slices.Equal(p.AccessLog, []string{wire.None})) {
		p.AccessLog, p.Reset = nil, append(p.Reset, "access_log")
	}
	sitefile.SetTargets(&p.SiteSpec, targets)
	return p
}

// isPortSite reports whether a normalized host has the form :PORT.
func isPortSite(host string) bool { return strings.HasPrefix(host, ":") }

// validate checks the number of arguments and the combination of flags.
func (f *exposeFlags) validate(args []string) error {
	for _, pair := range []struct {
		both  bool
		flags string
	}{
		{f.settings.NoTLS && f.settings.Secret != "", "--no-tls or --secret"},
		{f.settings.NoTLS && f.settings.Issuer != "", "--no-tls or --issuer"},
		{f.settings.Secret != "" && f.settings.Issuer != "", "--secret or --issuer"},
		{f.DryRun && f.Wait.On, "--dry-run or --wait"},
		{f.print && f.Wait.On, "--print or --wait"},
		{f.print && f.remove, "--print or --delete"},
	} {
		if pair.both {
			return cli.Misuse("specify either %s, not both", pair.flags)
		}
	}
	needsNoTargets := f.settings.Patch.Redirect != "" || len(f.settings.Patch.Respond) > 0
	switch {
	case len(args) == 0:
		return cli.Misuse("specify a hostname and its targets, as in: ecpctl expose shop.example.com 10.0.0.5:8080")
	case f.remove && len(args) > 1:
		return cli.Misuse("--delete removes the whole site and takes no targets; to remove a target, list the others without --delete")
	case !f.remove && len(args) == 1 && (f.print && !needsNoTargets || !f.namesSetting):
		return cli.Misuse(specifyTargets)
	}
	return nil
}

// parseSiteHost returns the normalized hostname in an argument, which may also be a URL.
func parseSiteHost(arg string, f *exposeFlags) (string, error) {
	scheme, authority, rest := site.SplitURL(arg)
	portFlag := "--https-port"
	if f.settings.NoTLS {
		portFlag = "--http-port"
	}
	host, port, err := net.SplitHostPort(authority)
	if err != nil {
		host = authority
	}
	_, notIP := netip.ParseAddr(strings.Trim(host, "[]"))
	switch {
	case host == "" && port != "":
		return parsePortSite(arg, f)
	case cli.StartsWithTypography(host) && !f.remove: // Punycode would accept it
		return "", cli.Misuse("%q is not a hostname", arg)
	case host == "":
		return "", cli.Misuse("%q has no hostname; for a local test, use a name such as app.localhost, "+
			"and %s to choose the port", arg, portFlag)
	case strings.Contains(host, ","):
		return "", cli.Misuse("%q lists several hostnames; run the command once for each", arg)
	case notIP == nil:
		return "", cli.Misuse("%s is an IP address, but the first argument must be the site's hostname; "+
			"for a local test, use a name such as app.localhost, and --bind to choose the address; "+
			"to serve every name and address, use a port such as :80", host)
	case scheme != "" && scheme != "http" && scheme != "https":
		return "", cli.Misuse("%q: expose serves only HTTP and HTTPS; for other protocols, apply Gateway API documents", arg)
	case scheme == "http" && !f.settings.NoTLS && !f.remove:
		return "", cli.Misuse("%q is an HTTP URL; add --no-tls to serve plain HTTP, or omit the scheme to serve HTTPS", arg)
	case scheme == "https" && f.settings.NoTLS:
		return "", cli.Misuse("%q is an HTTPS URL, which contradicts --no-tls", arg)
	case rest != "":
		return "", cli.Misuse("%q has a path, but expose serves whole hostnames; "+
			"to route by path, add --path PREFIX=TARGET", arg)
	case port != "" && !f.remove:
		return "", cli.Misuse("%q has a port; specify only the hostname, and use %s %s", arg, portFlag, port)
	}
	if host, err = site.ParseHost(host); err != nil {
		return "", cli.Misuse("%w", err)
	}
	return host, nil
}

// parsePortSite is like parseSiteHost, for an argument that has only a port.
func parsePortSite(arg string, f *exposeFlags) (string, error) {
	scheme, authority, rest := site.SplitURL(arg)
	wantsTLS := scheme != "" && scheme != "http" || f.settings.Secret != "" || f.settings.Issuer != ""
	switch {
	case wantsTLS:
		return "", cli.Misuse("%q has no hostname, so it can serve only plain HTTP; for HTTPS, use a name such as "+
			"app.localhost, and --https-port to choose the port", arg)
	case rest != "":
		return "", cli.Misuse("%q has a path; to route by path, add --path PREFIX=TARGET", arg)
	}
	host, err := site.ParseHost(authority)
	if err != nil {
		return "", cli.Misuse("%w", err)
	}
	return host, nil
}
