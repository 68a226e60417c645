package cli

import (
	"context"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
)

// The lookups in this file only add advice, so their errors are ignored. Their notices go through
// Note and not Advise, because they must not make a script with --fail-on-notice fail.

// AdviceTimeout is the time by which a lookup for advice may delay a command.
const AdviceTimeout = 10 * time.Second

// checkedFleet is the annotation of a --fleet for which the nodes accept an unknown name.
const checkedFleet = "checked-fleet"

// ClosestName returns the name that typed most likely misspells or abbreviates, or "".
func ClosestName(typed string, names []string) string {
	// Two edits turn many short names into each other.
	const longName = 7
	closest := ""
	for _, name := range names {
		a, b := strings.ToLower(typed), strings.ToLower(name)
		switch {
		case name == typed || name == "" || typed == "":
		case withinEdits(a, b, 1):
			return name
		case closest != "":
		case Resembles(a, b), len(b) >= longName && withinEdits(a, b, 2):
			closest = name
		}
	}
	return closest
}

// withinEdits reports whether a becomes b if at most n bytes are added, removed, replaced or transposed.
func withinEdits(a, b string, n int) bool {
	for a != "" && b != "" && a[0] == b[0] {
		a, b = a[1:], b[1:]
	}
	switch {
	case a == "" || b == "":
		return len(a)+len(b) <= n
	case n == 0:
		return false
	}
	isTransposed := len(a) > 1 && strings.HasPrefix(b, a[1:2]+a[:1])
	if isTransposed && withinEdits(a[2:], b[2:], n-1) {
		return true
	}
	return withinEdits(a[1:], b, n-1) || withinEdits(a, b[1:], n-1) || withinEdits(a[1:], b[1:], n-1)
}

// DidYouMean returns the end of a message that suggests the closest name, or "".
func DidYouMean(typed string, names []string) string {
	if name := ClosestName(typed, names); name != "" {
		return "; did you mean " + Clean(name) + "?"
	}
	return ""
}

// suggestName adds the closest existing name to an error about a missing object.
func suggestName(cmd *cobra.Command, c *client.Client, args []string, err error) error {
	kind, isMissing := map[wire.Code]struct {
		flag  string
		names func(context.Context, *client.Client, PartialLine) ([]string, error)
	}{
		wire.CodeTenantNotFound:      {"tenant", TenantNames},
		wire.CodeFleetNotFound:       {"fleet", FleetNames},
		wire.CodeSiteNotFound:        {"", SiteHosts},
		wire.CodeSecretNotFound:      {"secret", SecretNames},
		wire.CodeIssuerNotFound:      {"issuer", IssuerNames},
		wire.CodeCertificateNotFound: {"", certificateNames},
	}[client.CodeOf(err)]
	if !isMissing {
		return err
	}
	line := PartialLine{cmd: cmd}
	typed := line.Flag(kind.flag)
	if typed == "" && len(args) > 0 {
		typed = args[0]
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), AdviceTimeout)
	defer cancel()
	names, _ := kind.names(ctx, c, line)
	if name := ClosestName(typed, names); name != "" {
		return WithHint(err, strings.TrimSpace("Did you mean "+name+"? "+HintFor(err)))
	}
	if kind.flag == "fleet" && len(names) > 0 && HintFor(err) == "" {
		return WithHint(err, "The tenant's fleets are: "+NameSome(names))
	}
	return err
}

func certificateNames(ctx context.Context, c *client.Client, _ PartialLine) ([]string, error) {
	return NamesOf(c.Certificates(ctx), func(x wire.ManagedCertificate) string { return x.Name })
}

// AddCheckedFleetFlag adds --fleet to a command that succeeds for an unknown fleet, such as a list that
// would then look empty. The command gets a notice in that case.
func AddCheckedFleetFlag(cmd *cobra.Command, fleet *string, usage string) {
	AddFleetFlag(cmd, fleet, usage)
	cmd.Flags().Lookup("fleet").Annotations = map[string][]string{checkedFleet: {"true"}}
}

// checkFleetFlags implements [AddCheckedFleetFlag], and does the same for a secret's --fleets.
func (env *Env) checkFleetFlags(cmd *cobra.Command, c *client.Client) {
	fleets, _ := cmd.Flags().GetStringSlice("fleets") // few commands have it
	if flag := cmd.Flag("fleet"); flag != nil && flag.Annotations[checkedFleet] != nil {
		fleets = append(fleets, flag.Value.String())
	}
	for _, fleet := range fleets[:min(len(fleets), maxFleetsListed)] {
		if fleet != "*" {
			env.NoteUnknownFleet(cmd.Context(), c, fleet)
		}
	}
}

// NoteUnknownFleet prints a notice if a fleet is named and does not exist.
func (env *Env) NoteUnknownFleet(ctx context.Context, c *client.Client, fleet string) {
	if fleet == "" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, AdviceTimeout)
	defer cancel()
	if _, err := c.GetFleet(ctx, fleet); client.CodeOf(err) == wire.CodeFleetNotFound {
		names, _ := fleetNames(ctx, c, wire.MaxLimit)
		env.Note("notice: tenant %s has no fleet %s%s", Clean(c.Tenant()), Clean(fleet), DidYouMean(fleet, names))
	}
}

// NewFleet is a fleet that a command has created, or would create in a dry run.
type NewFleet struct {
	Name   string
	DryRun bool
}

// noteNewFleet prints a notice if env.NewFleet looks like a misspelling of another fleet.
func (env *Env) noteNewFleet(ctx context.Context, c *client.Client) {
	fleet := env.NewFleet
	if fleet.Name == "" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, AdviceTimeout)
	defer cancel()
	names, _ := fleetNames(ctx, c, wire.MaxLimit)
	// A new fleet edge-2 is no misspelling of edge-1.
	names = slices.DeleteFunc(names, func(name string) bool { return withoutDigits(name) == withoutDigits(fleet.Name) })
	switch closest := Clean(ClosestName(fleet.Name, names)); {
	case closest == "":
	case fleet.DryRun:
		env.Note("notice: fleet %s does not exist; did you mean --fleet %s?", Clean(fleet.Name), closest)
	default:
		env.Note("notice: fleet %s is new, and no proxy serves it yet; did you mean --fleet %s?", Clean(fleet.Name), closest)
		env.Note("  To remove the new fleet: ecpctl%s fleets delete %s", Clean(env.TenantFlag()), Clean(wire.ShellWord(fleet.Name)))
	}
}

func withoutDigits(name string) string {
	return strings.Join(strings.FieldsFunc(name, unicode.IsDigit), "")
}
