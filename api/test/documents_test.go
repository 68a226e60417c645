package api_test

import (
	"context"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/api/apitest"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

const (
	documentsPath = fleetPath + "/documents"
	gatewayID     = "Gateway/default/public"
	shopID        = "HTTPRoute/default/shop"
	plainListener = `{"name":"http","port":80,"protocol":"HTTP"}`
	tlsListener   = `{"name":"https","port":443,"protocol":"HTTPS","tls":{"certificateRefs":[{"name":"site"}]}}`
	toWeb         = `{"backendRefs":[{"name":"web","port":80}]}`
	toRawCluster  = `{"backendRefs":[{"group":"ecp.internal","kind":"Cluster","name":"raw"}]}`
)

func gatewayObject(kind, name, spec string) string {
	return fmt.Sprintf(`{"apiVersion":"gateway.networking.k8s.io/v1","kind":%q,"metadata":{"name":%q},"spec":%s}`, kind, name, spec)
}

func gatewayWith(listeners ...string) string {
	return gatewayObject("Gateway", "public", `{"gatewayClassName":"any","listeners":[`+strings.Join(listeners, ",")+`]}`)
}

// httpRoute returns a route for NAME.example.com with one rule.
func httpRoute(name, rule string) string {
	return gatewayObject("HTTPRoute", name, `{"parentRefs":[{"name":"public"}],"hostnames":["`+name+`.example.com"],"rules":[`+rule+`]}`)
}

// withDocuments returns a change set with documents and further fields, each ending in a comma.
func withDocuments(fields string, objects ...string) string {
	return `{` + fields + `"documents":[` + strings.Join(objects, ",") + `]}`
}

// newShop returns a rig whose fleet has a Gateway with the given listeners and the route shop.
func newShop(t *testing.T, listeners string, options ...option) *rig {
	t.Helper()
	r := newRig(t, append(options, withEnvoy, withSealer)...).withFleet()
	r.put("/api/v1/tenants/default/endpoints/web", `{}`).is(201)
	r.put(secretsPath+"/site", tlsSecret(issued(t, "site", "ca", time.Hour, "shop.example.com"))).is(201)
	r.post(changePath, withDocuments("", gatewayWith(listeners), httpRoute("shop", toWeb))).is(201)
	return r
}

func (r *rig) latest() *fsm.Revision {
	rev, _ := r.ledger.state().Revision("default", "edge", 0)
	return rev
}

func (r *rig) wantDocuments(ids ...string) {
	r.t.Helper()
	var got []string
	for res := range r.latest().Resources(fsm.TypeDocument) {
		got = append(got, res.GetName())
	}
	if !slices.Equal(got, ids) {
		r.t.Fatalf("the fleet has the documents %q, want %q", got, ids)
	}
}

func summary(changes []wire.Change) string {
	var parts []string
	for _, c := range changes {
		parts = append(parts, c.Op+" "+c.Type+" "+c.Name)
	}
	return strings.Join(parts, ", ")
}

// contains fails the test unless the printed value contains all parts.
func contains(t *testing.T, value any, parts ...string) {
	t.Helper()
	text := fmt.Sprintf("%+v", value)
	if raw, ok := value.([]byte); ok {
		text = string(raw)
	}
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%q is missing from %s", part, text)
		}
	}
}

func TestDocumentLifecycle(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy)
	set := withDocuments("", httpRoute("shop", toWeb), gatewayWith(plainListener))
	const added = "added document " + gatewayID + ", added document " + shopID
	r.post(changePath, withDocuments("", httpRoute("shop", toWeb))).refused(wire.CodeFleetNotFound)
	dry := decoded[wire.Changed](r.post(changePath+"?dry_run=true&create=true&content=true", set), 200)
	if summary(dry.Documents) != added || dry.Documents[0].Version != "" {
		t.Errorf("dry run: %+v", dry.Documents)
	}
	contains(t, []byte(dry.Documents[1].After), `"kind":"HTTPRoute"`, `"weight":1`)

	r.withFleet().put("/api/v1/tenants/default/endpoints/wbe", `{}`).is(201)
	got := decoded[wire.Changed](r.post(changePath, set), 201)
	if summary(got.Documents) != added || summary(got.Changed) != summary(dry.Changed) || len(got.Changed) != 6 || got.Notices != nil {
		t.Errorf("applied: %+v", got)
	}
	if len(got.Warnings) != 1 || got.Warnings[0].Path != "documents[0].spec.rules[0].backendRefs[0]" {
		t.Errorf("warnings: %+v", got.Warnings)
	}
	contains(t, got.Warnings, shopID, `service "web" has no endpoints`, `Did you mean "wbe"?`)
	for _, again := range []string{withDocuments("", gatewayWith(plainListener)), withDocuments(""), `{"retranslate":true}`, `{"delete_documents":["HTTPRoute/default/absent"]}`} {
		if got := decoded[wire.Changed](r.post(changePath, again), 200); got.Revision != 1 || got.Warnings != nil || got.Notices != nil {
			t.Errorf("%s: %+v", again, got)
		}
	}

	connect(t, r.ledger, "default", "edge", "p", "10.0.0.1:1", 1)
	labelled := strings.Replace(gatewayWith(plainListener), `"metadata":{`, `"metadata":{"labels":{"a":"b"},`, 1)
	dry = decoded[wire.Changed](r.post(changePath+"?dry_run=true", withDocuments("", labelled)), 200)
	if len(dry.Documents) != 1 || dry.Affected.Connected != 0 || dry.Affected.Bytes != 0 {
		t.Errorf("a change that proxies never see: %+v, %+v", dry, dry.Affected)
	}

	one := r.get(documentsPath + "/" + shopID).is(200).raw
	contains(t, one, `"status":{"parents":[`, `"type":"Accepted"`)
	contains(t, r.get(documentsPath+"/HTTPRoute%2Fdefault%2Fshop").is(200).raw, string(one))
	contains(t, r.get(documentsPath+"/HTTPRoute/default/shpo").refused(wire.CodeDocumentNotFound), "Did you mean")
	r.get(documentsPath+"/shop").refused(wire.CodeInvalidName, "path.id")
	r.post(changePath, withDocuments("", string(one))).is(200) // the output can be applied again
	page := decoded[wire.List[json.RawMessage]](r.get(documentsPath+"?limit=1"), 200)

	removed := decoded[wire.Changed](r.post(changePath+"?force=true", `{"delete_documents":["`+shopID+`","`+gatewayID+`"]}`), 201)
	if len(removed.Documents) != 2 || len(r.latest().Types()) != 0 {
		t.Errorf("removed %+v, and left %q", removed, r.latest().Types())
	}
	contains(t, r.get(documentsPath).is(200).raw, `{"items":[]}`)
	contains(t, r.get(documentsPath+"?cursor="+page.Next).is(200).raw, `"HTTPRoute"`, `"status"`) // still revision 1
	if diff := decoded[wire.Diff](r.get(fleetPath+"/revisions/2/diff?content=true"), 200); len(diff.Documents) != 2 || diff.Documents[0].Before == nil {
		t.Errorf("diff: %+v", diff)
	}
	if back := decoded[wire.Changed](r.post(fleetPath+"/rollback", `{"to":1}`), 201); summary(back.Documents) != added {
		t.Errorf("rollback: %+v", back)
	}
	for _, path := range []string{
		fleetPath + "/resources", fleetPath + "/revisions", fleetPath + "/revisions/3", fleetPath + "/revisions/3/diff",
		fleetPath + "/status", proxiesPath + "/p/config",
	} {
		if body := string(r.get(path).is(200).raw); strings.Contains(body, "ecp.fsm") || strings.Contains(body, `"inputs"`) {
			t.Errorf("%s shows an internal resource: %s", path, body)
		}
	}
	r.get(fleetPath + "/resources/ecp.fsm.v1.TranslationInputs/inputs").refused(wire.CodeResourceNotFound)
}

func TestInvalidDocuments(t *testing.T) {
	t.Parallel()
	r := newShop(t, plainListener)
	yaml := "documents:\n- " + httpRoute("ok", toWeb) + "\n- apiVersion: gateway.networking.k8s.io/v1\n  kind: HTTPRoute\n  metadata: {name: bad}\n" +
		"  spec:\n    parentRefs: [{name: public}]\n    rules:\n    - backendRefs:\n      - {name: web, port: 80, namespace: other}\n"
	p := r.post(changePath+"?force=true", yaml, "Content-Type", wire.MediaYAML).refused(wire.CodeInvalidDocument)
	contains(t, p.Errors, "Path:documents[1].spec.rules[0].backendRefs[0]", "Line:10", "HTTPRoute/default/bad: RefNotPermitted")
	p = r.post(changePath, withDocuments("", httpRoute("bad", `{"typo":1}`))).refused(wire.CodeInvalidDocument, "documents[0].spec.rules[0].typo")
	contains(t, p.Errors, "HTTPRoute/default/bad")
	p = r.post(changePath+"?force=true", `{"delete_documents":["`+gatewayID+`"]}`).refused(wire.CodeInvalidDocument, "")
	contains(t, p.Errors, shopID+" spec.parentRefs[0]")

	r.post(changePath, withDocuments("", httpRoute("a", toWeb), httpRoute("a", "{}"))).refused(wire.CodeDuplicateName, "documents[1]")
	r.post(changePath, withDocuments(`"delete_documents":["`+shopID+`"],`, httpRoute("shop", toWeb))).refused(wire.CodeDuplicateName)
	r.post(changePath, `{"delete_documents":["shop"]}`).refused(wire.CodeInvalidName, "delete_documents[0]")
	r.post(changePath, `{"semantics":"lax"}`).refused(wire.CodeInvalid, "semantics")
	r.post(changePath, withDocuments(`"expect_revision":7,`, httpRoute("a", toRawCluster))).refused(wire.CodeRevisionConflict)
	r.post(changePath, `{"delete":[{"type":"ecp.fsm.v1.Document","name":"`+shopID+`"}]}`).refused(wire.CodeUnknownType)
	for _, url := range []string{fsm.TypeDocument, fsm.TypeTranslationInputs} {
		r.post(changePath, upserts(`{"@type":"`+url+`","name":"a"}`)).refused(wire.CodeUnknownType)
	}

	for _, name := range []string{"first", "second"} { // with and without precedence over "public"
		p = r.post(changePath, withDocuments("", strings.Replace(gatewayWith(plainListener), "public", name, 1))).
			refused(wire.CodeAddressConflict, "documents[0].spec.listeners[0].port")
		contains(t, p.Errors, "PortUnavailable: "+gatewayID+" already uses")
	}
	r.change(listener("raw", `,"address":{"socket_address":{"address":"0.0.0.0","port_value":443}}`))
	r.post(changePath, withDocuments("", gatewayWith(plainListener, tlsListener))).refused(wire.CodeAddressConflict, "documents[0].spec.listeners")
	r.wantDocuments(gatewayID, shopID)
}

func TestTooManyGeneratedRoutes(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy).withFleet()
	var listeners, hostnames []string
	for i := range 16 {
		listeners = append(listeners, fmt.Sprintf(`{"name":"l%d","port":%d,"protocol":"HTTP"}`, i, 80+i))
		hostnames = append(hostnames, fmt.Sprintf(`"h%d.example.com"`, i))
	}
	rule := `{"matches":[{"headers":[{"name":"a","value":"` + strings.Repeat("x", 4000) + `"}]}]}`
	objects := []string{gatewayWith(listeners...)}
	for i := range 20 {
		spec := `{"parentRefs":[{"name":"public"}],"hostnames":[` + strings.Join(hostnames, ",") + `],"rules":[` + rule + `]}`
		objects = append(objects, gatewayObject("HTTPRoute", fmt.Sprint("r", i), spec))
	}
	contains(t, r.post(changePath, withDocuments("", objects...)).refused(wire.CodeInvalidDocument), "too much configuration")
}

func TestKubernetesSemantics(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy).withFleet()
	got := decoded[wire.Changed](r.post(changePath, withDocuments(`"semantics":"kubernetes",`, gatewayWith(plainListener), httpRoute("a", toRawCluster))), 201)
	contains(t, got.Notices, "documents[1].spec.rules[0].backendRefs[0]", "BackendNotFound")
	r.post(changePath, withDocuments("", httpRoute("b", toRawCluster))).is(201) // the fleet keeps its semantics
	contains(t, r.get(documentsPath+"/HTTPRoute/default/a").is(200).raw, "BackendNotFound")

	// With strict semantics again, old errors block only changes to their own documents.
	r.post(changePath, `{"semantics":"strict"}`).is(201)
	got = decoded[wire.Changed](r.post(changePath, withDocuments("", httpRoute("c", toWeb), httpRoute("a", toRawCluster))), 201)
	contains(t, got.Notices, "documents[1].spec", "HTTPRoute/default/b spec.rules[0]")
	r.post(changePath, withDocuments("", httpRoute("a", toRawCluster+",{}"))).refused(wire.CodeInvalidDocument)

	contains(t, summary(r.change(cluster("raw", "")).Changed), "updated route gateway/tcp-80") // resolves the references
}

func TestRawResourcesBesideDocuments(t *testing.T) {
	t.Parallel()
	r := newShop(t, plainListener+","+tlsListener)
	exposed := strings.Replace(httpRoute("exposed", toWeb), `"metadata":{`, `"metadata":{"labels":{"`+wire.LabelExpose+`":"true"},`, 1)
	r.post(changePath, withDocuments(`"upsert":[`+cluster("raw", "")+`,`+cluster("old", "")+`],`, httpRoute("raw", toRawCluster), exposed)).is(201)
	r.post(changePath, withDocuments(`"mode":"replace",`)).refused(wire.CodeInvalidDocument) // would remove the cluster
	got := decoded[wire.Changed](r.post(changePath, withDocuments(`"mode":"replace","upsert":[`+cluster("raw", "")+`],`)), 201)
	if summary(got.Changed) != "removed cluster old" || got.Documents != nil {
		t.Errorf("pruning without documents: %+v", got)
	}

	var copies []string
	for _, res := range decoded[wire.List[wire.Resource]](r.get(fleetPath+"/resources"), 200).Items {
		copies = append(copies, string(res.Resource))
	}
	if got := decoded[wire.Changed](r.post(changePath, upserts(copies...)), 200); got.Warnings != nil || got.Notices != nil {
		t.Errorf("applying the fleet's own resources: %+v", got)
	}
	// The copies are outdated by the same change, and the paths of later items stay correct.
	eds := strings.Replace(web, `"web"`, `"eds"`, 1)
	got = decoded[wire.Changed](r.post(changePath, withDocuments(`"mode":"replace","upsert":[`+strings.Join(append(copies, eds), ",")+`],`,
		gatewayWith(plainListener))), 201)
	contains(t, summary(got.Changed), "removed listener gateway/tcp-443", "updated route gateway/tcp-80")
	if len(got.Warnings) != 1 || !strings.HasPrefix(got.Warnings[0].Path, fmt.Sprintf("upsert[%d].", len(copies))) {
		t.Errorf("warnings: %+v", got.Warnings)
	}
	r.wantDocuments(gatewayID, "HTTPRoute/default/exposed")

	items := `"upsert":[` + cluster("gateway/mine", "") + `,` + cluster("gateway/default/web/80/http", "") + `],` +
		`"delete":[{"type":"listener","name":"gateway/tcp-80"}],`
	r.post(changePath+"?force=true", withDocuments(items)).refused(wire.CodeGeneratedResource, "upsert[0]", "upsert[1]", "delete[0]")
}

func TestRawFilterTypeChange(t *testing.T) {
	t.Parallel()
	r := newShop(t, plainListener)
	filter := func(config string) string {
		return `{"@type":"` + fsm.TypeExtension + `","name":"f","typed_config":{"@type":"` + fsm.TypePrefix + `envoy.extensions.filters.http.` + config + `}}`
	}
	route := httpRoute("shop", `{"filters":[{"type":"ExtensionRef","extensionRef":{"group":"ecp.internal","kind":"Filter","name":"f"}}]}`)
	got := decoded[wire.Changed](r.post(changePath+"?force=true", withDocuments(`"upsert":[`+filter(`buffer.v3.Buffer","max_request_bytes":1`)+`],`, route)), 201)
	if got.Warnings != nil {
		t.Errorf("warnings: %+v", got.Warnings)
	}
	if got := summary(r.change(filter(`buffer.v3.Buffer","max_request_bytes":2`)).Changed); got != "updated extension f" {
		t.Errorf("changing the filter's settings: %s", got)
	}
	r.change(filter(`fault.v3.HTTPFault"`))
	contains(t, r.get(fleetPath+"/resources/listener/gateway%2Ftcp-80").is(200).raw, "HTTPFault")
}

func TestDocumentSecrets(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy, withSealer).withFleet()
	https := gatewayWith(tlsListener)
	r.post(changePath, withDocuments("", https)).refused(wire.CodeInvalidDocument)
	r.post(changePath+"?dry_run=true", withDocuments(`"with":{"secrets":["site"]},`, https)).is(200)
	r.put(secretsPath+"/site", password).is(201)
	r.post(changePath, withDocuments("", https)).refused(wire.CodeInvalidDocument) // not a certificate
	r.delete(secretsPath + "/site").is(200)

	secret := `{"name":"site",` + tlsSecret(issued(t, "site", "ca", time.Hour, "shop.example.com"))[1:]
	bundle := withDocuments(`"fleet_secrets":[`+secret+`],"endpoints":[{"cluster_name":"web"}],`, https, httpRoute("shop", toWeb))
	if got := decoded[wire.Applied](r.post(diffPath+"edge", bundle), 200); len(got.Change.Documents) != 2 || got.Change.Warnings != nil {
		t.Errorf("diff: %+v", got.Change)
	}
	r.post(applyPath+"edge", bundle).is(200)
	if got := decoded[wire.Secret](r.get(secretsPath+"/site"), 200); !slices.Equal(got.Fleets, []string{"edge"}) {
		t.Errorf("the secret is for the fleets %q", got.Fleets)
	}
	// The secret keeps its fleets, so the other fleet's rollout would wait for it forever.
	contains(t, r.post(applyPath+"other", bundle).refused(wire.CodeInvalidDocument).Errors, "InvalidCertificateRef")
	r.post(applyPath+"edge", `{"secrets":[`+secret+`],"fleet_secrets":[`+secret+`]}`).refused(wire.CodeDuplicateName, "fleet_secrets[0]")
	r.post("/api/v1/tenants/default/apply", `{"fleet_secrets":[`+secret+`]}`).refused(wire.CodeInvalidParameter, "query.fleet")

	// A lost secret neither blocks an unrelated change nor makes it remove the listener.
	r.delete(secretsPath + "/site?force=true").is(200)
	contains(t, r.get(documentsPath+"/"+gatewayID).is(200).raw, "InvalidCertificateRef")
	got := decoded[wire.Changed](r.post(changePath, withDocuments("", httpRoute("fix", toWeb))), 201)
	contains(t, got.Notices, gatewayID, "InvalidCertificateRef", "no longer available")
	if strings.Contains(summary(got.Changed), "listener") || decoded[wire.Fleet](r.get(fleetPath), 200).NeedsRetranslation {
		t.Errorf("the change touches the listener: %+v", got)
	}
}

func TestDocumentChallenges(t *testing.T) {
	t.Parallel()
	r := newShop(t, plainListener+","+tlsListener)
	r.put(issuersPath+"/le", terms).is(201)
	r.put(certificatesPath+"/site", `{"names":["shop.example.com"]}`).is(201)
	r.post(changePath, `{"retranslate":true}`).is(200) // uses the recorded inputs
	r.post(changePath, withDocuments("")).is(201)
	thumbprint := decoded[wire.Issuer](r.get(issuersPath+"/le"), 200).Thumbprint
	contains(t, r.get(fleetPath+"/resources").is(200).raw, thumbprint)
}

// storeOlderTranslation makes the fleet look as if an older translator had generated its cluster.
func (r *rig) storeOlderTranslation() {
	r.t.Helper()
	res, _ := r.latest().Resource(fsm.TypeCluster, "gateway/default/web/80/http")
	res = proto.CloneOf(res)
	res.Body = append(res.Body, 0xe2, 0x01, 1, 'x') // alt_stat_name
	res.Hash = fsm.ResourceHash(res.Body, nil, 0)
	change := &fsmpb.ChangeFleet{Tenant: "default", Fleet: "edge", Translated: true, Upsert: []*fsmpb.Resource{res}}
	if result := r.ledger.apply(&fsmpb.Command{Op: &fsmpb.Command_ChangeFleet{ChangeFleet: change}}); !result.GetCreated() {
		r.t.Fatal(result)
	}
}

func TestTranslatorUpgrade(t *testing.T) {
	t.Parallel()
	r := newShop(t, plainListener)
	marked := func(want bool) {
		t.Helper()
		list := decoded[wire.List[wire.Fleet]](r.get("/api/v1/tenants/default/fleets"), 200)
		if got := list.Items[0].NeedsRetranslation; got != want {
			t.Errorf("needs_retranslation = %t, want %t", got, want)
		}
	}
	marked(false)
	r.storeOlderTranslation()
	marked(true)
	r.change(cluster("raw", "")) // a raw change leaves the difference alone
	marked(true)
	got := decoded[wire.Changed](r.post(changePath, `{"retranslate":true}`), 201)
	if summary(got.Changed) != "updated cluster gateway/default/web/80/http" || got.Notices != nil {
		t.Errorf("retranslate: %+v", got)
	}
	marked(false)

	r.storeOlderTranslation()
	got = decoded[wire.Changed](r.post(changePath, withDocuments("", httpRoute("more", toWeb))), 201)
	contains(t, got.Notices, `cluster "gateway/default/web/80/http"`, "ecpctl retranslate")
	if got.Warnings != nil {
		t.Errorf("warnings: %+v", got.Warnings)
	}
	marked(false)
}

func TestDocumentRetry(t *testing.T) {
	t.Parallel()
	for _, path := range []string{changePath, applyPath + "edge"} {
		r := newShop(t, plainListener)
		set := withDocuments(`"expect_revision":1,`, httpRoute("more", toWeb))
		first := r.post(path, set, wire.HeaderIdempotencyKey, "k")
		r.post(changePath+"?force=true", `{"delete_documents":["`+gatewayID+`","`+shopID+`","HTTPRoute/default/more"]}`).is(201)
		again := r.post(path, set, wire.HeaderIdempotencyKey, "k").is(first.status)
		if first.status > 201 || string(again.raw) != string(first.raw) || again.header.Get(wire.HeaderReplayed) != "true" {
			t.Errorf("the retry got %s, want %s", again.raw, first.raw)
		}
		r.post(path, withDocuments("", httpRoute("other", toWeb)), wire.HeaderIdempotencyKey, "k").refused(wire.CodeIdempotencyMismatch)
	}
}

// overtaken is a node that lets another write get ahead of its first proposal.
type overtaken struct {
	*node
	write func()
}

func (o overtaken) Propose(ctx context.Context, c *fsmpb.Command) (*fsmpb.Result, error) {
	o.write()
	return o.node.Propose(ctx, c)
}

func TestStaleTranslation(t *testing.T) {
	t.Parallel()
	for _, path := range []string{changePath, applyPath + "edge"} {
		r := newShop(t, plainListener)
		write := sync.OnceFunc(func() { r.post(changePath, withDocuments("", httpRoute("first", toWeb))).is(201) })
		other := newRigOn(t, newNode(r.ledger), withEnvoy, func(o *rig, _ *api.Config, d *api.Deps) { d.Cluster = overtaken{o.node, write} })
		other.node.lag()
		if got := other.post(path, withDocuments("", httpRoute("second", toWeb)), wire.HeaderIdempotencyKey, "k"); got.status > 201 {
			t.Fatalf("%s: %s", path, got.raw)
		}
		contains(t, r.get(fleetPath+"/resources?type=route").is(200).raw, "first.example.com", "second.example.com")
	}
}

// late is a node whose proposals fail as real ones do when the request has no time left.
type late struct{ *node }

func (late) Propose(ctx context.Context, _ *fsmpb.Command) (*fsmpb.Result, error) {
	<-ctx.Done()
	return nil, fsm.Refusal(fsm.CodeNoLeader, "there is no leader")
}

func TestDocumentsTimeOut(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, withEnvoy, withoutNetwork).withFleet()
		slow := newRigOn(t, newNode(r.ledger), withEnvoy, withoutNetwork, func(o *rig, _ *api.Config, d *api.Deps) { d.Cluster = late{o.node} })
		for _, path := range []string{changePath, applyPath + "edge"} {
			p := slow.post(path, withDocuments("", gatewayWith(plainListener))).refused(wire.CodeTimeout)
			contains(t, p.Detail, "fewer documents")
		}
	})
}

// Only the types of documents and translation inputs are reserved. Releases accepted all others.
func TestOtherInternalTypesStayResources(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy).withFleet()
	r.change(`{"@type":"type.googleapis.com/ecp.fsm.v1.Tenant","name":"a"}`)
	r.post(changePath, `{"delete":[{"type":"ecp.fsm.v1.Tenant","name":"a"}]}`).is(201)
}

// revisionArchive has one revision, without the references and addresses of its resources.
type revisionArchive struct {
	apitest.FakeArchive
	rev **fsm.Revision
}

func (a revisionArchive) Revision(context.Context, string, string, uint64) (*fsm.Revision, error) {
	var rows []*fsmpb.Resource
	for _, url := range (*a.rev).Types() {
		for res := range (*a.rev).Resources(url) {
			res = proto.CloneOf(res)
			res.References, res.Binds = nil, nil
			rows = append(rows, res)
		}
	}
	return fsm.NewRevision((*a.rev).Info, rows), nil
}

func TestArchivedDocuments(t *testing.T) {
	t.Parallel()
	var first *fsm.Revision
	r := newShop(t, plainListener+","+tlsListener, func(_ *rig, _ *api.Config, d *api.Deps) { d.Archive = revisionArchive{rev: &first} })
	first = r.latest()
	r.put(fleetPath, `{"settings":{"revision_history_limit":1}}`).is(200)
	r.post(changePath, withDocuments(`"strategy":"now","delete_documents":["`+shopID+`"],`, httpRoute("b", toWeb))).is(201)
	r.post(changePath, withDocuments(`"strategy":"now",`, httpRoute("c", toWeb))).is(201)
	if _, ok := r.ledger.state().Revision("default", "edge", 1); ok {
		t.Fatal("the first revision is still in memory")
	}
	contains(t, r.get(documentsPath+"/"+shopID+"?revision=1").is(200).raw, `"status"`)
	r.post(fleetPath+"/rollback", `{"to":1}`).is(201)
	if diff := fsm.Diff(first, r.latest()); diff != nil {
		t.Errorf("the rollback differs in %v", diff)
	}
	references := func(rev *fsm.Revision) (out []string) {
		for res := range rev.Resources(fsm.TypeRoute) {
			for _, ref := range res.GetReferences() {
				out = append(out, ref.GetPath()+ref.GetName())
			}
		}
		return out
	}
	if got, want := references(r.latest()), references(first); !reflect.DeepEqual(got, want) {
		t.Errorf("references = %q, want %q", got, want)
	}
}

func TestRejectionsNameDocuments(t *testing.T) {
	t.Parallel()
	r := newShop(t, plainListener)
	for i, tc := range []struct{ url, detail, want string }{
		{fsm.TypeListener, "Error adding/updating listener(s) gateway/tcp-80: cannot bind", "gateway/tcp-80 is generated from " + gatewayID},
		{fsm.TypeRoute, "route " + shopID + "/0/0 is wrong", "see spec.rules[0] of " + shopID},
		{fsm.TypeRoute, "regex is too large", "revision 1 changed " + gatewayID + ", " + shopID},
	} {
		id, stream := fmt.Sprint("p", i), uint64(2*i+1)
		connect(t, r.ledger, "default", "edge", id, "10.0.0.1:1", stream)
		report(t, r.ledger, stream+1, &fsmpb.ProxyReport{Tenant: "default", Id: id, Stream: stream, Report: &fsmpb.ProxyReport_Rejected_{
			Rejected: &fsmpb.ProxyReport_Rejected{TypeUrl: tc.url, Version: "1-ab", Detail: tc.detail, Revision: 1},
		}})
		contains(t, decoded[wire.Proxy](r.get(proxiesPath+"/"+id), 200).Problem, tc.detail+" ("+tc.want)
		contains(t, r.get("/api/v1/tenants/default/rejections").is(200).raw, tc.want)
	}
	contains(t, r.rollout().Reason, " (")
}

func TestListenerTakesHostname(t *testing.T) {
	t.Parallel()
	r := newShop(t, plainListener)
	own := `{"name":"shop","port":80,"protocol":"HTTP","hostname":"shop.example.com","allowedRoutes":{"kinds":[{"kind":"GRPCRoute"}]}}`
	got := decoded[wire.Changed](r.post(changePath, withDocuments("", gatewayWith(plainListener, own))), 201).Warnings
	if len(got) != 1 || got[0].Code != wire.CodeHostnameTaken || got[0].Path != "documents[0].spec.listeners[1].hostname" ||
		!strings.Contains(got[0].Detail, shopID) {
		t.Errorf("the warnings are %+v", got)
	}
}
