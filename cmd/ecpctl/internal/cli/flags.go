package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
)

// maxFleetsListed is the number of fleets that an error names.
const maxFleetsListed = 10

// ErrNoFleet starts the usage errors for a missing --fleet.
var ErrNoFleet = errors.New("--fleet is required")

// OnlyFleet returns the default for --fleet: the tenant's only fleet, or "" if it has none. With
// several fleets, it returns a usage error that lists them.
func (env *Env) OnlyFleet(ctx context.Context, c *client.Client) (string, error) {
	names, err := fleetNames(ctx, c, maxFleetsListed+1)
	switch {
	case err != nil || len(names) == 0:
		return "", err
	case len(names) == 1:
		return names[0], nil
	}
	return "", Misuse("%w, because %s", ErrNoFleet, env.severalFleets(names))
}

func (env *Env) severalFleets(names []string) string {
	if len(names) > maxFleetsListed {
		names[maxFleetsListed] = "..."
	}
	return fmt.Sprintf("tenant %s has several fleets: %s", env.Tenant, strings.Join(names, ", "))
}

// AddFleetFlag adds --fleet.
func AddFleetFlag(cmd *cobra.Command, fleet *string, usage string) {
	cmd.Flags().StringVar(fleet, "fleet", "", usage)
}

// AddDefaultedFleetFlag adds --fleet to a read-only command that calls DefaultFleet.
func AddDefaultedFleetFlag(cmd *cobra.Command, fleet *string, usage string) {
	AddFleetFlag(cmd, fleet, usage+" (default: the context's fleet, or the tenant's only fleet)")
}

// DefaultFleet sets an empty --fleet to the context's fleet, or else to the tenant's only fleet.
// Commands that write use [Env.FleetToChange] instead: the current context is easy to forget.
func (env *Env) DefaultFleet(ctx context.Context, c *client.Client, fleet *string) (err error) {
	switch {
	case *fleet != "":
	case env.contextFleet != "":
		*fleet = env.contextFleet
		env.Note("fleet: %s (from context %s)", Clean(*fleet), Clean(env.ContextName))
	default:
		if *fleet, err = env.OnlyFleet(ctx, c); err == nil && *fleet == "" {
			return fmt.Errorf(`tenant %s has no fleet; create one with "ecpctl expose" or "ecpctl apply"`, c.Tenant())
		}
		if err == nil && env.WantsTable() { // a script may parse both streams of -o json together
			env.NoteOnlyFleet(*fleet)
		}
	}
	return err
}

// NoteOnlyFleet names the result of [Env.OnlyFleet] on standard error.
func (env *Env) NoteOnlyFleet(fleet string) {
	env.Note("fleet: %s (the only fleet)", Clean(fleet))
}

// RequireFleet returns a usage error if --fleet is missing.
func RequireFleet(fleet string) error {
	if fleet == "" {
		return Misuse("%w", ErrNoFleet)
	}
	return nil
}

// ParseLabels parses flags of the form name=value.
func ParseLabels(flags []string) (map[string]string, error) {
	m := map[string]string{}
	for _, f := range flags {
		name, value, ok := strings.Cut(f, "=")
		if !ok || name == "" {
			return nil, Misuse("--label must have the form NAME=VALUE, got %q", f)
		}
		m[name] = value
	}
	return m, nil
}
