package site

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
)

// setFleet holds the documents to which sets are applied.
type setFleet struct {
	t      *testing.T
	stored map[string][]byte
	prune  bool
	force  bool
}

// try applies a set, which is given as JSON, and returns its errors as "CODE PATH: DETAIL".
func (f *setFleet) try(body string) string {
	f.t.Helper()
	set := &Set{Sites: &wire.SiteSet{}, Prune: f.prune, Template: Change{Fleet: "edge", Force: f.force}, State: func(string) State { return State{} }}
	if err := json.Unmarshal([]byte(body), set.Sites); err != nil {
		f.t.Fatalf("%s: %v", body, err)
	}
	errs := NormalizeSet(set.Sites)
	var p *SetPlan
	if errs == nil {
		p, errs = set.Plan(f.stored)
	}
	if errs != nil {
		return fmt.Sprintf("%s %s: %s", errs[0].Code, errs[0].Path, errs[0].Detail)
	}
	for _, d := range p.Documents {
		f.stored[d.ID] = d.JSON
	}
	for _, id := range p.Delete {
		delete(f.stored, id)
	}
	return ""
}

// apply applies a set twice, and checks that the second time changes nothing.
func (f *setFleet) apply(body string) {
	f.t.Helper()
	if refusal := f.try(body); refusal != "" {
		f.t.Fatalf("%s: %s", body, refusal)
	}
	before := maps.Clone(f.stored)
	if refusal := f.try(body); refusal != "" || !maps.EqualFunc(before, f.stored, sameDocument) {
		f.t.Fatalf("repeating %s changes something, or fails: %s", body, refusal)
	}
}

func (f *setFleet) read(host string) *wire.SiteSpec {
	return Read(host, func(id string) []byte { return f.stored[id] }, false)
}

func entryJSON(host string, fields ...string) string {
	own := []string{fmt.Sprintf(`"host":%q,"targets":["10.0.0.5:80"],"tls":{"mode":"none"}`, host)}
	return "{" + strings.Join(slices.DeleteFunc(append(own, fields...), func(s string) bool { return s == "" }), ",") + "}"
}

func setJSON(entries ...string) string { return `{"sites":[` + strings.Join(entries, ",") + `]}` }

func newSetFleet(t *testing.T, entries ...string) *setFleet {
	t.Helper()
	f := &setFleet{t: t, stored: map[string][]byte{}}
	f.apply(setJSON(entries...))
	return f
}

func TestADeletedLineOpensNoSite(t *testing.T) {
	const (
		server = `"auth_url":"http://10.0.0.3:80/"`
		oidc   = `"oidc_issuer":"https://id.test","oidc_client_id":"app","oidc_client_secret":"s","oidc_allow":["*"]`
	)
	for _, c := range []struct {
		// before and after are the fields besides kept. name is "" if the change is harmless.
		kept, before, after, name string
	}{
		{"", `"allow":["10.0.0.0/8"]`, "", "allow"},
		{"", `"allow":["10.0.0.0/8","192.168.0.0/16"]`, `"allow":["10.0.0.0/8"]`, ""},
		{"", server, "", "auth-url"},
		{"", server, `"forward_auth":"http://10.0.0.3:80/check"`, ""},
		{"", `"forward_auth":"http://10.0.0.3:80/check"`, "", "forward-auth"},
		{server, `"forward_auth_header":["X-User"]`, "", "forward-auth-header=X-User"},
		{server, `"forward_auth_header":["Remote-User"]`, "", ""},
		{server, "", `"forward_auth_header":["X-User"]`, ""},
		{server, "", `"forward_auth_header":["Remote-User","Remote-Email","Remote-Name"]`, "forward-auth-header=Remote-Groups"},
		{`"path":["/a/b=10.0.0.6:80"]`, `"respond":["/a/b/c=404"]`, `"respond":["/a=404"]`, "respond=/a/b/c"},
		// The user's own rule or route for /a/b would get the requests.
		{"", `"respond":["/a=404","/a/b/c=403"]`, `"respond":["/a=404"]`, "respond=/a/b/c"},
		{"", oidc, "", "oidc"},
		{"", `"respond":["/a=404","/b=403"]`, `"respond":["/b=403"]`, "respond=/a"},
		{"", `"respond":["/a=404"]`, `"respond":["/a=403"]`, ""},
		{"", `"respond":["/a=200","/b=301 /c"]`, "", ""},
		{server + `,"public":["/api/v1"]`, `"path":["/api=10.0.0.6:80"]`, "", "path=/api"},
		{server + `,"public":["/api"]`, `"path":["/api=10.0.0.6:80"]`, `"path":["/apj=10.0.0.6:80"]`, "path=/api"},
		{server + `,"public":["/health"]`, `"respond":["/health=200 ok"]`, "", "respond=/health"},
		{server + `,"public":["/hooks"]`, `"path":["/api=10.0.0.6:80"]`, "", ""},
		{server, `"public":["/api"],"path":["/api=10.0.0.6:80"]`, "", ""},
	} {
		f := newSetFleet(t, entryJSON("a.test", c.kept, c.before))
		if c.name == "" {
			f.apply(setJSON(entryJSON("a.test", c.kept, c.after)))
			continue
		}
		refusal := f.try(setJSON(entryJSON("a.test", c.kept, c.after)))
		if !strings.HasPrefix(refusal, "would_open sites[0]:") || !strings.HasSuffix(refusal, "without: ["+c.name+"]") {
			t.Errorf("from %s to %s, the refusal is %q", c.before, c.after, refusal)
		}
		f.apply(setJSON(entryJSON("a.test", c.kept, c.after, `"without":["`+c.name+`"]`)))
	}
}

func TestADroppedNameDoesNotFallToAnOpenSite(t *testing.T) {
	const allow, alias = `"allow":["10.0.0.0/8"]`, `"alias":["b.w.test"]`
	for _, other := range []string{entryJSON("*.w.test"), entryJSON(":80")} {
		f := newSetFleet(t, other, entryJSON("a.w.test", allow, alias), entryJSON("open.w.test"))
		f.prune = true
		if refusal := f.try(setJSON(other, entryJSON("a.w.test", allow))); !strings.HasSuffix(refusal, "without: [alias=b.w.test]") {
			t.Errorf("beside %s, dropping the alias gives %q", other, refusal)
		}
		f.apply(setJSON(other, entryJSON("a.w.test", allow, `"without":["alias=b.w.test"]`)))
		if refusal := f.try(setJSON(other)); !strings.HasPrefix(refusal, "would_open prune") {
			t.Errorf("beside %s, pruning the site gives %q", other, refusal)
		}
		f.apply(setJSON(other, `{"host":"a.w.test","delete":true}`))
	}
	f := newSetFleet(t, entryJSON("a.w.test", allow, alias))
	f.apply(setJSON(entryJSON("a.w.test", allow)))
}

func TestADroppedPortDoesNotFallToAnOpenSite(t *testing.T) {
	const protected, port = `"allow":["10.0.0.0/8"],"alias":["a.alias.test"]`, `"http_port":8080`
	for other, opens := range map[string]bool{
		entryJSON(":8080"):                                true,
		entryJSON("*.eu.w.test", port):                    true,
		entryJSON("*.w.test", port):                       true,
		entryJSON("*.alias.test", port):                   true,
		entryJSON("b.test", port, `"alias":["*.w.test"]`): true,
		entryJSON("*.other.test", port):                   false,
		entryJSON("*.w.test"):                             false,
	} {
		f := newSetFleet(t, other, entryJSON("a.eu.w.test", protected, port))
		refusal := f.try(setJSON(other, entryJSON("a.eu.w.test", protected)))
		if opens && !strings.HasSuffix(refusal, "add: http-port: 80") || !opens && refusal != "" {
			t.Errorf("beside %s, dropping the port gives %q", other, refusal)
		}
		f.apply(setJSON(other, entryJSON("a.eu.w.test", protected, `"http_port":80`)))
	}
}

func TestLostClaims(t *testing.T) {
	const verified, ann, bob = "email_verified=true", "email=ann@example.com", "email=bob@example.com"
	withClaims := func(items ...string) *wire.SitePatch {
		return &wire.SitePatch{SiteSpec: wire.SiteSpec{OIDCIssuer: "https://id.test", OIDCAllow: items}}
	}
	for want, now := range map[string][]string{
		"[]":                         {ann, verified},
		"[" + verified + "]":         {ann, bob},
		"[" + ann + " " + bob + "]":  {verified},
		"[the whole list of claims]": nil,
	} {
		var got []string
		for _, l := range (difference{stored: withClaims(ann, bob, verified), wanted: withClaims(now...)}).lostClaims() {
			got = append(got, cmp.Or(l.item, "the whole list of claims"))
		}
		if fmt.Sprint(got) != want {
			t.Errorf("with %v, the site loses %v, want %s", now, got, want)
		}
	}
}

func TestWithoutExcusesNoLaterLoss(t *testing.T) {
	f := newSetFleet(t)
	for _, fields := range []string{
		`"allow":["10.0.0.0/8"],"without":["allow"]`, `"respond":["/a=404"],"without":["respond"]`,
		`"oidc_allow":["sub=ann"],"without":["oidc-allow"]`, `"without":["alow"]`,
		`"respond":["/a=404"],"without":["respond=/a"]`, `"alias":["b.test"],"without":["alias=b.test"]`,
		`"respond":["/a/=404"],"without":["respond=/a/"]`, `"path":["/a/=web"],"without":["path=/a/"]`,
	} {
		if refusal := f.try(setJSON(entryJSON("a.test", fields))); !strings.Contains(refusal, "sites[0].without[0]") {
			t.Errorf("%s gives %q", fields, refusal)
		}
	}
	f.apply(setJSON(entryJSON("a.test", `"respond":["/docs=301 /docs/"],"without":["respond"]`)))
}

func TestOptionsDoNotDisappearWithOthers(t *testing.T) {
	for _, c := range []struct{ before, kept, without string }{
		{`"path":["/api=10.0.0.6:80"]`, `"strip":["/api"]`, ""},
		{`"auth_url":"http://10.0.0.3:80/"`, `"auth_signin":"/login"`, `"without":["auth-url"]`},
	} {
		f := newSetFleet(t, entryJSON("a.test", c.before, c.kept))
		if refusal := f.try(setJSON(entryJSON("a.test", c.kept, c.without))); !strings.HasPrefix(refusal, "invalid_argument sites[0].") {
			t.Errorf("keeping only %s gives %q", c.kept, refusal)
		}
	}
}

func TestSetKeepsSitesOnTheirGateways(t *testing.T) {
	const internal = `"gateway":"infra/internal","http_port":8080`
	public := entryJSON("public.test")
	f := newSetFleet(t, public, entryJSON("a.test", internal))
	f.apply(setJSON(public, entryJSON("a.test", `"http_port":8080`)))
	if got := f.read("a.test").Gateway; got != "infra/internal" {
		t.Errorf("with the port of its Gateway, the site has moved to %q", got)
	}
	f.stored["ClientTrafficPolicy/infra/mtls"] = []byte(`{"kind":"ClientTrafficPolicy","metadata":{"namespace":"infra","name":"mtls"},` +
		`"spec":{"targetSelectors":[{"kind":"Gateway"}]}}`)
	if refusal := f.try(setJSON(public, entryJSON("a.test"))); !strings.HasPrefix(refusal, "would_open") {
		t.Errorf("leaving a Gateway with a policy gives %q", refusal)
	}
	f.apply(setJSON(public, entryJSON("a.test", `"gateway":"infra/internal"`)))
	if got := f.read("a.test").Gateway; got != "infra/internal" {
		t.Errorf("although it names its Gateway, the site has moved to %q", got)
	}
}

func TestSharedSettingsKeepTheirValues(t *testing.T) {
	f := newSetFleet(t)
	shared := func(fields string, entries ...string) string {
		return strings.Replace(setJSON(entries...), "{", "{"+fields+",", 1)
	}
	f.apply(shared(`"bind":"127.0.0.1","access_log":["stdout"]`, entryJSON("a.test"), entryJSON("b.test")))
	if refusal := f.try(shared(`"bind":"::"`, entryJSON("a.test"))); !strings.HasPrefix(refusal, "address_conflict bind") {
		t.Errorf("another address for an unlisted site gives %q", refusal)
	}
	f.apply(setJSON(`{"host":"a.test","delete":true}`, `{"host":"b.test","delete":true}`, entryJSON("c.test", `"alias":["b.test"]`)))
	if got := f.read("c.test"); got.Bind != "127.0.0.1" || !slices.Equal(got.AccessLog, []string{"stdout"}) {
		t.Errorf("after all sites were replaced, the Gateway has %+v", got)
	}
	f.apply(shared(`"access_log":["none"]`, entryJSON("c.test")))
	if got := f.read("c.test"); got.Bind != "127.0.0.1" || len(got.AccessLog) > 0 {
		t.Errorf("without logs, the Gateway has %+v", got)
	}
}

func TestTheOrderOfSitesDoesNotMatter(t *testing.T) {
	const alias = `"alias":["www.test"]`
	redirect := func(from, to string) string {
		return fmt.Sprintf(`{"host":%q,"redirect":"http://%s","tls":{"mode":"none"}}`, from, to)
	}
	f := newSetFleet(t, entryJSON("a.test"), entryJSON("b.test", alias), entryJSON("c.test"), redirect("d.test", "c.test"))
	f.apply(setJSON(entryJSON("a.test", alias), entryJSON("b.test"), redirect("c.test", "d.test"), entryJSON("d.test")))
	if refusal := f.try(setJSON(redirect("c.test", "d.test"), redirect("d.test", "c.test"))); !strings.Contains(refusal, "loop") {
		t.Errorf("a loop gives %q", refusal)
	}
}

func TestExportWarnsOfEditsAndKeepsThem(t *testing.T) {
	f := newSetFleet(t, entryJSON("a.test", `"compress":true`))
	f.stored[routeID] = bytes.Replace(f.stored[routeID], []byte(`"backendRefs":[`), []byte(`"backendRefs":[{"name":"other","port":80},`), 1)
	// This policy overrides the site's, so writing the option again would be refused.
	f.stored["BackendTrafficPolicy/default/own"] = []byte(`{"kind":"BackendTrafficPolicy","metadata":{"namespace":"default","name":"own"},` +
		`"spec":{"targetRefs":[{"group":"gateway.networking.k8s.io","kind":"HTTPRoute","name":"a.test"}]}}`)
	before := maps.Clone(f.stored)
	set, warnings := Export("edge", maps.Keys(before), func(id string) []byte { return before[id] }, nil, func(string) State { return State{} })
	if len(warnings) != 1 || warnings[0].Path != "sites[0].targets" || !set.Sites[0].Compress {
		t.Errorf("the export is %+v, with the warnings %v", set, warnings)
	}
	body, _ := json.Marshal(set)
	f.apply(string(body))
	if !maps.EqualFunc(before, f.stored, sameDocument) {
		t.Error("applying the export has changed a document")
	}
}

func TestRemovalOfOneItem(t *testing.T) {
	f := newFleet(t)
	f.patch(`{"allow": ["10.0.0.0/8", "192.0.2.1"], "upgrade": ["derp"]}`)
	f.patch(`{"allow": ["-192.0.2.1"], "upgrade": ["-DERP"]}`)
	if got := f.result.Spec; !slices.Equal(got.Allow, []string{"10.0.0.0/8"}) || got.Upgrade != nil {
		t.Errorf("the site has %+v", got)
	}
	if err := f.try(`{"allow": ["-10.0.0.0/8"]}`, true); err == nil || !strings.Contains(err.Error(), "last range") {
		t.Errorf("removing the last range gives %v", err)
	}
}

func TestSetLimitsTheSitesThatChange(t *testing.T) {
	var entries []string
	for i := range MaxSites + 1 {
		entries = append(entries, entryJSON(fmt.Sprintf("s%d.test", i)))
	}
	f := newSetFleet(t)
	f.refuses(setJSON(entries...), "invalid_argument sites", "at most 1000")
	for _, listed := range [][]string{entries[:MaxSites], entries} {
		if refusal := f.try(setJSON(listed...)); refusal != "" {
			t.Fatalf("%d sites: %s", len(listed), refusal)
		}
	}
}
