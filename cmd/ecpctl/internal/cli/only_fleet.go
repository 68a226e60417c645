package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
)

// OnlyFleetDefault ends the help of --fleet in a command that calls [Env.FleetToChange].
const OnlyFleetDefault = " (default: the tenant's only fleet)"

// FleetToChange sets an omitted --fleet to the tenant's only fleet, and names it on standard error.
// Whenever the user may have meant another fleet, it returns a usage error instead.
func (env *Env) FleetToChange(ctx context.Context, c *client.Client, fleet *string) error {
	if *fleet != "" {
		return nil
	}
	only, obstacle := env.ChooseFleet(ctx, c)
	if obstacle != "" {
		return Misuse("%w, because %s", ErrNoFleet, obstacle)
	}
	*fleet = only
	return nil
}

// ChooseFleet returns the fleet for [Env.FleetToChange], or else a clause that says why there is none.
func (env *Env) ChooseFleet(ctx context.Context, c *client.Client) (fleet, obstacle string) {
	if env.hasEmptyFleet {
		return "", "the flag's value is empty; if that is a variable, check that it is set"
	}
	names, err := fleetNames(ctx, c, maxFleetsListed+1)
	switch {
	case err != nil:
		return "", failedLookup(err)
	case len(names) == 0:
		return "", "tenant " + env.Tenant + ` has no fleet yet; "ecpctl apply" creates the fleet that --fleet names`
	case len(names) > 1:
		return "", env.severalFleets(names)
	case env.contextFleet != "" && env.contextFleet != names[0]:
		return "", fmt.Sprintf("the context names fleet %s, but the tenant's only fleet is %s", env.contextFleet, names[0])
	}
	who, err := c.Whoami(ctx)
	if err != nil {
		return "", failedLookup(err)
	}
	// The list has only the fleets that the caller may see, and a role may be for one that is yet to be created.
	switch granted := grantedFleets(who, c.Tenant()); {
	case slices.Contains(granted, ""):
		env.NoteOnlyFleet(names[0])
	case slices.Equal(granted, names):
		env.Note("fleet: %s (the only fleet for which you have a role)", Clean(names[0]))
	default:
		return "", "you have roles for several fleets: " + NameSome(granted)
	}
	return names[0], ""
}

// failedLookup describes the error in full, because a missing --fleet remains a usage error.
func failedLookup(err error) string {
	return strings.TrimSpace("the tenant's fleets could not be listed: " + ErrorSummary(err) + "\n" + HintFor(err))
}

// grantedFleets returns the fleets of a tenant for which a caller has a role. "" stands for all.
func grantedFleets(who *wire.Whoami, tenant string) (fleets []string) {
	for _, g := range who.Grants {
		if g.Tenant == "" || g.Tenant == tenant {
			fleets = append(fleets, g.Fleet)
		}
	}
	slices.Sort(fleets)
	return slices.Compact(fleets)
}

// fleetNames returns the names of the first fleets that the caller may see.
func fleetNames(ctx context.Context, c *client.Client, limit int) (names []string, err error) {
	fleets, err := CollectUpTo(c.Fleets(ctx), limit)
	for _, f := range fleets {
		names = append(names, f.Name)
	}
	return names, err
}

// isGivenEmpty reports whether a flag has an empty value, which probably comes from an unset variable.
func isGivenEmpty(cmd *cobra.Command, name string) bool {
	flag := cmd.Flag(name)
	return flag != nil && flag.Changed && flag.Value.String() == ""
}
