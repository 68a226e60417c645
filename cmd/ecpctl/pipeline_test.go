package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/change"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/cmd/internal/manifest"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
)

// siteFiles returns the quickstart example with another endpoint port and connect timeout.
func siteFiles(t *testing.T, port int, timeout string) string {
	t.Helper()
	return strings.NewReplacer("10080", fmt.Sprint(port), "connect_timeout: 1s", "connect_timeout: "+timeout).Replace(quickstart(t))
}

func secretDocument(name, content string) string {
	return fmt.Sprintf("\n---\n{\"@type\": %s, name: %s, generic_secret: {secret: {inline_string: %s}}}\n", envoyfile.TypeSecret, name, content)
}

func endpointsDocument(service string) string {
	return fmt.Sprintf("\n---\n{\"@type\": %s, cluster_name: %s}\n", envoyfile.TypeEndpoints, service)
}

// pipeline runs commands with one token against one server.
type pipeline struct {
	t             *testing.T
	server, token string
	node          *singleNode
}

const pipelineSecret = "0123456789abcdef0123456789abcdef"

// newPipeline starts a server, and returns a pipeline with the admin role.
func newPipeline(t *testing.T) pipeline {
	t.Helper()
	server, node := startAPI(t, pipelineSecret)
	return pipeline{t: t, server: server, node: node}.as("admin")
}

// as returns a pipeline with another role, and optionally more flags for its token.
func (p pipeline) as(role string, flags ...string) pipeline {
	p.t.Helper()
	file := write(p.t, map[string]string{"jwt": pipelineSecret}) + "/jwt"
	args := append([]string{"token", "create", "--secret-file", file, "--subject", role, "--role", role}, flags...)
	p.token = strings.TrimSpace(ecpctl(p.t, p.server, "", args...).exits(cli.ExitDone).out)
	return p
}

func (p pipeline) run(stdin, line string) *result {
	p.t.Helper()
	return ecpctl(p.t, p.server, stdin, append([]string{"--token", p.token}, strings.Fields(line)...)...)
}

// writesNothing runs a command and fails the test if it causes any event.
func (p pipeline) writesNothing(stdin, line string) *result {
	p.t.Helper()
	before := p.node.State().Seq()
	r := p.run(stdin, line)
	if after := p.node.State().Seq(); after != before {
		p.t.Errorf("%s caused %d events:\n%s%s", line, after-before, r.out, r.stderr)
	}
	return r
}

// behind returns a pipeline whose requests pass through a hook. If the hook returns an error code,
// that is the response.
func (p pipeline) behind(hook func(*http.Request) wire.Code) pipeline {
	target, err := url.Parse(p.server)
	if err != nil {
		p.t.Fatal(err)
	}
	proxy := httputil.NewSingleHostReverseProxy(target)
	proxy.Transport = &http.Transport{DisableKeepAlives: true}
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if code := hook(r); code != "" {
			problem(w, code)
			return
		}
		proxy.ServeHTTP(w, r)
	}))
	p.t.Cleanup(s.Close)
	p.server = s.URL
	return p
}

// writesBundle reports whether a request writes a bundle, rather than previewing it.
func writesBundle(r *http.Request) bool {
	return strings.HasSuffix(r.URL.Path, "/apply") && !r.URL.Query().Has("dry_run")
}

// tooLarge is a hook that makes apply write the parts of its input separately.
func tooLarge(r *http.Request) wire.Code {
	if writesBundle(r) {
		return wire.CodeBodyTooLarge
	}
	return ""
}

// omits fails the test if standard output or standard error contains the text.
func (r *result) omits(text string) *result {
	r.t.Helper()
	if strings.Contains(r.out+r.stderr, text) {
		r.t.Errorf("the output contains %q:\n%s%s", text, r.out, r.stderr)
	}
	return r
}

func TestRejectedApplyWritesNothing(t *testing.T) {
	t.Parallel()
	admin := newPipeline(t)
	admin.run(siteFiles(t, 80, "1s")+secretDocument("shared", "one"), "apply -f - --fleet edge").exits(cli.ExitDone)
	admin.node.apply(t, &fsmpb.Command{Op: &fsmpb.Command_SetBudget{SetBudget: &fsmpb.SetBudget{Bytes: 1 << 20}}})
	staging := admin.as("operator", "--fleet", "staging")
	own := secretDocument("own", "one")
	for _, c := range []struct{ in, flags, want string }{
		{siteFiles(t, 81, "1s") + own, "", `forbidden: other fleets also use service "web"`},
		{siteFiles(t, 80, "1s") + own + endpointsDocument("unused"), "", `forbidden: no cluster in your fleets uses service "unused"`},
		{siteFiles(t, 80, "1s") + own + secretDocument("shared", "one"), "", "secret_taken"},
		{siteFiles(t, 80, "1s") + own, " --expect-revision 3", "revision_conflict"},
		{siteFiles(t, 80, "1s") + own + secretDocument("large", strings.Repeat("x", 600<<10)), "", "quota_exceeded"},
	} {
		for _, p := range []pipeline{staging, staging.behind(tooLarge)} {
			p.writesNothing(c.in, "apply -f - --fleet staging"+c.flags).exits(cli.ExitFailed).complains(c.want, "Nothing was written.")
		}
	}
	staging.run(siteFiles(t, 80, "1s")+own, "apply -f - --fleet staging").exits(cli.ExitDone).
		prints("fleet staging created\nsecret own put\nendpoints web: no difference\nfleet staging: revision 1, 3 changes")
	staging.behind(tooLarge).run(siteFiles(t, 80, "2s"), "apply -f - --fleet staging").exits(cli.ExitDone).
		prints("endpoints web: no difference\nfleet staging: revision 2, 1 change")

	// A conflict that arises after the preview.
	racing := admin.behind(func(r *http.Request) wire.Code {
		if writesBundle(r) {
			admin.run(siteFiles(t, 80, "3s"), "apply -f - --fleet edge")
		}
		return ""
	})
	racing.run(siteFiles(t, 81, "4s"), "apply -f - --fleet edge --expect-revision 1").exits(cli.ExitFailed).complains("revision_conflict")
	admin.run(siteFiles(t, 80, "3s"), "diff -f - --fleet edge --exit-code").exits(cli.ExitDone)
}

func TestApplyAboveTheRequestLimit(t *testing.T) {
	t.Parallel()
	admin := newPipeline(t)
	admin.run(siteFiles(t, 80, "1s"), "apply -f - --fleet edge").exits(cli.ExitDone)
	limited := admin.behind(func(r *http.Request) wire.Code {
		if r.ContentLength > 6000 {
			return wire.CodeBodyTooLarge
		}
		return ""
	})
	in := siteFiles(t, 81, "1s") + secretDocument("a", strings.Repeat("x", 4000)) + secretDocument("b", strings.Repeat("x", 4000))
	limited.writesNothing(in, "diff -f - --fleet staging --exit-code").exits(cli.ExitDiffers).prints("secret b would be put", "port_value: 81", "added cluster web")
	limited.writesNothing(in, "apply -f - --fleet staging --fail-on-notice").exits(cli.ExitFailed).complains("also affects fleet edge")
	limited.writesNothing(in, "apply -f - --fleet staging --atomic").exits(cli.ExitFailed).complains("exceeds the request limit")
	limited.run(in, "apply -f - --fleet staging").exits(cli.ExitDone)
	limited.run(in, "diff -f - --fleet staging --exit-code").exits(cli.ExitDone)
}

func TestNoticeForSharedEndpointsAndSecrets(t *testing.T) {
	t.Parallel()
	p := newPipeline(t)
	tls := "\n---\n" + `{"@type": ` + envoyfile.TypeCluster + `, name: tls, transport_socket: {name: tls, typed_config: {
  "@type": type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext,
  common_tls_context: {tls_certificate_sds_secret_configs: [{name: key, sds_config: {ads: {}}}]}}}}`
	p.run(siteFiles(t, 80, "1s")+tls+secretDocument("key", "one"), "apply -f - --fleet edge").exits(cli.ExitDone).omits("notice")
	p.run(siteFiles(t, 80, "1s")+secretDocument("key", "one"), "apply -f - --fleet staging --fail-on-notice").exits(cli.ExitDone).omits("notice")

	changed := siteFiles(t, 81, "1s") + secretDocument("key", "two")
	const endpoints, secret = `changing endpoints "web" also affects fleet edge:`, `changing secret "key" also affects fleet edge:`
	for _, line := range []string{"apply", "apply --dry-run", "diff --exit-code"} {
		p.writesNothing(changed, line+" -f - --fleet staging --fail-on-notice").exits(cli.ExitFailed).
			complains("notice: stdin", endpoints, secret, "there are 2 notices, and --fail-on-notice")
	}
	refused := p.behind(func(r *http.Request) wire.Code {
		if writesBundle(r) {
			return wire.CodeReadOnly
		}
		return ""
	})
	refused.writesNothing(changed, "apply -f - --fleet staging").exits(cli.ExitFailed).complains(endpoints) // before the write
	r := p.run(changed, "apply -f - --fleet staging --strict -o json").exits(cli.ExitDone)
	if strings.Count(r.stderr, endpoints) != 1 || len(decode[change.Result](r).Endpoints[0].Notices) != 1 {
		t.Errorf("want the notice once in each of\n%s%s", r.stderr, r.out)
	}
	p.behind(tooLarge).run(siteFiles(t, 82, "1s"), "apply -f - --fleet staging").exits(cli.ExitDone).complains(endpoints)
}

func TestDiffShowsEndpointsAndSecrets(t *testing.T) {
	t.Parallel()
	p := newPipeline(t)
	viewer := p.as("viewer", "--fleet", "edge")
	stored := siteFiles(t, 80, "1s") + secretDocument("pw", "hunter2")
	viewer.writesNothing(stored, "diff -f - --fleet edge --exit-code").exits(cli.ExitDiffers).prints("fleet edge would be created", "added endpoints web")
	p.run(stored, "apply -f - --fleet edge").exits(cli.ExitDone)
	for _, line := range []string{"diff", "apply --dry-run"} {
		p.writesNothing(stored, line+" -f - --fleet edge").exits(cli.ExitDone).
			prints("secret pw: no difference\nendpoints web: no difference\nfleet edge: no difference").omits("would be put")
		p.writesNothing(siteFiles(t, 81, "1s")+secretDocument("pw", "hunter3"), line+" -f - --fleet edge").exits(cli.ExitDone).
			prints("secret pw would be put", "endpoints web would be put", "-          port_value: 80\n", "+          port_value: 81\n").omits("hunter")
	}
	for _, c := range []struct {
		in           string
		code, viewer int
	}{
		{stored, cli.ExitDone, cli.ExitDone},
		{siteFiles(t, 81, "1s"), cli.ExitDiffers, cli.ExitDiffers},
		{siteFiles(t, 80, "2s"), cli.ExitDiffers, cli.ExitDiffers},
		{secretDocument("pw", "hunter3"), cli.ExitDiffers, cli.ExitDone},
		{siteFiles(t, 80, "soon"), cli.ExitFailed, cli.ExitFailed},
	} {
		p.run(c.in, "diff -f - --fleet edge --exit-code").exits(c.code).omits("ecpctl: exit")
		p.run(c.in, "diff -f - --fleet edge --exit-code -o json").exits(c.code).omits("hunter")
		viewer.run(c.in, "diff -f - --fleet edge --exit-code").exits(c.viewer)
	}
	viewer.run(stored, "diff -f - --fleet edge").exits(cli.ExitDone).prints("secret pw skipped")
	got := decode[change.DryRunResult](viewer.run(siteFiles(t, 81, "1s")+secretDocument("pw", "x"), "diff -f - --fleet edge -o json"))
	if !got.Differs || len(got.LiveChanges) != 1 || len(got.SecretsSkipped) != 1 {
		t.Errorf("printed %+v", got)
	}
	viewer.run("", "diff --fleet edge --exit-code 0 1").exits(cli.ExitDiffers)
	viewer.run("", "diff --fleet edge --exit-code 1 1").exits(cli.ExitDone)
	viewer.run("", "diff --exit-code -f").exits(cli.ExitUsage)
	viewer.run(endpointsDocument("other"), "diff -f - --fleet edge --prune --exit-code").exits(cli.ExitDiffers).prints("removed listener edge")
}

// Spelling, defaults and map order are not differences, and no difference is invisible.
func TestDiffHasNoFalseDifferences(t *testing.T) {
	t.Parallel()
	p := newPipeline(t)
	documents := func(cluster, endpoints, secret string) string {
		return fmt.Sprintf("{\"@type\": %s, name: c, %s}\n---\n{\"@type\": %s, %s}\n---\n{\"@type\": %s, name: s, %s}\n",
			envoyfile.TypeCluster, cluster, envoyfile.TypeEndpoints, endpoints, envoyfile.TypeSecret, secret)
	}
	const secret = "generic_secret: {secret: {inline_string: x}}"
	p.run(documents("connect_timeout: 1s, metadata: {filter_metadata: {a: {x: 1, z: 2}, b: {}}}",
		"cluster_name: c, named_endpoints: {a: {hostname: a}, b: {hostname: b}}", secret), "apply -f - --fleet edge").exits(cli.ExitDone)
	respelled := documents("metadata: {filterMetadata: {b: {}, a: {z: 2, x: 1}}}, connectTimeout: 1.000s, lb_policy: ROUND_ROBIN, health_checks: [], respect_dns_ttl: false",
		"namedEndpoints: {b: {hostname: b}, a: {hostname: a}}, endpoints: [], policy: null, clusterName: c", "genericSecret: {secret: {inlineString: x}}")
	p.run(strings.ReplaceAll(respelled, "\n", "\r\n"), "diff -f - --fleet edge --prune --exit-code").exits(cli.ExitDone)
	for _, line := range []string{"get resources --fleet edge -o yaml", "endpoints get c -o yaml"} {
		p.run(p.run("", line).exits(cli.ExitDone).out, "diff -f - --fleet edge --exit-code").exits(cli.ExitDone)
	}
	wrapped := func(ttl string) string {
		return fmt.Sprintf(`{"@type": %s, name: d, ttl: %s, resource: {"@type": %s, name: d}}`, manifest.WrapperType, ttl, envoyfile.TypeCluster)
	}
	p.run(wrapped("60s"), "apply -f - --fleet edge").exits(cli.ExitDone)
	p.run(wrapped("90s"), "diff -f - --fleet edge --exit-code").exits(cli.ExitDiffers).prints("its ttl or aliases differ")
	for _, invalid := range []string{"generic_secret: {secret: {inline_bytes: hunter2!}}", "generic_secret: hunter2", "generic_secret: {secret: [hunter2]}"} {
		p.run(documents("connect_timeout: 1s", "cluster_name: c", invalid), "diff -f - --fleet edge").exits(cli.ExitFailed).complains("stdin", "generic_secret").omits("hunter2")
	}
}

func TestDiffOfEndpointsWithASource(t *testing.T) {
	t.Parallel()
	p := newPipeline(t)
	spec := &fsmpb.SourceSpec{Kind: "http", Address: "https://registry.example", Services: []*fsmpb.SourceService{{Name: "web"}}}
	p.node.apply(t, &fsmpb.Command{Op: &fsmpb.Command_PutSource{PutSource: &fsmpb.PutSource{Tenant: "default", Name: "registry", Spec: spec}}})
	source, _ := p.node.State().Source("default", "registry")
	p.node.apply(t, &fsmpb.Command{Op: &fsmpb.Command_ReportSource{ReportSource: &fsmpb.ReportSource{
		Tenant: "default", Name: "registry", Touched: source.GetTouched(),
		Found: []*fsmpb.FoundEndpoints{{Service: "web", Body: []byte("\x12\x02\x12\x00")}}, // one locality with one endpoint
	}}})
	p.writesNothing(siteFiles(t, 80, "1s"), "diff -f - --fleet edge").exits(cli.ExitDone).prints("added endpoints web").complains("apply will reject")
	p.writesNothing(siteFiles(t, 80, "1s"), "apply -f - --fleet edge").exits(cli.ExitFailed).complains("has_source")

	// Endpoints that are kept from a source are compared as proxies receive them.
	p.run("", "endpoints put web 127.0.0.1:80 --add").exits(cli.ExitDone)
	p.run("", "sources delete registry --keep").exits(cli.ExitDone)
	exported := p.run("", "endpoints get web -o yaml").exits(cli.ExitDone).out
	p.writesNothing(exported, "diff -f -").exits(cli.ExitDone).prints("kept from a source").omits("@@")
	p.run(exported, "apply -f -").exits(cli.ExitDone)
	p.writesNothing(exported, "diff -f - --exit-code").exits(cli.ExitDone)
}

// Empty endpoints are a placeholder for a new cluster, but a loss for an existing one.
func TestStrictAcceptsEmptyEndpointsOfANewCluster(t *testing.T) {
	t.Parallel()
	p := newPipeline(t)
	files := fmt.Sprintf(`{"@type": %s, name: api, type: EDS, eds_cluster_config: {eds_config: {ads: {}}}}`, envoyfile.TypeCluster) +
		endpointsDocument("api")
	p.run(files, "apply -f - --fleet edge --strict").exits(cli.ExitDone).complains("notice: ", "no endpoints").omits("warning")
	p.run("", "endpoints put api 127.0.0.1:80").exits(cli.ExitDone)
	p.writesNothing(files, "apply -f - --fleet edge --strict").exits(cli.ExitFailed).complains("warning: ", "no endpoints left")
}
