package fsm

import (
	"bytes"
	"iter"

	"github.com/cilium/statedb/part"
)

// table is an immutable map in the order of its keys. A change returns a new one, which shares all other rows with the old one. newTable
// makes the first one. A nil table yields nothing, and has no other use.
//
// Every package that imports fsm compiles each method of each table again, along with all generic
// types that the fields and methods mention. A table therefore hides the type of its tree, and has
// only a few methods, which call functions that are neither generic nor inlined. Other operations
// are functions. TestImporterOfFSMStaysSmall checks the effect.
type table[T any] struct{ tree opaqueTree }

func newTable[T any]() *table[T] { return &table[T]{emptyTree()} }

// asRow converts a value of the tree. An absent value becomes the zero row.
func asRow[T any](value any) T {
	row, _ := value.(T)
	return row
}

// Len returns the number of rows.
func (t *table[T]) Len() int { return treeLen(t.tree) }

// Get returns the row of a key, and whether there is one.
func (t *table[T]) Get(k []byte) (T, bool) {
	value, ok := treeGet(t.tree, k)
	return asRow[T](value), ok
}

// Insert returns a table in which a key has the row. The key must not change afterwards.
func (t *table[T]) Insert(k []byte, row T) *table[T] {
	return &table[T]{treeInsert(t.tree, k, row)}
}

// Delete returns a table without a key.
func (t *table[T]) Delete(k []byte) *table[T] {
	return withTree(t, treeDelete(t.tree, k))
}

// DeletePrefix returns a table without the keys that begin with a prefix.
func (t *table[T]) DeletePrefix(under []byte) *table[T] {
	return withTree(t, treeDeletePrefix(t.tree, under))
}

// withTree returns a table with the tree. If the tree is unchanged, that is the old table, because
// callers detect changes by comparing pointers.
func withTree[T any](old *table[T], tree opaqueTree) *table[T] {
	if tree == old.tree {
		return old
	}
	return &table[T]{tree}
}

// allRows yields the keys and rows in order.
func allRows[T any](t *table[T]) iter.Seq2[[]byte, T] { return rowsBelow(t, nil, "") }

// rowsBelow yields, in order, the keys and rows that have the prefix under, and whose remainder
// sorts after the given text.
func rowsBelow[T any](t *table[T], under []byte, after string) iter.Seq2[[]byte, T] {
	return func(yield func([]byte, T) bool) {
		if t != nil {
			treeWalk(t.tree, under, after, func(k []byte, value any) bool { return yield(k, asRow[T](value)) })
		}
	}
}

// differences yields the rows of each key in which two tables differ, in order. A row that a table
// lacks is the zero value. Reading both tables side by side is much faster than looking up each key.
func differences[T comparable](from, to *table[T]) iter.Seq2[T, T] {
	return func(yield func(old, now T) bool) {
		var absent T
		a, b := newCursor(from), newCursor(to)
		for more := true; more && (a.valid || b.valid); {
			switch order := a.compare(b); {
			case order < 0:
				more = yield(a.take(), absent)
			case order > 0:
				more = yield(absent, b.take())
			default:
				old, now := a.take(), b.take()
				more = old == now || yield(old, now)
			}
		}
	}
}

// cursor is a position in a table.
type cursor[T any] struct {
	rest  part.Iterator[any]
	key   []byte
	value any
	valid bool // false after the last row
}

// newCursor returns a cursor at the first row.
func newCursor[T any](t *table[T]) *cursor[T] {
	c := &cursor[T]{}
	if t != nil {
		c.rest = unwrapTree(t.tree).Iterator()
		c.take()
	}
	return c
}

// take returns the current row and advances to the next one.
func (c *cursor[T]) take() T {
	row := asRow[T](c.value)
	c.key, c.value, c.valid = c.rest.Next()
	return row
}

// compare orders two cursors by key. The end of a table follows all keys.
func (c *cursor[T]) compare(other *cursor[T]) int {
	switch {
	case !c.valid:
		return 1
	case !other.valid:
		return -1
	}
	return bytes.Compare(c.key, other.key)
}

// beginTxn begins changes that are made together, which costs less than one after the other.
func beginTxn[T any](t *table[T]) *tableTxn[T] {
	return &tableTxn[T]{from: t, txn: beginTreeTxn(t.tree)}
}

// tableTxn is a table that is being changed.
type tableTxn[T any] struct {
	from *table[T]
	txn  treeTxn
}

// Get is like table.Get.
func (t *tableTxn[T]) Get(k []byte) (T, bool) {
	value, ok := t.txn.get(k)
	return asRow[T](value), ok
}

// Insert stores a row.
func (t *tableTxn[T]) Insert(k []byte, row T) { t.txn.insert(k, row) }

// Delete deletes the row of a key if there is one.
func (t *tableTxn[T]) Delete(k []byte) { t.txn.delete(k) }

// Commit returns the new table: the old one if nothing has changed. The transaction cannot be used again.
func (t *tableTxn[T]) Commit() *table[T] { return withTree(t.from, t.txn.commit()) }
