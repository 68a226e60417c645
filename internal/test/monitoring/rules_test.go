//go:build full

package monitoring_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/diagnosis"
)

const (
	runbooks    = "../runbooks"
	runbookBase = "https://github.com/org/envoy-control-plane/blob/main/deploy/runbooks/"
)

type rule struct {
	Record, Alert, Expr, For string
	Labels, Annotations      map[string]string
}

// rules returns the rules of all files.
func rules(t *testing.T) []rule {
	t.Helper()
	var found []rule
	for _, file := range glob(t, "rules/*.yaml") {
		var doc struct {
			Groups []struct {
				Name  string
				Rules []rule
			}
		}
		readYAML(t, file, &doc)
		for _, g := range doc.Groups {
			found = append(found, g.Rules...)
		}
	}
	return found
}

func TestPromtoolAcceptsTheRules(t *testing.T) {
	tool(t, promtool, append([]string{"check", "rules"}, glob(t, "rules/*.yaml")...)...)
}

func TestAmtoolAcceptsTheRoutes(t *testing.T) {
	tool(t, amtool, "check-config", "prometheus/alertmanager.yml")
	route := func(want string, labels ...string) {
		t.Helper()
		got := tool(t, amtool, append([]string{"config", "routes", "test", "--config.file=prometheus/alertmanager.yml"}, labels...)...)
		if strings.TrimSpace(got) != want {
			t.Errorf("%v goes to %s, want %s", labels, got, want)
		}
	}
	route("page", "alertname=NoLeader", "severity=critical")
	route("message", "alertname=NodeDown", "severity=warning")
}

// TestAlertsFireAndStaySilent runs the unit tests in testdata/rules. Each alert needs a
// test in which it fires and one in which it does not.
func TestAlertsFireAndStaySilent(t *testing.T) {
	t.Parallel()
	files := glob(t, testdata+"rules/*.yaml")
	tool(t, promtool, append([]string{"test", "rules"}, files...)...)
	fires, silent := map[string]bool{}, map[string]bool{}
	for _, file := range files {
		var doc struct {
			Tests []struct {
				Name string
				Want []struct {
					Expr    string
					Samples []struct{ Labels string } `json:"exp_samples"`
				} `json:"promql_expr_test"`
			}
		}
		raw := map[string]any{} // promtool checks the other keys
		readYAML(t, file, &raw)
		remarshal(t, raw, &doc)
		for _, test := range doc.Tests {
			name, what, _ := strings.Cut(test.Name, " ")
			for _, w := range test.Want {
				if !strings.Contains(w.Expr, `alertname="`+name+`", alertstate="firing"`) {
					continue
				}
				fires[name] = fires[name] || what == "fires" && len(w.Samples) == 1
				silent[name] = silent[name] || strings.HasPrefix(what, "stays silent: ") && len(w.Samples) == 0
			}
		}
	}
	for _, r := range rules(t) {
		if r.Alert != "" && (!fires[r.Alert] || !silent[r.Alert]) {
			t.Errorf("%s: has a test in which it fires: %v, in which it does not: %v", r.Alert, fires[r.Alert], silent[r.Alert])
		}
	}
}

// TestEachAlertHasItsRunbook: each alert has a runbook, and each runbook has an
// alert, or a problem code for which ProblemReported fires.
func TestEachAlertHasItsRunbook(t *testing.T) {
	pages := map[string]bool{}
	for _, file := range glob(t, filepath.Join(runbooks, "*.md")) {
		pages[strings.TrimSuffix(filepath.Base(file), ".md")] = true
	}
	delete(pages, "README")
	for _, code := range diagnosis.Codes() {
		delete(pages, string(code))
	}
	for _, r := range rules(t) {
		if r.Alert == "" {
			continue
		}
		if got := r.Annotations["runbook_url"]; got != runbookBase+r.Alert+".md" {
			t.Errorf("%s: its runbook_url is %q", r.Alert, got)
		}
		if r.Annotations["summary"] == "" || r.Annotations["description"] == "" {
			t.Errorf("%s lacks a summary or a description", r.Alert)
		}
		if s := r.Labels["severity"]; s != "critical" && s != "warning" {
			t.Errorf("%s: severity %q", r.Alert, s)
		}
		text, err := os.ReadFile(filepath.Join(runbooks, r.Alert+".md"))
		if err != nil {
			t.Errorf("%s: %v", r.Alert, err)
			continue
		}
		for _, part := range []string{"# " + r.Alert + "\n", "\n## Meaning\n", "\n## Diagnosis\n", "\n## Mitigation\n"} {
			if !strings.Contains(string(text), part) {
				t.Errorf("the runbook of %s lacks %q", r.Alert, strings.TrimSpace(part))
			}
		}
		delete(pages, r.Alert)
	}
	for page := range pages {
		t.Errorf("the runbook %s.md has no alert", page)
	}
}
