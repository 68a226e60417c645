package api_test

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/probe"
	"github.com/org/envoy-control-plane/internal/probe/preflight"
)

// portBackends responds to probes by the backend's port: port 1 refuses connections, port 2 hangs,
// port 3 has no result, port 4 closes the connection, port 5 does so only for HEAD, port 6 responds
// with 404 only to HEAD, and any other is the status.
// A path that is rewritten to /missing gets 404, and /up gets 200.
type portBackends struct {
	mu sync.Mutex
	// requests has each request so far, as "ADDRESS PATH", and then any forwarded scheme.
	requests []string
	err      error
	// during runs while a probe is under way.
	during func()
}

func (b *portBackends) Send(_ context.Context, p probe.Probe) (*probe.Report, error) {
	b.mu.Lock()
	during := b.during
	b.during = nil
	b.mu.Unlock()
	if during != nil {
		during()
	}

	b.mu.Lock()
	defer b.mu.Unlock()
	report := &probe.Report{Proxy: "edge-1"}
	for _, r := range p.Requests {
		socket := r.Cluster.GetLoadAssignment().GetEndpoints()[0].GetLbEndpoints()[0].GetEndpoint().GetAddress().GetSocketAddress()
		port := int(socket.GetPortValue())
		request := fmt.Sprintf("%s:%d %s", socket.GetAddress(), port, r.Path)
		for _, h := range r.Route.GetRequestHeadersToAdd() {
			if h.GetHeader().GetKey() == "x-forwarded-proto" {
				request += " " + h.GetHeader().GetValue()
			}
		}
		b.requests = append(b.requests, request)
		if strings.Contains(r.Route.String(), "/missing") {
			port = http.StatusNotFound
		}
		if r.Path == "/up" || (port == 5 || port == 6) && r.UseGet {
			port = http.StatusOK
		}
		if port == 6 {
			port = http.StatusNotFound
		}
		result := probe.Result{Outcome: probe.Responded, Status: port, Reason: fmt.Sprint("responds with ", port)}
		switch {
		case port == 1, r.Cluster.GetTransportSocket() != nil:
			result = probe.Result{Outcome: probe.Unreachable, Reason: "refused the connection"}
		case port == 2:
			result = probe.Result{Outcome: probe.Silent, Reason: "hangs"}
		case port == 3:
			result = probe.Result{}
		case port == 4, port == 5:
			result = probe.Result{Outcome: probe.Closed, Reason: "closed the connection"}
		}
		report.Results = append(report.Results, result)
	}
	return report, b.err
}

// take returns the requests since the last call.
func (b *portBackends) take() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	requests := b.requests
	b.requests = nil
	slices.Sort(requests)
	return requests
}

func withProbesOf(backends *portBackends) option {
	return func(_ *rig, _ *api.Config, d *api.Deps) { d.Probes = backends }
}

// newProbingRig returns a fleet with a connected proxy at 10.9.0.1, and a site from a patch.
func newProbingRig(t *testing.T, patch string, options ...option) (*rig, *portBackends) {
	t.Helper()
	backends := &portBackends{}
	r := newRig(t, append(options, withEnvoy, withSealer, withDirectory, withProbesOf(backends))...)
	r.exposeAfresh(patch)
	connect(t, r.ledger, "default", "edge", "edge-1", "10.9.0.1:50000", 1)
	return r, backends
}

// exposeAfresh replaces the site with a new one. That is much faster than a new rig.
func (r *rig) exposeAfresh(patch string) {
	r.t.Helper()
	r.delete(exposedPath + "?create=true").is(200)
	r.patchSite("?create=true", `{"tls":{"mode":"none"},`+patch+`}`).is(200)
}

// probeFindings returns the findings about backends, one on each line.
func probeFindings(items []wire.FieldError) string {
	codes := []wire.Code{wire.CodeBackendUnreachable, wire.CodeBackendSuspect, wire.CodeBackendFailing}
	var lines []string
	for _, item := range items {
		if slices.Contains(codes, item.Code) {
			lines = append(lines, strings.TrimPrefix(string(item.Code), "backend_")+": "+item.Detail)
		}
	}
	return strings.Join(lines, "\n")
}

// siteFindings returns whether a change of a site was refused, and its findings.
func siteFindings(response *reply) (refused bool, findings string) {
	response.t.Helper()
	if response.status == http.StatusConflict {
		response.refused(wire.CodeBackendUnreachable)
		return true, probeFindings(decoded[wire.Problem](response, http.StatusConflict).Errors)
	}
	return false, probeFindings(decoded[wire.SiteChanged](response, 200).Change.Notices)
}

func targets(addresses ...string) string {
	return `"targets":["` + strings.Join(addresses, `","`) + `"]`
}

func TestProbeFindings(t *testing.T) {
	t.Parallel()
	const (
		working = `"targets":["10.0.0.5:200"]`
		site    = "app.example.com /: "
		old     = " proxy edge-1; 10.0.0.5:200 responds with 200"
		login   = `"forward_auth":"http://10.0.0.7:`
		loops   = " is the proxy's own listener, so requests would loop; 10.0.0.5:200 responds with 200"
	)
	r, _ := newProbingRig(t, working)
	for _, c := range []struct {
		name, before, after string
		// stopped has the modes that refuse the change.
		stopped, finding string
	}{
		{"working backend", working, targets("10.0.0.6:200"), "", ""},
		{"login page", working, targets("10.0.0.6:401"), "", ""},
		{"no HEAD", working, targets("10.0.0.6:501"), "", ""},
		{"no index page before either", targets("10.0.0.5:404"), targets("10.0.0.6:404"), "", ""},
		{"no result", working, targets("10.0.0.6:3"), "", ""},
		{"wrong port", working, targets("10.0.0.5:1"), "refuse wait", "unreachable: " + site + "10.0.0.5:1 refused the connection from" + old},
		{"bad gateway", working, targets("10.0.0.6:502"), "refuse wait", "unreachable: " + site + "10.0.0.6:502 responds with 502 to HEAD / from" + old},
		{"closing", working, targets("10.0.0.6:4"), "refuse wait", "unreachable: " + site + "10.0.0.6:4 closed the connection from" + old},
		{"404 only to HEAD", working, targets("10.0.0.6:6"), "", ""},
		{"from only GET to 404 only to HEAD", targets("10.0.0.5:5"), targets("10.0.0.6:6"), "", ""},
		{"from 404 only to HEAD to no index page", targets("10.0.0.5:6"), targets("10.0.0.6:404"), "", ""},
		{"only GET", working, targets("10.0.0.6:5"), "", ""},
		{
			"from only GET to a wrong port", targets("10.0.0.5:5"), targets("10.0.0.5:1"), "refuse wait",
			"unreachable: " + site + "10.0.0.5:1 refused the connection from proxy edge-1; 10.0.0.5:5 responds with 200",
		},
		{
			"503 beside a passing health check", working, targets("10.0.0.6:503") + `,"health_check":"/up"`, "refuse",
			"suspect: " + site + "10.0.0.6:503 responds with 503 to HEAD / from proxy edge-1, but passes its health check; " +
				"10.0.0.5:200 responds with 200",
		},
		{
			"503 beside a failing health check", working, targets("10.0.0.6:503") + `,"health_check":"/ready"`, "refuse wait",
			"unreachable: " + site + "10.0.0.6:503 responds with 503 to HEAD / from" + old,
		},
		{
			"503 before and after", targets("10.0.0.5:503") + `,"health_check":"/up"`, targets("10.0.0.6:503"), "",
			"failing: " + site + "10.0.0.6:503 responds with 503 to HEAD / from proxy edge-1, but passes its health check; " +
				"10.0.0.5:503 responds with 503, but passes its health check",
		},
		{
			"fix during an outage that the health check misses", targets("10.0.0.5:502") + `,"health_check":"/up"`, targets("10.0.0.6:1"), "",
			"failing: " + site + "10.0.0.6:1 refused the connection from proxy edge-1; " +
				"10.0.0.5:502 responds with 502, but passes its health check",
		},
		{"hanging", working, targets("10.0.0.6:2"), "refuse", "suspect: " + site + "10.0.0.6:2 hangs to HEAD / from" + old},
		{"wrong application", working, targets("10.0.0.6:404"), "refuse", "suspect: " + site + "10.0.0.6:404 responds with 404 to HEAD / from" + old},
		{"crashing", working, targets("10.0.0.6:500"), "refuse", "suspect: " + site + "10.0.0.6:500 responds with 500 to HEAD / from" + old},
		{
			"wrong scheme", working, targets("https://10.0.0.5:200"), "refuse wait",
			"unreachable: " + site + "10.0.0.5:200 refused the connection from proxy edge-1; with the previous settings, it responds with 200",
		},
		{
			"fix during an outage", targets("10.0.0.5:1"), targets("10.0.0.6:1"), "",
			"failing: " + site + "10.0.0.6:1 refused the connection from proxy edge-1; 10.0.0.5:1 refused the connection",
		},
		{
			"one of two targets", working, targets("10.0.0.5:200", "10.0.0.6:1"), "",
			"failing: " + site + "10.0.0.6:1 refused the connection from" + old,
		},
		{
			"three dead targets beside a kept one", working, targets("10.0.0.6:1", "10.0.0.7:1", "10.0.0.8:1", "10.0.0.5:200"), "",
			"failing: " + site + "10.0.0.6:1 refused the connection from" + old,
		},
		{
			"only the dead target stays", targets("10.0.0.5:200", "10.0.0.6:1"), targets("10.0.0.6:1"), "refuse wait",
			"unreachable: " + site + "10.0.0.6:1 refused the connection from" + old,
		},
		{
			"misspelled service", working, `"service":"wbe"`, "refuse wait",
			"unreachable: " + site + "service wbe has no endpoints; 10.0.0.5:200 responds with 200",
		},
		{
			"new path", working, `"path":["/api=10.0.0.6:1"]`, "refuse wait",
			"unreachable: app.example.com /api: 10.0.0.6:1 refused the connection from" + old,
		},
		{"working authorization server", working, login + `500/check"`, "", ""},
		{
			"dead authorization server", working, login + `1/check"`, "refuse wait",
			"unreachable: " + site + "the authorization server 10.0.0.7:1 refused the connection from" + old,
		},
		{
			"authorization server in an outage", working + "," + login + `2/check"`, login + `1/check"`, "",
			"failing: " + site + "the authorization server 10.0.0.7:1 refused the connection from proxy edge-1; 10.0.0.7:2 hangs",
		},
		{"loop", working, targets("127.0.0.1:80"), "refuse wait", "unreachable: " + site + "127.0.0.1:80" + loops},
		{"loop through localhost", working, targets("localhost:80"), "refuse wait", "unreachable: " + site + "localhost:80" + loops},
		{"loop through a subdomain", working, targets("a.localhost:80"), "refuse wait", "unreachable: " + site + "a.localhost:80" + loops},
		{
			"loop through the proxy's address, or NAT", working, targets("10.9.0.1:80"), "refuse",
			"suspect: " + site + "10.9.0.1:80 seems to be the proxy's own listener, so requests may loop; 10.0.0.5:200 responds with 200",
		},
		{
			"loop on a protected path", working + `,"allow":["10.0.0.0/8"]`, `"path":["/api=127.0.0.1:80"]`, "refuse wait",
			"unreachable: app.example.com /api: 127.0.0.1:80" + loops,
		},
		{"same port on another machine", working, targets("10.9.0.2:80"), "", ""},
	} {
		r.exposeAfresh(c.before)
		if refused, _ := siteFindings(r.patchSite("", "{"+c.after+"}")); refused != strings.Contains(c.stopped, wire.ProbeWait) {
			t.Errorf("%s, by default: refused is %t", c.name, refused)
		}
		for _, mode := range []string{wire.ProbeRefuse, wire.ProbeWait, wire.ProbeReport} {
			r.exposeAfresh(c.before)
			index := r.ledger.state().Index()
			refused, findings := siteFindings(r.patchSite("?probe="+mode, "{"+c.after+"}"))
			if refused != strings.Contains(c.stopped, mode) || findings != c.finding {
				t.Errorf("%s, with %s: refused is %t, with the findings\n%s\nwant\n%s", c.name, mode, refused, findings, c.finding)
			}
			if wrote := r.ledger.state().Index() != index; wrote == refused {
				t.Errorf("%s, with %s: refused is %t, and wrote is %t", c.name, mode, refused, wrote)
			}
		}
	}
}

func TestPassedProbeIsDescribed(t *testing.T) {
	t.Parallel()
	r, _ := newProbingRig(t, targets("10.0.0.5:200"))
	for _, step := range []struct{ target, want string }{
		{"10.0.0.6:200", "app.example.com /: 10.0.0.6:200 responds with 200 to HEAD / from proxy edge-1"},
		{"10.0.0.6:6", "app.example.com /: 10.0.0.6:6 responds with 200 to GET / from proxy edge-1"},
		{"10.0.0.6:3", ""},
		{"10.0.0.6:500", ""},
	} {
		changed := decoded[wire.SiteChanged](r.patchSite("?probe=wait", "{"+targets(step.target)+"}"), 200).Change
		if got := strings.Join(changed.Probed, "\n"); got != step.want {
			t.Errorf("%s: got %q, want %q", step.target, got, step.want)
		}
	}
}

func TestWritesThatSendNoProbe(t *testing.T) {
	t.Parallel()
	r, backends := newProbingRig(t, targets("10.0.0.5:200"))
	for i, query := range []string{"?probe=off", "?force=true", "?probe=refuse&force=true", "?dry_run=true", "?probe=off&dry_run=true"} {
		r.patchSite(query, "{"+targets(fmt.Sprintf("10.0.1.%d:1", i))+"}").is(200)
	}
	r.patchSite("?probe=refuse", `{"strategy":"now",`+targets("10.0.0.6:1")+"}").is(200)
	for _, option := range []string{`"compress":true`, `"max_body":"1MB"`, `"health_check":"/up"`, `"allow":["10.0.0.0/8"]`, `"rate_limit":"9/s"`} {
		r.patchSite("?probe=refuse", "{"+option+"}").is(200)
	}
	r.patchSite("?probe=refuse", `{"expect_revision":1,`+targets("10.0.0.7:1")+"}").refused(wire.CodeRevisionConflict)
	r.patchSite("?probe=yes", "{}").refused(wire.CodeInvalidParameter)
	if requests := backends.take(); requests != nil {
		t.Errorf("the proxy has sent %q", requests)
	}
}

func TestProbeRequests(t *testing.T) {
	t.Parallel()
	r, backends := newProbingRig(t, targets("10.0.0.5:200")+`,"path":["/admin=10.0.0.9:200"]`)
	for _, c := range []struct{ name, patch, want string }{
		{"each address once", targets("10.0.0.5:200", "10.0.0.6:200"), "10.0.0.5:200 /, 10.0.0.6:200 /"},
		{
			"three addresses", targets("10.0.1.1:200", "10.0.1.2:200", "10.0.1.3:200", "10.0.1.4:200"),
			"10.0.0.5:200 /, 10.0.0.6:200 /, 10.0.1.1:200 /, 10.0.1.2:200 /, 10.0.1.3:200 /",
		},
		{"the rule's prefix", `"path":["/admin=10.0.0.8:200"]`, "10.0.0.8:200 /admin, 10.0.0.9:200 /admin"},
		{
			"the root of a protected rule, where a 404 means nothing",
			`"allow":["10.0.0.0/8"],"path":["/admin=10.0.0.7:404"]`, "10.0.0.7:404 /, 10.0.0.8:200 /",
		},
	} {
		r.patchSite("?probe=refuse", "{"+c.patch+"}").is(200)
		if got := strings.Join(backends.take(), ", "); got != c.want {
			t.Errorf("%s: the proxy has sent %s, want %s", c.name, got, c.want)
		}
	}
}

func TestProbeOfDocuments(t *testing.T) {
	t.Parallel()
	r, backends := newProbingRig(t, `"service":"web"`)
	putAddresses(r, "web", "", "10.0.0.5:200").is(201)
	putAddresses(r, "canary", "", "10.0.0.6:1").is(201)
	edit := func(old, text string) *reply {
		route := string(r.get(documentsPath + "/" + exposedID).is(200).raw)
		if !strings.Contains(route, old) {
			t.Fatalf("%s lacks %s", route, old)
		}
		return r.post(changePath+"?probe=refuse", withDocuments("", strings.Replace(route, old, text, 1)))
	}
	rewrite := func(fields string) string {
		return `"filters":[{"type":"URLRewrite","urlRewrite":{` + fields + `}},`
	}

	edit(`"filters":[`, rewrite(`"path":{"type":"ReplacePrefixMatch","replacePrefixMatch":"/missing"}`)).refused(wire.CodeBackendUnreachable)
	backends.take()
	edit(`"backendRefs":[`, `"backendRefs":[{"name":"canary","port":80,"weight":0},`).is(201)
	if requests := backends.take(); requests != nil {
		t.Errorf("a backend without weight has caused %q", requests)
	}
	edit(`"weight":0`, `"weight":1`).refused(wire.CodeBackendUnreachable)
	putAddresses(r, "canary", "").is(200)
	weighted := strings.Replace(string(r.get(documentsPath+"/"+exposedID).raw), `"weight":0`, `"weight":2`, 1)
	r.post(changePath+"?probe=off", withDocuments("", weighted)).is(201)
	edit(`"weight":2`, `"weight":9`).refused(wire.CodeBackendUnreachable) // more weight on a service without endpoints
	edit(`"weight":2`, `"weight":0`).is(201)

	// A request for another site may pass through the proxy again.
	r.send(http.MethodPatch, fleetPath+"/sites/other.example.com", plainSite).is(200)
	putAddresses(r, "web", "?probe=wait", "127.0.0.1:80").refused(wire.CodeBackendUnreachable)
	edit(`"filters":[`, rewrite(`"hostname":"other.example.com"`)).is(201)
	putAddresses(r, "web", "?probe=wait", "127.0.0.1:80").is(200)
}

func assignmentOf(service string, addresses ...string) string {
	var endpoints []string
	for _, address := range addresses {
		host, port, _ := strings.Cut(address, ":")
		endpoints = append(endpoints, fmt.Sprintf(`{"endpoint":{"address":{"socket_address":{"address":%q,"port_value":%s}}}}`, host, port))
	}
	return fmt.Sprintf(`{"cluster_name":%q,"endpoints":[{"lb_endpoints":[%s]}]}`, service, strings.Join(endpoints, ","))
}

func putAddresses(r *rig, service, query string, addresses ...string) *reply {
	r.t.Helper()
	return r.send(http.MethodPut, "/api/v1/tenants/default/endpoints/"+service+query, assignmentOf(service, addresses...))
}

func TestProbeOfEndpoints(t *testing.T) {
	t.Parallel()
	const dead = "unreachable: app.example.com /: 10.0.0.6:1 refused the connection from proxy edge-1; 10.0.0.5:200 responds with 200"
	r, _ := newProbingRig(t, `"service":"web"`)
	restore := func() { putAddresses(r, "web", "", "10.0.0.5:200") }
	restore()
	putAddresses(r, "web", "?probe=refuse", "10.0.0.6:1").refused(wire.CodeBackendUnreachable)
	if got := probeFindings(decoded[wire.EndpointsWritten](putAddresses(r, "web", "?probe=report", "10.0.0.6:1"), 200).Notices); got != dead {
		t.Errorf("the notices of the endpoints are %s", got)
	}
	restore()
	bundle := `{"endpoints":[` + assignmentOf("web", "10.0.0.6:1") + `]}`
	r.post("/api/v1/tenants/default/apply?probe=wait", bundle).refused(wire.CodeBackendUnreachable)
	if got := probeFindings(decoded[wire.Applied](r.post("/api/v1/tenants/default/apply?probe=report", bundle), 200).Endpoints[0].Notices); got != dead {
		t.Errorf("the notices of the bundle are %s", got)
	}
	restore()
	putAddresses(r, "web", "?probe=refuse").is(200) // an explicit statement
}

func TestProbeSettingsOfFleet(t *testing.T) {
	t.Parallel()
	r, backends := newProbingRig(t, `"service":"web"`)
	putAddresses(r, "web", "", "10.0.0.5:200")
	set := func(settings string) { r.send(http.MethodPatch, fleetPath, `{"settings":{`+settings+`}}`).is(200) }
	typo := "{" + targets("10.0.0.5:1") + "}"

	set(`"probe":"refuse"`)
	r.patchSite("", typo).refused(wire.CodeBackendUnreachable)
	r.patchSite("?probe=report", typo).refused(wire.CodeBackendUnreachable)
	r.post("/api/v1/tenants/default/apply", `{"endpoints":[`+assignmentOf("web", "10.0.0.6:1")+`]}`).refused(wire.CodeBackendUnreachable)
	putAddresses(r, "web", "", "10.0.0.6:1").is(200) // as the Kubernetes controller does
	putAddresses(r, "web", "", "10.0.0.5:200").is(200)

	set(`"probe":"report","site_check":"report"`)
	r.patchSite("?probe=wait", typo).refused(wire.CodeBackendUnreachable)
	r.patchSite("", typo).refused(wire.CodeBackendUnreachable)

	set(`"probe":"off"`)
	backends.take()
	r.patchSite("", typo).is(200)
	r.patchSite("?probe=refuse", "{"+targets("10.0.0.7:1")+"}").is(200)
	r.post(exposedPath+"/probe", "").refused(wire.CodeNoProbe)
	if requests := backends.take(); requests != nil {
		t.Errorf("with probes off, the proxy has sent %q", requests)
	}
}

func TestProbeWithoutResult(t *testing.T) {
	t.Parallel()
	r, backends := newProbingRig(t, targets("10.0.0.5:200"))
	r.patchSite("?probe=recheck", "{"+targets("10.0.0.5:3")+"}").refused(wire.CodeBackendUnreachable)
	backends.err = probe.ErrNoResult
	typo := "{" + targets("10.0.0.5:1") + "}"
	r.patchSite("?probe=recheck", typo).refused(wire.CodeBackendUnreachable)
	notices := decoded[wire.SiteChanged](r.patchSite("?probe=refuse", typo), 200).Change.Notices
	hasMistakes(t, notices, "no_probe: the new backends of fleet edge are unchecked")
	r.post(exposedPath+"/probe", "").refused(wire.CodeNoProbe)
	r.patchSite("?probe=refuse", "{"+targets("127.0.0.1:80")+"}").refused(wire.CodeBackendUnreachable) // a loop needs no result
}

func TestProbeOfNewSite(t *testing.T) {
	t.Parallel()
	r, _ := newProbingRig(t, targets("10.0.0.5:200"))
	expose := func(host, target string) *reply {
		return r.send(http.MethodPatch, fleetPath+"/sites/"+host+"?probe=refuse", `{"tls":{"mode":"none"},`+targets(target)+"}")
	}
	const want = "failing: new.example.com /: 10.0.0.6:1 refused the connection from proxy edge-1"
	if refused, findings := siteFindings(expose("new.example.com", "10.0.0.6:1")); refused || findings != want {
		t.Errorf("refused is %t, with the findings %q", refused, findings)
	}
	expose("loop.example.com", "127.0.0.1:80").refused(wire.CodeBackendUnreachable)
}

func TestRefusedProbeOrdersNoCertificate(t *testing.T) {
	t.Parallel()
	r, backends := newProbingRig(t, targets("10.0.0.5:200"))
	index := r.ledger.state().Index()
	const secure = `{"tls":{"mode":"auto"},"accept_terms":true,`
	r.patchSite("?probe=refuse", secure+targets("10.0.0.5:1")+"}").refused(wire.CodeBackendUnreachable)
	if r.ledger.state().Index() != index {
		t.Error("the refused change has written something")
	}
	backends.take()
	r.patchSite("?probe=refuse", secure+targets("10.0.0.6:200")+"}").is(200)
	if requests := backends.take(); !slices.Equal(requests, []string{"10.0.0.5:200 /", "10.0.0.6:200 / https"}) {
		t.Errorf("the proxy has sent %q, want one request to each backend", requests)
	}
	// The site's own redirect to HTTPS is a loop too.
	r.patchSite("?probe=refuse", "{"+targets("127.0.0.1:80")+"}").refused(wire.CodeBackendUnreachable)
}

func TestProbeBlocksNoOtherChange(t *testing.T) {
	t.Parallel()
	r, backends := newProbingRig(t, targets("10.0.0.5:200"))
	backends.during = func() { r.send(http.MethodPatch, fleetPath+"/sites/other.example.com", plainSite).is(200) }
	move := "{" + targets("10.0.0.6:200") + "}"
	r.patchSite("?probe=refuse", move, wire.HeaderIdempotencyKey, "move").is(200)
	r.get(fleetPath + "/sites/other.example.com").is(200)

	r.patchSite("", "{"+targets("10.0.0.7:200")+"}").is(200)
	backends.take()
	r.patchSite("?probe=refuse", move, wire.HeaderIdempotencyKey, "move").is(200)
	if requests := backends.take(); requests != nil {
		t.Errorf("the repeated request has caused %q", requests)
	}
}

func TestProbeLimit(t *testing.T) {
	t.Parallel()
	r, backends := newProbingRig(t, `"service":"web"`)
	putAddresses(r, "web", "", "10.0.0.5:200")
	route := string(r.get(documentsPath + "/" + exposedID).is(200).raw)
	var routes []string
	for i := range 60 {
		routes = append(routes, strings.Replace(route, `"name":"app.example.com"`, fmt.Sprintf(`"name":"copy-%d"`, i), 1))
		routes[i] = strings.Replace(routes[i], `"value":"/"`, fmt.Sprintf(`"value":"/%d"`, i), 1)
	}
	r.post(changePath, withDocuments("", routes...)).is(201)
	problem := decoded[wire.Problem](putAddresses(r, "web", "?probe=refuse", "10.0.0.6:1"), http.StatusConflict)
	if requests := len(backends.take()); requests != preflight.MaxRequests || len(problem.Errors) != 20 {
		t.Errorf("%d requests have led to %d findings", requests, len(problem.Errors))
	}
}

// rawSiteWithBackend returns a listener and its cluster, which has further fields.
func rawSiteWithBackend(listener string, port int, backend, fields string) string {
	const types = "type.googleapis.com/envoy."
	cluster := fmt.Sprintf(`{"@type":"%sconfig.cluster.v3.Cluster","name":%q,"load_assignment":%s%s}`,
		types, listener, assignmentOf(listener, backend), fields)
	return cluster + "," + strings.NewReplacer(`"name":"in"`, `"name":"`+listener+`"`, "10000", fmt.Sprint(port), "CLUSTER", listener).Replace(hcm)
}

func TestProbeOfRawListeners(t *testing.T) {
	t.Parallel()
	r, backends := newProbingRig(t, targets("10.0.0.5:200"))
	both := func(first, second string) string {
		return `{"upsert":[` + rawSiteWithBackend("one", 10001, first, "") + "," + rawSiteWithBackend("two", 10002, second, "") + "]}"
	}
	r.post(changePath, both("10.0.1.1:200", "10.0.2.1:200")).is(201)
	// Both listeners have the same site and rule.
	r.post(changePath+"?probe=refuse", both("10.0.1.2:200", "10.0.2.1:1")).refused(wire.CodeBackendUnreachable)

	// The proxy would probe with the secret's old content.
	const tls = `,"transport_socket":{"name":"tls","typed_config":{` +
		`"@type":"type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext",` +
		`"common_tls_context":{"validation_context_sds_secret_config":{"name":"ca","sds_config":{"ads":{}}}}}}`
	bundle := func(file string) string {
		return `{"secrets":[{"name":"ca","validation_context":{"trusted_ca":{"filename":"` + file + `"}}}],` +
			`"upsert":[` + rawSiteWithBackend("one", 10001, "10.0.1.1:200", tls) + "]}"
	}
	r.put("/api/v1/tenants/default/secrets/ca", `{"validation_context":{"trusted_ca":{"filename":"/old.pem"}}}`).is(201)
	r.post(applyPath+"edge&probe=wait", bundle("/old.pem")).refused(wire.CodeBackendUnreachable)
	backends.take()
	r.post(applyPath+"edge&probe=wait", bundle("/new.pem")).is(200)
	if requests := backends.take(); requests != nil {
		t.Errorf("with a new secret, the proxy has sent %q", requests)
	}
}

func TestProbeSite(t *testing.T) {
	t.Parallel()
	r, _ := newProbingRig(t, targets("10.0.0.5:404", "10.0.0.6:1")+`,"forward_auth":"http://10.0.0.7:500/check"`)
	got := decoded[wire.SiteProbe](r.post(exposedPath+"/probe", ""), 200)
	want := []wire.ProbeResult{
		{Rule: "/", Backend: "10.0.0.5:404", Status: 404, Detail: "responds with 404"},
		{Rule: "/", Backend: "10.0.0.6:1", Failed: true, Detail: "refused the connection"},
		{Rule: "/", Backend: "10.0.0.7:500", Status: 500, Detail: "responds with 500 (authorization server)"},
	}
	if got.Proxy != "edge-1" || !slices.Equal(got.Results, want) {
		t.Errorf("the result is %+v", got)
	}
	r.post(fleetPath+"/sites/unknown.example.com/probe", "").refused(wire.CodeSiteNotFound)
}

func TestProbeComparer(t *testing.T) {
	t.Parallel()
	rule := probe.Rule{Site: "app.example.com", Rule: "/"}
	r, backends := newProbingRig(t, targets("10.0.0.5:200"))
	for _, c := range []struct {
		oldPort, newPort int
		want             probe.Verdict
	}{
		{200, 1, probe.Worse},
		{200, 2, probe.Worse},
		{200, 404, probe.Worse},
		{1, 1, probe.OldFails},
		{500, 500, probe.OldFails},
		{500, 1, probe.Undecided},
		{200, 302, probe.NoWorse},
		{404, 404, probe.Undecided},
		{200, 3, probe.Undecided},
		{3, 1, probe.Undecided},
		{5, 1, probe.Worse},
	} {
		r.exposeAfresh(targets(fmt.Sprint("10.0.0.5:", c.oldPort)))
		before := r.latest()
		r.patchSite("?probe=off", "{"+targets(fmt.Sprint("10.0.0.6:", c.newPort))+"}").is(200)
		got := preflight.New(backends).Compare(t.Context(), r.ledger.state(), before, r.latest(), []probe.Rule{rule})
		if got[rule].Verdict != c.want {
			t.Errorf("from port %d to %d: got %+v, want verdict %d", c.oldPort, c.newPort, got, c.want)
		}
	}
}
