package sitelist

import (
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/site"
)

// MainName returns the host of the site that has an alias in the list's revision, or "".
func (l *List) MainName(alias string, rev *fsm.Revision, documents site.Lookup) string {
	l.findAliases.Do(func() {
		ids := func(yield func(string) bool) {
			for res := range rev.Resources(fsm.TypeDocument) {
				if !yield(res.GetName()) {
					return
				}
			}
		}
		l.aliases = site.Aliases(ids, documents)
	})
	return l.aliases[alias]
}
