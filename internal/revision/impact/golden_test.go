package impact

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
	"github.com/org/envoy-control-plane/internal/revision/explain"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// TestGolden pins the site list, the route map and two previews of each scenario, which must agree with
// each other. After a change to the translator or the examples, run it with ECP_GENERATE=1.
func TestGolden(t *testing.T) {
	const examples, translator = "../../../deploy/examples/", "../../gateway/testdata/"
	for _, scenario := range []struct {
		name, files string
		// The second preview replaces old with text in all files.
		old, text string
	}{
		{"corpus", examples + "corpus/*/*.yaml", "port_value: 9}", "port_value: 19}"},
		{"ingress", examples + "ingress/*.yaml", "path: /admin", "path: /staff"},
		{"http", translator + "http.yaml", "name: web,", "name: other,"},
		{"policy", translator + "policy.yaml", "10.0.0.0/8", "10.0.0.0/16"},
		{"tls", translator + "tls.yaml", "secure.internal", "other.internal"},
		{"indirect", "testdata/indirect.yaml", "port_value: 8080", "port_value: 8088"},
	} {
		t.Run(scenario.name, func(t *testing.T) {
			t.Parallel()
			text := readFiles(t, scenario.files)
			before := revisionOf(t, stepsOf(t, text)...)
			after := revisionOf(t, stepsOf(t, strings.ReplaceAll(text, scenario.old, scenario.text))...)

			var out report
			out.addSites(t, before)
			out.addMap(t, before)
			out.addPreview("the first revision", Compare(nil, before))
			out.addPreview(scenario.old+" -> "+scenario.text, Compare(before, after))
			testkit.Generated(t, "testdata/"+scenario.name+".golden", out.String())
		})
	}
}

// readFiles joins the YAML files that match a pattern.
func readFiles(t *testing.T, pattern string) string {
	t.Helper()
	files, _ := filepath.Glob(pattern)
	if len(files) == 0 {
		t.Fatalf("no file matches %s", pattern)
	}
	var texts []string
	for _, file := range files {
		text, err := os.ReadFile(file)
		must(t, err)
		texts = append(texts, string(text))
	}
	return strings.Join(texts, "\n---\n")
}

// stepsOf splits YAML into steps for revisionOf. Documents may omit their apiVersion.
func stepsOf(t *testing.T, text string) (steps []string) {
	t.Helper()
	for raw, err := range envoyfile.Documents(t.Context(), []byte(text), 1<<20) {
		must(t, err)
		if strings.Contains(string(raw), "ingress-nginx-controller") { // this ConfigMap is never applied
			continue
		}
		var object map[string]any
		must(t, json.Unmarshal(raw, &object))
		if kind, ok := kinds.Lookup(fmt.Sprint(object["kind"])); ok {
			object["apiVersion"] = kind.APIVersion()
		}
		step, err := json.Marshal(object)
		must(t, err)
		steps = append(steps, string(step))
	}
	return steps
}

// report is the text of a golden file.
type report struct{ strings.Builder }

// line adds the values that are not empty.
func (r *report) line(indent string, values ...any) {
	var words []string
	for _, value := range values {
		if word := fmt.Sprint(value); word != "" && word != "[]" && word != "<nil>" {
			words = append(words, word)
		}
	}
	r.WriteString(indent + strings.Join(words, " ") + "\n")
}

func flag(name string, set bool) string {
	if set {
		return name
	}
	return ""
}

func explained(rev *fsm.Revision) explain.Fleet {
	return explain.Fleet{Revision: rev, HasSecret: environment{}.HasSecret, Endpoints: func(string) []byte { return nil }}
}

func (r *report) addSites(t *testing.T, rev *fsm.Revision) {
	t.Helper()
	list, err := explain.Sites(t.Context(), explained(rev))
	must(t, err)
	checkPage(t, explained(rev), list, explain.MapQuery{Limit: 1})
	r.line("# ", "Sites")
	for _, s := range list.Sites {
		r.line("", s.Host, s.URLs, s.Protection, s.Policies, s.Secrets, s.Credentials,
			flag("generated", s.Generated), flag("shared", s.Shared), flag("logged", s.Logged))
		for _, rule := range s.Rules {
			r.line("  ", rule.Name, rule.Match, rule.Conditions, rule.Clusters, rule.Policies, rule.Metrics)
		}
	}
}

func (r *report) addMap(t *testing.T, rev *fsm.Revision) {
	t.Helper()
	m, err := explain.Map(t.Context(), explained(rev), explain.MapQuery{Limit: 1000})
	must(t, err)
	r.line("\n# ", "Route map")
	for _, l := range m.Listeners {
		for _, h := range l.Hosts {
			r.line("", h.ID, l.Name, l.Address, h.Protocol, h.Hostnames, h.Notes, h.Problem)
			for _, route := range h.Routes {
				r.line("  ", route.Name, fmt.Sprintf("%.40s", route.Match), route.Conditions,
					route.Outcome, route.Detail, route.Backends, route.Policies, route.Problem)
			}
		}
	}
}

func (r *report) addPreview(title string, d Diff) {
	r.line("\n# ", "Preview of", title)
	for _, c := range d.Changes {
		r.line("", c.Site, c.Rule, fmt.Sprintf("(%07b)", c.Aspects), c.Detail)
		if c.New != nil {
			r.line("  ", "names:", c.New.Stats, c.New.Logs, flag("fixed", c.New.Fixed))
		}
	}
	r.line("", "unsafe:", d.Unsafe)
}
