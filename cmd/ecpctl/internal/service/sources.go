package service

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/change"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/cmd/internal/manifest"
)

// SourcesCommand returns the command "ecpctl sources".
func SourcesCommand(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "sources [SOURCE]",
		Aliases: []string{"source"},
		Short:   "Discover endpoints from Consul, Kubernetes, DNS, Nomad or an HTTP inventory",
		Long: `A source is a service registry that the control plane watches to keep endpoints up to date. Without
an argument, list the tenant's sources. With a name, show the source's services. If the control plane
retains endpoints that the source no longer reports, the output explains why.

The registry's network must be allowed by the control plane's --source-networks setting.`,
		Example: `  ecpctl sources
  ecpctl sources get consul-eu
  ecpctl sources apply -f sources/ --dry-run`,
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: cli.CompleteArgs(1, env.Remote(sourceNames)),
		RunE: env.WithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
			if len(args) == 0 {
				return listSources(cmd.Context(), env, c)
			}
			s, err := c.GetSource(cmd.Context(), args[0])
			return env.ShowResult(s, err, func(t *cli.Table) { sourceDetail(t, s) })
		}),
	}
	env.WithCSV(cmd, sourceColumns, computedSourceColumns()...)
	cmd.AddCommand(sourcesList(env), sourcesApply(env), sourcesRelease(env), sourcesDelete(env))
	return env.AddVerbs(cmd)
}

func sourcesList(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "list",
		Short:   "List the tenant's sources",
		Example: `  ecpctl sources list`,
		Args:    cli.NoArguments,
		RunE: env.WithClient(func(cmd *cobra.Command, c *client.Client, _ []string) error {
			return listSources(cmd.Context(), env, c)
		}),
	}
	return env.WithCSV(cmd, sourceColumns, computedSourceColumns()...)
}

func listSources(ctx context.Context, env *cli.Env, c *client.Client) error {
	all, err := client.Collect(c.Sources(ctx))
	if slices.ContainsFunc(all, func(s wire.Source) bool { return s.Name == "list" }) {
		env.Note(`notice: to show the source named "list", run: ecpctl sources get list`)
	}
	return cli.ShowAll(env, all, err, func(t *cli.Table, items ...wire.Source) {
		t.Optional("SINCE")
		t.Row("NAME", "KIND", "STATE", "SERVICES", "ENDPOINTS", "SINCE", "DETAIL")
		for _, s := range items {
			endpoints, doubts := 0, 0
			for _, service := range s.Status.Services {
				endpoints += service.Endpoints
				if service.State != wire.SourceFollowing {
					doubts++
				}
			}
			detail := s.Status.Detail
			if detail == "" && doubts > 0 {
				detail = fmt.Sprintf("%s: ecpctl sources %s", cli.Plural(doubts, "service")+" to look at", s.Name)
			}
			t.Row(s.Name, kindOf(s.SourceDefinition), s.Status.State, len(s.Services), endpoints, s.Status.Since, cli.Advice(detail))
		}
	})
}

// kindOf names the registry of a source.
func kindOf(d wire.SourceDefinition) string {
	switch {
	case d.Consul != nil:
		return "consul"
	case d.Kubernetes != nil:
		return "kubernetes"
	case d.DNS != nil:
		return "dns"
	case d.HTTP != nil:
		return "http"
	case d.Nomad != nil:
		return "nomad"
	}
	return "?" // of a newer version
}

func sourceDetail(t *cli.Table, s *wire.Source) {
	t.Row("Source:", s.Name)
	t.Row("Kind:", kindOf(s.SourceDefinition))
	t.Row("State:", s.Status.State, cli.Advice(s.Status.Detail))
	t.Row("Answered:", s.Status.Answered)
	if s.Status.CredentialExpires != nil {
		t.Row("Credential expires:", s.Status.CredentialExpires)
	}
	t.Line("")
	t.Row("SERVICE", "STATE", "ENDPOINTS", "DETAIL")
	for _, x := range s.Status.Services {
		t.Row(x.Name, x.State, x.Endpoints, cli.Advice(x.Detail))
	}
}

func sourcesApply(env *cli.Env) *cobra.Command {
	var files []string
	var o client.SourceOptions
	cmd := &cobra.Command{
		Use:   "apply -f FILE|DIR|- [--dry-run]",
		Short: "Create or update sources from files",
		Long: `Create or update sources from files, one source per YAML document. As soon as a source discovers
endpoints for a service, they replace any manually managed endpoints. With --dry-run, the control
plane queries the sources and shows which endpoints would be added, removed and kept.`,
		Example: `  ecpctl sources apply -f sources/ --dry-run
  ecpctl sources apply -f sources/`,
		Args: cli.NoArguments,
	}
	flags := cmd.Flags()
	flags.StringArrayVarP(&files, "filename", "f", nil, "`FILE`, directory, or - for standard input; repeatable")
	flags.BoolVar(&o.DryRun, "dry-run", false, "query the sources without storing anything")
	flags.BoolVar(&o.Keep, "keep", false, "if a service is removed from a source, keep its endpoints as manually managed endpoints")
	flags.BoolVar(&o.Force, "force", false, "if a service is removed from a source, delete its endpoints even if an active revision uses them")
	cmd.RunE = env.WithClient(func(cmd *cobra.Command, c *client.Client, _ []string) error {
		if len(files) == 0 {
			return cli.Misuse("-f is required: specify a file, a directory, or - for standard input")
		}
		docs, err := manifest.Reader{Stdin: env.In, Expand: expandSources}.Read(files)
		if err != nil {
			return err
		}
		var written []wire.SourceWritten
		for _, d := range docs {
			var named struct {
				Name string `json:"name"`
			}
			if err := json.Unmarshal(d.Raw, &named); err != nil || named.Name == "" {
				return errors.Join(cli.ShowWritten(env, written, nil), d.Origin.Errorf("the source has no name"))
			}
			w, err := c.PutSource(cmd.Context(), named.Name, d.Raw, o)
			if err != nil {
				return errors.Join(cli.ShowWritten(env, written, nil), change.RelocateError(err, d.Origin.Locate))
			}
			written = append(written, *w)
			if !o.DryRun {
				env.Say("%s", cli.Clean(cli.PutLine("source", w.Name, w.Unchanged)))
			}
			env.Advise(w.Notices)
		}
		if o.DryRun && env.WantsTable() {
			return env.Show(written, func(t *cli.Table) { differences(t, written) })
		}
		return cli.ShowWritten(env, written, nil)
	})
	return cmd
}

// expandSources returns the sources in a document: one, or a list such as "ecpctl sources -o yaml" prints.
func expandSources(d manifest.Document) ([]manifest.Document, error) {
	var list struct {
		Items []json.RawMessage `json:"items"`
	}
	to, field := any(&list), "items"
	if d.Raw[0] == '[' {
		to, field = &list.Items, ""
	}
	if err := json.Unmarshal(d.Raw, to); err != nil {
		return nil, d.Origin.Errorf("expected a source, or a list of sources")
	}
	if list.Items == nil {
		return []manifest.Document{{Raw: definitionOf(d.Raw), Origin: d.Origin}}, nil
	}
	var out []manifest.Document
	for i, raw := range list.Items {
		out = append(out, manifest.Document{Raw: definitionOf(raw), Origin: d.Origin.Item(field, i)})
	}
	return out, nil
}

// definitionOf leaves out what only an answer has.
func definitionOf(raw json.RawMessage) json.RawMessage {
	var answer struct {
		wire.SourcePut
		Status *wire.SourceStatus `json:"status"`
	}
	if json.Unmarshal(raw, &answer) != nil || answer.Status == nil {
		return raw
	}
	definition, _ := json.Marshal(answer.SourcePut) // it has just been decoded
	return definition
}

// differences shows what a dry run has found.
func differences(t *cli.Table, all []wire.SourceWritten) {
	t.Row("SOURCE", "SERVICE", "COME", "GO", "STAY", "DETAIL")
	for _, s := range all {
		for _, x := range s.Services {
			t.Row(s.Name, x.Name, strings.Join(x.Adds, " "), strings.Join(x.Removes, " "), x.Keeps, cli.Advice(x.Detail))
		}
	}
}

func sourcesRelease(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "release NAME",
		Short: "Drop retained endpoints that a source no longer reports",
		Long: `If a source reports no endpoints for a service, the service keeps its last known endpoints. If a
source suddenly loses most of its endpoints, all of its services keep their last known endpoints.
This protects against a registry that has lost its data or revoked read access. Run this command to
confirm that the endpoints really are gone.`,
		Example:           `  ecpctl sources release consul-eu`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.CompleteArgs(1, env.Remote(sourceNames)),
		RunE: env.WithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
			w, err := c.ReleaseSource(cmd.Context(), args[0])
			return env.ShowResult(w, err, func(t *cli.Table) { t.Line("source %s released", cli.Clean(w.Name)) })
		}),
	}
}

func sourcesDelete(env *cli.Env) *cobra.Command {
	var o client.SourceOptions
	cmd := &cobra.Command{
		Use:   "delete NAME",
		Short: "Delete a source and the endpoints it discovered",
		Example: `  ecpctl sources delete consul-eu --keep
  ecpctl sources delete consul-eu --force`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.CompleteArgs(1, env.Remote(sourceNames)),
		RunE: env.WithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
			d, err := c.DeleteSource(cmd.Context(), args[0], o)
			return env.ShowDeleted("source "+args[0], d, err)
		}),
	}
	cmd.Flags().BoolVar(&o.Keep, "keep", false, "keep the discovered endpoints as manually managed endpoints")
	cmd.Flags().BoolVar(&o.Force, "force", false, "delete the source even if an active revision uses its endpoints")
	return cmd
}

func sourceNames(ctx context.Context, c *client.Client, _ cli.PartialLine) ([]string, error) {
	return cli.NamesOf(c.Sources(ctx), func(x wire.Source) string { return x.Name })
}
