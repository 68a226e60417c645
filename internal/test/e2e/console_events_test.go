//go:build full

package e2e

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/test/local"
)

// The event that the user wants is older than the first page.
func TestConsoleFindsOldEvents(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, local.TestDatabase(t))
	c.ecpctl(0, "", "create", "fleet", "needle")
	for i := range 210 {
		url := fmt.Sprintf("%s/api/v1/tenants/default/fleets/hay-%d", c.urls[0], i)
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPut, url, strings.NewReader("{}"))
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("Content-Type", "application/json")
		if status, body, err := do(req); err != nil || status >= http.StatusBadRequest {
			t.Fatalf("create a fleet: %d %s, %v", status, body, err)
		}
	}
	put(t, c.urls[0]+"/api/v1/tenants/default/endpoints/web", `{"endpoints": []}`)
	c.reported(c.database, "SELECT count(*) FROM fleet_events WHERE kind = 'endpoints_put'")

	b := openConsole(t, c.nodes[0].URL())
	b.press("Events")
	b.sees("hay-209 fleet created", "endpoints web saved")
	b.paste(`input[type="search"]`, "needle")
	b.sees("The search covers only the 200 events on this page", "No matching events")
	b.accessible()
	b.picture("console-events")
	b.fitsPhone()

	b.press("Next")
	b.sees("needle fleet created")
	b.press("Previous")
	b.lacks("needle fleet created")

	b.paste(`input[name="fleet"]`, "needle")
	b.paste(`input[name="kind"]`, "fleet_put")
	b.sees("needle fleet created", "history --fleet needle --kind fleet_put")
	b.lacks("The search covers")

	b.does("choose a day", `location.hash += "&since=2001-02-03", ""`)
	b.sees("--since 2001-02-03", "needle fleet created")
	b.does("choose an earlier end", `location.hash += "&until=2002-03-04", ""`)
	b.sees("--until 2002-03-04", "No matching events")
}
