package fleet

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/internal/envoy/xdscluster"
)

// TenantsCommand returns the command "ecpctl tenants".
func TenantsCommand(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "tenants [NAME]",
		Aliases: []string{"tenant"},
		Short:   "Manage tenants",
		Example: `  ecpctl tenants list
  ecpctl tenants get acme -o yaml`,
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: cli.CompleteArgs(1, env.Remote(cli.TenantNames)),
		RunE: env.WithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
			rows := func(t *cli.Table, items ...wire.Tenant) {
				t.Row("NAME", "LABELS")
				for _, i := range items {
					t.Row(i.Name, cli.FormatLabels(i.Labels))
				}
			}
			if len(args) == 1 {
				one, err := c.GetTenant(cmd.Context(), args[0])
				return cli.ShowOne(env, one, err, rows)
			}
			all, err := client.Collect(c.Tenants(cmd.Context()))
			return cli.ShowAll(env, all, err, rows)
		}),
	}
	env.WithCSV(cmd, tenantColumns)
	return env.AddVerbs(cmd, createTenant(env), deleteTenant(env))
}

// FleetsCommand returns the command "ecpctl fleets".
func FleetsCommand(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "fleets [NAME]",
		Aliases: []string{"fleet"},
		Short:   "Manage fleets, and show their revisions, rollout states and proxy counts",
		Long: `Show the tenant's fleets with their revisions and proxy counts. STATE is the state of the latest
rollout: Healthy means that the revision is stable, and Degraded that a change failed. It says
nothing about the requests that proxies serve now; for those, use "ecpctl top".

REASON explains why the rollout is waiting or has failed. It also marks a fleet whose generated
resources are out of date after an upgrade; see "ecpctl retranslate".`,
		Example: `  ecpctl fleets list
  ecpctl --tenant acme fleets get edge -o json`,
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: cli.CompleteArgs(1, env.Remote(cli.FleetNames)),
		RunE: env.WithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
			rows := func(t *cli.Table, items ...wire.Fleet) {
				t.Optional("LABELS")
				t.Row("NAME", "REVISION", "STABLE", "STATE", "PROXIES", "CONNECTED", "LABELS", "REASON")
				for _, i := range items {
					t.Row(i.Name, i.Revision, i.Stable, i.State, i.Proxies, i.Connected, cli.FormatLabels(i.Labels), cli.Advice(fleetReason(i)))
				}
			}
			if len(args) == 1 {
				one, err := c.GetFleet(cmd.Context(), args[0])
				return cli.ShowOne(env, one, err, rows)
			}
			all, err := client.Collect(c.Fleets(cmd.Context()))
			return cli.ShowAll(env, all, err, rows)
		}),
	}
	env.WithCSV(cmd, fleetColumns)
	return env.AddVerbs(cmd, createFleet(env), deleteFleet(env))
}

func fleetReason(f wire.Fleet) string {
	f.Reason = cli.ExplainRestore(f.Reason)
	if f.AwaitsApproval { // a resumed rollout would only pause again
		return f.Reason + `; to approve, run "ecpctl --tenant ` + f.Tenant + ` rollout promote --fleet ` + f.Name + `"`
	}
	if f.State == wire.RolloutPaused && f.Rejected == 0 {
		return strings.TrimPrefix(f.Reason+`; to continue, run "ecpctl --tenant `+f.Tenant+` rollout resume --fleet `+f.Name+`"`, "; ")
	}
	if !f.NeedsRetranslation {
		return f.Reason
	}
	return strings.TrimPrefix(f.Reason+`; needs "ecpctl retranslate"`, "; ")
}

// RevisionsCommand returns the command "ecpctl revisions".
func RevisionsCommand(env *cli.Env) *cobra.Command {
	var fleet string
	var limit int
	cmd := &cobra.Command{
		Use:     "revisions [--fleet FLEET] [REVISION]",
		Aliases: []string{"revision"},
		Short:   "Show a fleet's revisions, newest first",
		Example: `  ecpctl revisions list --fleet edge
  ecpctl revisions get --fleet edge 12 -o yaml`,
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: cli.CompleteArgs(1, env.Remote(cli.RevisionNumbers)),
	}
	env.WithCSV(cmd, revisionColumns, cli.Computed("changes", changeCount))
	cli.AddDefaultedFleetFlag(cmd, &fleet, "fleet whose revisions to show")
	cmd.Flags().IntVar(&limit, "limit", 20, "maximum number of revisions to show; 0 shows all")
	cmd.RunE = env.WithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
		if err := env.DefaultFleet(cmd.Context(), c, &fleet); err != nil {
			return err
		}
		if len(args) == 1 {
			n, err := strconv.ParseUint(args[0], 10, 64)
			if err != nil || n == 0 {
				return cli.Misuse("%q is not a revision number", args[0])
			}
			one, err := c.GetRevision(cmd.Context(), fleet, n)
			return cli.ShowOne(env, one, err, revisionRows)
		}
		all, err := cli.CollectUpTo(c.Revisions(cmd.Context(), fleet), limit)
		if limit > 0 && len(all) == limit && all[limit-1].Revision > 1 {
			env.WarnCSV("there may be older revisions; use --limit 0 to show all")
		}
		return cli.ShowAll(env, all, err, revisionRows)
	})
	return env.AddVerbs(cmd)
}

func revisionRows(t *cli.Table, items ...wire.Revision) {
	t.Row("REVISION", "AT", "BY", "CHANGES", "MESSAGE")
	for _, i := range items {
		message := i.Message
		if i.RollbackOf > 0 && message == "" {
			message = "rollback to " + strconv.FormatUint(i.RollbackOf, 10)
		}
		const revert = "revert of revision" // also begins the default message, and that of the site check
		if i.RevertOf > 0 && !strings.HasPrefix(message, revert) {
			message = revert + " " + strconv.FormatUint(i.RevertOf, 10) + cli.Prefixed(": ", message)
		}
		t.Row(i.Revision, i.At, i.By, changeCount(i), message)
	}
}

// ResourcesCommand returns the command "ecpctl resources".
func ResourcesCommand(env *cli.Env) *cobra.Command {
	var fleet string
	var q client.ResourceQuery
	cmd := &cobra.Command{
		Use:        "resources [--fleet FLEET] [--type TYPE] [NAME]",
		Aliases:    []string{"resource"},
		SuggestFor: []string{"cluster", "listener", "route"},
		Short:      "Show and delete a fleet's Envoy resources",
		Long: `Show the resources in a fleet's current revision or an earlier one. With -o yaml or -o json, print
the full resources in a format that "ecpctl apply" accepts. TYPE is listener, route, scoped_route,
virtual_host, cluster, runtime, extension, or a type URL. Names that start with "gateway/" are
generated from the fleet's documents; see "ecpctl get documents".`,
		Example: `  ecpctl resources list --fleet edge
  ecpctl resources get --fleet edge --type cluster web -o yaml
  ecpctl resources list --fleet edge --revision 12 -o yaml > edge-12.yaml`,
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: cli.CompleteArgs(1, env.Remote(resourceNames)),
	}
	env.WithCSV(cmd, resourceColumns, cli.Computed("ttl_seconds", ttlSeconds))
	cli.AddDefaultedFleetFlag(cmd, &fleet, "fleet whose resources to show")
	cmd.Flags().StringVar(&q.Type, "type", "", "show only resources of this `TYPE`")
	cmd.Flags().Uint64Var(&q.Revision, "revision", 0, "show this `REVISION`; 0 means the current revision")
	cli.CompleteFlag(cmd, "type", cli.OneOf(cli.FleetResourceTypes))
	cmd.RunE = env.WithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
		if err := env.DefaultFleet(cmd.Context(), c, &fleet); err != nil {
			return err
		}
		switch {
		case len(args) == 1 && q.Type != "":
			key := wire.ResourceKey{Type: q.Type, Name: args[0]}
			one, err := c.GetResource(cmd.Context(), fleet, key, q.Revision)
			return cli.ShowOne(env, one, err, resourceRows)
		case len(args) == 1:
			all, err := resourcesNamed(cmd.Context(), c, fleet, q, args[0])
			return cli.ShowAll(env, all, err, resourceRows)
		default:
			all, err := client.Collect(c.Resources(cmd.Context(), fleet, q))
			isExport := !env.WantsTable() && !env.WantsCSV()
			if err == nil && q.Type == "" && isExport {
				noteDocuments(cmd.Context(), env, c, fleet, q.Revision, all)
			}
			return cli.ShowAll(env, all, err, resourceRows)
		}
	})
	return env.AddVerbs(cmd, deleteResource(env))
}

// noteDocuments points out that an export of a fleet's resources lacks its documents, if it has any.
func noteDocuments(ctx context.Context, env *cli.Env, c *client.Client, fleet string, revision uint64, all []wire.Resource) {
	if !slices.ContainsFunc(all, func(r wire.Resource) bool { return strings.HasPrefix(r.Name, xdscluster.GeneratedPrefix) }) {
		return
	}
	for _, err := range c.Documents(ctx, fleet, revision) {
		if err == nil {
			env.Note(`the output has generated resources, but not their documents; export those with "ecpctl get documents"`)
		}
		return
	}
}

// resourcesNamed returns a fleet's resources with a name, of any type.
func resourcesNamed(
	ctx context.Context, c *client.Client, fleet string, q client.ResourceQuery, name string,
) ([]wire.Resource, error) {
	var found []wire.Resource
	for r, err := range c.Resources(ctx, fleet, q) {
		if err != nil {
			return nil, err
		}
		if r.Name == name {
			found = append(found, r)
		}
	}
	if len(found) == 0 {
		code := wire.CodeResourceNotFound
		return nil, &client.Error{Status: code.Status(), Code: code, Detail: "fleet " + fleet + " has no resource " + name}
	}
	return found, nil
}

func resourceRows(t *cli.Table, items ...wire.Resource) {
	t.Optional("VERSION", "TTL", "ALIASES")
	t.Row("TYPE", "NAME", "VERSION", "TTL", "ALIASES")
	for _, i := range items {
		t.Row(i.Type, i.Name, i.Version, i.TTL, strings.Join(i.Aliases, ","))
	}
}

func resourceNames(ctx context.Context, c *client.Client, l cli.PartialLine) ([]string, error) {
	fleet, revision, err := l.FleetAndRevision(ctx, c)
	if err != nil {
		return nil, err
	}
	q := client.ResourceQuery{Type: l.Flag("type"), Revision: revision}
	if len(l.Args) > 0 { // delete resource TYPE NAME...
		q.Type = l.Args[0]
	}
	return cli.NamesOf(c.Resources(ctx, fleet, q), func(x wire.Resource) string { return x.Name })
}
