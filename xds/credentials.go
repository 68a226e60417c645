package xds

import (
	"maps"
	"slices"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/gateway/substitute"
	"github.com/org/envoy-control-plane/xds/content"
)

// fleetCredentials is what a fleet's views with passwords and API keys are made of. It is guarded by
// hub.mu.
type fleetCredentials struct {
	// secrets are the names that the served revisions insert, whether or not they exist.
	secrets map[string]bool
	filled  map[string]substitute.Filled // by version
	// outdated means that one of the secrets may have changed.
	outdated bool
}

// addFilledViews adds to views their variants with credentials. known are the views that the fleet
// had before.
func (h *hub) addFilledViews(f *fleet, views, known map[uint64]*content.View) {
	now := fleetCredentials{secrets: map[string]bool{}, filled: map[string]substitute.Filled{}}
	fill := substitute.Credentials{State: h.state, Open: h.decrypter.openAndRecord, Known: map[string]substitute.Filled{}}
	maps.Copy(fill.Known, f.credentials.filled)
	for _, n := range slices.Collect(maps.Keys(views)) {
		v := views[n]
		for r := range v.Source.Resources(fsm.TypeExtension) {
			for _, ref := range r.GetReferences() {
				if ref.GetInserted() {
					now.secrets[ref.GetName()] = true
				}
			}
		}
		var resources []*fsmpb.Resource
		for _, x := range fill.Fill(v.Source) {
			if _, reported := fill.Known[x.GetVersion()]; x.Truncated && !reported {
				h.decrypter.log.Error("some policies admit nobody, because the fleet's passwords and API keys exceed the size limit",
					"tenant", f.key.tenant, "fleet", f.key.fleet, "resource", x.GetName())
			}
			now.filled[x.GetVersion()], fill.Known[x.GetVersion()] = x, x
			resources = append(resources, x.Resource)
		}
		if resources != nil {
			views[n|filledView] = v.Filling(resources, known[n|filledView])
		}
	}
	f.credentials = now
}

// outdateCredentials adds to the changed fleets those that insert a changed secret.
func (h *hub) outdateCredentials(c changes) {
	secrets := map[string][]liveKey{}
	for key := range c.live {
		if key.url == fsm.TypeSecret {
			secrets[key.tenant] = append(secrets[key.tenant], key)
		}
	}
	if len(secrets) == 0 && !c.all {
		return
	}
	for _, f := range h.fleets {
		f.credentials.outdated = f.credentials.outdated || c.all && len(f.credentials.secrets) > 0
		for _, key := range secrets[f.key.tenant] {
			if f.credentials.secrets[key.name] {
				h.decrypter.forget(key)
				f.credentials.outdated, c.fleets[f.key] = true, struct{}{}
			}
		}
	}
}
