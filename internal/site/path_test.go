package site

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
)

// routes checks the backend of each prefix. "!" marks those that skip the login.
func (f *fleet) routes(want string) {
	f.t.Helper()
	s := site{host: "a.test", Lookup: func(id string) []byte { return f.stored[id] }}
	var got []string
	for _, r := range s.rules() {
		targets, service := s.targetsOf(r.BackendRefs[0], r.BackendRefs[0].Name)
		if policy := s.own(s.publicID()); policy != nil && slices.Contains(policy.sectionsOf(s.own(routeID)), r.Name) {
			service += "!"
		}
		got = append(got, r.prefix()+"="+strings.Join(targets, ",")+service)
	}
	if strings.Join(got, " ") != want {
		f.t.Fatalf("the rules are %s, want %s", got, want)
	}
}

func (f *fleet) fails(body, want string, reset ...string) {
	f.t.Helper()
	if err := f.try(body, false, reset...); err == nil || !strings.Contains(err.Error(), want) {
		f.t.Fatalf("%s gives %v, want %q", body, err, want)
	}
}

func TestPathsChangeOnlyWhatTheyName(t *testing.T) {
	f := newFleet(t)
	original := maps.Clone(f.stored)
	f.patch(`{"service":"web","public":["+/api/open/"]}`)
	f.routes("=web /api/open=web!")
	f.patch(`{"path":["+/api=web"]}`)
	f.patch(`{"targets":["10.0.0.5:80"],"path":["+/b=b:2","+/b=b:1"],"public":["+/c"]}`)
	f.routes("=10.0.0.5:80 /api/open=web! /api=web /b=b:1,b:2 /c=10.0.0.5:80!")
	f.patch(`{"service":"web","path":["+/api=https://api","+/c=ns/c","+/c/d=d"]}`)
	f.routes("=web /api/open=https://api:443! /api=https://api:443 /b=b:1,b:2 /c=ns/c! /c/d=d!")
	f.patch(`{"path":["-/api","-/c","-/missing"]}`)
	f.routes("=web /api/open=web! /b=b:1,b:2 /c=web! /c/d=d!")

	before := maps.Clone(f.stored)
	spec, _ := json.Marshal(f.result.Spec)
	if f.patch(string(spec)); !reflect.DeepEqual(before, f.stored) {
		t.Errorf("sending %s back changes the documents", spec)
	}
	f.patch(`{"targets":["10.0.0.5:80"],"public":["/api/open"]}`)
	f.routes("=10.0.0.5:80 /api/open=10.0.0.5:80! /b=b:1,b:2 /c/d=d")
	if !strings.Contains(fmt.Sprint(f.result.Notices), "/c is removed") {
		t.Errorf("the notices are %v", f.result.Notices)
	}
	if f.patch(`{}`, "path", "public"); !reflect.DeepEqual(original, f.stored) {
		t.Errorf("the documents are %s", f.stored)
	}
}

func TestPathWithOwnVerification(t *testing.T) {
	f := newFleet(t)
	for _, step := range []struct {
		patch string
		warns bool
	}{
		{`{"targets":["https://a"],"path":["+/api=https://b"]}`, false},
		{`{"backend_insecure":true}`, true},
		{`{"compress":true}`, false},
		{`{"path":["+/api=https://c"]}`, true},
		{`{"path":["+/api=c:80"]}`, false},
	} {
		f.patch(step.patch)
		if strings.Contains(fmt.Sprint(f.result.Notices), "system's CAs") != step.warns {
			t.Errorf("%s gives %v", step.patch, f.result.Notices)
		}
	}
}

func TestPathsRespectEdits(t *testing.T) {
	f := newFleet(t)
	f.edit(routeID, `"filters":[`, `"name":"main","filters":[{"extensionRef":{"kind":"Filter","name":"login"}},`+
		`{"urlRewrite":{"path":{"replacePrefixMatch":"/app"}}},`)
	f.patch(`{"path":["+/api=api"],"public":["+/open"]}`)
	f.has(routeID, `"/app/open"`, `!"/app/api"`)
	if n := strings.Count(string(f.stored[routeID]), `"login"`); n != 3 {
		t.Errorf("%d rules have the raw filter", n)
	}
	f.edit(routeID, `{"name":"api","port":80}`, `{"name":"api","port":80},{"name":"canary","port":80}`)
	f.patch(`{"path":["/api=api"]}`)
	f.has(routeID, "canary")
	f.refuses(`{"path":["+/api=new"]}`, "path")

	f.edit(routeID, `{"name":"a.test","port":80}`, `{"name":"edited","port":80}`)
	f.refuses(`{"service":"web"}`, "public")
	f.routes("=web /api=new /open=web!")

	f.stored["HTTPRoute/default/mine"] = []byte(`{"kind":"HTTPRoute","metadata":{"name":"mine"},"spec":{` +
		`"parentRefs":[{"kind":"ListenerSet","name":"a.test"}],"rules":[{"matches":[{"path":{"type":"PathPrefix","value":"/news"}}]}]}}`)
	f.refuses(`{"public":["+/news/feed"]}`, "public")
	f.stored[security+"/default/mine"] = []byte(`{"kind":"SecurityPolicy","metadata":{"name":"mine"},"spec":{` +
		`"targetRefs":[{"kind":"HTTPRoute","name":"a.test","sectionName":"main"}]}}`)
	f.refuses(`{"path":["+/b=b"]}`, "path")
	f.edit(routeID, publicRule, "renamed-")
	f.fails(`{"path":["+/open=b"]}`, "did not create")
}

func TestPathRefusals(t *testing.T) {
	f := newFleet(t)
	f.patch(`{"public":["/oauth2"]}`)
	f.fails(withOIDC+`,"oidc_allow":["*"]}`, "/oauth2/callback cannot be public")
	for i := range maxPaths - 1 {
		f.patch(fmt.Sprintf(`{"path":["+/%d=web"]}`, i))
	}
	f.fails(`{"path":["+/more=web"]}`, "room for 15")
}

func FuzzPathsAndRedirect(f *testing.F) {
	for _, text := range []string{"/api/", "+/a=b:1,https://c", "-/café", "/a/%2e%2e", "/a=b", "//", "HTTPS://Example.com:443/a%24/"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		for _, spec := range []wire.SiteSpec{{Path: []string{text}}, {Public: []string{text}}, {Redirect: text}} {
			patch := wire.SitePatch{SiteSpec: spec}
			if Normalize(&patch) != nil {
				continue
			}
			again := patch
			if errs := Normalize(&again); errs != nil || !reflect.DeepEqual(again, patch) {
				t.Errorf("%q becomes %+v, and then %+v, %v", text, patch, again, errs)
			}
		}
	})
}
