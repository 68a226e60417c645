package fsm

import (
	"bytes"
	"crypto/sha256"
	"iter"

	"github.com/cilium/statedb/part"
)

// table is an immutable map in the order of its keys. A change returns a new one, which shares all other rows with the old one. newTable
// makes the first one. A nil table yields nothing, and has no other use.
//
// The tree holds any instead of T, at a cost of 16 bytes per row. Every package that imports fsm
// compiles each instantiation of the tree again, so one per row type would triple the build time.
type table[T any] struct{ tree part.Tree[any] }

func newTable[T any]() *table[T] { return &table[T]{part.New[any](part.RootOnlyWatch)} }

// asRow converts a value of the tree. An absent value becomes the zero row.
func asRow[T any](value any) T {
	row, _ := value.(T)
	return row
}

// maxKey is the length of the longest key in a tree: part counts the bytes of a key in 16 bits. Names are much shorter.
const maxKey = 1 << 15

// treeKey returns the key in the tree. That of a longer key ends with a hash of the whole.
func treeKey(k []byte) []byte {
	if len(k) <= maxKey {
		return k
	}
	sum := sha256.Sum256(k)
	return append(bytes.Clone(k[:maxKey-len(sum)]), sum[:]...)
}

// Len returns the number of rows.
func (t *table[T]) Len() int { return t.tree.Len() }

// Get returns the row of a key, and whether there is one.
func (t *table[T]) Get(k []byte) (T, bool) {
	value, ok := t.tree.Get(treeKey(k))
	return asRow[T](value), ok
}

// Insert returns a table in which a key has the row. The key must not change afterwards.
func (t *table[T]) Insert(k []byte, row T) *table[T] {
	txn := t.Txn()
	txn.Insert(k, row)
	return txn.Commit()
}

// Delete returns a table without a key.
func (t *table[T]) Delete(k []byte) *table[T] {
	txn := t.Txn()
	txn.Delete(k)
	return txn.Commit()
}

// DeletePrefix returns a table without the keys that begin with a prefix.
func (t *table[T]) DeletePrefix(under []byte) *table[T] {
	txn := t.Txn()
	for k := range t.below(under, "") {
		txn.Delete(k)
	}
	return txn.Commit()
}

// All yields the keys and rows in order.
func (t *table[T]) All() iter.Seq2[[]byte, T] { return t.below(nil, "") }

// below yields the keys that begin with under and go on with a text after the given one, and their rows, in order.
func (t *table[T]) below(under []byte, after string) iter.Seq2[[]byte, T] {
	return func(yield func([]byte, T) bool) {
		switch {
		case t == nil:
		case after == "":
			t.tree.Prefix(under).All(func(k []byte, value any) bool { return yield(k, asRow[T](value)) })
		default:
			// The smallest key above: the same followed by a zero byte.
			above := append(append(bytes.Clone(under), after...), 0)
			t.tree.LowerBound(above).All(func(k []byte, value any) bool {
				return bytes.HasPrefix(k, under) && yield(k, asRow[T](value))
			})
		}
	}
}

// differences yields the rows of each key in which two tables differ, in order. A row that a table
// lacks is the zero value. Reading both tables side by side is much faster than looking up each key.
func differences[T comparable](from, to *table[T]) iter.Seq2[T, T] {
	return func(yield func(old, now T) bool) {
		var absent T
		a, b := from.cursor(), to.cursor()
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

// cursor returns a cursor at the first row.
func (t *table[T]) cursor() *cursor[T] {
	c := &cursor[T]{}
	if t != nil {
		c.rest = t.tree.Iterator()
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

// Txn begins changes that are made together, which costs less than one after the other.
func (t *table[T]) Txn() *tableTxn[T] { return &tableTxn[T]{from: t, txn: t.tree.Txn()} }

// tableTxn is a table that is being changed.
type tableTxn[T any] struct {
	from    *table[T]
	txn     *part.Txn[any]
	changed bool
}

// Get is like table.Get.
func (t *tableTxn[T]) Get(k []byte) (T, bool) {
	value, ok := t.txn.Get(treeKey(k))
	return asRow[T](value), ok
}

// Insert stores a row.
func (t *tableTxn[T]) Insert(k []byte, row T) {
	t.txn.Insert(treeKey(k), row)
	t.changed = true
}

// Delete deletes the row of a key if there is one.
func (t *tableTxn[T]) Delete(k []byte) {
	if _, had := t.txn.Delete(treeKey(k)); had {
		t.changed = true
	}
}

// Commit returns the new table: the old one if nothing has changed. The transaction cannot be used again.
//
// It does not call part's Commit, which keeps the transaction for the next one. All tables that come from one another share that, so
// the rows of a change that was refused would stay in memory.
func (t *tableTxn[T]) Commit() *table[T] {
	txn := t.txn
	t.txn = nil
	if !t.changed {
		return t.from
	}
	return &table[T]{txn.Clone()}
}
