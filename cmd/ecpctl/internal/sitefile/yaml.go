package sitefile

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"regexp"

	"go.yaml.in/yaml/v3"
)

// documents returns the roots of the YAML documents that are not empty.
func documents(text []byte) (roots []*yaml.Node, _ error) {
	decoder := yaml.NewDecoder(bytes.NewReader(joinSurrogates(text)))
	for {
		var document yaml.Node
		err := decoder.Decode(&document)
		if errors.Is(err, io.EOF) {
			return roots, nil
		}
		if err != nil {
			return nil, err
		}
		if len(document.Content) > 0 && !isNull(document.Content[0]) {
			roots = append(roots, document.Content[0])
		}
	}
}

// jsonEscape matches an escaped backslash, or the two escapes for a character above U+FFFF.
var jsonEscape = regexp.MustCompile(`\\\\|\\u(?i:d[89ab]..)\\u(?i:d[c-f]..)`)

// joinSurrogates replaces the surrogate pairs in JSON, which the YAML parser refuses, with their
// characters. It leaves other text unchanged.
func joinSurrogates(text []byte) []byte {
	if !json.Valid(text) {
		return text
	}
	return jsonEscape.ReplaceAllFunc(text, func(escape []byte) []byte {
		var character string
		if err := json.Unmarshal([]byte(`"`+string(escape)+`"`), &character); err != nil || character == `\` {
			return escape
		}
		return []byte(character)
	})
}

// circularAlias returns an alias that is inside its own anchor, or nil. enclosing has the nodes around n.
func circularAlias(n *yaml.Node, enclosing map[*yaml.Node]bool) *yaml.Node {
	if n.Kind == yaml.AliasNode && enclosing[n.Alias] {
		return n
	}
	enclosing[n] = true
	defer delete(enclosing, n)
	for _, child := range n.Content {
		if alias := circularAlias(child, enclosing); alias != nil {
			return alias
		}
	}
	return nil
}

// nodeBytes is what a node counts for besides its text, so that empty nodes are limited too.
const nodeBytes = 2

// expandedSize returns the size of a node with its aliases expanded, without expanding them. Above
// maxFileBytes, the result is not exact. known has the sizes of the anchors so far. No alias may be
// circular.
func expandedSize(n *yaml.Node, known map[*yaml.Node]int) int {
	const tooLarge = maxFileBytes + 1
	if n.Kind == yaml.AliasNode {
		return known[n.Alias]
	}
	size := nodeBytes + len(n.Value)
	for _, child := range n.Content {
		size = min(size+expandedSize(child, known), tooLarge)
	}
	if n.Anchor != "" {
		known[n] = size
	}
	return size
}

// resolve returns the node that an alias stands for, or else the node itself.
func resolve(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}

func isNull(n *yaml.Node) bool { return n.Kind == yaml.ScalarNode && n.Tag == "!!null" }

// pair is a key of a mapping with its value, which is not an alias.
type pair struct {
	key   string
	line  int
	value *yaml.Node
}

// pairs returns a mapping's own keys, followed by the merged keys that those do not override.
func (p *parser) pairs(mapping *yaml.Node) (out []pair) {
	taken := map[string]bool{}
	var add func(n *yaml.Node)
	add = func(n *yaml.Node) {
		switch n.Kind {
		case yaml.SequenceNode:
			for _, item := range n.Content {
				add(resolve(item))
			}
		case yaml.MappingNode:
			own, merged := p.ownPairs(n)
			for _, x := range own {
				if !taken[x.key] {
					taken[x.key] = true
					out = append(out, x)
				}
			}
			if merged != nil {
				add(merged)
			}
		default:
			p.fail(n.Line, "<< needs the alias of a mapping, as in <<: *public")
		}
	}
	add(mapping)
	return out
}

// ownPairs returns the keys that a mapping has itself, and the value of its merge key or nil.
func (p *parser) ownPairs(mapping *yaml.Node) (own []pair, merged *yaml.Node) {
	if len(mapping.Content)/2 > maxEntries {
		p.fail(mapping.Line, "the mapping has more than %d keys, far above the limit; shorten it", maxEntries)
		return nil, nil
	}
	lines := map[string]int{}
	for i := 0; i+1 < len(mapping.Content); i += 2 {
		key, value := resolve(mapping.Content[i]), resolve(mapping.Content[i+1])
		line := mapping.Content[i].Line
		first, isRepeated := lines[key.Value]
		isMerge := key.Tag == "!!merge"
		switch {
		case key.Kind != yaml.ScalarNode:
			p.fail(line, "a key must be text; if this is a template, render it first")
		case isRepeated && isMerge:
			p.fail(line, "<< is repeated, first on line %d; to merge several mappings, write <<: [*a, *b]", first)
		case isRepeated:
			p.fail(line, "%.80q is repeated, first on line %d; combine the two, or remove one", key.Value, first)
		case isMerge:
			merged = value
		default:
			own = append(own, pair{key.Value, line, value})
		}
		if !isRepeated {
			lines[key.Value] = line
		}
	}
	return own, merged
}
