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
		*items = slices.Clone(*items) // a copy of the patch must keep its signs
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

// fieldsWithRemovals returns the fields for which the patch still names items to remove.
func (p *Plan) fieldsWithRemovals() (fields []Field) {
	for _, f := range Fields() {
		if f.Items == ReplaceOrRemove && slices.ContainsFunc(*f.itemsIn(p.patch), isRemoval) {
			fields = append(fields, f)
		}
	}
	return fields
}

// resolveRemovals resolves the removals from the site's own lists.
func (p *Plan) resolveRemovals() error {
	for _, f := range p.fieldsWithRemovals() {
		if f.Scope == Shared {
			continue // the Gateway has not been chosen yet
		}
		var stored wire.SiteSpec
		if !p.isNew {
			stored = *Read(p.change.Host, p.before.Lookup, p.change.Managed)
		}
		if err := p.resolveRemoval(f, stored); err != nil {
			return err
		}
	}
	return nil
}

// resolveSharedRemovals resolves the remaining removals, which are from the lists of the chosen Gateway.
func (p *Plan) resolveSharedRemovals() error {
	for _, f := range p.fieldsWithRemovals() {
		stored := wire.SiteSpec{TrustedProxies: p.after.gatewaySettings().TrustedProxies}
		if err := p.resolveRemoval(f, stored); err != nil {
			return err
		}
	}
	return nil
}

// resolveRemoval replaces a field's list of items to remove with the stored items that remain.
func (p *Plan) resolveRemoval(f Field, stored wire.SiteSpec) error {
	p.patch = new(*p.patch) // the caller may plan its patch again for another revision
	items := f.itemsIn(p.patch)
	old := *f.itemsIn(&wire.SitePatch{SiteSpec: stored})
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
	return nil
}
