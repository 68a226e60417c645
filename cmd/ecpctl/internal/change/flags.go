package change

import (
	"context"
	"encoding/json"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/cmd/internal/manifest"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

// Flags holds the options of all commands that create a revision, and of diff.
type Flags struct {
	Files     []string
	Load      func() ([]manifest.Document, error) // for import: returns the resources in the files
	recursive bool
	gateway   string
	skipKinds []string
	Fleet     string
	prune     bool
	DryRun    bool
	Strict    bool
	Force     bool
	Message   string
	Strategy  string
	Wait      cli.Wait
	Expect    *uint64

	Warned       int // warnings about the input that have been printed, which also count for --strict
	failOnNotice bool
	atomic       bool
	noProbe      bool
	lacksService bool   // some endpoints can be written only after the change set
	diff         bool   // the dry run is for "ecpctl diff", which viewers may run
	exitCode     bool   // of "ecpctl diff"
	RollbackTo   uint64 // the revision that a rollback restores
	revertOf     uint64 // the revision that a revert undoes
}

// AddFlags adds the flags of all commands that make a revision.
func AddFlags(cmd *cobra.Command, f *Flags) (expect *uint64) {
	flags := cmd.Flags()
	cli.AddFleetFlag(cmd, &f.Fleet, "fleet to change"+cli.OnlyFleetDefault)
	flags.BoolVar(&f.DryRun, "dry-run", false, "show the diff without changing anything")
	flags.BoolVar(&f.Force, "force", false, "allow a change that fails the safety checks or that a proxy has already rejected")
	flags.StringVar(&f.Strategy, "strategy", "", "rollout strategy: \"prove\" (one proxy per Envoy build first), \"canary\", \"zones\" or \"now\" (default: the fleet's strategy)")
	flags.StringVarP(&f.Message, "message", "m", "", "reason for the change, recorded in the history")
	AddWaitFlag(cmd, &f.Wait)
	return flags.Uint64("expect-revision", 0, "fail unless the fleet is at this `REVISION`")
}

func (f *Flags) check() error {
	switch {
	case len(f.Files) == 0:
		return cli.Misuse("-f is required: specify a file, a directory, or - for standard input")
	case f.DryRun && f.atomic:
		return cli.Misuse("specify either --dry-run or --atomic, not both")
	case f.DryRun && f.Wait.On:
		return cli.Misuse("specify either --dry-run or --wait, not both")
	}
	return nil
}

// FollowsRollout reports whether the command watches or awaits the rollout of its revision.
func (f *Flags) FollowsRollout() bool { return !f.DryRun && (f.Wait.On || !f.Wait.Off) }

// HasChangeSet reports whether the plan has a change set.
func (f *Flags) HasChangeSet(p *Plan) bool {
	return len(p.Staged) > 0 || p.ChangesDocuments() || f.prune
}

func (f *Flags) changeSet(p *Plan) wire.ChangeSet {
	set := wire.ChangeSet{
		Message: f.Message, ExpectRevision: f.Expect, Strategy: f.StrategyOverride(),
		Upsert: p.messages(), Retranslate: p.retranslate, OIDCProviders: p.providers,
	}
	if p.Refresh {
		set.Documents = []json.RawMessage{}
	}
	for _, d := range p.Documents {
		set.Documents = append(set.Documents, d.Raw)
	}
	if f.prune {
		set.Mode, set.PrunePolicies = wire.ModeReplace, len(p.Documents) > 0 && !slices.ContainsFunc(f.skipKinds, isPolicyKind)
		set.PruneIngresses = len(p.Documents) > 0 && !slices.ContainsFunc(f.skipKinds, isIngressKind)
	}
	return set
}

// isPolicyKind reports whether a value of --skip-kind names one of Envoy Gateway's supported kinds.
func isPolicyKind(value string) bool {
	name, _, _ := strings.Cut(value, ".")
	return slices.ContainsFunc(kinds.All(), func(k kinds.Kind) bool {
		return k.Group == kinds.EnvoyGatewayGroup && strings.EqualFold(k.Name, name)
	})
}

func isIngressKind(value string) bool {
	name, _, _ := strings.Cut(value, ".")
	return strings.EqualFold(name, kinds.Ingress)
}

// change sends the change set, with the names of the files' endpoints and secrets. Errors and
// warnings name the files.
func (f *Flags) change(ctx context.Context, c *client.Client, p *Plan, o client.ChangeOptions) (*wire.Changed, error) {
	set := f.changeSet(p)
	set.With = p.liveNames()
	changed, err := c.Change(ctx, f.Fleet, set, o)
	if err != nil {
		return nil, RelocateError(err, p.origin)
	}
	changed.Warnings = manifest.Relocate(changed.Warnings, p.origin)
	changed.Notices = manifest.Relocate(changed.Notices, p.origin)
	return changed, nil
}

// StrategyOverride returns the strategy of --strategy, nil for that of the fleet.
func (f *Flags) StrategyOverride() *wire.Strategy {
	if f.Strategy == "" {
		return nil
	}
	return &wire.Strategy{Preset: f.Strategy}
}
