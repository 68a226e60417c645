package change

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/internal/envoy/xdscluster"
)

// maxListed is the number of changes that are printed in a list.
const maxListed = 100

// List holds the changes of a revision as they are shown to users.
type List struct {
	// Direct has the documents, followed by the resources that are not a result of them.
	Direct []wire.Change
	// Generated is only summarized. It is empty if no document has changed, as in a retranslation,
	// because the generated resources are then the change itself.
	Generated []wire.Change
}

// NewList sorts the changed documents and resources of a revision for display.
func NewList(documents, resources []wire.Change) List {
	l := List{Direct: slices.Clone(documents)}
	for _, ch := range resources {
		if len(documents) > 0 && strings.HasPrefix(ch.Name, xdscluster.GeneratedPrefix) {
			l.Generated = append(l.Generated, ch)
		} else {
			l.Direct = append(l.Direct, ch)
		}
	}
	return l
}

// Empty reports whether nothing has changed.
func (l List) Empty() bool { return len(l.Direct) == 0 }

// String returns the number of changes, such as "2 changes".
func (l List) String() string { return cli.Plural(len(l.Direct), "change") }

// SayChanges prints one line for each change.
func SayChanges(env *cli.Env, l List) {
	if !env.WantsTable() {
		return
	}
	t := env.NewTable(env.Out)
	for _, ch := range l.Direct[:min(len(l.Direct), maxListed)] {
		t.Row("  "+ch.Op, ch.Type, ch.Name)
	}
	_ = t.Flush() // Say ignores the error too
	if more := len(l.Direct) - maxListed; more > 0 {
		env.Say("  and %d more; -o json has all", more)
	}
	if len(l.Generated) > 0 {
		env.Say("  generated resources: %s", l.summarizeGenerated())
	}
}

// sayDiffs prints each change with its diff.
func sayDiffs(env *cli.Env, l List) {
	SayDiff(env, l.Direct)
	if len(l.Generated) > 0 {
		env.Say("generated resources: %s; -o yaml shows them", l.summarizeGenerated())
	}
}

// summarizeGenerated returns a text such as "2 clusters added, 1 route updated".
func (l List) summarizeGenerated() string {
	counts := map[string]int{}
	for _, ch := range l.Generated {
		counts[ch.Type+" "+ch.Op]++
	}
	var parts []string
	for _, key := range slices.Sorted(maps.Keys(counts)) {
		kind, op, _ := strings.Cut(key, " ")
		if kind == "route" { // in Gateway API, a route is a document
			kind = "route configuration"
		}
		parts = append(parts, cli.Plural(counts[key], kind)+" "+op)
	}
	return cli.Clean(strings.Join(parts, ", "))
}

// sayChanged prints the new revision, or that nothing differs.
func sayChanged(env *cli.Env, fleet string, c *wire.Changed) {
	changes := NewList(c.Documents, c.Changed)
	sayRevision(env, fleet, c.Revision, changes)
	SayChanges(env, changes)
	env.Warn(c.Warnings)
	env.Advise(c.Notices)
}

// SayChangedSettings prints the new revision with a diff of a site's settings. The diff replaces the
// documents and generated resources, which would describe the same change again.
func SayChangedSettings(env *cli.Env, fleet string, c *wire.Changed, diff []string) {
	sayRevision(env, fleet, c.Revision, NewList(c.Documents, c.Changed))
	SayDiffLines(env, diff)
	env.Warn(c.Warnings)
	env.Advise(c.Notices)
}

func sayRevision(env *cli.Env, fleet string, revision uint64, changes List) {
	if changes.Empty() {
		env.Say("fleet %s: no difference, revision %d stays", fleet, revision)
	} else {
		env.Say("fleet %s: revision %d, %s", fleet, revision, changes)
	}
}

// SayRadius prints what a change does to the proxies.
func SayRadius(env *cli.Env, r *wire.Affected) {
	if r == nil || r.Connected == 0 || len(r.Steps) == 0 {
		return
	}
	steps := make([]string, len(r.Steps))
	for i, s := range r.Steps {
		steps[i] = fmt.Sprint(s.Proxies)
	}
	counts := strings.Join(steps, ", ") + " proxies"
	if len(steps) == 1 {
		counts = cli.Plural(r.Steps[0].Proxies, "proxy")
	}
	size := ""
	if r.Bytes > 0 { // a removal sends no resource
		size = "; " + cli.Plural(r.Bytes, "byte") + " per proxy"
	}
	env.Say("  steps: %s%s", counts, size)
	if len(r.Draining) > 0 {
		env.Say("  listeners whose connections drain: %s", cli.Clean(strings.Join(r.Draining, ", ")))
	}
}

// SayDryRun prints the result of a dry run of a revision, with its warnings and notices.
func SayDryRun(env *cli.Env, fleet string, c *wire.Changed) {
	sayRevisionDiff(env, fleet, c)
	env.Warn(c.Warnings)
	env.Advise(c.Notices)
}

// sayRevisionDiff prints the differences that a dry run of a revision has found.
func sayRevisionDiff(env *cli.Env, fleet string, c *wire.Changed) {
	if changes := NewList(c.Documents, c.Changed); changes.Empty() {
		env.Say("fleet %s: no difference, revision %d would stay", fleet, c.Revision)
	} else {
		reach := ""
		if c.Affected != nil {
			reach = ", for " + cli.Plural(c.Affected.Connected, "connected proxy")
		}
		env.Say("fleet %s: %s to revision %d%s", fleet, changes, c.Revision, reach)
		SayRadius(env, c.Affected)
		sayDiffs(env, changes)
		SayImpact(env, c)
	}
}

// SayImpact prints the affected rules. They come last, so that a long diff does not hide them.
func SayImpact(env *cli.Env, c *wire.Changed) {
	if len(c.Impact) > 0 {
		var text strings.Builder
		table := env.NewTable(&text)
		table.Row("SITE", "RULE", "TRAFFIC", "EFFECT")
		for _, x := range c.Impact {
			rate := ""
			if r := x.RequestsPerSecond; r != nil && *r == 0 {
				rate = "idle"
			} else if r != nil {
				rate = cli.FormatRate(*r) + " req/s"
			}
			table.Row(x.Site, x.Rule, rate, x.Detail)
		}
		_ = table.Flush() // a Builder never fails
		env.Say("\n%s", strings.TrimSuffix(text.String(), "\n"))
	}
	if more := c.ImpactTotal - len(c.Impact); more > 0 {
		env.Say("and %s", cli.Plural(more, "more rule"))
	}
	if c.ImpactTruncated {
		env.Say("the change is too large to find all affected sites")
	}
}
