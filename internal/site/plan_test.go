package site

import (
	"encoding/json"
	"errors"
	"maps"
	"net"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
)

const (
	routeID    = "HTTPRoute/default/a.test"
	redirectID = routeID + "-redirect"
	setID      = "ListenerSet/default/a.test"
	serviceID  = "Service/default/a.test"
)

// fleet holds the documents of the site a.test.
type fleet struct {
	t      *testing.T
	stored map[string][]byte
	result wire.SiteChanged
}

func newFleet(t *testing.T) *fleet {
	f := &fleet{t: t, stored: map[string][]byte{}}
	f.patch(`{"targets": ["10.0.0.5:80"], "tls": {"secret": "cert"}}`)
	return f
}

func (f *fleet) try(body string, force bool, reset ...string) error {
	f.t.Helper()
	c := &Change{Host: "a.test", Force: force, Patch: &wire.SitePatch{Reset: reset}}
	if err := json.Unmarshal([]byte(body), c.Patch); err != nil || Normalize(c.Patch) != nil {
		f.t.Fatalf("%s is invalid: %v", body, err)
	}
	p, err := c.Plan(maps.Clone(f.stored))
	if err != nil {
		return err
	}
	for _, d := range p.Documents {
		f.stored[d.ID] = d.JSON
	}
	for _, id := range p.Delete {
		delete(f.stored, id)
	}
	p.Describe()
	f.result = c.Result
	f.checkReading()
	return nil
}

// checkReading checks that reading the site modifies none of the documents that its steps share.
func (f *fleet) checkReading() {
	f.t.Helper()
	documents := Lookup(func(id string) []byte { return f.stored[id] })
	s := readOnlySite("a.test", documents)
	if spec := s.read(false); spec != nil {
		new(exporter).warnOfEdits(s, spec, "edge")
	}
	for id, d := range s.decoded {
		if d != nil && !reflect.DeepEqual(d.Spec, documents.find(id).Spec) {
			f.t.Errorf("reading the site has modified %s: %+v", id, d.Spec)
		}
	}
}

func (f *fleet) patch(body string, reset ...string) {
	f.t.Helper()
	if err := f.try(body, false, reset...); err != nil {
		f.t.Fatalf("%s: %v", body, err)
	}
}

// refuses checks that a patch fails with site_edited, and then forces it.
func (f *fleet) refuses(body, field string) {
	f.t.Helper()
	if e, _ := errors.AsType[*Error](f.try(body, false)); e == nil || e.Code != wire.CodeSiteEdited || e.Path != field {
		f.t.Fatalf("%s gives %+v", body, e)
	}
	if err := f.try(body, true); err != nil {
		f.t.Fatalf("%s with force: %v", body, err)
	}
}

func (f *fleet) edit(id, old, text string) {
	f.t.Helper()
	f.has(id, old)
	var o object
	if err := json.Unmarshal([]byte(strings.Replace(string(f.stored[id]), old, text, 1)), &o); err != nil {
		f.t.Fatal(err)
	}
	f.stored[id], _ = json.Marshal(o)
}

// has checks that a document contains texts, and none of those that start with "!".
func (f *fleet) has(id string, texts ...string) {
	f.t.Helper()
	for _, text := range texts {
		if text, absent := strings.CutPrefix(text, "!"); strings.Contains(string(f.stored[id]), text) == absent {
			f.t.Fatalf("%s: the presence of %s is wrong in %s", id, text, f.stored[id])
		}
	}
}

func (f *fleet) hasSpec(want string) {
	f.t.Helper()
	if got, _ := json.Marshal(f.result.Spec); string(got) != want {
		f.t.Fatalf("the spec is %s, want %s", got, want)
	}
}

func TestEditsSurviveEveryField(t *testing.T) {
	f := newFleet(t)
	const (
		login    = `{"extensionRef":{"name":"login"},"type":"ExtensionRef"}`
		admin    = `"filters":[` + login + `],"matches":[{"path":{"type":"PathPrefix","value":"/admin"}}]}`
		api      = `{"backendRefs":[{"name":"api","port":80}],"matches":[{"path":{"type":"PathPrefix","value":"/api"}}]}`
		listener = `{"name":"extra","port":9000,"protocol":"HTTP"}`
	)
	f.edit(routeID, `"filters":[`, `"timeouts":{"request":"5s"},"filters":[`+login+`,`)
	f.edit(routeID, `"rules":[`, `"rules":[`+api+`,{"backendRefs":[{"name":"a.test","port":80}],`+admin+`,`)
	f.edit(setID, `"listeners":[`, `"listeners":[`+listener+`,`)
	f.edit(serviceID, `"annotations":{`, `"annotations":{"team":"shop",`)
	f.edit(defaultGateway, `"metadata":{`, `"metadata":{"annotations":{"team":"edge"},`)
	original := maps.Clone(f.stored)
	for _, body := range []string{
		`{}`, `{"targets": ["b:80", "10.0.0.6:80"]}`, `{"service": "team/web"}`, `{"http_port": 8080}`, `{"https_port": 8443}`,
		`{"tls": {"mode": "none"}}`, `{"tls": {"secret": "infra/all"}}`, `{"tls": {"mode": "auto"}}`, `{"bind": "::"}`,
		`{"access_log": ["stdout"]}`,
	} {
		f.patch(body)
		f.has(routeID, `"timeouts":{"request":"5s"}`, `"filters":[`+login+`,`, admin, api)
		f.has(setID, listener)
		f.has(serviceID, `"team":"shop"`)
		f.has(defaultGateway, `"team":"edge"`)
	}
	f.hasSpec(`{"service":"team/web","tls":{"mode":"secret","secret":"a.test"},"http_port":8080,"https_port":443,"bind":"::","access_log":["stdout"]}`)
	f.patch(`{"targets": ["10.0.0.5:80"], "tls": {"secret": "cert"}}`, "http_port", "https_port", "bind", "access_log")
	if !maps.EqualFunc(f.stored, original, slices.Equal) {
		t.Errorf("the documents are\n%s\nwant\n%s", f.stored, original)
	}

	f.patch(`{"service": "web"}`)
	f.has(routeID, `{"backendRefs":[{"name":"web","port":80}],`+admin, api, `!"name":"a.test","port"`)
	f.has(serviceID, "!Service")
}

func TestServiceStaysForOtherRules(t *testing.T) {
	f := newFleet(t)
	f.edit(routeID, `"rules":[`, `"rules":[{"backendRefs":[{"name":"a.test","port":81}],"matches":[{"method":"PUT"}]},`)
	f.patch(`{"service": "web"}`)
	f.has(serviceID, "10.0.0.5:80")
}

func TestRedirectFollowsThePort(t *testing.T) {
	f := newFleet(t)
	f.edit(redirectID, `308`, `301`)
	f.patch(`{"https_port": 8443}`)
	f.has(redirectID, `"port":8443`, `301`)
	if f.result.URL != "https://a.test:8443/" {
		t.Errorf("the URL is %s", f.result.URL)
	}
	f.patch(`{}`, "https_port")
	f.has(redirectID, `!"port"`, `301`)
}

func TestRemovalsSurvive(t *testing.T) {
	f := newFleet(t)
	delete(f.stored, redirectID)
	f.edit(setID, `{"hostname":"a.test","name":"http","port":80,"protocol":"HTTP"},`, "")
	f.edit(routeID, `"filters":`, `"name":"main","unused":`)
	f.patch(`{"targets": ["10.0.0.6:80"], "tls": {"secret": "other"}}`)
	f.hasSpec(`{"targets":["10.0.0.6:80"],"tls":{"mode":"secret","secret":"other"},"https_port":443}`)
	f.has(redirectID, "!HTTPRoute")
	f.has(routeID, `!"filters"`)
	f.patch(`{"tls": {"mode": "none"}}`)
	f.hasSpec(`{"targets":["10.0.0.6:80"],"tls":{"mode":"none"},"http_port":80}`)
}

func TestAmbiguousEdits(t *testing.T) {
	f := newFleet(t)
	f.edit(routeID, `"backendRefs":[`, `"timeouts":{},"backendRefs":[{"name":"canary","port":80,"weight":0},`)
	f.edit(setID, `{"name":"cert"}`, `{"name":"cert"},{"name":"rsa"}`)
	f.patch(`{"https_port": 8443, "tls": {"secret": "cert"}}`)
	f.hasSpec(`{"http_port":80,"https_port":8443}`)
	f.refuses(`{"targets": ["10.0.0.6:80"]}`, "targets")
	f.has(routeID, `"backendRefs":[{"name":"a.test","port":80}]`, `"timeouts"`)
	f.refuses(`{"tls": {"secret": "rsa"}}`, "tls")
	f.hasSpec(`{"targets":["10.0.0.6:80"],"tls":{"mode":"secret","secret":"rsa"},"http_port":80,"https_port":8443}`)

	f.edit(redirectID, `"rules":[`, `"rules":[{"backendRefs":[{"name":"health","port":80}]},`)
	f.refuses(`{"tls": {"mode": "none"}}`, "tls")
	f.edit(routeID, `"backendRefs":[{"name":"a.test","port":80}],`, "")
	f.refuses(`{"service": "web"}`, "service")
	f.hasSpec(`{"service":"web","tls":{"mode":"none"},"http_port":80}`)

	f = newFleet(t)
	f.edit(setID, `"name":"https"`, `"name":"secure"`)
	f.edit(routeID, `"sectionName":"https"`, `"sectionName":"secure"`)
	f.patch(`{"service": "web"}`)
	f.has(setID, `"secure"`, `!"https"`)
	f.refuses(`{"tls": {"secret": "other"}}`, "tls")
	f.has(setID, `!"secure"`, `"https"`)
	f.has(routeID, `"sectionName":"https"`)
}

func TestChangingTheGateway(t *testing.T) {
	f := newFleet(t)
	f.patch(`{"bind": "127.0.0.1", "access_log": ["stdout"]}`)
	f.edit("Gateway/default/expose", `"annotations":{`, `"annotations":{"ecp.internal/request-log":"false",`)
	f.edit(defaultGateway, `"annotations":{`, `"annotations":{"ecp.internal/trusted-hops":"1",`)
	f.patch(`{"targets": ["10.0.0.5:80"]}`)
	f.has(routeID, "!X-Real-IP")
	f.patch(`{"gateway": "infra/other"}`)
	f.hasSpec(`{"targets":["10.0.0.5:80"],"tls":{"mode":"secret","secret":"cert"},"http_port":80,"https_port":443,"gateway":"infra/other","access_log":["stdout"]}`)
	f.has("Gateway/infra/other", `"ecp.internal/request-log":"false"`)
	f.has(routeID, "X-Real-IP")
	f.has(defaultGateway, "!Gateway")
	if n := f.result.Notices; len(n) != 1 || n[0].Path != "bind" {
		t.Errorf("the notices are %+v", n)
	}
}

func TestRoutesThatHTTPSWouldSkip(t *testing.T) {
	f := newFleet(t)
	f.patch(`{"tls": {"mode": "none"}}`)
	f.stored["HTTPRoute/default/admin"] = []byte(`{"kind":"HTTPRoute","metadata":{"namespace":"default","name":"admin"},` +
		`"spec":{"parentRefs":[{"kind":"ListenerSet","name":"a.test","sectionName":"http"}]}}`)
	f.patch(`{}`, "tls")
	if n := f.result.Notices; len(n) != 1 || !strings.HasPrefix(n[0].Detail, "HTTPRoute/default/admin is attached only") {
		t.Errorf("the notices are %+v", n)
	}
}

// FuzzSite checks that accepted hosts and targets give valid names and are already normalized.
func FuzzSite(f *testing.F) {
	f.Add("*.Bücher.test.", "http://[::1]")
	f.Add(strings.Repeat("abcdefgh.", 27)+"example.io", "my_app:80")
	name := regexp.MustCompile(`^[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$`)
	label := regexp.MustCompile(`^[a-z0-9]([-_.a-z0-9]{0,61}[a-z0-9])?$`)
	f.Fuzz(func(t *testing.T, text, target string) {
		if host, err := ParseHost(text); err == nil {
			s := site{host: host}
			if n := s.name("-redirect"); !name.MatchString(n) || len(n) > maxObjectName || !label.MatchString(s.label()) {
				t.Errorf("the name is %q and the label %q", n, s.label())
			}
			if again, err := ParseHost(host); again != host {
				t.Errorf("%q becomes %q: %v", host, again, err)
			}
		}
		if address, err := ParseTarget(target); err == nil {
			again, err := ParseTarget(address)
			if _, _, invalid := net.SplitHostPort(strings.TrimPrefix(address, httpsPrefix)); again != address || invalid != nil {
				t.Errorf("%q becomes %q: %v, %v", address, again, err, invalid)
			}
		}
	})
}
