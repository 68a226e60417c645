package change

import (
	"context"
	"fmt"
	"slices"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/cmd/internal/manifest"
)

// writeSequence writes the parts of a plan that exceeds the request limit one by one, and records
// them in done. It skips the endpoints that the preview found unchanged, because writing them would
// require a permission. Each part is probed against the parts before it, as the proxies will serve it.
func writeSequence(
	ctx context.Context, env *cli.Env, c *client.Client, f *Flags, p *Plan, tried *wire.Applied, done *Result,
) error {
	if err := refuseFollowed(ctx, c, p.Endpoints); err != nil {
		return err
	}
	if f.HasChangeSet(p) {
		if err := prepare(ctx, env, c, f, p, done); err != nil {
			return err
		}
	}
	shared, own := p.splitSecrets()
	if err := PutSecrets(ctx, env, c, shared, nil, f.Force, done); err != nil {
		return err
	}
	for _, s := range own { // only a bundle can restrict a secret just if it is new
		part := &Plan{Secrets: []manifest.Live{s}, fleetSecrets: p.fleetSecrets}
		w, err := part.send(ctx, c.Apply, f.Fleet, wire.ChangeSet{}, client.ChangeOptions{Force: f.Force})
		if err != nil {
			return err
		}
		for _, written := range w.Secrets {
			done.Secrets = append(done.Secrets, written)
			saySecret(env, &written)
		}
	}
	var later []manifest.Live // a fleet's operator may write these only after one of its clusters uses them
	for i, e := range p.Endpoints {
		if i < len(tried.Endpoints) && tried.Endpoints[i].Unchanged {
			same := tried.Endpoints[i]
			same.DryRun = false
			done.Endpoints = append(done.Endpoints, same)
			sayEndpoints(env, &same)
			continue
		}
		err := PutEndpoints(ctx, env, c, f, []manifest.Live{e}, "", done)
		if f.HasChangeSet(p) && client.CodeOf(err) == wire.CodeForbidden {
			later = append(later, e)
		} else if err != nil {
			return err
		}
	}
	if !f.HasChangeSet(p) {
		return nil
	}
	f.lacksService = len(later) > 0
	err := f.Probed(ctx, env, func(probe string) (err error) {
		done.Change, err = f.change(ctx, c, p, client.ChangeOptions{Force: f.Force, Probe: probe})
		return err
	})
	if err != nil {
		return err
	}
	sayChanged(env, f.Fleet, done.Change)
	return PutEndpoints(ctx, env, c, f, later, "", done)
}

// prepare creates the fleet if it is missing. If anything is written before the change set, a dry
// run first checks that the change set would be accepted.
func prepare(ctx context.Context, env *cli.Env, c *client.Client, f *Flags, p *Plan, done *Result) error {
	missing, err := fleetMissing(ctx, c, f.Fleet)
	if err != nil {
		return err
	}
	if missing || p.hasLive() {
		tried, err := f.change(ctx, c, p, client.ChangeOptions{DryRun: true, Force: f.Force, Create: missing})
		if err != nil {
			return err
		}
		for _, notice := range tried.Notices {
			if notice.Code == wire.CodeRolloutUnfinished { // a dry run only reports this refusal
				return fmt.Errorf("nothing was written: %s", cli.Clean(notice.Detail))
			}
		}
	}
	if !missing {
		return nil
	}
	if _, err := c.PutFleet(ctx, f.Fleet, wire.FleetPut{}); err != nil {
		return err
	}
	done.FleetCreated = true
	env.Say("fleet %s created", f.Fleet)
	return nil
}

func fleetMissing(ctx context.Context, c *client.Client, fleet string) (bool, error) {
	_, err := c.GetFleet(ctx, fleet)
	if client.CodeOf(err) == wire.CodeFleetNotFound {
		return true, nil
	}
	return false, err
}

// refuseFollowed returns an error if endpoints would be refused because a source follows their service. So nothing is written.
func refuseFollowed(ctx context.Context, c *client.Client, all []manifest.Live) error {
	if len(all) == 0 {
		return nil
	}
	sources, err := client.Collect(c.Sources(ctx))
	if err != nil {
		return err
	}
	for _, e := range all {
		if !slices.ContainsFunc(sources, func(s wire.Source) bool { _, has := s.Services[e.Name]; return has }) {
			continue
		}
		if _, err := c.TryEndpoints(ctx, e.Name, e.Raw); client.CodeOf(err) == wire.CodeHasSource {
			return RelocateError(err, e.Origin.Locate)
		}
	}
	return nil
}
