// Package revert undoes one revision of a fleet, and keeps the changes of later ones.
//
// Like a three-way merge, it compares each document and raw resource in three revisions: the one to
// undo, its predecessor and the fleet's latest. It never merges inside a document. Generated
// resources take no part, because the caller translates the result again.
//
// The package has no shared state, and reads older revisions through the caller's [History].
package revert

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// History gives access to the revisions of a fleet.
type History struct {
	State         *fsm.State
	Tenant, Fleet string
	// Archived returns a revision that State does not have.
	Archived func(number uint64) (*fsm.Revision, error)
}

// revision returns a revision by its number. Revision 0 is the empty fleet, which is nil.
func (h History) revision(number uint64) (*fsm.Revision, error) {
	if number == 0 {
		return nil, nil
	}
	if rev, ok := h.State.Revision(h.Tenant, h.Fleet, number); ok {
		return rev, nil
	}
	return h.Archived(number)
}

// Conflict is the reason why a revision cannot be undone alone, in one short clause.
type Conflict string

func (c Conflict) Error() string { return string(c) }

func conflict(format string, args ...any) error { return Conflict(fmt.Sprintf(format, args...)) }

// key identifies a document or a resource.
type key struct{ url, name string }

func keyOf(c *fsmpb.Change) key { return key{c.GetTypeUrl(), c.GetName()} }

func (k key) String() string {
	if k.url == fsm.TypeDocument {
		return k.name
	}
	return fmt.Sprintf("%s %q", fsm.ShortType(k.url), k.name)
}

// in returns a document or raw resource of a revision, which may be nil. It returns nil for anything else.
func (k key) in(rev *fsm.Revision) *fsmpb.Resource {
	if k.url == fsm.TypeTranslationInputs || rev.IsGenerated(k.name) {
		return nil
	}
	res, _ := rev.Resource(k.url, k.name)
	return res
}

func same(a, b *fsmpb.Resource) bool { return bytes.Equal(a.GetHash(), b.GetHash()) }

// Plan is the change that undoes a revision.
type Plan struct {
	// Before precedes the undone revision, and is nil if that is the first. Current is the fleet's latest.
	Before, Current *fsm.Revision
	// Verbatim means that the revision changed nothing but the translation. Translating again would
	// not undo that, so the plan restores the generated resources themselves.
	Verbatim bool

	history History
	undone  *fsm.Revision
	// edits holds the restored documents and resources, and nil for the removed ones.
	edits map[key]*fsmpb.Resource
}

// New plans the revert of a revision that the fleet has had. A refusal is a [Conflict]. The caller
// must also pass the result of the plan to [Plan.CheckProtection].
func New(h History, number uint64) (p *Plan, err error) {
	p = &Plan{history: h, edits: map[key]*fsmpb.Resource{}}
	p.Current, _ = h.State.Revision(h.Tenant, h.Fleet, 0)
	if p.undone, err = h.revision(number); err != nil {
		return nil, err
	}
	if p.Before, err = h.revision(number - 1); err != nil {
		return nil, err
	}
	changes := fsm.Diff(p.Before, p.undone)
	isAuthored := func(c *fsmpb.Change) bool { return !same(keyOf(c).in(p.Before), keyOf(c).in(p.undone)) }
	if !slices.ContainsFunc(changes, isAuthored) {
		return p, p.restoreTranslation(changes)
	}
	for _, c := range changes {
		if err := p.undo(keyOf(c)); err != nil {
			return nil, err
		}
	}
	if p.isLatest() {
		return p, nil
	}
	p.adjustSharedGateways()
	return p, p.checkDependencies()
}

func (p *Plan) isLatest() bool { return p.undone == p.Current }

// undo restores one document or resource, unless a later revision has already done that.
func (p *Plan) undo(k key) error {
	before, undone, current := k.in(p.Before), k.in(p.undone), k.in(p.Current)
	switch {
	case same(before, undone), same(before, current):
	case same(undone, current):
		p.edits[k] = before
	case (before == nil || undone == nil) && isSharedGateway(cmp.Or(before, undone)):
		// It came or went with a site, and other sites have taken it over since.
	default:
		return conflict("%s also changed %s", p.lastToChange(k), k)
	}
	return nil
}

// restoreTranslation undoes a revision whose changes are all the translator's.
func (p *Plan) restoreTranslation(changes []*fsmpb.Change) error {
	p.Verbatim = true
	if fsm.Diff(p.Before, p.Current) == nil {
		return nil
	}
	for _, c := range changes {
		p.edits[keyOf(c)], _ = p.Before.Resource(c.GetTypeUrl(), c.GetName())
	}
	for _, c := range fsm.Diff(p.undone, p.Current) {
		k := keyOf(c)
		if !fsm.IsServed(k.url) || p.Current.IsGenerated(k.name) {
			return conflict("it only translated the documents again, and %s builds on that translation", p.lastToChange(k))
		}
	}
	return nil
}

// lastToChange names the latest revision that changed a document or resource.
func (p *Plan) lastToChange(k key) string {
	h := p.history
	for rev := range h.State.Revisions(h.Tenant, h.Fleet, 0) {
		if slices.ContainsFunc(rev.Info.GetChanged(), func(c *fsmpb.Change) bool { return keyOf(c) == k }) {
			return fmt.Sprint("revision ", rev.Info.GetRevision())
		}
	}
	return "a later revision"
}

// after returns a document or raw resource as the plan leaves it, or nil.
func (p *Plan) after(k key) *fsmpb.Resource {
	if res, edited := p.edits[k]; edited {
		return res
	}
	return k.in(p.Current)
}

func (p *Plan) editedKeys() []key {
	return slices.SortedFunc(maps.Keys(p.edits), func(a, b key) int {
		return cmp.Or(strings.Compare(a.url, b.url), strings.Compare(a.name, b.name))
	})
}

// IsEmpty reports whether later revisions have already undone the revision.
func (p *Plan) IsEmpty() bool { return len(p.edits) == 0 }

// Edits returns the documents and resources to store and to delete.
func (p *Plan) Edits() (upsert []*fsmpb.Resource, remove []*fsmpb.ResourceKey) {
	for _, k := range p.editedKeys() {
		if res := p.edits[k]; res != nil {
			upsert = append(upsert, res)
		} else {
			remove = append(remove, &fsmpb.ResourceKey{TypeUrl: k.url, Name: k.name})
		}
	}
	return upsert, remove
}
