package fsm

import (
	"bytes"
	"cmp"
	"maps"
	"math/rand/v2"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"weak"

	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// contents reads a table in each way.
func contents(t *testing.T, rows *table[int]) map[string]int {
	t.Helper()
	read, last := map[string]int{}, []byte(nil)
	for k, v := range allRows(rows) {
		if last != nil && bytes.Compare(last, k) >= 0 {
			t.Errorf("%q comes after %q", k, last)
		}
		if found, ok := rows.Get(k); !ok || found != v {
			t.Errorf("%q has %d (%t), not %d", k, found, ok, v)
		}
		read[string(k)], last = v, k
	}
	if rows.Len() != len(read) {
		t.Errorf("the length is %d, not %d", rows.Len(), len(read))
	}
	return read
}

// TestTable compares tables with maps. Each change begins with any table so far, as a refused command and a restore do, and none
// changes another table.
func TestTable(t *testing.T) {
	t.Parallel()
	for seed := range testkit.Seeds(t, 20) {
		r := rand.New(rand.NewPCG(seed, 0))
		text := func(most int) []byte {
			b := make([]byte, r.IntN(most+1))
			for i := range b {
				b[i] = byte(r.IntN(3))
			}
			return b
		}
		tables, want := []*table[int]{newTable[int]()}, []map[string]int{{}}
		for n := range 60 {
			from := max(r.IntN(len(tables)), len(tables)-3)
			rows, model := tables[from], maps.Clone(want[from])
			under := text(2)
			switch txn := beginTxn(rows); r.IntN(4) {
			case 0:
				rows = rows.DeletePrefix(under)
				maps.DeleteFunc(model, func(k string, _ int) bool { return strings.HasPrefix(k, string(under)) })
			default:
				for range r.IntN(40) {
					k := text(5)
					if r.IntN(3) == 0 {
						txn.Delete(k)
						delete(model, string(k))
					} else {
						txn.Insert(k, n)
						model[string(k)] = n
					}
				}
				rows = txn.Commit()
			}
			tables, want = append(tables, rows), append(want, model)

			after := string(text(3))
			got := slices.Collect(values(rows, under, after))
			var expected []int
			for _, k := range slices.Sorted(maps.Keys(model)) {
				if rest, ok := strings.CutPrefix(k, string(under)); ok && (after == "" || rest > after) {
					expected = append(expected, model[k])
				}
			}
			if !slices.Equal(got, expected) {
				t.Fatalf("seed %d: below %q, after %q: %v, not %v", seed, under, after, got, expected)
			}
		}
		for i, rows := range tables {
			if got := contents(t, rows); !maps.Equal(got, want[i]) {
				t.Fatalf("seed %d: table %d has %v, not %v", seed, i, got, want[i])
			}
		}
	}
}

// TestTablesChangeSideBySide: a dry run changes the same table as the entry that is being applied, on another goroutine.
func TestTablesChangeSideBySide(t *testing.T) {
	t.Parallel()
	from, want := newTable[int](), map[string]int{}
	for i := range 500 {
		from, want[strconv.Itoa(i)] = from.Insert([]byte(strconv.Itoa(i)), i), i
	}
	var wg sync.WaitGroup
	for worker := range 4 {
		wg.Go(func() {
			rows, model := from, maps.Clone(want)
			for i := range 500 {
				k := strconv.Itoa(i * (worker + 1))
				if i%3 == 0 {
					rows = rows.Delete([]byte(k))
					delete(model, k)
				} else {
					rows, model[k] = rows.Insert([]byte(k), -i), -i
				}
			}
			if got := contents(t, rows); !maps.Equal(got, model) {
				t.Errorf("worker %d has %v, not %v", worker, got, model)
			}
		})
	}
	wg.Wait()
	if got := contents(t, from); !maps.Equal(got, want) {
		t.Errorf("the first table has changed: %v", got)
	}
}

// TestRefusedRowsAreForgotten: nobody counts the memory of a change that is thrown away, so it must be free at once.
func TestRefusedRowsAreForgotten(t *testing.T) {
	t.Parallel()
	rows := newTable[*[1 << 10]byte]().Insert([]byte("a"), nil)
	refused := func() weak.Pointer[[1 << 10]byte] {
		row := new([1 << 10]byte)
		txn := beginTxn(rows)
		txn.Insert([]byte("b"), row)
		txn.Commit()
		rows.Insert([]byte("c"), row)
		return weak.Make(row)
	}()
	runtime.GC()
	if refused.Value() != nil {
		t.Error("the row is still in memory")
	}
	runtime.KeepAlive(rows)
}

func TestTableTakesKeysOfAnyLength(t *testing.T) {
	t.Parallel()
	rows := newTable[int]()
	long := func(last string) []byte { return []byte(strings.Repeat("x", 1<<20) + last) }
	for i, last := range []string{"a", "b", "c"} {
		rows = rows.Insert(long(last), i)
	}
	rows = rows.Delete(long("b"))
	for i, last := range []string{"a", "b", "c"} {
		if v, ok := rows.Get(long(last)); ok != (i != 1) || ok && v != i {
			t.Errorf("%s has %d (%t)", last, v, ok)
		}
	}
	if left := rows.DeletePrefix([]byte("x")).Len(); left != 0 {
		t.Errorf("%d rows are left", left)
	}
}

func TestDifferences(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	// The keys include the empty one, and many that are prefixes of others. Zero means no row.
	keys := []string{""}
	for i := range 300 {
		keys = append(keys, strconv.Itoa(i), string([]byte{byte(i)})+"x")
	}
	slices.Sort(keys)
	keys = slices.Compact(keys)
	fill := func(density float64) (rows *table[int], model map[string]int) {
		model = map[string]int{}
		for i, k := range keys {
			if random.Float64() < density {
				model[k] = 1 + 2*i + random.IntN(2)
				rows = cmp.Or(rows, newTable[int]()).Insert([]byte(k), model[k])
			}
		}
		return rows, model
	}
	densities := []float64{0, 0.005, 0.1, 0.9, 1}
	for _, a := range densities {
		for _, b := range densities {
			from, had := fill(a)
			to, has := fill(b)
			var got, want [][2]int
			for _, k := range keys {
				if had[k] != has[k] {
					want = append(want, [2]int{had[k], has[k]})
				}
			}
			for old, now := range differences(from, to) {
				got = append(got, [2]int{old, now})
			}
			if !slices.Equal(got, want) {
				t.Errorf("densities %v and %v: got %v, want %v", a, b, got, want)
			}
			for range differences(from, to) {
				break // panics if the iterator continues
			}
		}
	}
}
