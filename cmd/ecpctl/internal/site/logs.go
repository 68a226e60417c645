package site

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
	"github.com/org/envoy-control-plane/internal/site"
)

const logsHelp = `Show a fleet's recent failed and slow requests, newest first, each with the reason. HOST is a site or
the host of a request.

A request is listed if it got a status of 400 or more or a gRPC error, if its response was cut off or
never sent, or if its response took at least a second to begin. Successful requests, failed TLS
handshakes, TCP and UDP are not listed. The nodes keep the requests in memory, for up to 24 hours.

To log successful requests too, add --access-log stdout to the site's expose command. Each proxy then
writes them to Envoy's standard output, which ecp-agent keeps in log/envoy.log in its data directory,
by default /var/lib/ecp-agent.

-o json adds the proxy, the route and Envoy's details. Client addresses require the operator role.`

// followInterval matches the interval at which Envoy sends its entries.
const followInterval = time.Second

// LogsCommand returns the command "ecpctl logs".
func LogsCommand(env *cli.Env) *cobra.Command {
	var (
		fleet  string
		follow bool
		o      client.RequestLogOptions
	)
	cmd := &cobra.Command{
		Use:     "logs [HOST]",
		Aliases: []string{"log"},
		Short:   "Show recent failed and slow requests, and why they failed",
		Long:    logsHelp,
		Example: `  ecpctl logs --fleet edge
  ecpctl logs shop.example.com --fleet edge --status 5xx --since 10m
  ecpctl logs --fleet edge --client 192.0.2.0/24 -o json`,
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: cli.CompleteArgs(1, env.Remote(cli.SiteHosts)),
	}
	env.WithCSV(cmd, requestColumns)
	cli.AddDefaultedFleetFlag(cmd, &fleet, "fleet whose requests to show")
	flags := cmd.Flags()
	flags.StringVar(&o.Status, "status", "", "show only this `STATUS`, such as 404, or this class, such as 5xx")
	flags.StringVar(&o.Path, "path", "", "show only paths that begin with `PREFIX`")
	flags.StringVar(&o.Client, "client", "", "show only clients with this IP `ADDRESS`, or in this CIDR range")
	flags.StringVar(&o.RequestID, "request-id", "", "show only the request with this `ID`, from the response header x-request-id")
	flags.Var((*cli.DurationFlag)(&o.Since), "since", "show only requests from this long ago until now, such as 10m")
	flags.IntVar(&o.Limit, "limit", wire.DefaultLimit, "show at most `N` requests, up to 1000; with --follow, N earlier ones")
	flags.BoolVarP(&follow, "follow", "f", false, "print the recent requests, oldest first, and then new ones as they arrive")
	cli.CompleteFlag(cmd, "status", cli.OneOf("4xx 5xx"))
	cmd.RunE = env.WithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
		switch {
		case o.Limit < 1 || o.Limit > wire.MaxLimit:
			return cli.Misuse("--limit must be between 1 and %d", wire.MaxLimit)
		case o.Since < 0:
			return cli.Misuse("--since must not be negative")
		case len(args) > 0 && strings.Contains(args[0], "/"):
			return cli.Misuse("HOST must be a hostname, not a URL; select paths with --path")
		case len(args) > 0:
			o.Host = site.NormalizeHost(args[0])
		}
		if err := env.DefaultFleet(cmd.Context(), c, &fleet); err != nil {
			return err
		}
		log, err := c.RequestLog(cmd.Context(), fleet, o)
		switch {
		case err != nil:
			return asFlagError(err)
		case follow:
			noteScope(cmd.Context(), env, c, fleet, o.Host, log)
			return followLog(cmd.Context(), env, c, fleet, o, log)
		}
		defer noteScope(cmd.Context(), env, c, fleet, o.Host, log)
		return showLog(env, log, o)
	})
	return cmd
}

// noteScope says what the log does not have: successful requests, and perhaps a site for the host.
func noteScope(ctx context.Context, env *cli.Env, c *client.Client, fleet, host string, log *wire.RequestLog) {
	var site *wire.Site
	var sites *wire.Sites
	if host != "" {
		sites = knownSites(ctx, c, fleet)
	}
	if sites != nil {
		site = siteNamed(sites, host)
	}
	switch {
	case host == "list" && site == nil:
		env.Note(`notice: "list" was taken as a hostname; omit it to see the requests for all hosts`)
	case sites != nil:
		noteUnknownHost(env, sites, fleet, host)
	}
	switch {
	case !env.WantsTable():
	case !env.HasHumanReader():
		noteSuccessfulRequests(env, fleet, site)
	case len(log.Items) == 0: // the reader may be looking for a successful request
		env.Note(`Successful requests are only in the access log; see "ecpctl logs --help".`)
	}
}

// asFlagError turns the refusal of a filter into a usage error that names its flag.
func asFlagError(err error) error {
	if e, ok := errors.AsType[*client.Error](err); ok && e.Code == wire.CodeInvalidParameter && len(e.Errors) == 1 {
		if name := strings.TrimPrefix(e.Errors[0].Path, "query."); name == "status" || name == "client" || name == "since" {
			return cli.Misuse("--%s %s", name, e.Errors[0].Detail)
		}
	}
	return err
}

func showLog(env *cli.Env, log *wire.RequestLog, o client.RequestLogOptions) error {
	err := env.Show(log, func(t *cli.Table) {
		switch {
		case len(log.Items) > 0:
			t.Optional("DURATION", "CLIENT")
			t.Row("TIME", "STATUS", "DURATION", "REQUEST", "CLIENT", "BACKEND", "REASON")
		case o == client.RequestLogOptions{Limit: o.Limit}:
			t.Line("No failed or slow requests are logged.")
		default:
			t.Line("No logged request matches. Only failed and slow requests are logged.")
		}
		for _, r := range log.Items {
			t.Row(requestCells(&r)...)
		}
	})
	if len(log.Items) == o.Limit && (env.WantsTable() || env.WantsCSV()) {
		env.Note("Showing the newest %d; use filters or --limit to see others.", o.Limit)
	}
	for _, note := range logNotes(log) {
		env.Note("%s", note)
	}
	return err
}

// maxShownRequest keeps one long path from widening every row.
const maxShownRequest = 80

func requestCells(r *wire.LoggedRequest) []any {
	status := ""
	if r.Status != 0 {
		status = strconv.Itoa(r.Status)
	}
	request := []rune(strings.TrimSpace(r.Method + " " + r.Host + r.Path))
	if len(request) > maxShownRequest {
		request = append(request[:maxShownRequest-3], []rune("...")...)
	}
	reason := r.Reason
	if r.Cause == wire.CauseOther && r.Details != "" {
		reason += " (" + r.Details + ")"
	} else if r.Policy != "" {
		reason += " (" + r.Policy + ")"
	} else if id := kinds.IngressOfRoute(r.Route); id != "" {
		reason = strings.TrimSpace(reason + " (" + id + ")")
	}
	return []any{r.Time, status, time.Duration(r.DurationMs) * time.Millisecond, string(request), r.Client, r.Backend, reason}
}

// logNotes says why a log is partial or empty.
func logNotes(log *wire.RequestLog) (notes []string) {
	const partial = "warning: the log is partial: "
	for _, text := range cli.MissingNodes(log.Missing) {
		notes = append(notes, partial+text)
	}
	if log.ReportingProxies > 0 && log.ReportingProxies < log.ConnectedProxies { // for none, the hint says why
		notes = append(notes, fmt.Sprintf(partial+"%d of %d proxies report their requests; see the nodes' --request-log-proxies",
			log.ReportingProxies, log.ConnectedProxies))
	}
	if log.Incomplete {
		notes = append(notes, partial+"more requests failed than the nodes could take, and some were lost")
	}
	if log.Hint != "" {
		notes = append(notes, "hint: "+cli.Clean(log.Hint))
	}
	return notes
}

// followLog prints a log and then polls for more, until ctx ends. It outlasts an outage of the nodes.
func followLog(ctx context.Context, env *cli.Env, c *client.Client, fleet string, o client.RequestLogOptions, log *wire.RequestLog) error {
	var noted []string
	note := func(notes ...string) { // each once, for as long as it applies
		for _, text := range notes {
			if !slices.Contains(noted, text) {
				env.Note("%s", text)
			}
		}
		noted = notes
	}
	o.Since, o.Limit = 0, wire.MaxLimit
	for err := error(nil); ; log, err = c.RequestLog(ctx, fleet, o) {
		pause := followInterval
		refusal, _ := errors.AsType[*client.Error](err)
		switch {
		case ctx.Err() != nil:
			return nil //nolint:nilerr // Ctrl-C is the normal way to stop.
		case refusal != nil && refusal.Status < http.StatusInternalServerError && refusal.Status != http.StatusTooManyRequests:
			return err
		case err != nil:
			note("warning: retrying: " + cli.Clean(err.Error()))
		default:
			if err := printRequests(env, log.Items); err != nil {
				return err
			}
			note(logNotes(log)...)
			if o.Cursor = log.Cursor; len(log.Items) == o.Limit {
				pause = 0
			}
		}
		select {
		case <-ctx.Done():
		case <-time.After(pause):
		}
	}
}

// printRequests prints each request separately, oldest first.
func printRequests(env *cli.Env, items []wire.LoggedRequest) error {
	if env.WantsCSV() {
		rows := slices.Clone(items)
		slices.Reverse(rows)
		return env.WriteCSV(rows)
	}
	for _, r := range slices.Backward(items) {
		var err error
		switch env.Output {
		case "json":
			err = env.JSONEncoder().Encode(r)
		case "yaml":
			_, _ = fmt.Fprintln(env.Out, "---") // Show reports a broken pipe
			err = env.Show(r, nil)
		default:
			cells := requestCells(&r)
			cells[0] = cli.FormatTime(r.Time)
			for i, cell := range cells {
				cells[i] = cmp.Or(cli.Clean(fmt.Sprint(cell)), "-")
			}
			err = printRequestCells(env, cells)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// printRequestCells prints one row of a followed log. The widths of later rows are unknown, so a narrow
// terminal always gets the reason on a line of its own.
func printRequestCells(env *cli.Env, cells []any) error {
	const usualWidth = 160
	width := env.TableWidth()
	if width == 0 || width >= usualWidth {
		_, err := fmt.Fprintf(env.Out, "%s  %-3s  %-7s  %-40s  %-15s  %-21s  %s\n", cells...)
		return err
	}
	first := fmt.Sprintf("%s  %-3s  %-7s  %s", cells[:4]...)
	rest := cli.Fold(fmt.Sprintf("%[3]s (client %[1]s, backend %[2]s)", cells[4:]...), width)
	_, err := fmt.Fprintf(env.Out, "%s\n%s\n", first, strings.Join(rest, "\n"))
	return err
}
