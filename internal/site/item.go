package site

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// keyedItem is a parsed item of a list that a patch can change with [AddItem] and [RemoveItem].
type keyedItem interface {
	// key identifies the item in its list, and is its sort order.
	key() string
	// label is the text that follows RemoveItem.
	label() string
	// String returns the normalized item.
	String() string
}

// itemParser parses an item without its sign. For a removal, the text need only be a label.
type itemParser[T keyedItem] func(text string, removal bool) (T, error)

// normalizeKeyed returns the items sorted, and without repetitions.
func normalizeKeyed[T keyedItem](items []string, parse itemParser[T], conflict func(T) error) (out []string, _ error) {
	if len(items) > maxItems {
		return nil, fmt.Errorf("must have at most %d items, not %d", maxItems, len(items))
	}
	byKey := map[string]string{}
	for _, text := range items {
		sign, text := cutSign(text)
		if first, _ := cutSign(items[0]); (first == "") != (sign == "") {
			return nil, errors.New("must have a sign, + or -, on all items or on none")
		}
		item, err := parse(text, sign == RemoveItem)
		if err != nil {
			return nil, err
		}
		text = sign + item.String()
		if sign == RemoveItem {
			text = sign + item.label()
		}
		earlier, repeated := byKey[item.key()]
		switch earlierSign, _ := cutSign(earlier); {
		case !repeated:
			byKey[item.key()] = text
		case earlierSign != sign:
			return nil, fmt.Errorf("cannot both add and remove %s", item.label())
		case earlier != text && sign != RemoveItem:
			return nil, conflict(item)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(byKey)) {
		out = append(out, byKey[key])
	}
	return out, nil
}

// applyKeyed returns the sorted items of a field after the change.
func applyKeyed[T keyedItem](p *Plan, field string, items []string, old []T, parse itemParser[T]) []T {
	replaces := len(items) > 0 && !strings.HasPrefix(items[0], AddItem) && !strings.HasPrefix(items[0], RemoveItem)
	now := map[string]T{}
	if !replaces && !p.resets(field) {
		for _, item := range old {
			now[item.key()] = item
		}
	}
	for _, text := range items {
		sign, text := cutSign(text)
		item, _ := parse(text, sign == RemoveItem) // it is normalized
		switch _, listed := now[item.key()]; {
		case sign != RemoveItem:
			now[item.key()] = item
		case listed:
			delete(now, item.key())
		default:
			p.notice(field, "the option %s does not list %s, so there is nothing to remove", field, item.label())
		}
	}
	for _, item := range old {
		if _, kept := now[item.key()]; replaces && !kept {
			p.notice(field, "%s is removed from the option %s, because the new list omits it", item.label(), field)
		}
	}
	return slices.SortedFunc(maps.Values(now), compareKeys)
}

func compareKeys[T keyedItem](a, b T) int { return strings.Compare(a.key(), b.key()) }

func itemTexts[T keyedItem](items []T) (all []string) {
	for _, item := range items {
		all = append(all, item.String())
	}
	return all
}
