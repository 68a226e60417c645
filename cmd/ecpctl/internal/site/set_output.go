package site

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/change"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/sitefile"
	"github.com/org/envoy-control-plane/cmd/internal/manifest"
)

const (
	// maxShownSites is the number of sites that are printed. The others are only counted.
	maxShownSites = 50
	// maxShownLines does the same for actions, warnings and notices.
	maxShownLines = 20
	// maxShownItems is the length of a list above which a diff has only the items that differ.
	maxShownItems = 6
)

// locateAdvice makes the warnings and notices in a result refer to the file.
func (r *setRun) locateAdvice(done *wire.SitesChanged) {
	done.Notices = manifest.Relocate(done.Notices, r.file.Locate)
	done.Change.Warnings = manifest.Relocate(done.Change.Warnings, r.file.Locate)
	done.Change.Notices = manifest.Relocate(done.Change.Notices, r.file.Locate)
	indexes := map[string]int{}
	for i, entry := range r.file.Set.Sites {
		indexes[entry.Host] = i
	}
	for i := range done.Sites {
		o := &done.Sites[i]
		o.Notices = manifest.Relocate(o.Notices, func(field string) (string, int) {
			if index, isListed := indexes[o.Host]; isListed {
				return r.file.LocateField(index, field)
			}
			return o.Host, 0
		})
	}
}

func noticesOf(done *wire.SitesChanged) []wire.FieldError {
	notices := slices.Concat(done.Change.Notices, done.Notices)
	for _, o := range done.Sites {
		notices = append(notices, o.Notices...)
	}
	return notices
}

// sayAdvice prints the warnings and notices, and the sites that the file omits.
func (r *setRun) sayAdvice(done *wire.SitesChanged) {
	r.warn(done.Change.Warnings)
	r.advise(noticesOf(done))
	if len(done.Unlisted) == 0 {
		return
	}
	advice := `if other files share the fleet, name this file's hostnames in the top-level key "only"; to delete unlisted sites, add --prune`
	if r.file.Set.Only != nil {
		advice = `to delete unlisted sites inside "only", add --prune`
	}
	// A fleet may have several files, so this fails no --fail-on-notice.
	r.Note("fleet %s keeps %s that the file does not list: %s; %s",
		r.f.Fleet, cli.Plural(len(done.Unlisted), "site"), cli.NameSome(done.Unlisted), advice)
}

func (r *setRun) warn(warnings []wire.FieldError) {
	r.Warn(warnings[:min(len(warnings), maxShownLines)])
	if more := len(warnings) - maxShownLines; more > 0 {
		r.Note("and %s; -o json has all", cli.Plural(more, "more warning"))
	}
}

// advise prints every finding, and the first of the other notices.
func (r *setRun) advise(notices []wire.FieldError) {
	others := 0
	for _, n := range notices {
		if !n.IsFinding() {
			others++
		}
		if n.IsFinding() || others <= maxShownLines {
			r.Advise([]wire.FieldError{n})
		}
	}
	if more := others - maxShownLines; more > 0 {
		r.Note("and %s; -o json has all", cli.Plural(more, "more notice"))
	}
}

func (r *setRun) sayLines(lines []string) {
	for _, line := range lines[:min(len(lines), maxShownLines)] {
		r.Say("%s", cli.Clean(line))
	}
	if more := len(lines) - maxShownLines; more > 0 {
		r.Say("and %d more; -o json has all", more)
	}
}

// changedSites returns the sites that change. Those that may lose requests come first, so that a long
// list does not hide them.
func (r *setRun) changedSites() (changed []wire.SiteOutcome, summary string) {
	var counts []string
	for _, op := range []string{wire.OpRemoved, wire.OpUpdated, wire.OpAdded} {
		before := len(changed)
		for _, o := range r.result.Sites {
			if o.Op == op {
				changed = append(changed, o)
			}
		}
		if n := len(changed) - before; n > 0 {
			counts = append(counts, cli.Plural(n, "site")+" "+op)
		}
	}
	if n := r.result.Unchanged; n > 0 || counts == nil {
		counts = append(counts, cli.Plural(n, "site")+" unchanged")
	}
	return changed, strings.Join(counts, ", ")
}

// sayPreview prints the result of a dry run.
func (r *setRun) sayPreview() {
	done := &r.result
	if !done.Differs {
		r.Say("fleet %s: no difference, revision %d would stay", r.f.Fleet, done.Change.Revision)
		r.sayActions()
		return
	}
	if done.FleetCreated {
		r.Say("fleet %s would be created", r.f.Fleet)
	}
	changed, summary := r.changedSites()
	reach := ""
	if a := done.Change.Affected; a != nil && a.Connected > 0 {
		reach = ", for " + cli.Plural(a.Connected, "connected proxy")
	}
	r.Say("fleet %s: compared with revision %d, %s%s", r.f.Fleet, done.Change.Revision, summary, reach)
	change.SayRadius(r.Env, done.Change.Affected)
	for _, g := range done.Gateways {
		change.SayLines(r.Env, "all sites of Gateway "+g.Gateway, diffSettings(sitefile.Settings(&g.Previous), sitefile.Settings(&g.Spec)))
	}
	for _, o := range changed[:min(len(changed), maxShownSites)] {
		lines := diffSettings(keysOf(o.Previous), keysOf(o.Spec))
		if lines == nil && o.Op == wire.OpUpdated {
			lines = []string{"  its passwords or its client secret differ"}
		}
		change.SayLines(r.Env, o.Op+" site "+o.Host, lines)
	}
	r.sayRest(changed)
	change.SayImpact(r.Env, done.Change)
}

// sayApplied prints what has been written.
func (r *setRun) sayApplied() {
	done := &r.result
	if done.FleetCreated {
		r.Say("fleet %s created", r.f.Fleet)
	}
	changed, summary := r.changedSites()
	switch hasRevision := len(done.Change.Changed)+len(done.Change.Documents) > 0; {
	case hasRevision:
		r.Say("fleet %s: revision %d, %s", r.f.Fleet, done.Change.Revision, summary)
	case changed != nil:
		r.Say("fleet %s: %s, revision %d stays", r.f.Fleet, summary, done.Change.Revision)
	default:
		r.Say("fleet %s: no difference, revision %d stays", r.f.Fleet, done.Change.Revision)
	}
	for _, g := range done.Gateways {
		r.Say("  %-7s  Gateway %s", wire.OpUpdated, cli.Clean(g.Gateway))
	}
	for _, o := range changed[:min(len(changed), maxShownSites)] {
		r.Say("  %-7s  %s", o.Op, cli.Clean(o.Host))
	}
	r.sayRest(changed)
	r.sayPasswords()
}

// sayRest follows the list of changed sites with whatever that list omits.
func (r *setRun) sayRest(changed []wire.SiteOutcome) {
	if more := len(changed) - maxShownSites; more > 0 {
		r.Say("and %s; -o json has all", cli.Plural(more, "more site"))
	}
	if len(changed)+len(r.result.Gateways) == 0 { // for example, after an upgrade of the translator
		change.SayChanges(r.Env, change.NewList(r.result.Change.Documents, r.result.Change.Changed))
	}
	r.sayActions()
}

func (r *setRun) sayActions() {
	var actions []string
	for _, o := range r.result.Sites {
		actions = append(actions, o.Actions...)
	}
	r.sayLines(actions)
}

// sayPasswords prints all generated passwords, however many there are.
func (r *setRun) sayPasswords() {
	found := false
	for _, o := range r.result.Sites {
		for _, user := range slices.Sorted(maps.Keys(o.Passwords)) {
			r.Say("%s: password for %s: %s", cli.Clean(o.Host), cli.Clean(user), cli.Clean(o.Passwords[user]))
			found = true
		}
	}
	if found {
		r.Say(savePasswords)
	}
}

// keysOf returns the keys of a site, which may be nil, without the default ports.
func keysOf(spec *wire.SiteSpec) []sitefile.Setting {
	return slices.DeleteFunc(sitefile.OwnSettings(spec), func(s sitefile.Setting) bool {
		return s.Key == "http-port" && s.Values[0] == "80" || s.Key == "https-port" && s.Values[0] == "443"
	})
}

// diffSettings returns the old and new values of the keys that differ, as the lines of a diff.
func diffSettings(before, after []sitefile.Setting) (lines []string) {
	valuesIn := func(settings []sitefile.Setting, key string) []string {
		if i := slices.IndexFunc(settings, func(s sitefile.Setting) bool { return s.Key == key }); i >= 0 {
			return settings[i].Values
		}
		return nil
	}
	for _, s := range before {
		if valuesIn(after, s.Key) == nil {
			lines = append(lines, diffLines("-", s, s.Values, nil)...)
		}
	}
	for _, s := range after {
		if old := valuesIn(before, s.Key); !slices.Equal(old, s.Values) {
			lines = slices.Concat(lines, diffLines("-", s, old, s.Values), diffLines("+", s, s.Values, old))
		}
	}
	return lines
}

// diffLines returns the line for one side of a key, if that side has anything to show.
func diffLines(sign string, s sitefile.Setting, values, other []string) []string {
	s.Values = values
	if max(len(values), len(other)) > maxShownItems {
		s.Values = slices.DeleteFunc(slices.Clone(values), func(item string) bool { return slices.Contains(other, item) })
	}
	if len(s.Values) == 0 {
		return nil
	}
	line := sign + " " + s.String()
	if same := len(values) - len(s.Values); same > 0 {
		line += fmt.Sprintf(" and %d unchanged", same)
	}
	return []string{line}
}
