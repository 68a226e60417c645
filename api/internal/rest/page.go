package api

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"iter"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
)

// page is the part of a list that a request asks for.
type page struct {
	kind  string
	limit int
	// after is the key of the last item of the page before.
	after string
	call  *call
	// missing are the nodes whose reports the items lack.
	missing []wire.MissingNode
}

// page reads limit and cursor. A cursor contains the kind of list that it is from, and
// the last key.
func (c *call) page(kind string) (page, error) {
	p := page{kind: kind, limit: wire.DefaultLimit, call: c}
	if c.query.Has("limit") {
		n, err := c.number("limit")
		if err != nil {
			return p, err
		}
		if n == 0 || n > wire.MaxLimit {
			return p, refuseParameter("limit", "must be between 1 and %d", wire.MaxLimit)
		}
		p.limit = int(n)
	}
	cursor := c.query.Get("cursor")
	if cursor == "" {
		return p, nil
	}
	raw, err := base64.RawURLEncoding.DecodeString(cursor)
	of, after, found := strings.Cut(string(raw), "\x00")
	if err != nil || !found || of != kind {
		return p, refuse(wire.CodeInvalidCursor, "the pagination cursor is not valid for this list (%s); use a cursor from a previous page of the same list", kind)
	}
	p.after = after
	return p, nil
}

// next returns the cursor of the page after a key.
func (p page) next(key string) string {
	return base64.RawURLEncoding.EncodeToString([]byte(p.kind + "\x00" + key))
}

// paged returns a page of items as JSON. keep selects rows; nil selects all.
func paged[Row, Item any](
	p page, rows iter.Seq[Row], key func(Row) string, keep func(Row) bool, item func(Row) Item,
) json.RawMessage {
	taken, next := take(p, rows, key, keep)
	list, _ := encode(p, taken, next, key, func(row Row) (Item, error) { return item(row), nil }) // item has no errors
	return list
}

// marshalled is an item that package json has produced. Unlike a json.RawMessage, encode copies it
// without parsing it again, which would take longer than producing it.
type marshalled []byte

// encode returns rows as a wire.List in JSON. The page ends early, with a cursor, when it would have more
// than MaxPageBytes, or when nobody waits for it any more. next is the cursor after all rows.
func encode[Row, Item any](
	p page, rows []Row, next string, key func(Row) string, item func(Row) (Item, error),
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
		if text, ok := any(j).(marshalled); ok {
			out.Write(text)
			out.WriteByte('\n')
		} else if err == nil {
			err = encoder.Encode(j)
		}
		if err != nil {
			return nil, fmt.Errorf("encode a page: %w", err)
		}
		if i > 0 && (out.Len() > wire.MaxPageBytes || p.call.ctx.Err() != nil) {
			out.Truncate(end)
			next = p.next(key(rows[i-1]))
			break
		}
		if i+1 < len(rows) {
			p.call.charge(out.Len() - end) // the next item is probably similar
		}
	}
	out.WriteByte(']')
	if next != "" {
		out.WriteString(`,"next":"` + next + `"`)
	}
	if len(p.missing) > 0 {
		out.WriteString(`,"missing":`)
		_ = encoder.Encode(p.missing) // strings always encode
	}
	out.WriteString("}\n")
	return out.Bytes(), nil
}

// take returns a page of rows and the cursor of the next one.
func take[Row any](p page, rows iter.Seq[Row], key func(Row) string, keep func(Row) bool) ([]Row, string) {
	var taken []Row
	for row := range rows {
		if keep != nil && !keep(row) {
			continue
		}
		if len(taken) == p.limit {
			return taken, p.next(key(taken[len(taken)-1]))
		}
		taken = append(taken, row)
	}
	return taken, ""
}

// mapped yields part(row) for each row.
func mapped[Row, Part any](rows iter.Seq[Row], part func(Row) Part) iter.Seq[Part] {
	return func(yield func(Part) bool) {
		for row := range rows {
			if !yield(part(row)) {
				return
			}
		}
	}
}
