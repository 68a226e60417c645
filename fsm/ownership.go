package fsm

import (
	"fmt"
	"strings"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// Only a translated command may change documents and generated resources. Force overrides none of
// the checks in this file: clients that know nothing about documents use it to prune a fleet.

// checkTranslatedFrom rejects a translation of a revision that is no longer the current one. It
// compares log indexes, because revision numbers start again when a fleet is recreated.
func (r *revisionBuilder) checkTranslatedFrom(c *fsmpb.ChangeFleet) *Error {
	if r.t.level < LevelDocuments || c.TranslatedFrom == nil {
		return nil
	}
	var current uint64
	if r.base != nil {
		current = r.base.Info.Index
	}
	if *c.TranslatedFrom == current {
		return nil
	}
	return Refusal(CodeTranslationStale,
		"fleet %q changed while its documents were being translated; nothing was written, so it is safe to retry", c.Fleet)
}

// spares reports whether a command in replace mode keeps a resource that it does not list.
func (r *revisionBuilder) spares(c *fsmpb.ChangeFleet, res *fsmpb.Resource) bool {
	return r.t.level >= LevelDocuments && !c.Translated && (!IsServed(res.TypeUrl) || r.t.isGenerated(r.base, res.Name))
}

// checkOwnership rejects a command that would mix up raw and generated resources.
func (r *revisionBuilder) checkOwnership(c *fsmpb.ChangeFleet, next *Revision) *Error {
	switch {
	case r.t.level < LevelDocuments:
		return nil
	case !c.Translated:
		if err := r.protectGenerated(c, next); err != nil {
			return err
		}
		return r.protectReferenced(next)
	case c.Mode == fsmpb.ChangeFleet_MERGE && !r.t.hasDocuments(r.base) && r.t.hasDocuments(next):
		// Replace mode restores a whole revision, so no raw resource can end up as a generated one.
		return r.reservePrefix()
	}
	return nil
}

// protectGenerated rejects a command that is not translated if it names a document, or if it adds,
// changes or deletes a generated resource.
func (r *revisionBuilder) protectGenerated(c *fsmpb.ChangeFleet, next *Revision) *Error {
	var errs []*fsmpb.FieldError
	check := func(list string, i int, url, name string) {
		if why := r.whyProtected(next, url, name); why != "" && len(errs) < maxWarnings {
			errs = append(errs, &fsmpb.FieldError{Path: fmt.Sprintf("%s[%d]", list, i), Detail: why})
		}
	}
	for i, res := range c.Upsert {
		check("upsert", i, res.TypeUrl, res.Name)
	}
	for i, k := range c.Delete {
		check("delete", i, k.GetTypeUrl(), k.GetName())
	}
	if errs == nil {
		return nil
	}
	err := Refusal(CodeGeneratedResource, "Gateway API documents and the resources generated from them cannot be "+
		"changed as Envoy resources, even with force; nothing was written. Change the documents with "+
		"`ecpctl apply -f FILE --fleet %s`, or remove them with `ecpctl delete document --fleet %[1]s ID`", c.Fleet)
	err.Errors = errs
	return err
}

// whyProtected explains why a command that is not translated may not write a resource. It returns
// "" if the command may.
func (r *revisionBuilder) whyProtected(next *Revision, url, name string) string {
	if !IsServed(url) {
		return fmt.Sprintf("%s is not an Envoy resource type", ShortType(url))
	}
	if !r.t.isGenerated(r.base, name) {
		return ""
	}
	switch r.base.row(url, name) {
	case next.row(url, name):
		return ""
	case nil:
		return fmt.Sprintf("%s %q needs another name: the prefix %q is reserved in a fleet with documents",
			ShortType(url), name, GeneratedPrefix)
	}
	return fmt.Sprintf("%s %q is generated from documents: leave it out of the change", ShortType(url), name)
}

// protectReferenced rejects the removal of raw resources that generated ones refer to.
func (r *revisionBuilder) protectReferenced(next *Revision) *Error {
	if !r.t.hasDocuments(next) || !removes(next.Info.Changed) {
		return nil
	}
	for _, url := range next.Types() {
		for res := range wholeResources(next.prefixed(url)) {
			for _, ref := range res.References {
				if needs, ok := referenceTypes[ref.Kind]; ok && r.base.has(needs, ref.Name) && !next.has(needs, ref.Name) {
					return Refusal(CodeInUse, "%s %q cannot be removed, even with force, because the generated %s %q "+
						"uses it; nothing was written. First change or delete the documents that refer to it: "+
						"`ecpctl get documents --fleet %s -o yaml` shows them",
						ShortType(needs), ref.Name, ShortType(url), res.Name, r.fleet.Name)
				}
			}
		}
	}
	return nil
}

// reservePrefix rejects a fleet's first document while raw resources use GeneratedPrefix.
func (r *revisionBuilder) reservePrefix() *Error {
	const maxNamed = 5
	var names []string
	n := 0
	for _, url := range r.base.Types() {
		for row := range r.base.prefixed(url) {
			if n++; n <= maxNamed {
				names = append(names, fmt.Sprintf("%s %q", ShortType(url), row.head.Name))
			}
		}
	}
	if n == 0 {
		return nil
	}
	list := strings.Join(names, ", ")
	if n > maxNamed {
		list += fmt.Sprintf(" and %d more", n-maxNamed)
	}
	return Refusal(CodeGeneratedResource, "documents reserve the name prefix %q, which fleet %q uses for %s; "+
		"nothing was written. Rename or delete such resources in a separate change, or use another fleet",
		GeneratedPrefix, r.fleet.Name, list)
}
