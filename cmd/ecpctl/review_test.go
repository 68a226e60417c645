package main

import (
	"net/http"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
)

func TestFindingsArePrintedAndFailNothing(t *testing.T) {
	t.Parallel()
	s, _ := startAPI(t, "")
	run := func(input, line string, exit int, complaints ...string) {
		t.Helper()
		r := ecpctl(t, s, input, strings.Fields(line)...).exits(exit).complains(complaints...)
		if strings.Contains(r.stderr, "s3cr3t") {
			t.Errorf("%s prints the token: %s", line, r.stderr)
		}
	}
	const (
		unresolved = `{"@type": ` + envoyfile.TypeEndpoints + `, cluster_name: web, endpoints: [{lb_endpoints: [` +
			`{endpoint: {address: {socket_address: {address: db.internal, port_value: 80}}}}]}]}`
		rejected = "notice: Envoy will reject the endpoints of service web"
		exposed  = "notice: the header X-Token of "
	)
	run(unresolved, "apply -f - --strict --fail-on-notice --dry-run", cli.ExitDone, rejected)
	run(unresolved, "apply -f - --strict --fail-on-notice", cli.ExitDone, rejected)
	run(emptyWeb, "apply -f -", cli.ExitDone)
	run("", "endpoints rollback web", cli.ExitDone, rejected)

	run("", "expose a.test 10.0.0.5:80 --fleet edge --no-tls --request-header X-Token:s3cr3t", cli.ExitDone, exposed)
	run("", "sites export --fleet edge", cli.ExitDone, exposed+"a.test")
	oneSite := strings.Replace(ecpctl(t, s, "", "sites", "export", "--fleet", "edge").out, "s3cr3t", "s3cr3t2", 1)
	for _, host := range []string{"b.test", "c.test", "d.test"} {
		run("", "expose "+host+" 10.0.0.6:80 --fleet edge --no-tls", cli.ExitDone)
	}
	run("", "rollback --to 3 --fleet edge", cli.ExitDone, "notice: the change removes the site d.test")
	run("", "rollback --to 4 --fleet edge", cli.ExitDone)
	for _, host := range []string{"b.test", "c.test", "d.test"} {
		oneSite += "  " + host + ": {delete: true}\n"
	}
	run(oneSite, "sites apply -f - --fleet edge", cli.ExitFailed, "would_shrink", exposed)
	run(oneSite, "sites apply -f - --fleet edge --force --fail-on-notice", cli.ExitDone, exposed)
	run("", "expose a.test --fleet edge --request-header X-Token:s3cr3t3 --strategy now", cli.ExitDone, exposed)
}

func TestRefusalSeparatesNoticesFromReasons(t *testing.T) {
	t.Parallel()
	s := newCanned(t)
	s.onFunc("PUT /tenants/default/endpoints/web", func(w http.ResponseWriter, _ *http.Request, _ []byte) {
		problem(w, wire.CodeBackendUnreachable,
			wire.FieldError{Code: "from_a_later_version", Detail: "a side effect", Finding: true},
			wire.FieldError{Code: wire.CodeBackendSuspect, Detail: refusedConnection, Finding: true})
	})
	ecpctl(t, s.url, "", "endpoints", "put", "web", "10.0.0.5:8088", "--add").exits(cli.ExitFailed).
		complains("notice: a side effect\n" + refusedConnection)
}

func TestUnusableEndpointsNeedForce(t *testing.T) {
	t.Parallel()
	const unresolved = `{"@type": ` + envoyfile.TypeEndpoints + `, cluster_name: web, endpoints: [{lb_endpoints: [` +
		`{endpoint: {address: {socket_address: {address: db.internal, port_value: 80}}}}]}]}`
	p := shopWithProxy(t)
	for _, line := range []string{"endpoints put -f -", "apply -f -"} {
		p.run(unresolved, line).exits(cli.ExitFailed).complains("unusable_endpoints", "--force")
		p.run(unresolved, line+" --force").exits(cli.ExitDone)
		p.run(unresolved, line).exits(cli.ExitDone) // it changes nothing
		p.run("", "endpoints rollback web").exits(cli.ExitDone)
	}
}
