package client_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/api/apitest"
	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/checker"
)

// asIs takes every message as it is.
type asIs struct{}

func (asIs) Decode(_ context.Context, _ string, raw []byte) (*fsmpb.Resource, []wire.FieldError) {
	var m struct {
		Type string `json:"@type"`
		Name string `json:"name"`
	}
	if err := json.Unmarshal(raw, &m); err != nil {
		return nil, []wire.FieldError{{Detail: err.Error()}}
	}
	return &fsmpb.Resource{TypeUrl: m.Type, Name: m.Name, Body: raw, Hash: fsm.ResourceHash(raw, nil, 0)}, nil
}

func (asIs) DecodeEndpoints(_ context.Context, _ string, raw []byte) (body, hash []byte, problems []wire.FieldError) {
	return raw, fsm.ResourceHash(raw, nil, 0), nil
}

func (asIs) DecodeSecret(_ context.Context, _ string, raw []byte) ([]byte, *fsmpb.SecretInfo, []wire.FieldError) {
	return bytes.Clone(raw), &fsmpb.SecretInfo{Kind: "generic_secret"}, nil
}

func (asIs) Seal(_, _ string, plain []byte) ([]byte, string)    { return bytes.Clone(plain), "k1" }
func (asIs) Open(_, _, _ string, sealed []byte) ([]byte, error) { return bytes.Clone(sealed), nil }
func (asIs) Digest(parts ...[]byte) []byte                      { return bytes.Join(parts, nil) }

func (asIs) Extract(string, []byte) ([]*fsmpb.Reference, []string, error)     { return nil, nil, nil }
func (asIs) Discovers(string, []byte, func(typeURL, name, file string)) error { return nil }
func (asIs) Discovered(string) bool                                           { return true }

func (asIs) JSON(_ string, body []byte) ([]byte, error) { return body, nil }

// fragile breaks the connection of every write after the server has answered
// it, as long as it is told to.
type fragile struct {
	http.RoundTripper
	mu     sync.Mutex
	broken int
}

func (f *fragile) RoundTrip(r *http.Request) (*http.Response, error) {
	answer, err := f.RoundTripper.RoundTrip(r)
	f.mu.Lock()
	defer f.mu.Unlock()
	if err != nil || r.Method == http.MethodGet || f.broken == 0 {
		return answer, err
	}
	f.broken--
	_ = answer.Body.Close()
	return nil, io.ErrUnexpectedEOF
}

// newAPI is the API itself, of a cluster of one node.
func newAPI() (http.Handler, error) {
	l, err := apitest.NewCluster()
	if err != nil {
		return nil, err
	}
	server, err := api.New(api.Config{Version: "v1"}, api.Deps{
		Log: slog.New(slog.DiscardHandler), Registry: prometheus.NewRegistry(), Cluster: l, Resources: asIs{}, Secrets: asIs{},
		Archive: apitest.FakeArchive{Cluster: l},
		Enrolment: func() (api.Enrolment, error) {
			return api.Enrolment{Addresses: []string{"cp-0:18000"}, TrustDomain: "ecp", Pin: make([]byte, 32)}, nil
		},
	})
	if err != nil {
		return nil, err
	}
	return server.Handler(), nil
}

// openAPIChecker is shared by all tests, because loading the document is expensive.
var openAPIChecker = sync.OnceValues(func() (*checker.Checker, error) { return checker.New(context.Background()) })

// rig is the API itself and a client of it. Every exchange is held against the
// OpenAPI document.
func rig(t *testing.T) (c *client.Client, transport *fragile, doc *checker.Checker, asked *sync.Map) {
	t.Helper()
	handler, err := newAPI()
	if err != nil {
		t.Fatal(err)
	}
	doc, err = openAPIChecker()
	if err != nil {
		t.Fatal(err)
	}
	asked = &sync.Map{}
	ts := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked.Store(r.Method+" "+r.URL.Path, true)
		handler.ServeHTTP(w, r)
	}))
	t.Cleanup(ts.Close)
	base := &http.Transport{}
	t.Cleanup(base.CloseIdleConnections)
	transport = &fragile{RoundTripper: doc.RoundTripper(base, func(err error) { t.Error(err) })}
	c, err = client.New(client.Options{Servers: []string{ts.URL}, Transport: transport})
	if err != nil {
		t.Fatal(err)
	}
	return c, transport, doc, asked
}

func cluster(name, more string) json.RawMessage {
	return json.RawMessage(fmt.Sprintf(`{"@type":"%s","name":%q%s}`, fsm.TypeCluster, name, more))
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// TestEveryOperation calls every method against the API itself.
func TestEveryOperation(t *testing.T) {
	c, _, doc, asked := rig(t)
	ctx := t.Context()
	w, err := c.PutTenant(ctx, "acme", wire.TenantPut{Labels: map[string]string{"plan": "gold"}})
	must(t, err)
	_, err = c.PatchTenant(ctx, "acme", wire.TenantPatch{})
	must(t, err)
	tenant, err := c.GetTenant(ctx, w.Name)
	must(t, err)
	if tenant.Labels["plan"] != "gold" {
		t.Errorf("tenant is %+v", tenant)
	}
	c = c.InTenant("acme")
	_, err = c.PutFleet(ctx, "edge", wire.FleetPut{Settings: &wire.FleetSettings{RevisionHistoryLimit: 9}})
	must(t, err)
	patched, err := c.PatchFleet(ctx, "edge", wire.FleetPatch{Labels: map[string]string{"zone": "eu"}})
	must(t, err)
	if patched.Settings.RevisionHistoryLimit != 9 || patched.Labels["zone"] != "eu" {
		t.Errorf("the patched fleet is %+v", patched)
	}

	first, err := c.Change(ctx, "edge", wire.ChangeSet{
		Message: "first", Mode: wire.ModeReplace, Upsert: []json.RawMessage{cluster("a/b", ""), cluster("c", "")},
	}, client.ChangeOptions{})
	must(t, err)
	trial, err := c.Change(ctx, "edge", wire.ChangeSet{
		Delete: []wire.ResourceKey{{Type: "cluster", Name: "c"}},
	}, client.ChangeOptions{DryRun: true, Content: true, Force: true})
	must(t, err)
	if !trial.DryRun || len(trial.Changed) != 1 || trial.Changed[0].Before == nil {
		t.Errorf("the trial came to %+v", trial)
	}
	same := wire.Bundle{ChangeSet: wire.ChangeSet{Upsert: []json.RawMessage{cluster("c", "")}}}
	compared, err := c.DiffBundle(ctx, "edge", same, client.ChangeOptions{DryRun: true, Content: true})
	must(t, err)
	applied, err := c.Apply(ctx, "edge", same, client.ChangeOptions{Create: true})
	must(t, err)
	if !compared.DryRun || applied.DryRun || applied.FleetCreated || applied.Change.Revision != first.Revision {
		t.Errorf("diff is %+v, apply %+v", compared, applied)
	}
	expect := first.Revision
	second, err := c.Change(ctx, "edge", wire.ChangeSet{
		ExpectRevision: &expect, Upsert: []json.RawMessage{cluster("c", `,"x":1`)},
	}, client.ChangeOptions{})
	must(t, err)
	if _, err := c.Change(ctx, "edge", wire.ChangeSet{ExpectRevision: &expect}, client.ChangeOptions{}); client.CodeOf(err) !=
		wire.CodeRevisionConflict {
		t.Errorf("a stale revision: %v", err)
	}
	third, err := c.Rollback(ctx, "edge", wire.Rollback{To: first.Revision, Message: "back"}, client.ChangeOptions{})
	must(t, err)
	if second.Revision != 2 || third.Revision != 3 {
		t.Errorf("revisions are %d, %d, %d", first.Revision, second.Revision, third.Revision)
	}

	fleet, err := c.GetFleet(ctx, "edge")
	must(t, err)
	if fleet.Revision != 3 || fleet.Settings.RevisionHistoryLimit != 9 {
		t.Errorf("fleet is %+v", fleet)
	}
	resource, err := c.GetResource(ctx, "edge", wire.ResourceKey{Type: fsm.TypeCluster, Name: "a/b"}, 1)
	must(t, err)
	if resource.Name != "a/b" || resource.Type != "cluster" {
		t.Errorf("resource is %+v", resource)
	}
	resources, err := client.Collect(c.Resources(ctx, "edge", client.ResourceQuery{Type: "cluster", Revision: 2}))
	must(t, err)
	revisions, err := client.Collect(c.Revisions(ctx, "edge"))
	must(t, err)
	if len(resources) != 2 || len(revisions) != 3 || revisions[0].RollbackOf != 1 {
		t.Errorf("there are %d resources and the revisions %+v", len(resources), revisions)
	}
	revision, err := c.GetRevision(ctx, "edge", 2)
	must(t, err)
	from := uint64(0)
	diff, err := c.Diff(ctx, "edge", 2, client.DiffQuery{From: &from, Content: true})
	must(t, err)
	if revision.Resources["cluster"] != 2 || diff.From != 0 || len(diff.Changed) != 2 {
		t.Errorf("revision is %+v, diff %+v", revision, diff)
	}
	reverted, err := c.Revert(ctx, "edge", wire.Revert{Revision: third.Revision}, client.ChangeOptions{DryRun: true})
	must(t, err)
	if !reverted.DryRun || len(reverted.Changed) != len(third.Changed) {
		t.Errorf("the revert is %+v", reverted)
	}
	explained, err := c.Explain(ctx, "edge", wire.ExplainRequest{URL: "http://shop.test", Revision: 2})
	must(t, err)
	if explained.Revision != 2 {
		t.Errorf("explanation is %+v", explained)
	}
	status, err := c.FleetStatus(ctx, "edge", client.StatusQuery{Revision: 3, Wait: time.Second})
	must(t, err)
	if !status.Converged {
		t.Errorf("status is %+v", status)
	}

	controlRollouts(t, c)
	_, err = c.PutEndpoints(ctx, "a/b", json.RawMessage(`{"cluster_name":"a/b"}`))
	must(t, err)
	endpoints, err := c.GetEndpoints(ctx, "a/b")
	must(t, err)
	_, err = c.PutSecret(ctx, "a/b", json.RawMessage(`{"generic_secret":{}}`))
	must(t, err)
	secret, err := c.GetSecret(ctx, "a/b")
	must(t, err)
	if secret.Kind != "generic_secret" || secret.KeyID != "k1" {
		t.Errorf("secret: %+v", secret)
	}
	secrets, err := client.Collect(c.Secrets(ctx))
	must(t, err)
	if len(secrets) != 1 {
		t.Errorf("secrets: %+v", secrets)
	}
	pastOperations(t, c)
	orderCertificates(t, c)
	followSources(t, c)
	_, err = c.DeleteSecret(ctx, "a/b", false)
	must(t, err)
	services, err := client.Collect(c.EndpointsOf(ctx))
	must(t, err)
	if endpoints.Service != "a/b" || len(services) != 1 {
		t.Errorf("endpoints are %+v of %d", endpoints, len(services))
	}

	_, err = client.Collect(c.Rejections(ctx, "edge"))
	must(t, err)
	_, err = client.Collect(c.Expiries(ctx))
	must(t, err)
	exact := &client.ProxyFilter{Zone: new("a"), Build: new(""), Node: new("n1"), Revision: new("1"), Labels: []string{"a=b", "c="}}
	_, err = client.Collect(c.ProxyGroups(ctx, "label:rack", client.ProxyQuery{Exact: exact}))
	must(t, err)
	proxies, err := client.Collect(c.Proxies(ctx, client.ProxyQuery{Fleet: "edge", Status: wire.StatusConnected}))
	must(t, err)
	if _, err := c.GetProxy(ctx, "p/1"); client.CodeOf(err) != wire.CodeProxyNotFound || len(proxies) != 0 {
		t.Errorf("a proxy that is not there: %v", err)
	}
	if _, err := c.DeleteProxy(ctx, "p/1"); client.CodeOf(err) != wire.CodeProxyNotFound {
		t.Errorf("deleting a proxy that is not there: %v", err)
	}

	if _, err := c.ProxyConfig(ctx, "p", true); client.CodeOf(err) != wire.CodeProxyNotFound {
		t.Errorf("the configuration of a proxy that is not there: %v", err)
	}
	if _, err := c.RetryProxy(ctx, "p", "cluster"); client.CodeOf(err) != wire.CodeProxyNotFound {
		t.Errorf("a retry of a proxy that is not there: %v", err)
	}

	now := time.Now()
	history, err := c.History(ctx, client.HistoryQuery{
		Fleet: "edge", Kind: "revision_created", Since: now.Add(-time.Hour), Until: now.Add(time.Hour), Limit: 2,
	})
	must(t, err)
	if len(history.Items) != 2 || history.Next == "" || history.Source != wire.SourceMemory {
		t.Errorf("history is %+v", history)
	}
	rest, err := c.History(ctx, client.HistoryQuery{Fleet: "edge", Kind: "revision_created", Cursor: history.Next})
	must(t, err)
	if len(rest.Items) != 1 {
		t.Errorf("the history's second page is %+v", rest)
	}

	events, err := client.Collect(c.Events(ctx, client.EventQuery{Since: "0", Kinds: []string{"revision_created"}, Once: true}))
	must(t, err)
	own, err := client.Collect(c.Events(ctx, client.EventQuery{Cluster: true, Since: "0", Once: true}))
	must(t, err)
	if len(events) != 3 || len(own) != 1 || own[0].Kind != "cluster_initialized" {
		t.Errorf("events are %+v and %+v", events, own)
	}

	wantReports(t, c)
	for _, probe := range []bool{false, true} {
		if s, err := c.Problems(t.Context(), client.ProblemsOptions{Probe: probe}); err != nil || s.Checked.Nodes == 0 {
			t.Errorf("status: %+v, %v", s, err)
		}
	}
	if a, err := c.Archive(t.Context()); err != nil || a.Database == nil || a.Database.Cursor.Seq != 41 {
		t.Errorf("archive %+v: %v", a, err)
	}

	readDocuments(t, c)
	readTraffic(t, c)
	manageEnrolment(t, c)
	_, err = c.DeleteEndpoints(ctx, "a/b", true)
	must(t, err)
	_, err = c.DeleteFleet(ctx, "edge", true)
	must(t, err)
	fleets, err := client.Collect(c.Fleets(ctx))
	must(t, err)
	_, err = c.DeleteTenant(ctx, "acme")
	must(t, err)
	tenants, err := client.Collect(c.Tenants(ctx))
	must(t, err)
	if len(fleets) != 0 || len(tenants) != 1 {
		t.Errorf("left are %v and %v", fleets, tenants)
	}

	_, err = c.ClusterKeys(ctx)
	must(t, err)
	cl, err := c.Cluster(ctx)
	must(t, err)
	if cl.ID != "c1" || cl.Index != c.Index() {
		t.Errorf("cluster is %+v, the client is at %d", cl, c.Index())
	}
	on, err := c.SetReadOnly(ctx, wire.ReadOnlySet{ReadOnly: true, Message: "why"})
	must(t, err)
	is, err := c.ReadOnly(ctx)
	must(t, err)
	if !on.ReadOnly || on.Index == 0 || is.Index != on.Index || is.Message != "why" {
		t.Errorf("turned on: %+v, then %+v", on, is)
	}
	off, err := c.SetReadOnly(ctx, wire.ReadOnlySet{})
	must(t, err)
	if off.ReadOnly {
		t.Errorf("turned off: %+v", off)
	}
	level, err := c.Finalize(ctx)
	must(t, err)
	if level.FeatureLevel != fsm.SupportedLevel || level.Index == 0 {
		t.Errorf("finalized: %+v", level)
	}
	rewound, err := c.RewindTime(ctx)
	must(t, err)
	if rewound.Rewound {
		t.Errorf("a correct time was rewound: %+v", rewound)
	}
	_, err = c.TransferLeader(ctx, "n1")
	must(t, err)
	if _, err := c.RemoveNode(ctx, "n9"); err != nil && client.CodeOf(err) != wire.CodeNodeNotFound {
		t.Errorf("removing a node: %v", err)
	}
	profile, err := c.Profile(ctx, wire.ProfileGoroutine, client.ProfileOptions{})
	must(t, err)
	if profile.Node == "" || len(profile.Data) == 0 {
		t.Errorf("profile: %+v", profile)
	}
	drained, err := c.DrainNode(ctx, "n1", time.Minute)
	must(t, err)
	undrained, err := c.UndrainNode(ctx, "n1")
	must(t, err)
	demoted, err := c.DemoteNode(ctx, "n1")
	must(t, err)
	undemoted, err := c.UndemoteNode(ctx, "n1")
	must(t, err)
	if demoted.Willing || !undemoted.Willing {
		t.Errorf("willing: %+v, then %+v", demoted, undemoted)
	}

	file, err := os.Create(filepath.Join(t.TempDir(), "backup"))
	must(t, err)
	defer file.Close()
	backup, err := c.Backup(ctx, 1, file)
	must(t, err)
	restored, err := c.Restore(ctx, func() (io.ReadCloser, error) { return os.Open(file.Name()) }, client.RestoreOptions{FromCluster: "c1"})
	must(t, err)
	if backup.Epoch != "e1" || restored.SHA256 != backup.SHA256 || restored.From.Index != backup.Index {
		t.Errorf("%+v restored as %+v", backup, restored)
	}

	if !drained.Draining || undrained.Draining {
		t.Errorf("draining: %+v, then %+v", drained, undrained)
	}
	manageAccess(t, c)
	tryLogin(t, c)
	health, err := c.Health(ctx)
	must(t, err)
	ready, err := c.Ready(ctx)
	must(t, err)
	version, err := c.Version(ctx)
	must(t, err)
	openapi, err := c.OpenAPI(ctx)
	must(t, err)
	if health.Status != "ok" || !ready.Ready || version.Version != "v1" || !json.Valid(openapi) {
		t.Errorf("node says %+v, %+v, %+v", health, ready, version)
	}

	for path, item := range doc.Document().Paths.Map() {
		for method := range item.Operations() {
			// The client follows events without a WebSocket, and is no browser.
			if path != "/api/v1/ws" && path != "/" && path != "/console/{file}" && path != wire.ConsoleCallback &&
				!wasAsked(asked, method, path) {
				t.Errorf("no method of the client made a %s %s", method, path)
			}
		}
	}
}

// readDocuments adds a document to the fleet "edge" and reads it back.
func readDocuments(t *testing.T, c *client.Client) {
	t.Helper()
	ctx := t.Context()
	patch := wire.SitePatch{SiteSpec: wire.SiteSpec{Service: "web", TLS: &wire.SiteTLS{Mode: wire.TLSNone}}, Reset: []string{"bind"}}
	_, err := c.PatchSite(ctx, "edge", "a.test", patch, client.SiteOptions{})
	must(t, err)
	sites, err := c.Sites(ctx, client.SitesQuery{Fleet: "edge", Search: "a.test"})
	must(t, err)
	streams, err := c.StreamRoutes(ctx, client.StreamRoutesQuery{Fleet: "edge", Search: "a.test", Window: time.Minute, Limit: 1})
	must(t, err)
	if streams.Total != 0 {
		t.Errorf("an HTTP site is listed as a stream route: %+v", streams)
	}
	site, err := c.Site(ctx, "edge", "a.test", time.Minute)
	must(t, err)
	requests, err := c.RequestLog(ctx, "edge", client.RequestLogOptions{})
	must(t, err)
	if len(sites.Items) != 1 || site.Host != "a.test" || len(requests.Items) != 0 {
		t.Errorf("the sites are %+v, the site is %+v, and the log is %+v", sites, site, requests)
	}
	if _, err := c.ProbeSite(ctx, "edge", "a.test"); client.CodeOf(err) != wire.CodeNoProbe {
		t.Errorf("without a proxy, the probe gives %v", err)
	}
	if other, err := c.ExportSitesOnly(ctx, "edge", []string{"b.test", "*.b.test"}); err != nil || len(other.Set.Only) != 2 || len(other.Set.Sites) != 0 {
		t.Errorf("the export of other hostnames is %+v: %v", other, err)
	}
	if _, err := c.PutSites(ctx, "edge", wire.SiteSet{Only: []string{}, Sites: []wire.SiteEntry{}}, client.SiteSetOptions{}); client.CodeOf(err) != wire.CodeInvalid {
		t.Errorf("an empty only gives %v", err)
	}
	exported, err := c.ExportSites(ctx, "edge")
	if err != nil || len(exported.Set.Sites) != 1 {
		t.Fatalf("the export is %+v: %v", exported, err)
	}
	for _, send := range []func(context.Context, string, wire.SiteSet, client.SiteSetOptions) (*wire.SitesChanged, error){c.DiffSites, c.PutSites} {
		if done, err := send(ctx, "edge", exported.Set, client.SiteSetOptions{Prune: true}); err != nil || done.Unchanged != 1 {
			t.Fatalf("the exported set gives %+v: %v", done, err)
		}
	}
	_, err = c.DeleteSite(ctx, "edge", "a.test", wire.SiteChangeOptions{}, client.SiteOptions{KeepCertificate: true})
	must(t, err)
	service := json.RawMessage(`{"apiVersion":"v1","kind":"Service","metadata":{"name":"shop"}}`)
	changed, err := c.Change(ctx, "edge", wire.ChangeSet{Documents: []json.RawMessage{service}}, client.ChangeOptions{})
	must(t, err)
	one, err := c.GetDocument(ctx, "edge", "Service/default/shop", changed.Revision)
	must(t, err)
	all, err := client.Collect(c.Documents(ctx, "edge", 0))
	must(t, err)
	before, err := client.Collect(c.Documents(ctx, "edge", changed.Revision-1))
	must(t, err)
	if len(all) != 1 || !bytes.Equal(all[0], one) || len(before) != 0 {
		t.Errorf("got the document %s, the list %s and the earlier list %s", one, all, before)
	}
}

// orderCertificates names an issuer, orders a certificate from it, and leaves nothing behind.
func orderCertificates(t *testing.T, c *client.Client) {
	t.Helper()
	ctx := t.Context()
	_, err := c.PutIssuer(ctx, "le", wire.IssuerPut{AcceptTerms: true})
	must(t, err)
	issuer, err := c.GetIssuer(ctx, "le")
	must(t, err)
	_, err = c.PutCertificate(ctx, "shop", wire.ManagedCertificatePut{Names: []string{"shop.example.com"}})
	must(t, err)
	_, err = c.RenewCertificate(ctx, "shop")
	must(t, err)
	shop, err := c.GetCertificate(ctx, "shop")
	must(t, err)
	if shop.Issuer != "le" || shop.Status.State != wire.CertificateOrdering {
		t.Errorf("certificate: %+v", shop)
	}
	all, err := client.Collect(c.Certificates(ctx))
	must(t, err)
	rotated, err := c.RotateIssuers(ctx)
	must(t, err)
	issuers, err := client.Collect(c.Issuers(ctx))
	must(t, err)
	if len(all) != 1 || len(issuers) != 1 || issuers[0].Thumbprint != rotated.Thumbprint || issuer.Thumbprint == rotated.Thumbprint {
		t.Errorf("certificates %+v, issuers %+v", all, issuers)
	}
	_, err = c.DeleteCertificate(ctx, "shop")
	must(t, err)
	if _, err = c.ReleaseCertificate(ctx, "shop", "edge"); client.CodeOf(err) != wire.CodeCertificateNotFound {
		t.Errorf("releasing a deleted certificate gives %v", err)
	}
	_, err = c.DeleteIssuer(ctx, "le")
	must(t, err)
	_, err = c.DeleteSecret(ctx, "shop", false)
	must(t, err)
}

// followSources names a source, and leaves nothing behind. No leader follows it.
func followSources(t *testing.T, c *client.Client) {
	t.Helper()
	ctx := t.Context()
	_, err := c.PutCredential(ctx, "inventory", wire.Credential{For: "https://inventory.example", Token: "t"})
	must(t, err)
	definition := wire.SourcePut{SourceDefinition: wire.SourceDefinition{
		HTTP: &wire.SourceHTTP{URL: "https://inventory.example", Secret: "inventory"}, Services: map[string]wire.SourceService{"found": {Port: "80"}},
	}}
	_, err = c.PutSource(ctx, "inventory", definition, client.SourceOptions{})
	must(t, err)
	_, err = c.PutOwnEndpoints(ctx, "found", "add", json.RawMessage(`{}`))
	must(t, err)
	_, err = c.PutOwnEndpoints(ctx, "found", "add", json.RawMessage(`{"endpoints":[{"priority":1}]}`))
	must(t, err)
	_, err = c.RollbackOwnEndpoints(ctx, "found", "instead", wire.RollbackLive{})
	must(t, err)
	one, err := c.GetSource(ctx, "inventory")
	must(t, err)
	all, err := client.Collect(c.Sources(ctx))
	must(t, err)
	if len(all) != 1 || one.HTTP.Secret != "inventory" || one.Services["found"].Port != "80" {
		t.Errorf("sources %+v, the first is %+v", all, one)
	}
	_, err = c.ReleaseSource(ctx, "inventory")
	must(t, err)
	_, err = c.DeleteSource(ctx, "inventory", client.SourceOptions{Keep: true})
	must(t, err)
	_, err = c.DeleteEndpoints(ctx, "found", false)
	must(t, err)
	_, err = c.DeleteSecret(ctx, "inventory", false)
	must(t, err)
}

// controlRollouts asks for everything that can be asked of a rollout. No proxy is connected, so the
// first one never ends.
func controlRollouts(t *testing.T, c *client.Client) {
	t.Helper()
	ctx := t.Context()
	for _, do := range []func() (*wire.Changed, error){
		func() (*wire.Changed, error) { return c.PauseRollout(ctx, "edge") },
		func() (*wire.Changed, error) { return c.ResumeRollout(ctx, "edge") },
	} {
		if done, err := do(); err != nil || done.Revision != 3 {
			t.Errorf("%+v, %v", done, err)
		}
	}
	for _, do := range []func() (*wire.Changed, error){
		func() (*wire.Changed, error) { return c.PromoteRollout(ctx, "edge", true) },
		func() (*wire.Changed, error) { return c.RetryRollout(ctx, "edge") },
		func() (*wire.Changed, error) { return c.AbortRollout(ctx, "edge") },
	} {
		if done, err := do(); client.CodeOf(err) != wire.CodeNoRollout {
			t.Errorf("%+v, %v", done, err)
		}
	}
	now, err := c.GetRollout(ctx, "edge")
	all, err2 := client.Collect(c.Rollouts(ctx, "edge"))
	if err != nil || err2 != nil || now.To != 3 || now.State != wire.RolloutProgressing || len(all) != 3 || all[1].SupersededBy != 3 {
		t.Errorf("%+v of %+v, %v, %v", now, all, err, err2)
	}
}

// manageAccess gives and takes rights.
func manageAccess(t *testing.T, c *client.Client) {
	t.Helper()
	ctx := t.Context()
	who, err := c.Whoami(ctx)
	must(t, err)
	_, err = c.PutBinding(ctx, "ann", wire.BindingPut{Subject: "ann", Role: "viewer"})
	must(t, err)
	b, err := c.GetBinding(ctx, "ann")
	must(t, err)
	bindings, err := client.Collect(c.Bindings(ctx))
	must(t, err)
	if who.Subject != "anonymous" || b.Subject != "ann" || len(bindings) != 1 {
		t.Errorf("%+v, %+v, %+v", who, b, bindings)
	}
	_, err = c.DeleteBinding(ctx, "ann")
	must(t, err)
	made, err := c.PutToken(ctx, "ci", wire.TokenPut{Role: "viewer"})
	must(t, err)
	tokens, err := client.Collect(c.Tokens(ctx))
	must(t, err)
	if !strings.HasPrefix(made.Token, "ecp_ci_") || len(tokens) != 1 {
		t.Errorf("%+v, %+v", made, tokens)
	}
	_, err = c.RevokeToken(ctx, "ci")
	must(t, err)
	_, err = c.RevokeCertificate(ctx, strings.Repeat("a", 64), wire.RevocationPut{Message: "stolen"})
	must(t, err)
	revoked, err := client.Collect(c.RevokedCertificates(ctx))
	must(t, err)
	_, err = c.RevokeSignedToken(ctx, "sha256:1", wire.RevocationPut{Message: "stolen"})
	must(t, err)
	if signed, err := client.Collect(c.RevokedTokens(ctx)); err != nil || len(signed) != 1 {
		t.Errorf("%+v, %v", signed, err)
	}
	ofAll, err := c.Audit(ctx, wire.AuditQuery{})
	must(t, err)
	ofOne, err := c.Audit(ctx, wire.AuditQuery{Tenant: client.DefaultTenant, Outcome: wire.OutcomeRefused, Limit: 1})
	must(t, err)
	if len(revoked) != 1 || len(ofAll.Items) == 0 || ofOne.Items[0].Tenant != client.DefaultTenant {
		t.Errorf("%+v, %+v, %+v", revoked, ofAll, ofOne)
	}
}

// wasAsked reports whether a request fits a path of the document. Names in
// this test have no slash where the number of segments tells paths apart.
func wasAsked(asked *sync.Map, method, template string) (found bool) {
	asked.Range(func(key, _ any) bool {
		what, _ := key.(string)
		got := strings.Split(strings.NewReplacer("a/b", "ab", "p/1", "p1", "Service/default/shop", "shop").Replace(what), "/")
		want := strings.Split(method+" "+template, "/")
		fits := len(got) == len(want)
		for i := range want {
			fits = fits && (got[i] == want[i] || strings.HasPrefix(want[i], "{"))
		}
		found = found || fits
		return !found
	})
	return found
}

// TestARepeatedWriteAppliesOnce: the answer to a write is lost twice, and the
// third attempt gets it.
func TestARepeatedWriteAppliesOnce(t *testing.T) {
	c, transport, _, _ := rig(t)
	ctx := t.Context()
	if _, err := c.PutFleet(ctx, "edge", wire.FleetPut{}); err != nil {
		t.Fatal(err)
	}
	transport.broken = 2
	made, err := c.Change(ctx, "edge", wire.ChangeSet{Upsert: []json.RawMessage{cluster("a", "")}}, client.ChangeOptions{})
	if err != nil || made.Revision != 1 || len(made.Changed) != 1 {
		t.Fatalf("made %+v, %v", made, err)
	}
	transport.broken = 2
	expect := uint64(1)
	made, err = c.Change(ctx, "edge", wire.ChangeSet{
		ExpectRevision: &expect, Delete: []wire.ResourceKey{{Type: "cluster", Name: "a"}},
	}, client.ChangeOptions{Force: true})
	if err != nil || made.Revision != 2 {
		t.Fatalf("made %+v, %v: an attempt of its own was in its way", made, err)
	}
}
