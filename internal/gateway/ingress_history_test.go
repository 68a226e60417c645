package gateway

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/gateway/document"
	"github.com/org/envoy-control-plane/internal/gateway/ingress"
)

func TestIngressHistory(t *testing.T) {
	const allowList, hidden = "~whitelist-source-range: 10.0.0.0/8", "~server-snippet: 'location /metrics { deny all; }'"
	app := ingressYAML("team/app", 1, "", "x.test", "/", "own")
	// old returns a version of the oldest Ingress.
	old := func(annotations, host, path, secret string) string {
		return ingressYAML("default/old", 9, annotations, host, path, secret)
	}
	elsewhere := old("", "y.test", "/", "-")
	undated := func(text string) string { return strings.Replace(text, `"2019-01-01T00:00:00Z"`, "null", 1) }
	guest := func(name, annotations, path string) string {
		return ingressYAML("default/"+name, 0, annotations, "x.test", path, "-")
	}
	const regex, login = `~use-regex: "true"`, `~auth-url: "https://$host/oauth2/auth"`
	team := func(name string, age int, annotations, path string) string {
		return ingressYAML("team/"+name, age, annotations, "x.test", path, "-")
	}
	for name, c := range map[string]struct {
		// changes has the Ingresses that each revision adds or updates.
		changes [][]string
		// blocked has the names of the blocked Ingresses. A route or finding that starts with "!" must not exist.
		blocked string
		routes  []string
	}{
		"an edit adds the host": {
			[][]string{{app, elsewhere}, {old("", "x.test", "/", "other")}}, "", []string{"x.test Ingress/team/app/0/0 forward", "!Ingress/default/old"},
		},
		"an edit adds a protected copy of a path": {
			[][]string{{app, elsewhere}, {old(allowList, "x.test", "/", "-")}}, "old", []string{"Ingress/team/app/0/0 forward"},
		},
		"an edit adds the host as an alias": {
			[][]string{{app, elsewhere}, {old("~server-alias: x.test", "y.test", "/", "-")}}, "", []string{"Ingress/team/app/0/0 forward"},
		},
		"an edit adds another's alias as a host": {
			[][]string{{ingressYAML("team/app", 1, "~server-alias: x.test", "z.test", "/", "-"), elsewhere}, {old("", "x.test", "/", "-")}},
			"old",
			[]string{"Ingress/team/app/0/0 forward"},
		},
		"an edit adds a wildcard certificate": {
			[][]string{{ingressYAML("team/app", 1, "", "x.test", "/", "-"), elsewhere}, {old("", "*.test", "/", "other")}},
			"",
			[]string{"tcp-80 Ingress/team/app/0/0 forward"},
		},
		"no timestamps": {
			[][]string{{undated(app)}, {undated(ingressYAML("default/new", 1, "", "x.test", "/", "-"))}}, "", []string{"Ingress/team/app/0/0 forward"},
		},
		"a regular expression serves /": {
			[][]string{{ingressYAML("team/app", 1, "~rewrite-target: /$1", "x.test", "/(.*)", "own"), old("", "x.test", "/oauth2", "-")}},
			"",
			[]string{"Ingress/team/app/0/0 forward", "Ingress/default/old/0/0 forward"},
		},
		"a later / does not take the host": {
			[][]string{{old("", "x.test", "/api", "-")}, {app}}, "app", []string{"Ingress/default/old/0/0 forward"},
		},
		"the age decides within a namespace": {
			[][]string{{guest("new", "", "/"), elsewhere}, {old("", "x.test", "/", "-")}}, "", []string{"Ingress/default/old/0/0 forward"},
		},
		"a guest's edit does not close the owner's host": {
			[][]string{
				{team("web", 2, regex, "/")},
				{old("", "x.test", "/oauth2", "-")},
				{team("admin", 1, allowList+", "+regex, "/admin(/|$)(.*)")},
				{old("", "x.test", "/admin/x", "-")},
			},
			"",
			[]string{"team/web/0/0 forward", "team/admin/0/0 forward"},
		},
		"a guest's edit does not take a later path of the owner": {
			[][]string{{app}, {old("", "x.test", "/oauth2", "-")}, {team("shop", 0, "", "/shop")}, {old("", "x.test", "/shop", "-")}},
			"",
			[]string{"team/shop/0/0 forward", "!Ingress/default/old"},
		},
		"the owner takes a guest's protected path": {
			[][]string{{team("web", 2, regex, "/")}, {old(allowList, "x.test", "/a", "-")}, {team("all", 1, regex, "/(a|b)")}},
			"old",
			[]string{"team/web/0/0 forward", "team/all/0/0 forward"},
		},
		"without history, a protected path stays with an older guest": {
			[][]string{{team("web", 10, "", "/"), old(allowList, "x.test", "/a", "-"), team("copy", 1, "", "/a")}},
			"",
			[]string{"default/old/0/0 forward", "!team/copy/0/0"},
		},
		"without history, a regular expression does not open an older guest's path": {
			[][]string{{team("web", 10, regex, "/"), old(allowList, "x.test", "/a", "-"), team("all", 1, regex, "/(a|b)")}},
			"all",
			[]string{"team/web/0/0 forward", "default/old/0/0 forward", "!team/all/0/0"},
		},
		"the owner does not become the authentication server": {
			[][]string{
				{app},
				{ingressYAML("auth/server", 0, "", "x.test", "/oauth2", "-"), guest("b", login, "/b")},
				{team("same", 1, "~backend-protocol: HTTPS", "/oauth2"), team("longer", 1, "~backend-protocol: HTTPS", "/oauth2/auth")},
			},
			"",
			[]string{"default/b/0/0 forward", "the server is the Service server"},
		},
		"a guest does not become the authentication server": {
			[][]string{{team("web", 1, login, "/"), team("server", 1, "", "/oauth2"), elsewhere}, {old("", "x.test", "/oauth2/auth", "-")}},
			"",
			[]string{"the server is the Service server"},
		},
		"the oldest has the only certificate": {
			[][]string{{old("", "x.test", "/oauth2", "other"), team("web", 1, "", "/")}}, "", []string{"x.test Ingress/team/web/0/0 forward"},
		},
		"the oldest has the only regular expression": {
			[][]string{{old("~rewrite-target: /$2", "x.test", "/api(/|$)(.*)", "-"), team("web", 1, "", "/")}}, "", []string{"default/old/0/0 forward"},
		},
		"both have regular expressions, and no timestamps": {
			[][]string{{undated(ingressYAML("default/a", 1, regex, "x.test", "/v1/(.*)", "-")), undated(team("b", 1, regex, "/(css|images)/(.*)"))}},
			"",
			[]string{"default/a/0/0 forward", "team/b/0/0 forward"},
		},
		"a guest's denial": {
			[][]string{{app, guest("a", hidden, "/a"), guest("b", "", "/metrics")}}, "a b", []string{"team/app/0/0 forward", "!default/b/0/0 forward"},
		},
		"a guest's unusable snippet": {
			[][]string{{app, guest("a", "~server-snippet: x", "/a"), guest("b", "", "/b")}}, "a b", []string{"!default/b/0/0 forward"},
		},
		"a guest's passthrough": {
			[][]string{{app, guest("a", `~ssl-passthrough: "true"`, "/a"), guest("b", "", "/b")}}, "a b", []string{"!default/b/0/0 forward"},
		},
		"a guest's protected regular expression": {
			[][]string{{app, guest("a", allowList+`, ~use-regex: "true"`, "/(b)/admin"), guest("b", "", "/b")}}, "a b", []string{"!default/b/0/0 forward"},
		},
		"a guest's setting that protects nothing": {
			[][]string{{app, guest("a", "~app-root: /a", "/a"), guest("b", "", "/b")}}, "a", []string{"default/b/0/0 forward"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			docs := admit(t, ingressGatewayYAML("", "All", "All"))
			var r *Result
			for _, change := range append(c.changes, nil) { // the last revision changes nothing
				for _, text := range change {
					doc := admit(t, text)[0]
					docs = append(slices.DeleteFunc(docs, func(d *document.Document) bool { return d.ID == doc.ID }), doc)
				}
				stored := translate(t, Input{Documents: docs, IngressHistory: r.IngressHistory(), Validator: validator()})
				replay := Replay(docs, stored.Inputs) // as after a restart
				replay.Validator = validator()
				r = translate(t, replay)
			}
			var blocked []string
			var findings ingress.Findings
			for _, doc := range docs {
				status, _ := r.Status(doc.ID).(ingress.Status)
				findings = append(findings, status.Findings...)
				if status.Verdict == string(ingress.Blocked) {
					blocked = append(blocked, doc.Object.GetName())
				}
			}
			if got := strings.Join(blocked, " "); got != c.blocked {
				t.Errorf("%q are blocked, want %q: %v", got, c.blocked, r.Problems)
			}
			routes := strings.Join(describeIngressRoutes(t, r), "\n") + "\n" + fmt.Sprint(findings)
			for _, want := range c.routes {
				if text, absent := strings.CutPrefix(want, "!"); strings.Contains(routes, text) == absent {
					t.Errorf("want %q in the routes:\n%s", want, routes)
				}
			}
		})
	}
}

// An earlier release has recorded no owners, and has given each host to its oldest Ingress.
func TestOwnerOfAHostAfterAnUpgrade(t *testing.T) {
	const allowList, remedy = "~whitelist-source-range: 10.0.0.0/8", "remove it from all Ingresses in the namespace default"
	oldest := func(annotations, secret string) string {
		return ingressYAML("default/api", 9, annotations, "x.test", "/api", secret)
	}
	web := func(annotations, secret string) string {
		return ingressYAML("team/web", 1, annotations, "x.test", "/", secret)
	}
	for name, c := range map[string]struct {
		ingresses []string
		// want is a part of the status of team/web.
		want string
	}{
		"a plain site":              {[]string{oldest("", "own"), web("", "-")}, ingress.Ready},
		"a blocked certificate":     {[]string{oldest(allowList, "-"), web("", "own")}, ingress.Ready},
		"a served certificate":      {[]string{oldest("", "own"), web("~app-root: /a", "other")}, remedy},
		"a served denial":           {[]string{oldest("~server-snippet: 'location /a { deny all; }'", "-"), web("", "own")}, remedy},
		"a served protected path":   {[]string{oldest(allowList, "-"), web("", "own"), ingressYAML("team/copy", 1, "", "x.test", "/api", "-")}, ingress.Ready},
		"a setting that closes all": {[]string{oldest("", "-"), web("~server-snippet: x", "own")}, remedy},
	} {
		docs := admit(t, strings.Join(append(c.ingresses, ingressGatewayYAML("", "All", "All")), "\n---\n"))
		replay := Replay(docs, nil)
		replay.Validator = validator()
		upgraded := translate(t, replay)
		for _, r := range []*Result{upgraded, translate(t, Input{Documents: docs, IngressHistory: upgraded.IngressHistory(), Validator: validator()})} {
			api, web := fmt.Sprint(r.Status("Ingress/default/api")), fmt.Sprint(r.Status("Ingress/team/web"))
			if !strings.Contains(api, ingress.Ready) || !strings.Contains(web, c.want) {
				t.Errorf("%s: the statuses are %s and %s", name, api, web)
			}
		}
	}
}
