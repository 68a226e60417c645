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
	for name, c := range map[string]struct {
		// changes has the Ingresses that each revision adds or updates.
		changes [][]string
		// blocked has the names of the blocked Ingresses. A route that starts with "!" must not exist.
		blocked string
		routes  []string
	}{
		"an edit adds the host": {
			[][]string{{app, elsewhere}, {old("", "x.test", "/", "other")}}, "", []string{"x.test Ingress/team/app/0/0 forward", "!default/old"},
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
			for _, doc := range docs {
				if status, _ := r.Status(doc.ID).(ingress.Status); status.Verdict == string(ingress.Blocked) {
					blocked = append(blocked, doc.Object.GetName())
				}
			}
			if got := strings.Join(blocked, " "); got != c.blocked {
				t.Errorf("%q are blocked, want %q: %v", got, c.blocked, r.Problems)
			}
			routes := strings.Join(describeIngressRoutes(t, r), "\n")
			for _, want := range c.routes {
				if text, absent := strings.CutPrefix(want, "!"); strings.Contains(routes, text) == absent {
					t.Errorf("want %q in the routes:\n%s", want, routes)
				}
			}
		})
	}
}

// An earlier release has recorded no arrivals. Another owner would remove the certificate that it serves.
func TestUpgradeKeepsTheOwnerOfAHost(t *testing.T) {
	docs := admit(t, strings.Join([]string{
		ingressGatewayYAML("", "All", "All"),
		ingressYAML("default/api", 9, "", "x.test", "/api", "own"), ingressYAML("team/web", 1, "", "x.test", "/", "-"),
	}, "\n---\n"))
	replay := Replay(docs, nil)
	replay.Validator = validator()
	r := translate(t, Input{Documents: docs, IngressHistory: translate(t, replay).IngressHistory(), Validator: validator()})
	if status := fmt.Sprint(r.Status("Ingress/default/api")); !strings.Contains(status, ingress.Ready) || r.Inputs.Arrivals != nil {
		t.Errorf("the status is %s, and the arrivals are %v", status, r.Inputs.Arrivals)
	}
}
