package change

import (
	"context"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/internal/manifest"
)

// bundleSender is [client.Client.Apply] or [client.Client.DiffBundle].
type bundleSender func(context.Context, string, wire.Bundle, client.ChangeOptions) (*wire.Applied, error)

// hasLive reports whether the plan has endpoints or secrets.
func (p *Plan) hasLive() bool { return len(p.Endpoints)+len(p.Secrets) > 0 }

// changeSetIfAny returns the plan's change set, which is empty if it has only endpoints and secrets.
func (f *Flags) changeSetIfAny(p *Plan) wire.ChangeSet {
	if !f.HasChangeSet(p) {
		return wire.ChangeSet{}
	}
	return f.changeSet(p)
}

// send sends a change set and the plan's endpoints and secrets in one request. Errors, warnings and
// notices refer to the files.
func (p *Plan) send(
	ctx context.Context, send bundleSender, fleet string, set wire.ChangeSet, o client.ChangeOptions,
) (*wire.Applied, error) {
	b := wire.Bundle{ChangeSet: set}
	secrets := map[string]manifest.Live{}
	for _, e := range p.Endpoints {
		b.Endpoints = append(b.Endpoints, e.Raw)
	}
	for _, s := range p.Secrets {
		if secrets[s.Name] = s; p.fleetSecrets[s.Name] {
			b.FleetSecrets = append(b.FleetSecrets, s.Raw)
		} else {
			b.Secrets = append(b.Secrets, s.Raw)
		}
	}
	out, err := send(ctx, fleet, b, o)
	if err != nil {
		return nil, RelocateError(err, p.bundleOrigin)
	}
	for i := range min(len(out.Endpoints), len(p.Endpoints)) {
		w, origin := &out.Endpoints[i], p.Endpoints[i].Origin.Locate
		w.Warnings, w.Notices = manifest.Relocate(w.Warnings, origin), manifest.Relocate(w.Notices, origin)
	}
	for i := range out.Secrets {
		w, origin := &out.Secrets[i], secrets[out.Secrets[i].Name].Origin.Locate
		w.Warnings, w.Notices = manifest.Relocate(w.Warnings, origin), manifest.Relocate(w.Notices, origin)
	}
	if w := out.Change; w != nil {
		w.Warnings, w.Notices = manifest.Relocate(w.Warnings, p.origin), manifest.Relocate(w.Notices, p.origin)
	}
	return out, nil
}

// splitSecrets separates the secrets for all fleets from those in fleetSecrets.
func (p *Plan) splitSecrets() (shared, own []manifest.Live) {
	for _, s := range p.Secrets {
		if p.fleetSecrets[s.Name] {
			own = append(own, s)
		} else {
			shared = append(shared, s)
		}
	}
	return shared, own
}

// bundleOrigin is like origin, but also translates paths such as "secrets[2].name".
func (p *Plan) bundleOrigin(path string) (string, int) {
	shared, own := p.splitSecrets()
	for list, items := range map[string][]manifest.Live{"endpoints": p.Endpoints, "secrets": shared, "fleet_secrets": own} {
		if i, within, ok := manifest.CutItem(path, list, len(items)); ok {
			return items[i].Origin.Locate(within)
		}
	}
	return p.origin(path)
}
