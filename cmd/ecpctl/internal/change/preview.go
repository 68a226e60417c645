package change

import (
	"context"
	"slices"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

// Preview returns what applying a plan would do, and writes nothing.
func Preview(ctx context.Context, env *cli.Env, c *client.Client, f *Flags, p *Plan) (*wire.Applied, error) {
	o := client.ChangeOptions{DryRun: true, Force: f.Force, Content: f.DryRun, Create: true, Probe: f.PreviewProbe()}
	o.OmitGenerated = f.DryRun && env.WantsTable() // a table only counts them
	send := c.Apply
	if f.diff {
		send = c.DiffBundle
	}
	tried, err := p.send(ctx, send, f.Fleet, f.changeSetIfAny(p), o)
	if client.CodeOf(err) == wire.CodeBodyTooLarge {
		o.Probe = "" // a diff has no such parameter
		return f.previewInParts(ctx, c, p, o)
	}
	return tried, err
}

// previewInParts previews a plan that is too large for one request. It uses diffs, because whether
// the caller may write endpoints can depend on another part.
func (f *Flags) previewInParts(ctx context.Context, c *client.Client, p *Plan, o client.ChangeOptions) (*wire.Applied, error) {
	all := &wire.Applied{}
	if f.HasChangeSet(p) {
		set := f.changeSet(p)
		set.With = p.liveNames()
		var err error
		if all, err = (&Plan{Staged: p.Staged, Documents: p.Documents}).send(ctx, c.DiffBundle, f.Fleet, set, o); err != nil {
			return nil, err
		}
	}
	var parts []Plan
	for i := range p.Secrets {
		parts = append(parts, Plan{Secrets: p.Secrets[i : i+1], fleetSecrets: p.fleetSecrets})
	}
	for i := range p.Endpoints {
		parts = append(parts, Plan{Endpoints: p.Endpoints[i : i+1]})
	}
	for _, part := range parts {
		one, err := part.send(ctx, c.DiffBundle, f.Fleet, wire.ChangeSet{}, o)
		if err != nil {
			return nil, err
		}
		all.Secrets, all.Endpoints = append(all.Secrets, one.Secrets...), append(all.Endpoints, one.Endpoints...)
		all.SecretsSkipped = append(all.SecretsSkipped, one.SecretsSkipped...)
		all.LiveChanges = append(all.LiveChanges, one.LiveChanges...)
	}
	return all, nil
}

// DryRunResult is what apply --dry-run and diff -f print with -o json.
type DryRunResult struct {
	Tenant string `json:"tenant"`
	Fleet  string `json:"fleet,omitempty"`
	// FleetMissing means that the fleet would be created.
	FleetMissing bool `json:"fleet_missing,omitempty"`
	// Differs is true if apply would write anything.
	Differs bool `json:"differs"`
	// Endpoints and Secrets name all those in the files. LiveChanges has the ones that differ.
	Endpoints      []string      `json:"endpoints,omitempty"`
	Secrets        []string      `json:"secrets,omitempty"`
	SecretsSkipped []string      `json:"secrets_skipped,omitempty"`
	LiveChanges    []wire.Change `json:"live_changes,omitempty"`
	Change         *wire.Changed `json:"change,omitempty"`
	// Warnings and Notices are those for the whole input, including the ones in Change.
	Warnings []wire.FieldError `json:"warnings,omitempty"`
	Notices  []wire.FieldError `json:"notices,omitempty"`
}

// DryRun prints what apply would change.
func DryRun(ctx context.Context, env *cli.Env, c *client.Client, f *Flags, p *Plan) error {
	tried, err := Preview(ctx, env, c, f, p)
	if err != nil {
		return err
	}
	noteSparedSites(ctx, env, c, f, p)
	return ShowPreview(env, c, f, p, tried)
}

// ShowPreview prints the result of [Preview].
func ShowPreview(env *cli.Env, c *client.Client, f *Flags, p *Plan, tried *wire.Applied) error {
	out := &DryRunResult{
		Tenant: c.Tenant(), Fleet: f.Fleet, FleetMissing: tried.FleetCreated, Change: tried.Change,
		SecretsSkipped: tried.SecretsSkipped, LiveChanges: tried.LiveChanges,
	}
	if names := p.liveNames(); names != nil {
		out.Endpoints, out.Secrets = names.Endpoints, names.Secrets
	}
	warnings, notices := p.advice(tried)
	out.Warnings, out.Notices = slices.Concat(p.warnings, warnings), slices.Concat(p.notices, notices)
	out.Differs = sayLiveDryRun(env, tried) || tried.FleetCreated
	if tried.FleetCreated {
		env.Say("fleet %s would be created", f.Fleet)
		env.NewFleet = cli.NewFleet{Name: f.Fleet, DryRun: true}
	}
	// The node's notice explains such a difference, for which the files are not responsible.
	translatorOnly := !out.Differs && tried.Change != nil && tried.Change.TranslatorOnly
	if tried.Change != nil {
		out.Differs = out.Differs || len(tried.Change.Changed)+len(tried.Change.Documents) > 0
		sayRevisionDiff(env, f.Fleet, tried.Change)
	}
	env.Warn(warnings)
	env.Advise(notices)
	if !env.WantsTable() {
		if err := env.Show(out, nil); err != nil {
			return err
		}
	}
	if err := f.Enforce(env, warnings); err != nil {
		return err
	}
	return f.ExitIf(out.Differs && !translatorOnly)
}

// sayLiveDryRun prints how the endpoints and secrets in a dry run differ, and reports whether any do.
func sayLiveDryRun(env *cli.Env, tried *wire.Applied) (differs bool) {
	changes := map[[2]string]wire.Change{}
	for _, ch := range tried.LiveChanges {
		changes[[2]string{ch.Type, ch.Name}] = ch
	}
	say := func(kind, name string, unchanged bool) {
		if unchanged {
			env.Say("%s %s: no difference", kind, cli.Clean(name))
			return
		}
		differs = true
		env.Say("%s %s would be put", kind, cli.Clean(name))
		if ch, ok := changes[[2]string{kind, name}]; ok {
			SayDiff(env, []wire.Change{ch})
		}
	}
	for _, name := range tried.SecretsSkipped {
		env.Say("secret %s skipped: comparing it requires the permission to write it", cli.Clean(name))
	}
	for _, s := range tried.Secrets {
		say(kindSecret, s.Name, s.Unchanged)
	}
	for _, e := range tried.Endpoints {
		say(kindEndpoints, e.Service, e.Unchanged)
	}
	return differs
}
