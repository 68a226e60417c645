package fsm

import (
	"encoding/binary"
	"iter"
)

// Keys join their parts by NUL, which no name may hold, so that the rows of
// one owner lie together and in the order of their names.

func key(parts ...string) []byte {
	n := len(parts)
	for _, p := range parts {
		n += len(p)
	}
	k := make([]byte, 0, n)
	for i, p := range parts {
		if i > 0 {
			k = append(k, 0)
		}
		k = append(k, p...)
	}
	return k
}

// prefix returns what the keys of all rows below an owner begin with.
func prefix(parts ...string) []byte { return append(key(parts...), 0) }

func numberKey(n uint64) []byte { return binary.BigEndian.AppendUint64(nil, n) }

func revisionKey(tenant, fleet string, n uint64) []byte {
	return binary.BigEndian.AppendUint64(prefix(tenant, fleet), n)
}

// values yields the rows whose key begins with the prefix under and goes on with a text after the
// given one, in order.
func values[T any](tree *table[T], under []byte, after string) iter.Seq[T] {
	return func(yield func(T) bool) {
		for _, v := range rowsBelow(tree, under, after) {
			if !yield(v) {
				return
			}
		}
	}
}

// first returns the row with the smallest key below a prefix.
func first[T any](tree *table[T], under []byte) (T, bool) {
	for v := range values(tree, under, "") {
		return v, true
	}
	var zero T
	return zero, false
}
