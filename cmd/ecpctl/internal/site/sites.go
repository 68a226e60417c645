package site

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/sitefile"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
	"github.com/org/envoy-control-plane/internal/site"
)

const sitesHelp = `List the hostnames that the tenant's fleets serve, worst first, with their traffic, backends,
certificates and protection. With HOST, show that site, its settings as flags of "ecpctl expose",
and the figures of each of its rules.
Several fleets can serve the same hostname, so -o json and -o yaml print a list even with HOST.

With HOST, Readiness says whether the site is live, or else why not: it waits for a proxy, a rollout,
its certificate or DNS, or it was refused by the CA or rolled back.

HEALTH is failing with an unusable certificate, without a healthy backend, or if half of the latest
requests get errors: 5xx, cut-off responses or gRPC server errors. It is degraded from 1% of errors,
with unhealthy or rejected endpoints, or if ten or more requests all get a 4xx that no policy asked
for. It is slow if half wait a second or more for the response headers.

DETAIL says if the certificate is no longer renewed, and gives the most frequent cause of failures;
"ecpctl logs" lists the requests. A failing HOST is shown with the last change before the failure, and
the command that reverts it. A site that responds with the page of "expose --maintenance" has the
HEALTH maintenance. The exit code does not depend on health.`

// SitesCommand returns the command "ecpctl sites".
func SitesCommand(env *cli.Env) *cobra.Command {
	var (
		q     client.SitesQuery
		watch bool
		limit int
	)
	cmd := &cobra.Command{
		Use:     "sites [HOST]",
		Aliases: []string{"site"},
		Short:   "List sites with their health, backends and certificates",
		Long:    sitesHelp,
		Example: `  ecpctl sites list
  ecpctl sites list --fleet edge --search shop --window 1m -o json
  ecpctl sites get app.localhost`,
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: cli.CompleteArgs(1, env.Remote(cli.SiteHosts)),
	}
	env.WithCSV(cmd, siteColumns, cli.Computed("more_endpoints", moreEndpoints))
	cli.AddFleetFlag(cmd, &q.Fleet, "show only this fleet's sites")
	flags := cmd.Flags()
	flags.BoolVarP(&watch, "watch", "w", false, "refresh every two seconds; with -o json, print one line each time")
	flags.DurationVar(&q.Window, "window", 5*time.Minute, "count the requests of this `TIME`, from 30s to 5m")
	flags.StringVar(&q.Search, "search", "", "show only sites whose hostnames contain `TEXT`")
	flags.IntVar(&limit, "limit", 0, "show at most `N` sites; 0 for all (default: 100 in a table, otherwise all)")
	cmd.RunE = env.WithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
		switch {
		case q.Window < 30*time.Second || q.Window > 5*time.Minute:
			return cli.Misuse("--window must be between 30s and 5m")
		case limit < 0:
			return cli.Misuse("--limit must not be negative")
		case !flags.Changed("limit") && env.WantsTable():
			limit = wire.DefaultLimit
		}
		q := q // this function runs again if the argument turns out to be a verb
		if len(args) > 0 {
			_, q.Host, _ = site.SplitURL(args[0])
			if q.Host == "" {
				return cli.Misuse("%q is not a hostname", args[0])
			}
			q.Host = site.NormalizeHost(q.Host)
		}
		collect := func(ctx context.Context) (*wire.Sites, error) {
			all, err := collectSites(ctx, c, q, limit)
			if err == nil && len(all.Items) == 0 && q.Host != "" && env.MustExist {
				code := wire.CodeSiteNotFound
				return nil, &client.Error{Status: code.Status(), Code: code, Detail: noSite(all, q.Host)}
			}
			return all, err
		}
		load := func(ctx context.Context) (any, func(*cli.Table), error) {
			all, err := collect(ctx)
			return all, func(t *cli.Table) { printSites(t, all, q) }, err
		}
		if watch {
			return env.Watch(cmd.Context(), load)
		}
		all, err := collect(cmd.Context())
		if err == nil && env.WantsTable() {
			defer noteOutdatedFleets(cmd.Context(), env, c, all.Items)
		}
		if err == nil && len(all.Items) == 0 && q.Host != "" {
			defer noteSimilarSite(cmd.Context(), env, c, q.Fleet, q.Host)
		}
		if err == nil {
			warnOfOmittedSites(env, all)
		}
		return env.ShowResult(all, err, func(t *cli.Table) { printSites(t, all, q) })
	})
	cmd.AddCommand(sitesExport(env)) // it needs no flag or argument, so it must take precedence over a hostname
	return env.AddVerbs(cmd, sitesCreate(env), sitesDelete(env), sitesProbe(env), sitesApply(env), sitesDiff(env))
}

// sitesCreate returns expose under another name, except that it never deletes a site.
func sitesCreate(env *cli.Env) *cobra.Command {
	cmd := cli.Synonym(ExposeCommand(env), "create HOST [TARGET...]")
	cmd.Example = `  ecpctl sites create shop.example.com 10.0.0.5:8080 10.0.0.6:8080 --accept-terms`
	cmd.Args = cobra.MinimumNArgs(1)
	remove, run := cmd.Flag("delete"), cmd.RunE
	remove.Hidden = true
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if remove.Value.String() == "true" {
			return cli.Misuse(`create does not accept --delete; to delete a site, use "ecpctl sites delete"`)
		}
		return run(cmd, args)
	}
	return cmd
}

// maxCheckedFleets limits the requests that a list of sites makes for its notices.
const maxCheckedFleets = 10

// noteOutdatedFleets names the fleets that need retranslation, since the protection in the list may be flawed.
func noteOutdatedFleets(ctx context.Context, env *cli.Env, c *client.Client, sites []wire.Site) {
	checked := map[string]bool{}
	for _, s := range sites {
		if s.Source == wire.SiteFromRaw || checked[s.Fleet] || len(checked) == maxCheckedFleets {
			continue
		}
		checked[s.Fleet] = true
		if fleet, err := c.GetFleet(ctx, s.Fleet); err == nil { // the notice is optional
			env.NoteRetranslation(fleet)
		}
	}
}

// collectSites reads up to limit sites, or all for 0. A site whose health changes may be on two pages.
func collectSites(ctx context.Context, c *client.Client, q client.SitesQuery, limit int) (*wire.Sites, error) {
	all, seen := &wire.Sites{Items: []wire.Site{}, Missing: []wire.MissingNode{}}, map[[2]string]bool{}
	for {
		if q.Limit = wire.MaxLimit; limit > 0 {
			q.Limit = min(q.Limit, limit-len(all.Items))
		}
		page, err := c.Sites(ctx, q)
		if err != nil {
			return nil, err
		}
		for _, s := range page.Items {
			if key := [2]string{s.Fleet, s.Host}; !seen[key] {
				all.Items, seen[key] = append(all.Items, s), true
			}
		}
		for _, node := range page.Missing {
			if !slices.Contains(all.Missing, node) {
				all.Missing = append(all.Missing, node)
			}
		}
		all.Total, all.Truncated, q.Cursor = page.Total, page.Truncated, page.Next
		all.RolledBack = page.RolledBack
		if page.Next == "" || limit > 0 && len(all.Items) >= limit {
			break
		}
	}
	if all.Total == 0 && q.Fleet != "" { // a misspelt fleet must not look like an empty one
		if _, err := c.GetFleet(ctx, q.Fleet); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// siteWarnings returns the reasons why sites or their traffic are missing from a list.
func siteWarnings(all *wire.Sites) []string {
	warnings := cli.MissingNodes(all.Missing)
	for _, fleet := range all.Truncated {
		warnings = append(warnings, "some sites of fleet "+cli.Clean(fleet)+" are left out, because its configuration is too large")
	}
	return warnings
}

func printSites(t *cli.Table, all *wire.Sites, q client.SitesQuery) {
	for _, text := range siteWarnings(all) {
		t.Line("Warning: %s", text)
	}
	defer printRolledBack(t, all, q.Host)
	switch {
	case len(all.Items) == 0 && q.Host+q.Search != "":
		t.Line("No site matches %q.", cmp.Or(q.Host, q.Search))
	case len(all.Items) == 0:
		t.Row(cli.Advice(`No sites yet; add one with "ecpctl expose HOST TARGET".`))
	case q.Host == "":
		printSiteRows(t, all)
	default:
		for i := range all.Items {
			if i > 0 {
				t.Line("")
			}
			printSiteDetails(t, &all.Items[i], q.Window)
		}
	}
}

func printSiteRows(t *cli.Table, all *wire.Sites) {
	t.Optional("REQ/S", "ERRORS", "CERTIFICATE", "BACKENDS", "PROTECTION", "P99", "4XX", "P50")
	t.Row("SITE", "FLEET", "HEALTH", "REQ/S", "4XX", "ERRORS", "P50", "P99", "BACKENDS", "CERTIFICATE", "PROTECTION", "DETAIL")
	var partial []string
	hosts := map[string][]string{}
	for _, s := range all.Items {
		detail := trafficDetail(&s.Traffic)
		if s.AliasOf != "" {
			detail = cli.Advice("alias of " + s.AliasOf + cli.Prefixed("; ", string(detail)))
		}
		if advice := renewalAdvice(s.Certificate); advice != "" {
			if detail != "" {
				detail += "; "
			}
			detail += advice
		}
		t.Row(slices.Concat([]any{s.Host, s.Fleet}, trafficCells(&s.Traffic), []any{
			siteBackends(&s, 2), certificateLife(s.Certificate), siteProtection(&s), detail,
		})...)
		if text := s.Traffic.Partial; text != "" {
			if hosts[text] = append(hosts[text], s.Host); len(hosts[text]) == 1 {
				partial = append(partial, text)
			}
		}
	}
	if more := all.Total - len(all.Items); more > 0 {
		t.Line("... and %s; use --search, or --limit 0", cli.Plural(more, "more site"))
	}
	for _, text := range partial {
		where := hosts[text][0]
		if more := len(hosts[text]) - 1; more > 0 {
			where += fmt.Sprintf(" and %d more", more)
		}
		t.Line("")
		t.Row(cli.Advice("The figures of " + where + " are partial: " + text))
	}
}

// siteProtection lists a site's access control, and marks the kinds that some of its routes lack.
func siteProtection(s *wire.Site) string {
	names := slices.Clone(s.Protection)
	for i, name := range names {
		if slices.Contains(s.PartialProtection, name) {
			names[i] += "(partial)"
		}
	}
	return strings.Join(names, ",")
}

func printSiteDetails(t *cli.Table, s *wire.Site, window time.Duration) {
	x, certificate := &s.Traffic, ""
	if s.Certificate != nil {
		certificate = fmt.Sprintf("%s (%s)", s.Certificate.Secret, certificateLife(s.Certificate))
	}
	t.Row("Site:", s.Host)
	if s.AliasOf != "" {
		t.Row("Alias of:", s.AliasOf)
	}
	t.Row("Fleet:", s.Fleet)
	printReadiness(t, s.Readiness)
	t.Row("Source:", s.Source)
	if s.Version != "" {
		t.Row("Version:", s.Version)
	}
	t.Row("URLs:", strings.Join(s.URLs, " "))
	t.Row("Backends:", siteBackends(s, 10))
	t.Row("Certificate:", certificate)
	if advice := renewalAdvice(s.Certificate); advice != "" {
		t.Row("Warning:", advice)
	}
	t.Row("Protection:", siteProtection(s))
	if s.Spec != nil && s.Spec.Public != nil {
		t.Row("Public:", strings.Join(s.Spec.Public, " "))
	}
	printSettings(t, s.Spec)
	named := map[string]bool{"": true}
	for _, r := range s.Rules {
		if id := kinds.IngressOfRoute(r.Name); !named[id] {
			named[id] = true
			t.Row("Ingress:", id)
		}
	}
	for _, id := range s.Policies {
		t.Row("Policy:", id)
	}
	t.Row("Health:", cli.Advice(cli.FormatHealth(x.Health)+cli.Prefixed(": ", trafficReason(x))))
	if x.Health != wire.TrafficNoData {
		requests := fmt.Sprintf("%d in the last %s", x.Requests, strings.Replace(window.String(), "m0s", "m", 1)) +
			cli.Prefixed(", errors ", share(x.ErrorPercent, x)) + cli.Prefixed(", 4xx ", share(x.ClientErrorPercent, x))
		if x.SlowPercent > 0 { // without a request log, zero would be a guess
			requests += ", slow " + share(&x.SlowPercent, x)
		}
		t.Row("Requests:", requests)
	}
	if c := s.LastChange; c != nil {
		t.Row("Last change:", fmt.Sprintf("%s %s at %s%s", c.Kind, c.Name, cli.FormatTime(c.At), cli.Prefixed(": ", c.Detail)))
		if c.By != "" {
			t.Row("Changed by:", c.By+cli.Prefixed(": ", c.Message))
		}
		if command := cmp.Or(c.RevertOnly, c.Revert); command != "" {
			t.Row("To revert:", cli.Advice(command))
		}
		if c.LaterRevisions > 0 && c.RevertOnly == "" {
			t.Row("Warning:", "that also reverts "+cli.Plural(int(c.LaterRevisions), "later revision")+"; preview it with --dry-run")
		}
	}
	if x.Partial != "" {
		t.Row("Partial:", cli.Advice(x.Partial))
	}
	if len(s.Rules) > 0 {
		t.Line("")
		t.Optional("REQ/S", "ERRORS", "BACKENDS", "P99", "4XX", "P50")
		t.Row("RULE", "HEALTH", "REQ/S", "4XX", "ERRORS", "P50", "P99", "BACKENDS", "DETAIL")
	}
	for _, r := range s.Rules {
		backends := slices.DeleteFunc(slices.Clone(s.Backends), func(b wire.SiteBackend) bool { return !slices.Contains(r.Clusters, b.Cluster) })
		detail := trafficDetail(&r.Traffic)
		if r.Traffic.Health == wire.TrafficNoData && x.Health == wire.TrafficNoData {
			detail = "" // the remedy is above
		}
		if len(s.Rules) == 1 && string(detail) == trafficReason(x) {
			detail = "" // the cause is above
		}
		match := strings.Join(append([]string{r.Match}, r.Conditions...), ", ")
		t.Row(slices.Concat([]any{match}, trafficCells(&r.Traffic), []any{backendAddresses(backends, 2), detail})...)
	}
	if s.MoreRules > 0 {
		t.Line("... and %s", cli.Plural(s.MoreRules, "more rule"))
	}
	printBackendTraffic(t, s)
}

// printSettings prints the settings of a site of expose, as that command would take them.
func printSettings(t *cli.Table, spec *wire.SiteSpec) {
	for _, setting := range sitefile.Settings(spec) {
		if setting.IsTargets() {
			t.Row("Targets:", strings.Join(setting.Values, " "))
			continue
		}
		for _, flag := range setting.Flags() {
			t.Row("Setting:", flag)
		}
	}
}

func trafficCells(x *wire.SiteTraffic) []any {
	rate := cli.FormatRate(x.RequestsPerSecond)
	if x.Health == wire.TrafficNoData {
		rate = ""
	}
	return []any{
		cli.FormatHealth(x.Health), rate, share(x.ClientErrorPercent, x), share(x.ErrorPercent, x),
		cli.FormatLatency(x.P50Ms), cli.FormatLatency(x.P99Ms),
	}
}

func share(percent *float64, of *wire.SiteTraffic) string {
	if percent == nil {
		return ""
	}
	return cli.FormatShare(*percent, float64(of.Requests))
}

func trafficReason(x *wire.SiteTraffic) string {
	reason := distinctCauses(x.Reason)
	if x.LoggedFailures > 0 {
		return cli.Plural(int(x.LoggedFailures), "logged failure") + ": " + reason
	}
	return reason
}

// distinctCauses omits a cause from the request log if a probe's result repeats it with the backend's
// address. The API has only the joined text, whose beginning released clients may match.
func distinctCauses(reason string) string {
	causes := strings.Split(reason, "; ")
	var distinct []string
	for i, cause := range causes {
		failure := strings.TrimPrefix(cause, "the backend ")
		if !slices.ContainsFunc(causes[i+1:], func(later string) bool { return strings.HasSuffix(later, failure) }) {
			distinct = append(distinct, cause)
		}
	}
	return strings.Join(distinct, "; ")
}

func trafficDetail(x *wire.SiteTraffic) cli.Advice {
	text := trafficReason(x)
	if x.Estimated {
		text += " (estimated)"
	} else if x.Partial != "" {
		text += " (partial)"
	}
	return cli.Advice(strings.TrimSpace(text))
}

// siteBackends returns the first addresses of a site's backends, and its redirect.
func siteBackends(s *wire.Site, limit int) string {
	addresses := backendAddresses(s.Backends, limit)
	if s.Spec == nil || s.Spec.Redirect == "" {
		return addresses
	}
	return "redirect to " + s.Spec.Redirect + cli.Prefixed(", ", addresses)
}

// backendAddresses returns the first addresses of some backends, and counts the rest.
func backendAddresses(backends []wire.SiteBackend, limit int) string {
	var addresses []string
	more := 0
	for _, b := range backends {
		if more += b.MoreEndpoints; len(b.Endpoints) == 0 && b.Problem != "" {
			b.Endpoints = []string{"(no endpoints)"}
		}
		for _, address := range b.Endpoints {
			if !slices.Contains(addresses, address) {
				addresses = append(addresses, address)
			}
		}
	}
	shown := addresses[:min(len(addresses), limit)]
	if more += len(addresses) - len(shown); more > 0 {
		shown = append(shown, fmt.Sprint("+", more))
	}
	return strings.Join(shown, ",")
}

// renewalAdvice returns "" unless the renewal of a certificate, which may be nil, has stopped.
func renewalAdvice(c *wire.SiteCertificate) cli.Advice {
	if c == nil || c.RenewCommand == "" {
		return ""
	}
	return cli.Advice("certificate not renewed; run: " + c.RenewCommand)
}

func certificateLife(c *wire.SiteCertificate) string {
	switch {
	case c == nil:
		return ""
	case c.DaysLeft == nil:
		return "missing"
	case *c.DaysLeft < 0:
		return "expired"
	}
	return fmt.Sprintf("%dd left", *c.DaysLeft)
}
