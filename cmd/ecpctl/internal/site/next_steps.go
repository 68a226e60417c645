package site

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/secret"
	"github.com/org/envoy-control-plane/internal/site"
)

// sayNextSteps prints what remains to be done before the site is reachable, and how to check it.
func (e *exposure) sayNextSteps(ctx context.Context) {
	spec, example := e.Result.Spec, strings.Replace(e.Result.URL, "*", "www", 1)
	u, err := url.Parse(example)
	if !e.WantsTable() || err != nil || example == "" {
		return
	}
	fleet, err := e.c.GetFleet(ctx, e.Fleet)
	lacksProxy := err == nil && fleet.Connected == 0
	needsSteps := lacksProxy || hasNewURL(e.Result.Previous, spec) || e.certificateNeedsSteps()
	if !needsSteps && e.HasHumanReader() {
		return
	}
	e.Say("\nNext steps:")
	if lacksProxy {
		e.Say("  Start a proxy, since fleet %s has none connected: ecpctl bootstrap --help", e.Fleet)
	}
	// The URL's port includes the Gateway's offset.
	port, _ := strconv.Atoi(cmp.Or(u.Port(), map[string]string{"http": "80", "https": "443"}[u.Scheme]))
	httpPort := int(spec.HTTPPort) + port - int(cmp.Or(spec.HTTPSPort, spec.HTTPPort))
	ports := "port " + strconv.Itoa(port)
	if spec.HTTPPort != 0 && spec.HTTPSPort != 0 {
		ports = fmt.Sprintf("ports %d and %d", httpPort, port)
	}
	if ip, _ := netip.ParseAddr(spec.Bind); ip.IsLoopback() {
		address := spec.Bind
		if ip.Is6() {
			address = "[" + address + "]"
		}
		e.Say("  Send a request from the proxy's machine: curl --resolve %s %s",
			wire.ShellWord(fmt.Sprintf("%s:%d:%s", u.Hostname(), port, address)), example)
	} else if isPortSite(e.Host) {
		e.Say("  Open %s on the proxies.", ports)
	} else {
		e.Say("  Point the DNS record for %s at the proxies, and open %s.", e.Host, ports)
	}
	if issuer := e.localIssuer(ctx); issuer != "" {
		e.Say("  Install the local CA's root on the clients, unless they have it: %s", secret.RootCommand(e.Env, issuer))
	} else if x := e.Result.Certificate; x != nil && x.Status.State != wire.CertificateValid {
		if spec.HTTPPort != 0 && httpPort != 80 {
			e.Say("  Forward port 80 to port %d, unless the issuer uses DNS-01: the CA sends its challenge to port 80.", httpPort)
		}
		e.Say("  Watch the certificate, which is self-signed until the CA issues it: ecpctl certificates list")
		e.Say("  If validation fails, fix the cause and retry: ecpctl certificates renew %s", wire.ShellWord(e.Host))
	}
	e.Say("  See how a request is routed: ecpctl explain %s --fleet %s", example, e.Fleet)
}

// hasNewURL reports whether a site is new, or has a new name, address or port.
func hasNewURL(before, after *wire.SiteSpec) bool {
	if before == nil {
		return true
	}
	newPort := before.HTTPPort != after.HTTPPort || before.HTTPSPort != after.HTTPSPort
	newAddress := before.Bind != after.Bind || before.Gateway != after.Gateway
	newAlias := slices.ContainsFunc(after.Alias, func(alias string) bool { return !slices.Contains(before.Alias, alias) })
	return newPort || newAddress || newAlias
}

// certificateNeedsSteps reports whether the site's automatic certificate is pending, or may be from a
// CA that the clients do not trust yet.
func (e *exposure) certificateNeedsSteps() bool {
	done := &e.Result
	if !site.IsAutomatic(done.Spec) {
		return false
	}
	isPending := done.Certificate == nil || done.Certificate.Status.State != wire.CertificateValid
	isNew := !site.IsAutomatic(done.Previous)
	return isPending || isNew
}
