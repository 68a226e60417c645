package admin

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

// AuditCommand returns the command "ecpctl audit".
func AuditCommand(env *cli.Env) *cobra.Command {
	var (
		q            wire.AuditQuery
		since, until string
		refused      bool
	)
	cmd := &cobra.Command{
		Use:   "audit",
		Short: "Show the audit log of writes and denied requests",
		Long: `Show writes, administrative actions and denied requests, newest first, for the whole cluster or for
the tenant named by --tenant. This requires the Postgres archive and the admin role.

A name followed by "(unverified)" comes from a token that was rejected, so anyone could have sent it.`,
		Example: `  ecpctl audit --since 24h
  ecpctl --tenant acme audit --refused --limit 0 -o json`,
		Args: cli.NoArguments,
	}
	env.WithCSV(cmd, auditColumns)
	flags := cmd.Flags()
	cli.AddCheckedFleetFlag(cmd, &q.Fleet, "show only entries for this fleet")
	flags.StringVar(&q.By, "by", "", byUsage("entries"))
	flags.BoolVar(&refused, "refused", false, "show only denied requests")
	flags.StringVar(&since, "since", "", sinceUsage)
	flags.StringVar(&until, "until", "", untilUsage)
	flags.IntVar(&q.Limit, "limit", 20, "maximum number of entries to show; 0 shows all")
	cmd.RunE = env.WithClient(func(cmd *cobra.Command, c *client.Client, _ []string) error {
		var err error
		if q.Since, q.Until, err = readPeriod(since, until, q.Limit); err != nil {
			return err
		}
		if refused {
			q.Outcome = wire.OutcomeRefused
		}
		if env.TenantGiven(cmd) {
			q.Tenant = c.Tenant()
		}
		return showAudit(cmd.Context(), env, c, q)
	})
	return cli.WithList(cmd)
}

// showAudit prints as many entries as --limit.
func showAudit(ctx context.Context, env *cli.Env, c *client.Client, q wire.AuditQuery) error {
	all, next, err := newest(subjects(q.By), q.Limit, func(e wire.AuditEntry) time.Time { return e.At },
		func(by string, limit int, cursor string) ([]wire.AuditEntry, string, error) {
			q.By, q.Limit, q.Cursor = by, limit, cursor
			page, err := c.Audit(ctx, q)
			if err != nil {
				return nil, "", err
			}
			return page.Items, page.Next, nil
		})
	if err != nil {
		return err
	}
	noteOlder(env, len(all), next)
	return env.Show(cli.AsList(all), func(t *cli.Table) {
		t.Optional("FLEET", "TENANT", "ADDRESS")
		t.Row("AT", "OUTCOME", "WHAT", "TENANT", "FLEET", "BY", "ADDRESS", "CREDENTIAL", "DETAIL")
		for _, e := range all {
			t.Row(e.At, e.Outcome, e.What, e.Tenant, e.Fleet, e.By, e.Address, e.Credential, describeEntry(e))
		}
	})
}

// describeEntry returns an entry's detail, followed by the fields that have no column in the table.
func describeEntry(e wire.AuditEntry) string {
	parts := []string{e.Detail}
	if e.Grant != nil {
		parts = append(parts, describeGrant(e.Grant))
	}
	if e.PreviousGrant != nil {
		parts = append(parts, "was "+describeGrant(e.PreviousGrant))
	}
	if e.Approval != "" {
		parts = append(parts, "approval "+e.Approval)
	}
	if e.Outsider {
		parts = append(parts, "the caller has no role in this tenant")
	}
	return strings.Join(slices.DeleteFunc(parts, func(part string) bool { return part == "" }), ", ")
}

// describeGrant returns a text such as "operator of fleet shop/edge for group web".
func describeGrant(g *wire.AuditGrant) string {
	scope := "the cluster"
	if g.Fleet != "" {
		scope = "fleet " + g.Tenant + "/" + g.Fleet
	} else if g.Tenant != "" {
		scope = "tenant " + g.Tenant
	}
	text := g.Role + " of " + scope
	if g.Group != "" {
		return text + " for group " + g.Group
	}
	if holder := cmp.Or(g.Subject, g.Email); holder != "" {
		return text + " for " + holder
	}
	return text
}
