//go:build full

package monitoring_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/grafana/grafana-foundation-sdk/go/cog"
	grafana "github.com/grafana/grafana-foundation-sdk/go/dashboard"
	promquery "github.com/grafana/grafana-foundation-sdk/go/prometheus"
	"github.com/grafana/grafana-foundation-sdk/go/stat"
	"github.com/grafana/grafana-foundation-sdk/go/timeseries"
)

type dashboard struct {
	UID, Title string
	Panels     []panel
	Templating struct {
		List []struct{ Name, Query string }
	}
}

type panel struct {
	ID          int
	Title, Type string
	Datasource  struct{ Type string }
	GridPos     struct{ X, Y, W, H int }
	Targets     []struct{ Expr, RefID string }
}

// dashboards returns the dashboards of all files, by file name.
func dashboards(t *testing.T) map[string]dashboard {
	t.Helper()
	found := map[string]dashboard{}
	for _, file := range glob(t, "dashboards/*.json") {
		raw, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		var d dashboard
		if err := json.Unmarshal(raw, &d); err != nil {
			t.Fatalf("%s: %v", file, err)
		}
		found[strings.TrimSuffix(filepath.Base(file), ".json")] = d
	}
	return found
}

// filled returns an expression with values for Grafana's variables.
func filled(expr string) string {
	return strings.NewReplacer("$__rate_interval", "1m", "$job", job, "$tenant", ".*", "$fleet", ".*").Replace(expr)
}

// TestDashboardsAreWhole: Grafana refuses duplicate uids. It draws panels on top
// of each other if they share an id or a position.
func TestDashboardsAreWhole(t *testing.T) {
	all, uids := dashboards(t), map[string]bool{}
	for _, want := range []string{"cluster", "xds", "fleets", "api", "archive"} {
		if _, ok := all[want]; !ok {
			t.Errorf("there is no dashboard %s", want)
		}
	}
	for name, d := range all {
		if d.UID == "" || uids[d.UID] || d.Title == "" || len(d.Panels) == 0 {
			t.Errorf("%s: uid %q, title %q, %d panels", name, d.UID, d.Title, len(d.Panels))
		}
		uids[d.UID] = true
		ids, taken := map[int]bool{}, map[[2]int]string{}
		for _, p := range d.Panels {
			if ids[p.ID] || p.Title == "" || len(p.Targets) == 0 {
				t.Errorf("%s: panel %d (%s) has a duplicate id, or nothing to show", name, p.ID, p.Title)
			}
			ids[p.ID] = true
			for x := p.GridPos.X; x < p.GridPos.X+p.GridPos.W; x++ {
				for y := p.GridPos.Y; y < p.GridPos.Y+p.GridPos.H; y++ {
					if other := taken[[2]int{x, y}]; other != "" {
						t.Fatalf("%s: %s overlaps %s", name, p.Title, other)
					}
					taken[[2]int{x, y}] = p.Title
				}
			}
		}
	}
}

// registerPlugins registers only the plugins that the dashboards use, because the others are slow to
// compile. Grafana's types accept any options for an unknown plugin, so a missing one fails the test.
func registerPlugins(t *testing.T) {
	t.Helper()
	plugins, queries := cog.NewRuntime(), promquery.VariantConfig()
	plugins.RegisterPanelcfgVariant(stat.VariantConfig())
	plugins.RegisterPanelcfgVariant(timeseries.VariantConfig())
	plugins.RegisterDataqueryVariant(queries)
	for name, d := range dashboards(t) {
		for _, p := range d.Panels {
			_, known := plugins.ConfigForPanelcfgVariant(p.Type)
			if !known || p.Datasource.Type != queries.Identifier {
				t.Errorf("%s: %s is a %q panel with a %q data source: add the missing plugin to registerPlugins",
					name, p.Title, p.Type, p.Datasource.Type)
			}
		}
	}
}

// TestDashboardsAreGrafanas: Grafana's own types accept the dashboards with all
// options of panels and queries. No field is unknown, and none is missing.
func TestDashboardsAreGrafanas(t *testing.T) {
	registerPlugins(t)
	strictly := func(raw []byte) error {
		var d grafana.Dashboard //nolint:staticcheck // the schema of files that every Grafana takes
		err := d.UnmarshalJSONStrict(raw)
		if wrong, is := errors.AsType[cog.BuildErrors](err); is && len(wrong) == 0 {
			err = d.Validate() // an empty list of errors is not nil
		}
		return err
	}
	for _, file := range glob(t, "dashboards/*.json") {
		raw, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if err := strictly(raw); err != nil {
			t.Errorf("%s: %v", file, err)
		}
		for _, right := range []string{`"colorMode"`, `"showLegend"`, `"expr"`} {
			if wrong := bytes.Replace(raw, []byte(right), []byte(`"wrong"`), 1); bytes.Equal(wrong, raw) || strictly(wrong) == nil {
				t.Errorf("%s: %s is missing, or a misspelling of it is accepted", file, right)
			}
		}
	}
}
