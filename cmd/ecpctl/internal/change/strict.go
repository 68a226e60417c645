package change

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

// AddStrictFlags adds --strict and --fail-on-notice to a command that calls [Flags.Enforce].
func AddStrictFlags(cmd *cobra.Command, f *Flags) {
	cmd.Flags().BoolVar(&f.Strict, "strict", false, "treat warnings as errors")
	cmd.Flags().BoolVar(&f.failOnNotice, "fail-on-notice", false, "treat notices as errors")
}

// IsStrict reports whether warnings or notices can forbid a write.
func (f *Flags) IsStrict() bool { return f.Strict || f.failOnNotice }

// preflight previews a plan and prints its notices, so that they appear before anything is written.
// It fails if --strict or --fail-on-notice forbids the write.
func preflight(ctx context.Context, env *cli.Env, c *client.Client, f *Flags, p *Plan) (*wire.Applied, error) {
	if !f.IsStrict() && !p.hasLive() {
		return &wire.Applied{}, nil
	}
	tried, err := Preview(ctx, env, c, f, p)
	if err != nil {
		return nil, err
	}
	warnings, notices := p.advice(tried)
	// The write returns the findings again, and may ask about them.
	env.Advise(slices.DeleteFunc(notices, wire.FieldError.IsFinding))
	if err := f.Enforce(env, warnings); err != nil {
		env.Warn(warnings)
		return nil, err
	}
	return tried, nil
}

// Enforce applies --strict to the given warnings, and --fail-on-notice to the notices printed so far.
func (f *Flags) Enforce(env *cli.Env, warnings []wire.FieldError) error {
	switch n := len(warnings) + f.Warned; {
	case f.Strict && n > 0:
		return fmt.Errorf("nothing was written: %s, and --strict treats warnings as errors", thereAre(n, "warning"))
	case f.failOnNotice && env.NoticeCount() > 0:
		return fmt.Errorf("nothing was written: %s, and --fail-on-notice treats notices as errors", thereAre(env.NoticeCount(), "notice"))
	}
	return nil
}

func thereAre(n int, noun string) string {
	if n == 1 {
		return "there is " + cli.Plural(n, noun)
	}
	return "there are " + cli.Plural(n, noun)
}

// advice returns all warnings and notices in a preview of the plan.
func (p *Plan) advice(tried *wire.Applied) (warnings, notices []wire.FieldError) {
	for _, s := range tried.Secrets {
		warnings, notices = append(warnings, s.Warnings...), append(notices, s.Notices...)
	}
	for _, e := range tried.Endpoints {
		warnings, notices = append(warnings, e.Warnings...), append(notices, e.Notices...)
	}
	if c := tried.Change; c != nil {
		warnings, notices = append(warnings, c.Warnings...), append(notices, c.Notices...)
		warnings = append(warnings, p.splits(tried.Endpoints, c)...)
	}
	return warnings, notices
}
