package change

import (
	"context"
	"fmt"
	"slices"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

// preflight previews a plan and prints its notices, so that they appear before anything is written.
// It fails if --strict or --fail-on-notice forbids the write.
func preflight(ctx context.Context, env *cli.Env, c *client.Client, f *Flags, p *Plan) (*wire.Applied, error) {
	if !f.Strict && !f.failOnNotice && !p.hasLive() {
		return &wire.Applied{}, nil
	}
	tried, err := Preview(ctx, env, c, f, p)
	if err != nil {
		return nil, err
	}
	warnings, notices := p.advice(tried)
	// The write returns the findings again, and may ask about them.
	env.Advise(slices.DeleteFunc(notices, wire.FieldError.IsFinding))
	if err := enforce(env, f, warnings); err != nil {
		env.Warn(warnings)
		return nil, err
	}
	return tried, nil
}

// enforce applies --strict to the given warnings, and --fail-on-notice to the notices printed so far.
func enforce(env *cli.Env, f *Flags, warnings []wire.FieldError) error {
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
