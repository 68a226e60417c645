package proxy

import (
	"errors"
	"fmt"
	"net/http"
	"path"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/cmd/internal/manifest"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

// ExplainCommand returns the command "ecpctl explain".
func ExplainCommand(env *cli.Env) *cobra.Command {
	var (
		fleet   string
		headers []string
		in      wire.ExplainRequest
	)
	cmd := &cobra.Command{
		Use:   "explain {URL | HOST[:PORT][/PATH]}",
		Short: "Show how a fleet routes a request",
		Long: `Show the listener, route and backends that handle a request, why earlier routes do not match, and
which clusters, endpoints or secrets are missing. The control plane evaluates the fleet's stored
Envoy resources, whether raw or generated from documents, and sends no traffic. Each backend
is shown with its live traffic from all routes, as in "ecpctl top", and with the hosts that agents
report as unhealthy.

URL has the scheme http, https, tls, tcp or udp. Without a scheme, the command uses the scheme and
port on which the fleet serves HOST, preferring HTTPS. The request has only the headers given with -H.
Filters that may reject or reroute it, such as Lua or JWT authentication, are listed but not run.

The outcome is forward, redirect or respond, with exit code 0, or no_listener, no_route or unknown,
with exit code 1. It is unknown if it depends on something that the control plane cannot evaluate,
such as the client's address.`,
		Example: `  ecpctl explain localhost:10000 --fleet edge
  ecpctl explain http://localhost:10000/cart --fleet edge -X POST -H Cookie:beta=1 -o json`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.CompleteArgs(1, env.Remote(cli.SiteHosts)),
	}
	cli.AddDefaultedFleetFlag(cmd, &fleet, "fleet to evaluate")
	cmd.Flags().StringVarP(&in.Method, "method", "X", "", "HTTP `METHOD` (default GET)")
	cmd.Flags().StringArrayVarP(&headers, "header", "H", nil, "request header, as `'NAME: VALUE'` (repeatable)")
	cmd.Flags().Uint64Var(&in.Revision, "revision", 0, "`REVISION` to evaluate (default: the current one)")
	cli.CompleteFlag(cmd, "method", cli.OneOf("GET HEAD POST PUT PATCH DELETE OPTIONS"))
	cmd.RunE = env.WithClient(func(cmd *cobra.Command, c *client.Client, args []string) (err error) {
		in.URL = cli.WithASCIIHost(args[0])
		if in.Headers, err = parseHeaders(headers); err != nil {
			return err
		}
		if err := env.DefaultFleet(cmd.Context(), c, &fleet); err != nil {
			return err
		}
		if startsWithHost(in.URL) {
			if in.URL, err = completeURL(cmd.Context(), c, fleet, in.URL); err != nil {
				return err
			}
			env.Note("URL: %s", cli.Clean(in.URL))
		}
		x, err := c.Explain(cmd.Context(), fleet, in)
		if e, ok := errors.AsType[*client.Error](err); ok && e.Code == wire.CodeInvalid {
			if len(e.Errors) == 1 { // the user has typed arguments, not a request body
				return cli.Misuse("%s", manifest.Describe(e.Errors[0]))
			}
			return &cli.ExitError{Code: cli.ExitUsage, Err: err}
		}
		if err := env.ShowResult(x, err, func(t *cli.Table) { printExplanation(t, fleet, x) }); err != nil {
			return err
		}
		if x.Outcome != wire.ExplainForward && x.Outcome != wire.ExplainRedirect && x.Outcome != wire.ExplainRespond {
			noteSimilarSite(cmd.Context(), env, c, fleet, in.URL)
			return &cli.ExitError{Code: cli.ExitFailed}
		}
		return nil
	})
	return cmd
}

// parseHeaders parses flags of the form "NAME: VALUE". It joins repeated headers as Envoy does.
func parseHeaders(flags []string) (map[string]string, error) {
	headers := map[string]string{}
	for _, flag := range flags {
		name, value, ok := strings.Cut(flag, ":")
		if !ok || name == "" {
			return nil, cli.Misuse("--header must have the form 'NAME: VALUE', got %q", flag)
		}
		name, value = strings.ToLower(name), strings.TrimSpace(value)
		if earlier, repeated := headers[name]; repeated && name == "cookie" {
			value = earlier + "; " + value
		} else if repeated {
			value = earlier + "," + value
		}
		headers[name] = value
	}
	return headers, nil
}

// printExplanation prints the steps of a request in order, and ends with the outcome and warnings.
func printExplanation(t *cli.Table, fleet string, x *wire.Explanation) {
	row := func(label, text string) {
		if text != "" {
			t.Row(label+":", cli.Advice(text))
		}
	}
	row("Fleet", fmt.Sprintf("%s, revision %d", fleet, x.Revision))
	row("Listener", x.Listener)
	row("Virtual host", x.VirtualHost)
	for _, s := range x.Skipped {
		row("Skipped", s.Route+": "+s.Reason)
	}
	if x.MoreSkipped > 0 {
		row("Skipped", cli.Plural(x.MoreSkipped, "more route"))
	}
	if x.Match != "" {
		row("Route", fmt.Sprintf("%s (%s)", x.Route, x.Match))
	} else {
		row("Route", x.Route)
	}
	switch {
	case x.Rule == nil:
		row("Document", x.Document)
	case kinds.IsIngressID(x.Document): // its routes are named ID/RULE/PATH
		row("Document", fmt.Sprintf("%s, spec.rules[%d].http.paths[%s]", x.Document, *x.Rule, path.Base(x.Route)))
	default:
		row("Document", fmt.Sprintf("%s, spec.rules[%d]", x.Document, *x.Rule))
	}
	for _, id := range x.Policies {
		row("Policy", id)
		for _, f := range x.PolicyFeatures {
			if f.Policy == id {
				t.Row("", "  "+f.Name+": "+f.Summary)
			}
		}
	}
	if len(x.Filters) > 0 {
		row("Filters", strings.Join(x.Filters, ", ")+" (not evaluated; may reject, answer or reroute the request)")
	}
	row("Path", x.Path)
	for i, line := range backendLines(x) {
		row("Backend", line)
		if live := x.Backends[i].Traffic; live != nil {
			row("Traffic", trafficLine(live))
		}
		for _, h := range x.Backends[i].UnhealthyHosts {
			row("Unhealthy", h.Address+cli.Prefixed(", ", h.Reason)+", seen by "+cli.SeenBy(&h))
		}
	}
	row("Location", x.Location)
	outcome := x.Outcome
	if x.Status != 0 {
		outcome += fmt.Sprintf(" (%s)", statusText(x.Status))
	}
	if x.Detail != "" {
		outcome += ": " + x.Detail
	}
	row("Outcome", outcome)
	for _, r := range x.OtherResponses {
		row("Otherwise", strings.TrimSpace(fmt.Sprintf("%.4g%% of requests get %s %s", r.Percent, statusText(r.Status), r.Location)))
	}
	for _, text := range slices.Concat(x.Warnings, cli.MissingNodes(x.Missing)) {
		row("Warning", text)
	}
	for _, text := range x.Notes {
		row("Note", text)
	}
}

func statusText(status int) string {
	return strings.TrimSpace(fmt.Sprint(status, " ", http.StatusText(status)))
}

// backendLines describes each backend and, if traffic is split, its share of all requests.
func backendLines(x *wire.Explanation) (lines []string) {
	total, forwarded := 0.0, 100.0
	for _, b := range x.Backends {
		total += float64(b.Weight)
	}
	for _, r := range x.OtherResponses {
		forwarded -= r.Percent
	}
	for _, b := range x.Backends {
		line := b.Cluster
		if len(x.Backends) > 1 || len(x.OtherResponses) > 0 {
			line += fmt.Sprintf(" (weight %d, %.4g%%)", b.Weight, forwarded*float64(b.Weight)/max(total, 1))
		}
		if len(b.Endpoints) > 0 {
			line += " at " + strings.Join(b.Endpoints, ", ")
		}
		if b.MoreEndpoints > 0 {
			line += fmt.Sprintf(" and %d more", b.MoreEndpoints)
		}
		if b.Path != "" {
			line += ", with path " + b.Path
		}
		lines = append(lines, line)
	}
	return lines
}
