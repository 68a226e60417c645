package rest

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/wire"
)

// Page is the part of a list that a request asks for.
type Page struct {
	// Kind names the list, so that it can reject the cursor of another.
	Kind  string
	Limit int
	// After is the key of the last item of the page before.
	After string
	Call  *Call
	// Missing are the nodes whose reports the items lack.
	Missing []wire.MissingNode
}

// Page reads limit and cursor. A cursor contains the kind of list that it is from, and
// the last key.
func (c *Call) Page(kind string) (Page, error) {
	p := Page{Kind: kind, Limit: wire.DefaultLimit, Call: c}
	if c.Query.Has("limit") {
		n, err := c.QueryUint("limit")
		if err != nil {
			return p, err
		}
		if n == 0 || n > wire.MaxLimit {
			return p, problem.InvalidParameter("limit", "must be between 1 and %d", wire.MaxLimit)
		}
		p.Limit = int(n)
	}
	cursor := c.Query.Get("cursor")
	if cursor == "" {
		return p, nil
	}
	raw, err := base64.RawURLEncoding.DecodeString(cursor)
	of, after, found := strings.Cut(string(raw), "\x00")
	if err != nil || !found || of != kind {
		return p, problem.New(wire.CodeInvalidCursor, "the pagination cursor is not valid for this list (%s); use a cursor from a previous page of the same list", kind)
	}
	p.After = after
	return p, nil
}

// Cursor returns the cursor of the page after a key.
func (p Page) Cursor(key string) string {
	return base64.RawURLEncoding.EncodeToString([]byte(p.Kind + "\x00" + key))
}

// Paginate returns a page of items as JSON. keep selects rows; nil selects all.
func Paginate[Row, Item any](
	p Page, rows iter.Seq[Row], key func(Row) string, keep func(Row) bool, item func(Row) Item,
) json.RawMessage {
	taken, next := TakePage(p, rows, key, keep)
	list, _ := EncodePage(p, taken, next, key, func(row Row) (Item, error) { return item(row), nil }) // item has no errors
	return list
}

// RawItem is an item that package json has produced. Unlike a json.RawMessage, EncodePage copies it
// without parsing it again, which would take longer than producing it.
type RawItem []byte

// EncodePage returns rows as a wire.List in JSON. The page ends early, with a cursor, when it would have more
// than MaxPageBytes, or when nobody waits for it any more. next is the cursor after all rows.
func EncodePage[Row, Item any](
	p Page, rows []Row, next string, key func(Row) string, item func(Row) (Item, error),
) (json.RawMessage, error) {
	var out bytes.Buffer
	out.WriteString(`{"items":[`)
	encoder := json.NewEncoder(&out)
	for i, row := range rows {
		end := out.Len()
		if i > 0 {
			out.WriteByte(',')
		}
		j, err := item(row)
		if text, ok := any(j).(RawItem); ok {
			out.Write(text)
			out.WriteByte('\n')
		} else if err == nil {
			err = encoder.Encode(j)
		}
		if err != nil {
			return nil, fmt.Errorf("encode a page: %w", err)
		}
		if i > 0 && (out.Len() > wire.MaxPageBytes || p.Call.Ctx.Err() != nil) {
			out.Truncate(end)
			next = p.Cursor(key(rows[i-1]))
			break
		}
		if i+1 < len(rows) {
			p.Call.Charge(out.Len() - end) // the next item is probably similar
		}
	}
	out.WriteByte(']')
	if next != "" {
		out.WriteString(`,"next":"` + next + `"`)
	}
	if len(p.Missing) > 0 {
		out.WriteString(`,"missing":`)
		_ = encoder.Encode(p.Missing) // strings always encode
	}
	out.WriteString("}\n")
	return out.Bytes(), nil
}

// TakePage returns a page of rows and the cursor of the next one.
func TakePage[Row any](p Page, rows iter.Seq[Row], key func(Row) string, keep func(Row) bool) ([]Row, string) {
	var taken []Row
	for row := range rows {
		if keep != nil && !keep(row) {
			continue
		}
		if len(taken) == p.Limit {
			return taken, p.Cursor(key(taken[len(taken)-1]))
		}
		taken = append(taken, row)
	}
	return taken, ""
}

// SortedAfter returns the rows whose key comes after another, by their keys.
func SortedAfter[Row any](after string, rows iter.Seq[Row], key func(Row) string) iter.Seq[Row] {
	type keyed struct {
		key string
		row Row
	}
	var all []keyed
	for row := range rows {
		if k := key(row); k > after {
			all = append(all, keyed{k, row})
		}
	}
	slices.SortFunc(all, func(a, b keyed) int { return cmp.Compare(a.key, b.key) })
	return func(yield func(Row) bool) {
		for _, k := range all {
			if !yield(k.row) {
				return
			}
		}
	}
}
