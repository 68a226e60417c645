package fleet

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

// DocumentsCommand returns the command "ecpctl documents".
func DocumentsCommand(env *cli.Env) *cobra.Command {
	var fleet string
	var revision uint64
	cmd := &cobra.Command{
		Use:        "documents [--fleet FLEET] [ID]",
		Aliases:    []string{"document"},
		SuggestFor: documentKinds(),
		Short:      "Show and delete a fleet's Gateway API documents",
		Long: `Show the documents in a fleet's current revision or an earlier one. An ID is KIND/NAMESPACE/NAME, or
Namespace/NAME. CONDITIONS lists the conditions that hold for all listeners or parents of a document,
and those that indicate a problem, with their reasons. For an Ingress, it shows the verdict: ready,
partial or blocked. MESSAGE describes the first problem.

With -o yaml or -o json, print the full objects with their status, in a format that "ecpctl apply"
accepts.`,
		Example: `  ecpctl documents list --fleet store
  ecpctl documents get --fleet store HTTPRoute/shop/cart -o yaml
  ecpctl documents list --fleet store --revision 1 -o yaml > store-1.yaml`,
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: cli.CompleteArgs(1, env.Remote(documentIDs)),
	}
	env.WithCSV(cmd, documentColumns, computedDocumentColumns()...)
	cli.AddDefaultedFleetFlag(cmd, &fleet, "fleet whose documents to show")
	cmd.Flags().Uint64Var(&revision, "revision", 0, "show this `REVISION`; 0 means the current revision")
	cmd.RunE = env.WithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
		if err := env.DefaultFleet(cmd.Context(), c, &fleet); err != nil {
			return err
		}
		if len(args) == 1 {
			one, err := c.GetDocument(cmd.Context(), fleet, args[0], revision)
			return cli.ShowOne(env, &one, err, documentRows)
		}
		all, err := client.Collect(c.Documents(cmd.Context(), fleet, revision))
		return cli.ShowAll(env, all, err, documentRows)
	})
	return env.AddVerbs(cmd, deleteDocument(env))
}

// documentKinds returns the kinds in lower case, as users of kubectl type them.
func documentKinds() (names []string) {
	for _, k := range kinds.All() {
		names = append(names, strings.ToLower(k.Name))
	}
	return names
}

func documentRows(t *cli.Table, items ...json.RawMessage) {
	t.Row("ID", "CONDITIONS", "MESSAGE")
	for _, raw := range items {
		d := summarizeDocument(raw)
		t.Row(d.id, d.conditions, cli.Advice(d.message))
	}
}

// documentSummary is a document's row in a list.
type documentSummary struct{ id, kind, conditions, message string }

func summarizeDocument(raw json.RawMessage) documentSummary {
	var o struct {
		Kind     string
		Metadata struct{ Namespace, Name string }
		Status   documentStatus
	}
	_ = json.Unmarshal(raw, &o) // if a newer node sends other fields, the table shows less
	conditions, message := summarizeConditions(o.Status.all())
	if o.Status.Verdict != "" {
		conditions, message = o.Status.Verdict, o.Status.cause()
	}
	id := wire.DocumentID(o.Kind, o.Metadata.Namespace, o.Metadata.Name)
	return documentSummary{id: id, kind: o.Kind, conditions: conditions, message: message}
}

// documentStatus covers the status of all kinds, and each of its parts.
type documentStatus struct {
	Conditions                    []condition
	Listeners, Parents, Ancestors []documentStatus

	// An Ingress has these instead.
	Verdict  string
	Findings []struct{ Field, Effect, Detail string }
}

// cause returns the first finding that explains a verdict other than "ready".
func (s documentStatus) cause() string {
	for _, f := range s.Findings {
		if f.Effect == s.Verdict {
			return f.Field + ": " + f.Detail
		}
	}
	return ""
}

func (s documentStatus) all() []condition {
	all := slices.Clone(s.Conditions)
	for _, part := range slices.Concat(s.Listeners, s.Parents, s.Ancestors) {
		all = append(all, part.Conditions...)
	}
	return all
}

type condition struct{ Type, Status, Reason, Message string }

// healthy reports whether a condition has its normal status, which for a few types is False.
func (c condition) healthy() bool {
	switch c.Type {
	case "Conflicted", "OverlappingTLSConfig", "PartiallyInvalid", "InsecureFrontendValidationMode":
		return c.Status == "False"
	}
	return c.Status == "True"
}

// summarizeConditions returns a text such as "Accepted,ResolvedRefs=False(RefNotPermitted)", and
// the message of the first unhealthy condition.
func summarizeConditions(conditions []condition) (summary, message string) {
	var words []string
	for _, c := range conditions {
		word := c.Type
		switch {
		case !c.healthy():
			word, message = c.Type+"="+c.Status+"("+c.Reason+")", cmp.Or(message, c.Message)
		case c.Status == "False":
			continue
		case slices.ContainsFunc(conditions, func(other condition) bool { return other.Type == c.Type && !other.healthy() }):
			continue
		}
		if !slices.Contains(words, word) {
			words = append(words, word)
		}
	}
	return strings.Join(words, ","), message
}

func documentIDs(ctx context.Context, c *client.Client, l cli.PartialLine) ([]string, error) {
	fleet, revision, err := l.FleetAndRevision(ctx, c)
	if err != nil {
		return nil, err
	}
	return cli.NamesOf(c.Documents(ctx, fleet, revision), func(raw json.RawMessage) string {
		var o struct {
			Kind     string
			Metadata struct{ Namespace, Name string }
		}
		if json.Unmarshal(raw, &o) != nil {
			return ""
		}
		return wire.DocumentID(o.Kind, o.Metadata.Namespace, o.Metadata.Name)
	})
}
