package envoyfile

import (
	"bytes"
	"context"
	"encoding/json"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// LineIndex maps paths such as "virtual_hosts[1].name" to their lines in a YAML or JSON stream.
type LineIndex struct{ documents []*yaml.Node }

// IndexYAML indexes a YAML stream up to its first syntax error.
func IndexYAML(ctx context.Context, stream []byte) *LineIndex {
	x := &LineIndex{}
	documents := yaml.NewDecoder(&source{ctx: ctx, text: *bytes.NewReader(stream)})
	for {
		var node yaml.Node
		if documents.Decode(&node) != nil || len(node.Content) == 0 {
			return x
		}
		x.documents = append(x.documents, node.Content[0])
	}
}

// IndexJSON indexes a stream of JSON values up to its first syntax error.
func IndexJSON(stream []byte) *LineIndex {
	top := &yaml.Node{}
	open := []*yaml.Node{top}
	tokens := json.NewDecoder(bytes.NewReader(stream))
	tokens.UseNumber()
	for line, counted := 1, int64(0); ; counted = tokens.InputOffset() {
		token, err := tokens.Token()
		if err != nil {
			return &LineIndex{top.Content}
		}
		line += bytes.Count(stream[counted:tokens.InputOffset()], []byte("\n"))
		n, parent := &yaml.Node{Kind: yaml.ScalarNode, Line: line}, open[len(open)-1]
		switch token {
		case json.Delim('}'), json.Delim(']'):
			open = open[:len(open)-1]
			continue
		case json.Delim('{'):
			n.Kind, open = yaml.MappingNode, append(open, n)
		case json.Delim('['):
			n.Kind, open = yaml.SequenceNode, append(open, n)
		}
		n.Value, _ = token.(string)
		parent.Content = append(parent.Content, n)
	}
}

// Line returns the line of a path in the document with the given [Document.Number], or 0 if there
// is no such document. A missing field has the line of its closest existing parent.
func (x *LineIndex) Line(document int, path string) int {
	line, _ := x.find(document, path)
	return line
}

// Lines returns the lines of paths in a single YAML document, like [LineIndex.Line]. It returns 0
// for a path whose first element is not in the document, such as "query.limit".
func Lines(ctx context.Context, document []byte, paths []string) []int {
	x, lines := IndexYAML(ctx, document), make([]int, len(paths))
	for i, path := range paths {
		if line, steps := x.find(1, path); steps > 0 || path == "" {
			lines[i] = line
		}
	}
	return lines
}

// pathStep matches the first step of a path: an index, a quoted key, or the name of a field.
var pathStep = regexp.MustCompile(`^(?:\[(\d+)\]|\[("(?:[^"\\]|\\.)*")\]|\.?([^.\[]+))`)

// find follows a path as far as it exists, and returns the line and the number of steps taken.
func (x *LineIndex) find(document int, path string) (line, steps int) {
	if document < 1 || document > len(x.documents) {
		return 0, 0
	}
	n := x.documents[document-1]
	for line = n.Line; ; steps++ {
		step := pathStep.FindStringSubmatch(path)
		if step == nil {
			return line, steps
		}
		at, next := below(target(n), step)
		if next == nil {
			return line, steps
		}
		line, n, path = at, next, path[len(step[0]):]
	}
}

// below returns the line and the node that a step leads to. The node is nil if there is none.
func below(n *yaml.Node, step []string) (int, *yaml.Node) {
	if step[1] != "" {
		i, err := strconv.Atoi(step[1])
		if err != nil || n.Kind != yaml.SequenceNode || i >= len(n.Content) {
			return 0, nil
		}
		return n.Content[i].Line, n.Content[i]
	}
	if step[2] != "" {
		name, _ := strconv.Unquote(step[2]) // an invalid key is not found
		return lookUp(n, func(key string) bool { return key == name }, map[*yaml.Node]bool{})
	}
	if line, value := lookUp(n, func(key string) bool { return key == step[3] }, map[*yaml.Node]bool{}); value != nil {
		return line, value
	}
	return lookUp(n, func(key string) bool { return sameField(key, step[3]) }, map[*yaml.Node]bool{})
}

// lookUp returns the line of a key and its value. As in the conversion to JSON, the last duplicate
// wins, and merged mappings (<<) only supply missing keys. seen stops cyclic merges.
func lookUp(n *yaml.Node, matches func(key string) bool, seen map[*yaml.Node]bool) (int, *yaml.Node) {
	if n.Kind != yaml.MappingNode || seen[n] {
		return 0, nil
	}
	seen[n] = true
	var merged []*yaml.Node
	for i := len(n.Content) - 2; i >= 0; i -= 2 {
		switch key, value := n.Content[i], n.Content[i+1]; {
		case key.Tag == "!!merge" && target(value).Kind == yaml.SequenceNode:
			merged = slices.Concat(target(value).Content, merged)
		case key.Tag == "!!merge":
			merged = slices.Insert(merged, 0, value)
		case matches(target(key).Value):
			return key.Line, value
		}
	}
	for _, from := range merged {
		if line, value := lookUp(target(from), matches, seen); value != nil {
			return line, value
		}
	}
	return 0, nil
}

// sameField compares names of fields, which files write in snake case or in camel case.
func sameField(a, b string) bool {
	return a == b || strings.EqualFold(strings.ReplaceAll(a, "_", ""), strings.ReplaceAll(b, "_", ""))
}
