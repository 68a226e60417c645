package site

import (
	"bytes"
	"iter"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

// Stored gives access to the documents of a fleet.
type Stored struct {
	Lookup Lookup
	// All returns the documents in any order. Most changes of an existing site never call it.
	All func() []Document
}

// storedIn returns the documents in a map, which are keyed by ID.
func storedIn(byID map[string][]byte) Stored {
	all := func() (documents []Document) {
		for id, raw := range byID {
			documents = append(documents, Document{id, raw})
		}
		return documents
	}
	return Stored{Lookup: func(id string) []byte { return byID[id] }, All: all}
}

// collection holds the documents of a fleet, and finds those that contain a text.
type collection struct {
	stored Stored
	// listed has the stored documents in sorted order, and then the added ones. It ignores later edits,
	// and is nil until a search needs it.
	listed []Document
	added  int
	// edits has the documents that a set has replaced, and nil for the removed ones.
	edits   map[string][]byte
	decoded map[string]*document
	// index has the IDs of the documents that contain each quoted text, or once did. It is nil for a
	// single plan, whose few scans cost less than building it.
	index map[string][]string
	// found has the result of each scan since the last edit. A site's documents have the same name.
	found map[string][]string
}

func newCollection(stored Stored) *collection {
	return &collection{stored: stored, edits: map[string][]byte{}, decoded: map[string]*document{}, found: map[string][]string{}}
}

func (c *collection) lookup(id string) []byte {
	if raw, isEdited := c.edits[id]; isEdited {
		return raw
	}
	return c.stored.Lookup(id)
}

func (c *collection) list() []Document {
	if c.listed == nil {
		c.listed = c.stored.All()
		slices.SortFunc(c.listed, func(a, b Document) int { return strings.Compare(a.ID, b.ID) })
	}
	return c.listed
}

// ingresses returns the stored Ingresses, which no plan edits.
func (c *collection) ingresses() []Document {
	byID := func(d Document, id string) int { return strings.Compare(d.ID, id) }
	stored := c.list()[:len(c.list())-c.added]
	first, _ := slices.BinarySearchFunc(stored, kinds.Ingress+"/", byID)
	end := first
	for end < len(stored) && kinds.IsIngressID(stored[end].ID) {
		end++
	}
	return stored[first:end]
}

// overlay returns a lookup that prefers the entries of another map.
func (c *collection) overlay(others map[string][]byte) Lookup {
	return func(id string) []byte {
		if raw, found := others[id]; found {
			return raw
		}
		return c.lookup(id)
	}
}

// buildIndex makes the cost of a plan independent of the number of documents.
func (c *collection) buildIndex() {
	c.index = map[string][]string{}
	for _, d := range c.list() {
		c.addToIndex(d.ID, nil)
	}
}

// addToIndex records the texts that a document has gained since an old version.
func (c *collection) addToIndex(id string, old []byte) {
	for text := range bytes.SplitSeq(c.lookup(id), []byte(`"`)) {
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
	old := c.lookup(id)
	if _, isEdited := c.edits[id]; !isEdited && old == nil {
		c.listed = append(c.list(), Document{ID: id})
		c.added++
	}
	c.edits[id] = raw
	clear(c.found)
	delete(c.decoded, id)
	c.addToIndex(id, old)
}

// mentioning returns the documents that contain a text. In a large fleet, decoding all documents would
// take most of a change's time.
func (c *collection) mentioning(text string) iter.Seq[*document] {
	candidates, needle := c.candidates(text), []byte(text)
	return func(yield func(*document) bool) {
		for _, id := range candidates {
			if !bytes.Contains(c.lookup(id), needle) {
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

// candidates returns the IDs of at least the documents that contain a text. The index helps only with a
// whole JSON string, including its quotes.
func (c *collection) candidates(text string) []string {
	inner := strings.Trim(text, `"`)
	isIndexed := inner != "" && text == `"`+inner+`"` && !strings.Contains(inner, `"`) && !isPunctuation(inner[0])
	if c.index != nil && isIndexed {
		return c.index[inner]
	}
	ids, known := c.found[text]
	if known {
		return ids
	}
	// A search is slow if its first byte is frequent, as quotes are in JSON.
	needle := []byte(strings.TrimPrefix(text, `"`))
	for _, d := range c.list() {
		if _, isEdited := c.edits[d.ID]; isEdited || bytes.Contains(d.JSON, needle) {
			ids = append(ids, d.ID)
		}
	}
	c.found[text] = ids
	return ids
}
