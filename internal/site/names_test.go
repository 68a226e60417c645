package site

import (
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// namedSites holds the documents of several sites.
type namedSites struct {
	t      *testing.T
	stored map[string][]byte
	force  bool
}

func newNamedSites(t *testing.T) *namedSites { return &namedSites{t: t, stored: map[string][]byte{}} }

const plainSite = `{"service": "web", "tls": {"mode": "none"}}`

// try applies a patch, or deletes the site for "".
func (f *namedSites) try(host, body string, reset ...string) error {
	f.t.Helper()
	c := &Change{Host: host, Fleet: "edge", Force: f.force, Managed: true}
	if body != "" {
		c.Patch = &wire.SitePatch{Reset: reset}
		if err := json.Unmarshal([]byte(body), c.Patch); err != nil {
			f.t.Fatal(err)
		}
		if errs := Normalize(c.Patch); errs != nil {
			return errors.New(errs[0].Detail)
		}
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
	return nil
}

func (f *namedSites) patch(host, body string, reset ...string) {
	f.t.Helper()
	if err := f.try(host, body, reset...); err != nil {
		f.t.Fatalf("%s %s: %v", host, body, err)
	}
}

func (f *namedSites) refuses(host, body, want string) {
	f.t.Helper()
	if err := f.try(host, body); err == nil || !strings.Contains(err.Error(), want) {
		f.t.Errorf("%s %s: got the error %v, want one with %q", host, body, err, want)
	}
}

func (f *namedSites) lookup(id string) []byte { return f.stored[id] }

func (f *namedSites) read(host string) *wire.SiteSpec { return Read(host, f.lookup, true) }

func (f *namedSites) add(kind, name, spec string) {
	metadata := `"metadata":{"name":"` + name + `","namespace":"default"}`
	f.stored[kind+"/default/"+name] = []byte(`{"kind":"` + kind + `",` + metadata + `,"spec":` + spec + `}`)
}

func (f *namedSites) hasDocuments(want map[string][]byte) {
	f.t.Helper()
	if !maps.EqualFunc(f.stored, want, slices.Equal) {
		f.t.Errorf("the documents are\n%s\nwant\n%s", f.stored, want)
	}
}

func (f *namedSites) hasGatewayPort(want uint16) {
	f.t.Helper()
	if got := Lookup(f.lookup).find(defaultGateway).httpPort(); got != want {
		f.t.Errorf("the Gateway has port %d, want %d", got, want)
	}
}

func TestHostsListsMainNames(t *testing.T) {
	f := newNamedSites(t)
	long := strings.Repeat(strings.Repeat("a", 60)+".", 4) + "test"
	want := []string{"*.a.test", ":8080", long, "wildcard.b.test"}
	for _, host := range want {
		f.patch(host, plainSite)
	}
	f.patch("*.a.test", `{"alias": ["a.test"]}`)
	f.add("ListenerSet", "own.test", `{"listeners":[{"hostname":"own.test"}]}`)
	if got := Hosts(maps.Keys(f.stored), f.lookup); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestLimitedSetReadsNoOtherSite(t *testing.T) {
	f := newNamedSites(t)
	long := "*." + strings.Repeat(strings.Repeat("a", 60)+".", 4) + "b.test" // the name of its documents is shortened
	for _, host := range []string{"*.a.test", "x.a.test", ":8080", long, "wildcard.b.test", "other.test"} {
		f.patch(host, plainSite)
	}
	f.patch("x.a.test", `{"alias": ["a.test"]}`)
	f.add("ListenerSet", "own.a.test", `{"listeners":[{"hostname":"own.a.test"}]}`)
	lookup := func(id string) []byte {
		if strings.Contains(id, "other.test") {
			t.Errorf("%s is read", id)
		}
		return f.stored[id]
	}
	for _, only := range []Only{
		{"x.a.test"},
		{"x.a.test", "*.a.test", "x.a.test"},
		{"*.b.test"},
		{long},
		{":8080"},
		{"a.test", "own.a.test", "wildcard.a.test", "missing.test"},
	} {
		want := slices.DeleteFunc(Hosts(maps.Keys(f.stored), f.lookup), func(host string) bool { return !only.covers(host) })
		set, _ := Export("edge", maps.Keys(f.stored), lookup, only, func(string) State { return State{} })
		if !slices.EqualFunc(set.Sites, want, func(e wire.SiteEntry, host string) bool { return e.Host == host }) {
			t.Errorf("%q: got %+v, want %q", only, set.Sites, want)
		}
	}
}

func TestPortSiteAcceptsOnlyItsPort(t *testing.T) {
	f := newNamedSites(t)
	f.patch(":8080", `{"service": "web"}`)
	const want = `{"service":"web","tls":{"mode":"none"},"http_port":8080}`
	if got, _ := json.Marshal(f.read(":8080")); string(got) != want {
		t.Errorf("got %s, want %s", got, want)
	}
	original := maps.Clone(f.stored)
	f.patch(":8080", `{"service": "web", "tls": {"mode": "none"}, "http_port": 8080}`)
	f.patch(":8080", `{}`, "tls", "http_port", "https_port", "alias")
	f.hasDocuments(original)

	f.refuses(":8080", `{"tls": {"mode": "auto"}}`, "only plain HTTP")
	f.refuses(":8080", `{"tls": {"secret": "cert"}}`, "only plain HTTP")
	f.refuses(":8080", `{"https_port": 443}`, "no HTTPS port")
	f.refuses(":8080", `{"http_port": 80}`, "expose :80")
	f.refuses(":8080", `{"alias": ["a.test"]}`, "needs no alias")
	f.patch(":8080", "")
	f.hasDocuments(nil)
}

func TestPortSiteSetsNoDefaultPort(t *testing.T) {
	f := newNamedSites(t)
	f.patch(":8080", plainSite)
	f.patch(":9090", plainSite)
	f.hasGatewayPort(8080)
	f.patch(":8080", "")
	f.hasGatewayPort(9090)

	onlyPortSite := maps.Clone(f.stored)
	for _, body := range []string{plainSite, `{"redirect": "https://b.test"}`} {
		f.patch("a.test", body)
		f.patch(":9090", plainSite)
		f.hasGatewayPort(f.read("a.test").HTTPPort)
		f.hasGatewayPort(80)
		f.patch("a.test", "")
		f.hasDocuments(onlyPortSite)
	}

	// A site with a hostname still sets the default.
	f.patch("a.test", `{"service": "web", "http_port": 9090}`)
	f.patch("b.test", plainSite)
	if got := f.read("b.test").HTTPPort; got != 9090 {
		t.Errorf("the second site has port %d, want 9090", got)
	}
}

func TestAliasFollowsTheMainName(t *testing.T) {
	const aliases = `{"alias": ["WWW.a.test.", "*.b.test", "www.a.test"]}`
	first := newNamedSites(t)
	first.patch("a.test", `{"service": "web", "rate_limit": "5/s", "allow": ["10.0.0.0/8"]}`)
	last := &namedSites{t: t, stored: maps.Clone(first.stored)}
	first.patch("a.test", aliases)
	for _, body := range []string{
		`{"http_port": 8080, "https_port": 8443}`, `{"tls": {"secret": "infra/all"}}`, `{"tls": {"mode": "none"}}`,
		`{"tls": {"secret": "cert"}}`, `{"tls": {"mode": "auto"}}`, `{"redirect": "https://c.test"}`,
	} {
		first.patch("a.test", body)
		last.patch("a.test", body)
		without := maps.Clone(last.stored)
		last.patch("a.test", aliases)
		last.hasDocuments(first.stored)
		if got := last.read("a.test").Alias; !slices.Equal(got, []string{"*.b.test", "www.a.test"}) {
			t.Errorf("after %s, the aliases are %q", body, got)
		}
		last.patch("a.test", `{}`, "alias")
		last.hasDocuments(without)
	}
	if got := (site{host: "a.test", Lookup: first.lookup}).ownSecrets(); !slices.Equal(got, []string{"a.test", "*.b.test", "www.a.test"}) {
		t.Errorf("the names with a certificate of their own are %q", got)
	}
	for id, scheme := range map[string]string{routeID: httpsListener, redirectID: httpListener} {
		route := string(first.stored[id])
		if !strings.Contains(route, policyapi.AliasListener(scheme, "www.a.test")) || !strings.Contains(route, `"www.a.test"`) {
			t.Errorf("the route does not serve the alias: %s", route)
		}
	}
}

func TestAliasNamesAreExclusive(t *testing.T) {
	f := newNamedSites(t)
	f.patch("a.test", `{"service": "web", "alias": ["www.a.test"]}`)
	f.patch("b.test", plainSite)
	f.add("Ingress", "shop", `{"rules":[{"host":"shop.test"}]}`)
	f.refuses("b.test", `{"alias": ["shop.test"]}`, "from Ingress/default/shop")
	f.refuses("a.test", `{"redirect": "https://www.a.test"}`, "loop")
	f.patch("b.test", `{"redirect": "https://www.a.test"}`)
	f.refuses("a.test", `{"redirect": "http://b.test"}`, "loop")

	f.force = true
	f.refuses("b.test", `{"alias": ["a.test"]}`, "a site of its own")
	f.refuses("b.test", `{"alias": ["b.test"]}`, "own name")
	f.refuses("b.test", `{"alias": ["www.a.test"]}`, "alias of the site a.test")
	f.refuses("www.a.test", plainSite, "alias of the site a.test")
	f.refuses("www.a.test", "", "alias of the site a.test")
	f.refuses("b.test", `{"alias": [":80"]}`, "must be a hostname")
	f.refuses("b.test", `{"alias": ["`+strings.Join(strings.Split("abcdefghijklmnop", ""), `","`)+`"]}`, "at most 15")
}

func TestAliasMustNotBypassOtherDocuments(t *testing.T) {
	const (
		alias     = `{"alias": ["www.a.test"]}`
		whole     = `{"kind":"ListenerSet","name":"a.test"}`
		https     = `{"kind":"ListenerSet","name":"a.test","sectionName":"https"}`
		forwards  = `"rules":[{"backendRefs":[{"name":"web"}]}]`
		onAdmin   = `{"targetRefs":[{"kind":"HTTPRoute","name":"admin"}]}`
		adminOnly = `{"parentRefs":[` + https + `],` + forwards + `}`
	)
	for name, c := range map[string]struct{ options, route, policy, refusal string }{
		"route beside a public path": {options: `,"auth_url":"http://10.0.0.3:80/","public":["/open"]`, route: adminOnly, refusal: "admin protects"},
		"open route":                 {route: adminOnly},
		"route with a login":         {route: adminOnly, policy: onAdmin, refusal: "HTTPRoute/default/admin protects"},
		"route that blocks":          {route: `{"parentRefs":[` + https + `],"rules":[{}]}`, refusal: "HTTPRoute/default/admin protects"},
		"route for all names":        {route: `{"parentRefs":[` + whole + `],` + forwards + `}`, policy: onAdmin},
		"policy for a listener":      {policy: `{"targetRefs":[` + https + `]}`, refusal: "targets only a listener"},
		"policy for all of them":     {policy: `{"targetRefs":[` + whole + `]}`},
	} {
		t.Run(name, func(t *testing.T) {
			f := newNamedSites(t)
			f.patch("a.test", `{"service": "web"`+c.options+`}`)
			if c.route != "" {
				f.add("HTTPRoute", "admin", c.route)
			}
			if c.policy != "" {
				f.add(security, "login", c.policy)
			}
			if c.refusal == "" {
				f.patch("a.test", alias)
			} else {
				f.refuses("a.test", alias, c.refusal)
			}
		})
	}
}
