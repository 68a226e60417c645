package change

import (
	"context"
	"encoding/json"
	"slices"
	"sync"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/cmd/internal/manifest"
	"github.com/org/envoy-control-plane/internal/gateway/oidcdiscovery"
)

// addInputFlags adds the flags that select the input of apply and diff.
func addInputFlags(cmd *cobra.Command, f *Flags) {
	flags := cmd.Flags()
	flags.StringArrayVarP(&f.Files, "filename", "f", nil, "`FILE`, directory, or - for standard input; repeatable")
	flags.BoolVarP(&f.recursive, "recursive", "R", false, "read directories recursively")
	flags.StringVar(&f.gateway, "gateway", "", manifest.GatewayUsage)
	flags.StringSliceVar(&f.skipKinds, "skip-kind", nil, manifest.SkipKindUsage)
}

// readPlan reads the files of -f and makes a plan.
func readPlan(ctx context.Context, env *cli.Env, c *client.Client, f *Flags) (p *Plan, err error) {
	if err := f.check(); err != nil {
		return nil, err
	}
	if f.Load != nil {
		p, err = readImport(f)
	} else {
		p, err = readManifests(ctx, env, c, f)
	}
	if err != nil {
		return nil, err
	}
	if why := f.whyFleet(p); f.Fleet == "" && why != "" {
		if err := f.defaultFleet(ctx, env, c, why); err != nil {
			return nil, err
		}
	}
	var failures []wire.FieldError
	p.providers, failures = oidcdiscovery.Client{}.FetchAll(ctx, oidcdiscovery.Issuers(f.changeSet(p).Documents))
	env.Advise(failures)
	p.notices = append(p.notices, failures...)
	return p, nil
}

func readImport(f *Flags) (*Plan, error) {
	docs, err := f.Load()
	if err != nil {
		return nil, err
	}
	return makePlan(docs)
}

// defaultFleet chooses the fleet for an input that needs one. why is the reason for that need.
func (f *Flags) defaultFleet(ctx context.Context, env *cli.Env, c *client.Client, why string) error {
	switch {
	case f.diff:
		return env.DefaultFleet(ctx, c, &f.Fleet)
	case f.Load != nil: // an import is meant for a new fleet
		return cli.Misuse("%w: %s", cli.ErrNoFleet, why)
	case f.prune: // files that were meant for a new fleet would empty the existing one
		return cli.Misuse("%w: --prune deletes resources from a fleet, so it never chooses one", cli.ErrNoFleet)
	}
	fleet, obstacle := env.ChooseFleet(ctx, c)
	if obstacle != "" {
		return cli.Misuse("%w: %s, and %s", cli.ErrNoFleet, why, obstacle)
	}
	f.Fleet = fleet
	return nil
}

// readManifests prints its warnings and notices immediately, because they often explain why the
// input is then rejected.
func readManifests(ctx context.Context, env *cli.Env, c *client.Client, f *Flags) (*Plan, error) {
	lacksFleet := false
	defaultForDiff := sync.OnceFunc(func() {
		_ = env.DefaultFleet(ctx, c, &f.Fleet) // readPlan reports the error if the input needs a fleet
	})
	fleet := func() string {
		if f.diff {
			defaultForDiff()
		}
		lacksFleet = f.Fleet == "" && !f.diff
		return f.Fleet
	}
	input := manifest.Input{
		Paths: f.Files, Stdin: env.In, Recursive: f.recursive, Gateway: f.gateway, SkipKinds: f.skipKinds,
		FleetUses:      func(secret string) (bool, error) { return fleetUsesSecret(ctx, c, fleet(), secret) },
		FleetDocuments: func() ([]json.RawMessage, error) { return f.remainingDocuments(ctx, c, fleet()) },
		FleetKind:      func(kind string) ([]json.RawMessage, error) { return documentsOfKind(ctx, c, fleet(), kind) },
	}
	if f.Fleet == "" && !f.diff {
		input.Texts = map[string][]byte{}
	}
	loaded, err := input.Load()
	// An input that is valid without a fleet never gets the default one, which could select more of it.
	needsFleet := err != nil || f.whyFleet(planFrom(loaded)) != ""
	if lacksFleet && needsFleet && f.defaultFleet(ctx, env, c, "") == nil { // readPlan reports a failure
		loaded, err = input.Load()
	}
	env.Warn(loaded.Warnings)
	env.Advise(loaded.Notices)
	f.Warned += len(loaded.Warnings)
	return planFrom(loaded), err
}

// remainingDocuments returns the fleet's documents, except those that --prune deletes.
func (f *Flags) remainingDocuments(ctx context.Context, c *client.Client, fleet string) ([]json.RawMessage, error) {
	if fleet == "" {
		return nil, nil
	}
	all, err := client.Collect(c.Documents(ctx, fleet, 0))
	if hasNoDocuments(err) {
		return nil, nil
	}
	return slices.DeleteFunc(all, func(raw json.RawMessage) bool {
		var d struct {
			Metadata struct{ Labels map[string]string }
		}
		return f.prune && (json.Unmarshal(raw, &d) != nil || d.Metadata.Labels[wire.LabelExpose] == "")
	}), err
}

// hasNoDocuments reports whether an error means that the fleet is new or empty.
func hasNoDocuments(err error) bool {
	return slices.Contains([]wire.Code{wire.CodeFleetNotFound, wire.CodeRevisionNotFound}, client.CodeOf(err))
}

// documentsOfKind reads no further than it must, because a fleet may have thousands of documents.
func documentsOfKind(ctx context.Context, c *client.Client, fleet, kind string) (found []json.RawMessage, _ error) {
	if fleet == "" {
		return nil, nil
	}
	for raw, err := range c.Documents(ctx, fleet, 0) {
		var d struct{ Kind string }
		_ = json.Unmarshal(raw, &d) // it is valid, or there is an error
		switch {
		case hasNoDocuments(err), d.Kind > kind: // the list is sorted
			return found, nil
		case err != nil:
			return nil, err
		case d.Kind == kind:
			found = append(found, raw)
		}
	}
	return found, nil
}

func fleetUsesSecret(ctx context.Context, c *client.Client, fleet, secret string) (bool, error) {
	for f, err := range c.FleetsWithSecret(ctx, secret) {
		if err != nil || f.Name == fleet {
			return err == nil, err
		}
	}
	return false, nil
}

// whyFleet says why a plan needs a fleet. It returns "" if the plan needs none.
func (f *Flags) whyFleet(p *Plan) string {
	_, own := p.splitSecrets()
	switch {
	case len(p.Staged) > 0:
		return p.Staged[0].Origin.String() + " belongs to a fleet"
	case len(p.Documents) > 0:
		return p.Documents[0].Origin.String() + " belongs to a fleet"
	case len(own) > 0:
		return own[0].Origin.String() + " is a Kubernetes Secret, which is stored for one fleet"
	case f.prune:
		return "--prune deletes resources from a fleet"
	}
	return ""
}
