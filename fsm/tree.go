package fsm

import (
	"bytes"
	"crypto/sha256"

	"github.com/cilium/statedb/part"
)

// opaqueTree is the immutable radix tree behind a table. It always holds a *part.Tree[any]; table
// explains why that type is hidden, and why the functions here must not be inlined. Storing rows as
// any costs 16 bytes per row, but the tree is compiled only once.
type opaqueTree any

func unwrapTree(tree opaqueTree) *part.Tree[any] {
	unwrapped, _ := tree.(*part.Tree[any])
	return unwrapped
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

//go:noinline
func emptyTree() opaqueTree { return new(part.New[any](part.RootOnlyWatch)) }

//go:noinline
func treeLen(tree opaqueTree) int { return unwrapTree(tree).Len() }

//go:noinline
func treeGet(tree opaqueTree, k []byte) (any, bool) { return unwrapTree(tree).Get(treeKey(k)) }

//go:noinline
func treeInsert(tree opaqueTree, k []byte, value any) opaqueTree {
	txn := beginTreeTxn(tree)
	txn.insert(k, value)
	return txn.commit()
}

//go:noinline
func treeDelete(tree opaqueTree, k []byte) opaqueTree {
	txn := beginTreeTxn(tree)
	txn.delete(k)
	return txn.commit()
}

//go:noinline
func treeDeletePrefix(tree opaqueTree, under []byte) opaqueTree {
	txn := beginTreeTxn(tree)
	for k := range unwrapTree(tree).Prefix(under).All {
		txn.delete(k)
	}
	return txn.commit()
}

// treeWalk implements rowsBelow.
//
//go:noinline
func treeWalk(tree opaqueTree, under []byte, after string, yield func([]byte, any) bool) {
	if after == "" {
		unwrapTree(tree).Prefix(under).All(yield)
		return
	}
	// The smallest key above: the same followed by a zero byte.
	above := append(append(bytes.Clone(under), after...), 0)
	unwrapTree(tree).LowerBound(above).All(func(k []byte, value any) bool {
		return bytes.HasPrefix(k, under) && yield(k, value)
	})
}

// treeTxn is a tree that is being changed.
type treeTxn struct {
	from    opaqueTree
	txn     *part.Txn[any]
	changed bool
}

func beginTreeTxn(tree opaqueTree) treeTxn {
	return treeTxn{from: tree, txn: unwrapTree(tree).Txn()}
}

func (t *treeTxn) get(k []byte) (any, bool) { return t.txn.Get(treeKey(k)) }

func (t *treeTxn) insert(k []byte, value any) {
	t.txn.Insert(treeKey(k), value)
	t.changed = true
}

func (t *treeTxn) delete(k []byte) {
	if _, had := t.txn.Delete(treeKey(k)); had {
		t.changed = true
	}
}

// commit returns the new tree, or the old one if nothing has changed.
//
// It does not call part's Commit, which keeps the transaction for the next one. All trees that are
// derived from one another share it, so the rows of a refused change would stay in memory.
func (t *treeTxn) commit() opaqueTree {
	txn := t.txn
	t.txn = nil
	if !t.changed {
		return t.from
	}
	return new(txn.Clone())
}
