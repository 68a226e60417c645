package sitecheck_test

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

const translatedName = fsm.GeneratedPrefix + "translated"

// addTranslation adds a document to a change, and a resource that depends on the translator's version.
// The site check never rolls back a resource of that type.
func (w *world) addTranslation(change *fsmpb.ChangeFleet) {
	body := []byte(w.translator)
	change.Translated = true
	change.Upsert = append(change.Upsert,
		&fsmpb.Resource{TypeUrl: fsm.TypeDocument, Name: "Service/default/web", Hash: fsm.ResourceHash(nil, nil, 0)},
		&fsmpb.Resource{TypeUrl: fsm.TypeRuntime, Name: translatedName, Body: body, Hash: fsm.ResourceHash(body, nil, 0)})
}

// afterUpgrade runs a test whose next change is the first with a new translator.
func afterUpgrade(t *testing.T, name string, run func(w *world)) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		synctest.Test(t, func(t *testing.T) {
			w := newEmptyWorld(t, 1, 5, fsm.SupportedLevel)
			w.translator = "old"
			w.apply(shop("old"), wiki("old"))
			w.visitors = []visitors{{site: "shop", path: "/", rate: steady(5)}, {site: "wiki", path: "/", rate: steady(5)}}
			w.run(time.Minute)
			w.translator = "new"
			run(w)
			for rev := range w.State().Revisions(tenant, fleet, 0) {
				res, _ := rev.Resource(fsm.TypeRuntime, translatedName)
				if rev.Info.Revision > 1 && string(res.GetBody()) != w.translator {
					t.Errorf("revision %d has restored the old translation", rev.Info.Revision)
				}
			}
		})
	})
}

func TestFirstChangeAfterUpgrade(t *testing.T) {
	t.Parallel()
	working := []route{shop("old"), wiki("old")}
	for _, strategy := range []string{"prove", "canary"} {
		afterUpgrade(t, strategy+", typo", func(w *world) {
			w.configure(&fsmpb.FleetSettings{Strategy: fsm.Preset(strategy)})
			w.apply(shop("closed"), wiki("old"))
			w.settlesOn(working, 2)
			if r := w.rollout(2); r.RevertedBy != 3 || w.rollout(0).To != 3 {
				w.t.Errorf("revision 3 is not the only revert: %v", r)
			}
		})
		afterUpgrade(t, strategy+", new site after a typo", func(w *world) {
			w.configure(&fsmpb.FleetSettings{Strategy: fsm.Preset(strategy)})
			w.apply(shop("closed"), wiki("old"))
			w.run(3 * time.Second)
			w.apply(shop("closed"), wiki("old"), blog("new"))
			w.settlesOn(append(slices.Clone(working), blog("new")), 2)
		})
	}
	afterUpgrade(t, "repeated after its revert", func(w *world) {
		w.await(w.apply(shop("closed"), wiki("old")))
		w.run(3 * time.Second)
		w.apply(shop("closed"), wiki("old"))
		w.settlesOn(working, 2, 4)
	})
	afterUpgrade(t, "same translation", func(w *world) {
		w.translator = "old"
		w.want(w.apply(shop("closed"), wiki("old")), fsmpb.SiteCheck_BROKEN, 1, "")
		if rev, _ := w.State().Revision(tenant, fleet, 0); rev.Info.RollbackOf != 1 {
			w.t.Errorf("not a rollback: %v", rev.Info)
		}
	})
}

func TestChangesThatStayAfterUpgrade(t *testing.T) {
	t.Parallel()
	stays := func(w *world, reason string, routes ...route) {
		w.want(w.apply(routes...), fsmpb.SiteCheck_BROKEN, 0, "not rolled back, because it also changes "+reason)
		if f, _ := w.State().Fleet(tenant, fleet); f.Revision != 2 {
			w.t.Errorf("the fleet is at revision %d", f.Revision)
		}
	}
	afterUpgrade(t, "with a protection", func(w *world) { stays(w, "the backend protocol", shop("closed"), wiki("tls")) })
	afterUpgrade(t, "the controller's fleet", func(w *world) {
		put := &fsmpb.PutFleet{Tenant: tenant, Name: fleet, Labels: map[string]string{kinds.LabelManagedBy: "controller"}}
		w.do(&fsmpb.Command{Op: &fsmpb.Command_PutFleet{PutFleet: put}})
		stays(w, "runtime", shop("closed"), wiki("old"))
	})
	afterUpgrade(t, "hold", func(w *world) {
		hold := fsm.Preset("prove")
		hold.Hold = true
		w.configure(&fsmpb.FleetSettings{Strategy: hold})
		stays(w, "runtime", shop("closed"), wiki("old"))
	})
	afterUpgrade(t, "the translator has broken the site", func(w *world) {
		w.checker.PlanRevert = func(context.Context, *fsm.State, string, string, uint64) (*fsmpb.ChangeFleet, error) {
			return w.changeTo([]route{shop("closed"), wiki("old")}), nil
		}
		stays(w, "runtime", shop("closed"), wiki("new"))
	})
}
