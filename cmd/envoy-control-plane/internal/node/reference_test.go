package node

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/spf13/pflag"
	"k8s.io/client-go/rest"

	"github.com/org/envoy-control-plane/cmd/envoy-control-plane/internal/config"
	"github.com/org/envoy-control-plane/internal/kubernetes/controller"
	"github.com/org/envoy-control-plane/internal/test/released"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// TestMetricsReference generates docs/reference/metrics.md from the registries of a node that has all
// parts and of the gateway controller.
func TestMetricsReference(t *testing.T) {
	registry := prometheus.NewRegistry()
	if _, err := controller.New(controller.Config{Kubernetes: &rest.Config{}, Registry: registry}); err != nil {
		t.Fatal(err)
	}
	nodeTable, nodeFacts := describeMetrics(t, fullRegistry(t))
	controllerTable, controllerFacts := describeMetrics(t, registry)
	testkit.Generated(t, "../../../../docs/reference/metrics.md", "# Metrics of a node\n\n"+
		"Each node serves these metrics at `/metrics` on its `--metrics-port`, along with Go runtime (`go_*`) and process (`process_*`) metrics.\n"+
		"[Monitoring](../operate/monitoring.md) has alerts and dashboards that use them.\n\n"+nodeTable+
		"\n## Metrics of the gateway controller\n\n"+
		"The [controller](../kubernetes/quickstart.md) serves these on its `--health-address`, along with `ecp_build_info` and the runtime metrics.\n\n"+
		controllerTable)
	released.Check(t, "../../../../internal/test/released/interfaces/metrics.txt", append(nodeFacts, controllerFacts...))
}

// describeMetrics returns the metrics in a registry as a Markdown table, and as entries for the record
// of released interfaces.
func describeMetrics(t *testing.T, registry *prometheus.Registry) (table string, facts []string) {
	t.Helper()
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	kinds := map[string]string{}
	for _, f := range families {
		kinds[f.GetName()] = strings.ToLower(f.GetType().String())
	}
	descs := make(chan *prometheus.Desc, 1000)
	registry.Describe(descs)
	close(descs)
	parts := regexp.MustCompile(`^Desc{fqName: "(.*?)", help: "(.*?)", .*variableLabels: {(.*)}}$`)
	rows := map[string]string{}
	for d := range descs {
		m := parts.FindStringSubmatch(d.String())
		if m == nil {
			t.Fatalf("%s has another form", d)
		}
		name, help, labels := m[1], m[2], strings.FieldsFunc(m[3], func(r rune) bool { return r == ',' })
		if strings.HasPrefix(name, "go_") || strings.HasPrefix(name, "process_") {
			continue
		}
		if kinds[name] == "" {
			kinds[name] = kindWithoutValue(registry, name, help, labels)
		}
		rows[name] = fmt.Sprintf("| `%s` | %s | %s | %s |\n", name, kinds[name], strings.Join(labels, ", "), help)
		facts = append(facts, fmt.Sprintf("%s: %s {%s}", name, kinds[name], strings.Join(labels, ",")))
	}
	var out strings.Builder
	out.WriteString("| metric | type | labels | meaning |\n| --- | --- | --- | --- |\n")
	for _, name := range slices.Sorted(maps.Keys(rows)) {
		out.WriteString(rows[name])
	}
	return out.String(), facts
}

// fullRegistry returns the metrics of a node that has an archive and makes backups. The node is not started.
func fullRegistry(t *testing.T) *prometheus.Registry {
	t.Helper()
	flags := pflag.NewFlagSet("serve", pflag.ContinueOnError)
	c := &config.Config{}
	c.Register(flags)
	args := []string{"--bind", "127.0.0.1", "--data-dir", t.TempDir(), "--backup-to", t.TempDir(), "--database-url", "postgres://127.0.0.1:1/none"}
	if err := errors.Join(flags.Parse(args), c.Load(flags, func(string) string { return "" })); err != nil {
		t.Fatal(err)
	}
	s, err := newServer(t.Context(), c, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	return s.registry
}

// kindWithoutValue returns the type of a metric that has no value yet. The registry refuses an equal one, and says
// which collector it has.
func kindWithoutValue(registry *prometheus.Registry, name, help string, labels []string) string {
	var known prometheus.AlreadyRegisteredError
	if errors.As(registry.Register(prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: name, Help: help}, labels)), &known) {
		if _, ok := known.ExistingCollector.(*prometheus.HistogramVec); ok {
			return "histogram"
		}
	}
	if strings.HasSuffix(name, "_total") {
		return "counter"
	}
	return "gauge"
}
