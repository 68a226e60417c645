package impact

// keyed is a list whose items can be paired with those of another revision. Items with the same key
// are paired in their order.
type keyed[T any] struct {
	items []*T
	byKey map[string][]*T
}

func (k *keyed[T]) add(key string, item *T) {
	if k.byKey == nil {
		k.byKey = map[string][]*T{}
	}
	k.items = append(k.items, item)
	k.byKey[key] = append(k.byKey[key], item)
}

// pair calls visit for each old item and its successor or nil, and then for each added item.
func pair[T any](before, after keyed[T], visit func(old, now *T)) {
	successor, kept := make(map[*T]*T, len(before.items)), make(map[*T]bool, len(before.items))
	for key, items := range before.byKey {
		for i, now := range after.byKey[key] {
			if i < len(items) {
				successor[items[i]], kept[now] = now, true
			}
		}
	}
	for _, old := range before.items {
		visit(old, successor[old])
	}
	for _, now := range after.items {
		if !kept[now] {
			visit(nil, now)
		}
	}
}
