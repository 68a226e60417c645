package main

import (
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/internal/test/pty"
)

// asPerson runs a command with all three streams on a terminal. The result's output is the screen.
func asPerson(t *testing.T, server, line string) *result {
	t.Helper()
	t.Setenv("CI", "")
	tty := pty.Open(t)
	code := run(t.Context(), strings.Fields(line+" --server "+server), tty.File, tty.File, tty.File)
	return &result{t: t, code: code, out: tty.Screen()}
}

func TestNextStepsAreNotRepeatedToAPerson(t *testing.T) {
	const line = "expose shop.test --compress --fleet edge"
	type state struct {
		previous    *wire.SiteSpec
		connected   int
		certificate string
	}
	for name, c := range map[string]struct {
		edit     func(*state)
		hasSteps bool
	}{
		"a setting":           {func(*state) {}, false},
		"a removed alias":     {func(s *state) { s.previous.Alias = []string{"www.shop.test", "old.test"} }, false},
		"a new site":          {func(s *state) { s.previous = nil }, true},
		"a new port":          {func(s *state) { s.previous.HTTPSPort = 8443 }, true},
		"a new address":       {func(s *state) { s.previous.Bind = "127.0.0.1" }, true},
		"a new alias":         {func(s *state) { s.previous.Alias = nil }, true},
		"a new certificate":   {func(s *state) { s.previous.TLS = &wire.SiteTLS{Secret: "own"} }, true},
		"no proxy":            {func(s *state) { s.connected = 0 }, true},
		"pending certificate": {func(s *state) { s.certificate = wire.CertificateOrdering }, true},
	} {
		t.Run(name, func(t *testing.T) {
			spec := wire.SiteSpec{
				Targets: []string{"10.0.0.5:80"}, Alias: []string{"www.shop.test"},
				TLS: &wire.SiteTLS{Mode: wire.TLSAuto}, HTTPPort: 80, HTTPSPort: 443,
			}
			given := state{previous: new(spec), connected: 1, certificate: wire.CertificateValid}
			c.edit(&given)
			spec.Compress = true
			var certificate wire.ManagedCertificate
			certificate.Status.State = given.certificate
			s := newCanned(t)
			s.on("GET /tenants/default/fleets/edge", 200, wire.Fleet{Connected: given.connected})
			s.on("GET /tenants/default/certificates/shop.test", 200, certificate)
			s.on("GET /tenants/default/certificates/www.shop.test", 200, certificate)
			s.onFunc("GET /tenants/default/certificates/old.test", func(w http.ResponseWriter, _ *http.Request, _ []byte) {
				problem(w, wire.CodeCertificateNotFound)
			})
			s.on("PATCH /tenants/default/fleets/edge/sites/shop.test", 200, wire.SiteChanged{
				URL: "https://shop.test/", Previous: given.previous, Spec: &spec,
				Change: &wire.Changed{Revision: 2}, Notices: []wire.FieldError{{Detail: "take care"}},
			})

			r := asPerson(t, s.url, line).exits(cli.ExitDone).prints("notice: take care", "https://shop.test/ -> 10.0.0.5:80")
			if strings.Contains(r.out, "Next steps:") != c.hasSteps {
				t.Errorf("want next steps: %t, got\n%s", c.hasSteps, r.out)
			}
			if given.previous != nil {
				r.prints("  + compress: true").omits("targets:")
			}

			var piped strings.Builder
			tty := pty.Open(t)
			r.code = run(t.Context(), strings.Fields(line+" --server "+s.url), tty.File, &piped, tty.File)
			r.out = piped.String()
			r.exits(cli.ExitDone).prints("Next steps:").omits("compress")
		})
	}
}

func TestChangedSettingsReplaceTheListOfDocuments(t *testing.T) {
	const generated = "generated resources:"
	x := newExposeTest(t)
	person := func(line string) *result {
		t.Helper()
		return asPerson(t, x.server, line).exits(cli.ExitDone)
	}
	person("expose a.test 10.0.0.5:80 --no-tls").prints("HTTPRoute/default/a.test", generated)
	person("expose a.test --compress --dry-run").prints("BackendTrafficPolicy/default/a.test", generated)
	person("expose a.test --compress").prints("fleet edge: revision 2", "  + compress: true").
		omits("BackendTrafficPolicy/").omits(generated)

	x.run("expose a.test --without compress").exits(cli.ExitDone).
		prints("BackendTrafficPolicy/default/a.test", generated).omits("compress: true")
	person("expose a.test --delete").prints("HTTPRoute/default/a.test", generated)
}

func TestLogsAdviseAPersonOnlyWithoutEntries(t *testing.T) {
	const route = "GET /tenants/default/fleets/edge/requests"
	s := newCanned(t)
	s.on(route, 200, wire.RequestLog{})
	asPerson(t, s.url, "logs shop.test --fleet edge").exits(cli.ExitDone).prints("access log").omits("envoy.log")
	s.on(route, 200, wire.RequestLog{Items: []wire.LoggedRequest{{Status: 503}}, Incomplete: true})
	asPerson(t, s.url, "logs shop.test --fleet edge").exits(cli.ExitDone).prints("some were lost").omits("access log")
}

func TestSitesApplyShowsPasswordsToAPerson(t *testing.T) {
	x := newExposeTest(t)
	dir := write(t, map[string]string{"sites.yaml": "sites: {a.test: {targets: 10.0.0.5:80, no-tls: true, basic-auth-user: ann}}"})
	asPerson(t, x.server, "sites apply -f "+filepath.Join(dir, "sites.yaml")).exits(cli.ExitDone).prints("a.test: password for ann: ")
}
