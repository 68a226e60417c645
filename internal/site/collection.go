package site

import (
	"bytes"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

// collection holds the documents of a fleet, and finds those that contain a text.
type collection struct {
	raw map[string][]byte
	// ids has the stored documents in sorted order, and then the added ones. It keeps removed ones.
	ids       []string
	ingresses []string
	decoded   map[string]*document
	// index has the IDs of the documents that contain each quoted text, or once did. It is nil for a
	// single plan, whose few scans cost less than building it.
	index map[string][]string
}

func newCollection(stored map[string][]byte) *collection {
	c := &collection{raw: stored, ids: slices.Sorted(maps.Keys(stored)), decoded: map[string]*document{}}
	for _, id := range c.ids {
		if kinds.IsIngressID(id) {
			c.ingresses = append(c.ingresses, id)
		}
	}
	return c
}

func (c *collection) lookup(id string) []byte { return c.raw[id] }

// overlay returns a lookup that prefers the entries of another map.
func (c *collection) overlay(others map[string][]byte) Lookup {
	return func(id string) []byte {
		if raw, found := others[id]; found {
			return raw
		}
		return c.raw[id]
	}
}

// buildIndex makes the cost of a plan independent of the number of documents.
func (c *collection) buildIndex() {
	c.index = map[string][]string{}
	for _, id := range c.ids {
		c.addToIndex(id, nil)
	}
}

// addToIndex records the texts that a document has gained since an old version.
func (c *collection) addToIndex(id string, old []byte) {
	for text := range bytes.SplitSeq(c.raw[id], []byte(`"`)) {
		if len(text) == 0 || isPunctuation(text[0]) {
			continue
		}
		ids := c.index[string(text)]
		isLast := len(ids) > 0 && ids[len(ids)-1] == id
		if !isLast && (old == nil || !bytes.Contains(old, []byte(`"`+string(text)+`"`))) {
			c.index[string(text)] = append(ids, id)
		}
	}
}

// isPunctuation reports whether a byte can follow a string in JSON.
func isPunctuation(b byte) bool { return b == ':' || b == ',' || b == '}' || b == ']' }

// put replaces a document of an indexed collection. Nil removes it.
func (c *collection) put(id string, raw []byte) {
	old, known := c.raw[id]
	if !known {
		c.ids = append(c.ids, id)
	}
	c.raw[id] = raw
	delete(c.decoded, id)
	c.addToIndex(id, old)
}

// mentioning returns the documents that contain a text. In a large fleet, decoding all documents would
// take most of a change's time. The index helps only with a whole JSON string, including its quotes.
func (c *collection) mentioning(text string) iter.Seq[*document] {
	candidates, needle := c.ids, []byte(text)
	inner := strings.Trim(text, `"`)
	isIndexed := inner != "" && text == `"`+inner+`"` && !strings.Contains(inner, `"`) && !isPunctuation(inner[0])
	if c.index != nil && isIndexed {
		candidates = c.index[inner]
	}
	return func(yield func(*document) bool) {
		for _, id := range candidates {
			if !bytes.Contains(c.raw[id], needle) {
				continue
			}
			if c.decoded[id] == nil {
				c.decoded[id] = Lookup(c.lookup).find(id)
			}
			if !yield(c.decoded[id]) {
				return
			}
		}
	}
}
