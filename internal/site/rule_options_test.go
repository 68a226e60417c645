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

func (f *fleet) site() site {
	return site{host: "a.test", Lookup: func(id string) []byte { return f.stored[id] }}
}

// serves checks the rule that gets the requests for a path, like [fleet.has].
func (f *fleet) serves(path string, texts ...string) {
	f.t.Helper()
	s := f.site()
	i := slices.IndexFunc(s.rules(), func(r rule) bool { return r.matchesExactly(path) })
	if i < 0 {
		i, _ = ruleFor(s.rules(), path)
	}
	raw, _ := json.Marshal(s.ruleObject(i))
	(&fleet{t: f.t, stored: map[string][]byte{path: raw}}).has(path, texts...)
}

func (f *fleet) lists(got []string, want ...string) {
	f.t.Helper()
	if !slices.Equal(got, want) {
		f.t.Fatalf("the list is %q, want %q", got, want)
	}
}

// isStable checks that sending the site's settings back changes nothing.
func (f *fleet) isStable() {
	f.t.Helper()
	before := maps.Clone(f.stored)
	spec, _ := json.Marshal(Read("a.test", f.site().Lookup, false))
	f.patch(string(spec))
	f.equals(before)
}

func (f *fleet) equals(want map[string][]byte) {
	f.t.Helper()
	if !reflect.DeepEqual(f.stored, want) {
		f.t.Fatalf("the documents are\n%s\nwant\n%s", f.stored, want)
	}
}

func TestHeadersApplyToAllRules(t *testing.T) {
	f := newFleet(t)
	original := maps.Clone(f.stored)
	f.patch(`{"header":["+X-A: site","+/assets/ x-a:site","+/api X-A:","+Set-Cookie: a=b"]}`)
	f.patch(`{"header":["+X-A: new"],"path":["+/api/v1=api","+/b=b"],"public":["+/assets/open"],"respond":["+/assets/old=301 /new"]}`)
	f.lists(f.result.Spec.Header, "Set-Cookie: a=b", "X-A: new", "/api X-A:", "/assets x-a: site")
	f.serves("/b", `"new"`, `"add":[{"name":"Set-Cookie"`)
	f.serves("/api/v1", `"remove":["x-a"]`, `!"new"`)
	f.serves("/assets/open", `"site"`, `!"new"`)
	f.serves("/assets/old", `"site"`, "requestRedirect")
	f.isStable()

	f.patch(`{"service":"web","header":["-/assets X-A"]}`)
	f.serves("/api", `"web"`)
	f.serves("/assets/open", `"web"`, `"new"`)
	f.patch(`{"redirect":"https://b.test"}`)
	f.serves("/", `"new"`, "b.test")
	f.serves("/api", "b.test")
	f.patch(`{"targets":["10.0.0.5:80"]}`, "header", "path", "public", "respond")
	f.equals(original)
}

func TestHostStaysWithItsApplication(t *testing.T) {
	f := newFleet(t)
	original := maps.Clone(f.stored)
	f.patch(`{"request_header":["+Host: Main.test","+/api host: api.test","+X-Real-IP:","+/api X-Forwarded-Prefix: /api"],` +
		`"path":["+/api=api","+/api/v2=v2","+/b=b"],"public":["+/api/open","+/open"],"strip":["+/api"]}`)
	want := []string{"Host: main.test", "X-Real-IP:", "/api host: api.test", "/api X-Forwarded-Prefix: /api"}
	f.lists(f.result.Spec.RequestHeader, want...)
	f.serves("/open", `"hostname":"main.test"`)
	f.serves("/b", "!hostname")
	f.serves("/api/open", `"hostname":"api.test"`, `"replacePrefixMatch":"/open"`, `"value":"/api"`, `"Forwarded"`)
	f.serves("/api/v2", "!urlRewrite")

	f.patch(`{"redirect":"https://b.test"}`)
	f.lists(f.result.Spec.RequestHeader, want...)
	f.has(routeID, `!"hostname":"main.test"`)
	f.isStable()
	f.patch(`{"path":["-/api"]}`, "redirect")
	f.lists(f.result.Spec.Strip)
	f.serves("/", `"hostname":"main.test"`)
	f.serves("/api/open", "!replacePrefixMatch")
	f.fails(`{"strip":["+/api"]}`, "not one of the site's paths")
	f.patch(`{}`, "request_header", "path", "public")
	f.equals(original)
}

func TestResponses(t *testing.T) {
	f := newFleet(t)
	original := maps.Clone(f.stored)
	f.patch(`{"header":["+/metrics/a X-A: b"],"public":["+/health"]}`)
	f.patch(`{"respond":["+/metrics/=404","+/health=200 ok \n","+/=302 /app/?a=b c","+/docs/=308 HTTPS://B.test:8443"],"path":["+/docs=docs"]}`)
	f.lists(f.result.Spec.Respond, "/=302 /app/?a=b%20c", "/docs/=308 https://b.test:8443/", "/health=200 ok \n", "/metrics=404")
	f.lists(f.result.Spec.Targets, "10.0.0.5:80")
	f.lists(f.result.Spec.Public, "/health")
	f.patch(`{"public":["+/metrics/b"],"service":"web"}`)
	f.serves("/metrics/a", "!backendRefs", "extensionRef")
	f.serves("/metrics/b", "!backendRefs", "extensionRef")
	f.isStable()
	f.fails(`{"path":["+/metrics=b"]}`, "both targets and a response")
	f.fails(`{"respond":["+/docs=404"]}`, "both targets and a response")
	f.fails(`{"respond":["+/app/=302 /x/../"]}`, "loop")
	f.fails(`{"respond":["+/a=301 http://a.test/a?b"]}`, "loop")

	f.patch(`{"respond":["-/metrics/","+/health=301 /up"]}`)
	f.serves("/metrics/a", `"web"`, "!extensionRef")
	f.serves("/health/x", `"web"`, "!extensionRef")
	f.patch(`{"targets":["10.0.0.5:80"]}`, "respond", "header", "public", "path")
	f.equals(original)
}

func TestResponseReplacesTargets(t *testing.T) {
	f := newFleet(t)
	f.patch(`{"public":["/open"],"path":["/api=api"]}`)
	original := maps.Clone(f.stored)
	for _, end := range []string{`{"respond":["-/"]}`, `{"targets":["10.0.0.5:80"]}`} {
		f.patch(`{"respond":["+/=404"]}`)
		f.patch(`{"redirect":"https://b.test"}`)
		f.lists(f.result.Spec.Respond)
		f.patch(`{"respond":["+/=200 ok"]}`)
		f.lists(append(f.result.Spec.Targets, f.result.Spec.Redirect), "")
		f.serves("/open", "!backendRefs", "!requestRedirect", "extensionRef")
		f.serves("/api", `"api"`)
		f.isStable()
		f.patch(end)
		f.equals(original)
	}

	f.patch(`{"respond":["+/=403"]}`)
	f.fails(`{"respond":["+/=302 /app/"]}`, "name the targets")
	f.patch(`{"respond":["+/=302 /app/"],"targets":["10.0.0.5:80"]}`)

	f = &fleet{t: t, stored: map[string][]byte{}}
	f.fails(`{"respond":["/=302 /app/"]}`, "needs targets")
	f.patch(`{"respond":["/=404"],"public":["/open"],"path":["/api=api"],"tls":{"secret":"cert"}}`)
	f.serves("/api", `"Forwarded"`)
	f.fails(`{}`, "needs targets", "respond")
	f.patch(`{"targets":["10.0.0.5:80"]}`)
	f.serves("/open", `"Forwarded"`, "backendRefs")
}

func TestRuleOptionsRespectEdits(t *testing.T) {
	f := newFleet(t)
	f.edit(routeID, `"filters":[`, `"filters":[{"type":"ResponseHeaderModifier","responseHeaderModifier":{"set":[{"name":"X-Own","value":"mine"}]}},`)
	f.edit(routeID, `"rules":[`, `"rules":[{"matches":[{"path":{"type":"PathPrefix","value":"/own"}}],"backendRefs":[{"name":"own","port":80}]},`)
	original := maps.Clone(f.stored)
	f.patch(`{"header":["X-A: one","/a X-B: two"],"respond":["/b=200 text"]}`)
	f.lists(f.result.Spec.Header, "X-A: one", "/a X-B: two")
	f.serves("/own", `"one"`)
	f.serves("/a", `"mine"`)
	f.patch(`{}`, "header", "respond")
	f.equals(original)

	f.patch(`{"header":["X-A: one","/a X-B: two"],"respond":["/b=200 text"]}`)
	f.edit(routeID, `"two"`, `"edited"`)
	f.edit(routeID, `"one"},{"name":"X-B"`, `"other"},{"name":"X-B"`)
	f.edit(f.site().responseID("/b"), `"inline":"text"`, `"valueRef":{"name":"page"}`)
	f.isStable()
	f.patch(`{"header":["+X-C: three"],"respond":["/c=404"]}`)
	f.lists(f.result.Spec.Header, "X-A: one", "X-C: three", "/a X-B: edited")
	f.lists(f.result.Spec.Respond, "/c=404")
	f.serves("/a", `"other"`, `"three"`)
	f.serves("/b", "extensionRef")
	f.refuses(`{"header":["+X-A: four"]}`, "header")
	f.refuses(`{"header":["+x-own: five"]}`, "header")
	f.refuses(`{"respond":["+/b=404"]}`, "respond")
	f.has(routeID, `!"other"`, `!"mine"`)
}

func TestRuleOptionLimits(t *testing.T) {
	f := newFleet(t)
	for i := range maxHeaderEntries {
		f.patch(fmt.Sprintf(`{"header":["+X-%d: a"]}`, i))
	}
	f.patch(`{"header":["+/a X-1: b","+Server:"]}`)
	f.fails(`{"header":["+/a X-More: b"]}`, "would set 17 headers")
	for i := range maxPaths - 1 {
		f.patch(fmt.Sprintf(`{"respond":["+/%d=302 /"]}`, i))
	}
	f.patch(`{"respond":["+/a=404"],"public":["+/a"]}`)
	f.fails(`{"request_header":["+/more X-A: b"]}`, "room for 15")
}

func TestRequestHeaderOverLogin(t *testing.T) {
	f := newFleet(t)
	for _, step := range []struct {
		patch string
		warns bool
	}{
		{`{"request_header":["+remote-user: ann"]}`, false},
		{`{"auth_url":"http://10.0.0.9/check"}`, true},
		{`{"request_header":["+X-A: b"]}`, false},
		{`{"request_header":["+/a Remote-Groups:"]}`, true},
	} {
		f.patch(step.patch)
		if strings.Contains(fmt.Sprint(f.result.Notices), "overrides") != step.warns {
			t.Errorf("%s gives %v", step.patch, f.result.Notices)
		}
	}
}

func TestHeaderWithVariable(t *testing.T) {
	f := newFleet(t)
	for value, noticed := range map[string]bool{"$remote_addr": true, "{remote_host}": true, "$5": false, "{}": false} {
		f.patch(`{"request_header":["+X-A: ` + value + `"]}`)
		if strings.Contains(fmt.Sprint(f.result.Notices), "no variables") != noticed {
			t.Errorf("%s gives %v", value, f.result.Notices)
		}
	}
}

func TestRuleOptionErrors(t *testing.T) {
	for body, want := range map[string]string{
		`{"header":["X-A"]}`:                             "needs the form",
		`{"header":["X-A: a\r\nX-B: b"]}`:                "line breaks",
		`{"header":[":status: 200"]}`:                    "pseudo-header",
		`{"header":["content-length: 1"]}`:               "framing",
		`{"header":["Host: a"]}`:                         "only requests",
		`{"header":["Link: a","link: b"]}`:               "commas",
		`{"header":["+X-A: a","-x-a"]}`:                  "both add and remove",
		`{"header":["+X-A: a","X-B: b"]}`:                "sign",
		`{"request_header":["Connection: upgrade"]}`:     "each connection",
		`{"request_header":["Host:"]}`:                   "cannot remove",
		`{"request_header":["Host: localhost:11434"]}`:   "port",
		`{"respond":["/a"]}`:                             "needs a status",
		`{"respond":["/a=101"]}`:                         "needs a status",
		`{"respond":["/a=204 text"]}`:                    "no body",
		`{"respond":["/a=303 /b"]}`:                      "301, 302",
		`{"respond":["/a=301"]}`:                         "a path or a URL",
		`{"respond":["/a=301 //b.test"]}`:                "scheme",
		`{"respond":["/a=301 /%61?b"]}`:                  "itself",
		`{"respond":["/a=404","/a/=403"]}`:               "two responses",
		`{"respond":["/=404"],"targets":["10.0.0.5:1"]}`: "whole site",
	} {
		var patch wire.SitePatch
		if err := json.Unmarshal([]byte(body), &patch); err != nil {
			t.Fatal(err)
		}
		if errs := Normalize(&patch); len(errs) != 1 || !strings.Contains(errs[0].Detail, want) {
			t.Errorf("%s gives %v, want %q", body, errs, want)
		}
	}
}

// FuzzRuleOptions checks that each valid item is normalized once, and reads back from the documents.
func FuzzRuleOptions(f *testing.F) {
	for _, text := range []string{
		"X-A: %REQ(cookie)%, \"é\"", "/a:b/ Server:", "/ host: Example.COM.", "-/a X-A", "/=200  {x}=$1\n", "/é/=301 HTTP://b:80?a=é#c", "/=302 /a b", "-/a/",
	} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		for _, spec := range []wire.SiteSpec{{Header: []string{text}}, {RequestHeader: []string{text}}, {Respond: []string{text}}} {
			patch := wire.SitePatch{SiteSpec: spec}
			if Normalize(&patch) != nil {
				continue
			}
			again := patch
			if errs := Normalize(&again); errs != nil || !reflect.DeepEqual(again, patch) {
				t.Fatalf("%q becomes %+v, and then %+v, %v", text, patch, again, errs)
			}
			body, _ := json.Marshal(patch)
			site := newFleet(t)
			if sign, _ := cutSign(text); site.try(string(body), false) != nil || sign != "" {
				continue
			}
			got := site.result.Spec
			site.lists(slices.Concat(got.Header, got.RequestHeader, got.Respond), slices.Concat(patch.Header, patch.RequestHeader, patch.Respond)...)
		}
	})
}
