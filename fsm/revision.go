package fsm

import (
	"bytes"
	"cmp"
	"iter"
	"slices"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// Revision is one immutable set of a fleet's resources. It shares unchanged resources
// with the revision before.
type Revision struct {
	// Info describes the revision. It is not to be modified.
	Info *fsmpb.Revision

	// types is ordered by URL and holds no empty set.
	types []typeSet
	// replaced is how much all resources take that this revision and those before it
	// replaced or removed. The difference of two revisions is what forgetting frees.
	replaced sizes
	// size is how much the resources and the description take.
	size sizes
}

// typeSet holds the resources of one type, by name.
type typeSet struct {
	url  string
	tree *table[*storedResource]
}

func findType(types []typeSet, url string) (int, bool) {
	return slices.BinarySearchFunc(types, url, func(t typeSet, u string) int {
		return cmp.Compare(t.url, u)
	})
}

func (r *Revision) tree(url string) *table[*storedResource] {
	if r == nil {
		return nil
	}
	if i, ok := findType(r.types, url); ok {
		return r.types[i].tree
	}
	return nil
}

// Types returns the type URLs that the revision has resources of, in order.
func (r *Revision) Types() []string {
	if r == nil {
		return nil
	}
	urls := make([]string, len(r.types))
	for i, t := range r.types {
		urls[i] = t.url
	}
	return urls
}

// Resource returns the resource of a type by its name.
func (r *Revision) Resource(typeURL, name string) (*fsmpb.Resource, bool) {
	row := r.row(typeURL, name)
	return row.whole(), row != nil
}

// row returns a resource without joining its chunks, or nil.
func (r *Revision) row(typeURL, name string) *storedResource {
	tree := r.tree(typeURL)
	if tree == nil {
		return nil
	}
	row, _ := tree.Get([]byte(name))
	return row
}

func (r *Revision) rows(typeURL string) iter.Seq[*storedResource] {
	return values(r.tree(typeURL), nil, "")
}

// Resources yields the resources of a type by name.
func (r *Revision) Resources(typeURL string) iter.Seq[*fsmpb.Resource] {
	return wholeResources(r.rows(typeURL))
}

// ResourcesAfter is like Resources, but yields only those whose names follow the given one.
func (r *Revision) ResourcesAfter(typeURL, name string) iter.Seq[*fsmpb.Resource] {
	return wholeResources(values(r.tree(typeURL), nil, name))
}

// Len returns how many resources of a type there are.
func (r *Revision) Len(typeURL string) int {
	tree := r.tree(typeURL)
	if tree == nil {
		return 0
	}
	return tree.Len()
}

// count returns how many resources there are.
func (r *Revision) count() uint64 {
	n := 0
	for _, t := range r.types {
		n += t.tree.Len()
	}
	return uint64(n)
}

// SameType reports whether both revisions share one set of a type. It is cheap, and may be false for
// sets that happen to be equal. xds uses it to skip the types that a change did not touch.
func (r *Revision) SameType(o *Revision, typeURL string) bool {
	return r.tree(typeURL) == o.tree(typeURL)
}

// Diff returns what leads from one revision to the other, ordered by type URL
// and name. Either may be nil: the empty set.
func Diff(from, to *Revision) []*fsmpb.Change {
	return DiffOfTypes(from, to, func(string) bool { return true })
}

// DiffOfTypes is like [Diff] for some types. Each type that differs costs a pass over its resources.
func DiffOfTypes(from, to *Revision, wanted func(typeURL string) bool) []*fsmpb.Change {
	urls := append(from.Types(), to.Types()...)
	slices.Sort(urls)
	var out []*fsmpb.Change
	for _, url := range slices.Compact(urls) {
		if !wanted(url) || from.SameType(to, url) {
			continue
		}
		out = append(out, diffType(url, from, to)...)
	}
	return out
}

func diffType(url string, from, to *Revision) []*fsmpb.Change {
	var out []*fsmpb.Change
	for old, now := range differences(from.tree(url), to.tree(url)) {
		if c := changeOf(old.getHead(), now.getHead()); c != nil {
			out = append(out, c)
		}
	}
	slices.SortFunc(out, compareChanges) // the keys of very long names are in another order
	return out
}

// changeOf returns the difference between two contents of one name, nil when
// there is none. Either may be nil, not both.
func changeOf(old, now *fsmpb.Resource) *fsmpb.Change {
	switch {
	case now == nil:
		return &fsmpb.Change{Op: fsmpb.Change_REMOVED, TypeUrl: old.TypeUrl, Name: old.Name}
	case old == nil:
		return &fsmpb.Change{Op: fsmpb.Change_ADDED, TypeUrl: now.TypeUrl, Name: now.Name, Version: now.Version}
	case !bytes.Equal(old.Hash, now.Hash):
		return &fsmpb.Change{Op: fsmpb.Change_UPDATED, TypeUrl: now.TypeUrl, Name: now.Name, Version: now.Version}
	}
	return nil
}

func compareChanges(a, b *fsmpb.Change) int {
	return cmp.Or(cmp.Compare(a.TypeUrl, b.TypeUrl), cmp.Compare(a.Name, b.Name))
}

// NewRevision builds a revision that no state holds any more, from its description and
// its resources in any order.
func NewRevision(info *fsmpb.Revision, resources []*fsmpb.Resource) *Revision {
	r := &revisionBuilder{txns: map[string]*tableTxn[*storedResource]{}}
	for _, res := range resources {
		r.txn(res.TypeUrl).Insert([]byte(res.Name), &storedResource{head: res})
	}
	return &Revision{Info: info, types: r.commitTypes()}
}
