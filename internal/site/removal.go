package site

import (
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// A list of the kind [ReplaceOrRemove] may name the items to remove, in place of the new list. The
// functions here hide that from the code of each option, which sees only whole lists.

// cutRemovals takes the signs off such lists, so that their items can be normalized. It returns the
// function that puts them back.
func cutRemovals(patch *wire.SitePatch, fail failFunc) (restore func()) {
	var lists []*[]string
	for _, f := range Fields() {
		if f.Items != ReplaceOrRemove {
			continue
		}
		items := f.itemsIn(patch)
		if !slices.ContainsFunc(*items, isRemoval) {
			continue
		}
		for i, item := range *items {
			if !isRemoval(item) {
				fail(f.Name, "must either list all items, or name only items to remove")
				break
			}
			(*items)[i] = strings.TrimPrefix(item, RemoveItem)
			checkRemovable(f.Name, (*items)[i], fail)
		}
		lists = append(lists, items)
	}
	return func() {
		for _, items := range lists {
			for i, item := range *items {
				(*items)[i] = RemoveItem + item
			}
		}
	}
}

// checkRemovable refuses the words that stand for a field's default. Without its sign, such a word would
// be normalized into a reset, which removes all other items.
func checkRemovable(field, item string, fail failFunc) {
	switch word := strings.ToLower(strings.TrimSpace(item)); {
	case field == "upgrade" && word == policyapi.WebSocket:
		fail(field, "cannot have %s removed, because WebSocket is always allowed", word)
	case field == "trusted_proxies" && word == wire.None:
		fail(field, "cannot have %s removed, because that is not a range; name one, or remove the whole option", word)
	}
}

func isRemoval(item string) bool { return strings.HasPrefix(item, RemoveItem) }

// resolveRemovals replaces each of the site's own lists of items to remove with the items that remain.
func (p *Plan) resolveRemovals() error {
	return p.resolveRemovalsFrom(false, func() wire.SiteSpec {
		if p.isNew {
			return wire.SiteSpec{}
		}
		return *Read(p.change.Host, p.before.Lookup, p.change.Managed)
	})
}

// resolveSharedRemovals does that for the lists of the Gateway, which the change may have just chosen.
func (p *Plan) resolveSharedRemovals() error {
	return p.resolveRemovalsFrom(true, func() wire.SiteSpec {
		return wire.SiteSpec{TrustedProxies: p.after.gatewaySettings().TrustedProxies}
	})
}

// resolveRemovalsFrom reads the stored lists only if the patch removes an item.
func (p *Plan) resolveRemovalsFrom(shared bool, stored func() wire.SiteSpec) error {
	for _, f := range Fields() {
		removes := f.Items == ReplaceOrRemove && slices.ContainsFunc(*f.itemsIn(p.patch), isRemoval)
		if !removes || (f.Scope == Shared) != shared {
			continue
		}
		old := *f.itemsIn(&wire.SitePatch{SiteSpec: stored()})
		p.patch = new(*p.patch) // the caller may plan its patch again for another revision
		items := f.itemsIn(p.patch)
		remaining := slices.Clone(old)
		for _, item := range *items {
			item = strings.TrimPrefix(item, RemoveItem)
			if !slices.Contains(old, item) {
				p.notice(f.Name, "the option %s does not list %s, so there is nothing to remove", f.Name, item)
			}
			remaining = slices.DeleteFunc(remaining, func(other string) bool { return other == item })
		}
		switch {
		case len(remaining) == len(old):
			*items = nil
		case len(remaining) > 0:
			*items = remaining
		case f.Name == "allow":
			return invalid(f.Name, "removing the last range would admit every client; "+
				"to do that, remove the whole option with --without allow (in the API, set allow to null)")
		default:
			*items = nil
			p.patch.Reset = append(slices.Clip(p.patch.Reset), f.Name)
		}
	}
	return nil
}
