package api_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

func TestAddingAClusterNamesTheRolledBackRoute(t *testing.T) {
	t.Parallel()
	const (
		unknown = "route: unknown weighted cluster 'api'"
		restore = "To restore the resource, run: ecpctl get resources --fleet edge --revision 2%s -o json | ecpctl apply -f - --fleet edge --force"
	)
	routed, api := listener("in", `,"needs":"api"`), cluster("api", "")
	for name, c := range map[string]struct {
		reason string
		change []string
		want   string // the end of the only notice
	}{
		"only the cluster":         {unknown, []string{api}, fmt.Sprintf(restore, "")},
		"another resource changed": {unknown, []string{api, cluster("web", `,"v":2`)}, fmt.Sprintf(restore, " --type listener in")},
		"the route changed":        {unknown, []string{api, listener("in", `,"v":2`)}, "To see the route, run: ecpctl diff --fleet edge 3 2"},
		"with the route":           {unknown, []string{api, routed}, ""},
		"another cluster":          {unknown, []string{cluster("shop", "")}, ""},
		"another reason":           {"address in use", []string{api}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRolling(t)
			r.change(routed)
			r.ledger.apply(&fsmpb.Command{Op: &fsmpb.Command_StepRollouts{StepRollouts: &fsmpb.StepRollouts{Verdicts: []*fsmpb.RolloutVerdict{{
				Tenant: fsm.DefaultTenant, Fleet: "edge", To: 2, Action: fsmpb.RolloutVerdict_FAIL, Proxy: "p0", Reason: c.reason,
			}}}}})
			dry := decoded[wire.Changed](r.post(changePath+"?dry_run=true", upserts(c.change...)), 200)
			for _, notices := range [][]wire.FieldError{dry.Notices, r.change(c.change...).Notices} {
				if c.want == "" && len(notices) == 0 {
					continue
				}
				if c.want == "" || len(notices) != 1 || notices[0].Path != "upsert[0]" ||
					!strings.HasPrefix(notices[0].Detail, `listener "in" of revision 2 was rolled back because cluster "api"`) ||
					!strings.HasSuffix(notices[0].Detail, c.want) {
					t.Errorf("notices: %+v, want %q", notices, c.want)
				}
			}
			if later := r.change(strings.TrimSuffix(c.change[0], "}") + `,"v":3}`).Notices; len(later) > 0 {
				t.Errorf("updating the cluster has notices: %+v", later)
			}
		})
	}
}
