// Package envoyfile reads Envoy configuration files. It converts YAML to JSON exactly as Envoy 1.40
// does, so that the API, ecpctl and Envoy all interpret a file the same way. It also extracts the
// resources from a bootstrap file or a /config_dump, and translates v2 resources to v3.
//
// It does not validate messages; package resource does. Its functions are safe for concurrent use.
package envoyfile

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"strconv"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"
)

// maxDepth bounds the nesting of a document, also of an alias that contains itself.
const maxDepth = 200

// ErrTooLarge is the error for a document that is larger than the limit, as JSON and with its aliases
// written out.
var ErrTooLarge = errors.New("the document is too large after expanding YAML aliases")

var errNoText = errors.New("a key must be a string")

// Values returns a number that the values in a JSON or YAML text do not exceed. It does not parse the text,
// so that a text with too many values costs nothing: each value but the first follows a comma or a bracket,
// or in YAML's block style a mark and a space.
func Values(text []byte) int {
	n := 1
	for i, c := range text {
		switch c {
		case ',', '[', '{':
			n++
		case '-', ':', '?':
			// YAML has line ends that are not ASCII.
			if i+1 == len(text) || text[i+1] <= ' ' || text[i+1] >= utf8.RuneSelf {
				n++
			}
		}
	}
	return n
}

// source is a text that ends with an error when the context ends, so that the parser does too.
type source struct {
	ctx  context.Context //nolint:containedctx // it lives as long as the call that parses
	text bytes.Reader
}

func (s *source) Read(p []byte) (int, error) {
	if err := s.ctx.Err(); err != nil {
		return 0, err
	}
	return s.text.Read(p)
}

// Document is one document of a YAML stream, or one value of a JSON stream.
type Document struct {
	JSON []byte
	// Number counts the documents of the stream from 1, empty ones too.
	Number int
	// Twice has a text about each key that is there twice. JSON has the last of them, which Envoy takes.
	Twice []string
}

// Documents yields the documents of a YAML stream as JSON, each of at most limit bytes. It leaves empty ones
// out. A document with a mistake, or with a key that is there twice, yields an error. After invalid YAML, or when the
// context ends, it ends.
func Documents(ctx context.Context, stream []byte, limit int) iter.Seq2[[]byte, error] {
	return withoutDuplicates(Read(ctx, stream, limit))
}

// withoutDuplicates turns a duplicate key into an error.
func withoutDuplicates(documents iter.Seq2[Document, error]) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		for d, err := range documents {
			if err == nil && len(d.Twice) > 0 {
				d.JSON, err = nil, errors.New(d.Twice[0])
			}
			if !yield(d.JSON, err) {
				return
			}
		}
	}
}

// Read is like Documents, but takes keys that are there twice.
func Read(ctx context.Context, stream []byte, limit int) iter.Seq2[Document, error] {
	return readStream(ctx, stream, limit, dialect{})
}

// readStream implements [Read], [Requests] and [Manifests].
func readStream(ctx context.Context, stream []byte, limit int, rules dialect) iter.Seq2[Document, error] {
	return func(yield func(Document, error) bool) {
		if !utf8.Valid(stream) {
			yield(Document{Number: 1}, notUTF8(stream))
			return
		}
		documents := yaml.NewDecoder(&source{ctx: ctx, text: *bytes.NewReader(stream)})
		for d := (Document{Number: 1}); ; d = (Document{Number: d.Number + 1}) {
			var node yaml.Node
			err := documents.Decode(&node)
			if errors.Is(err, io.EOF) {
				return
			}
			if ctx.Err() != nil {
				err = ctx.Err()
			} else if err != nil {
				err = explain(stream, pinpoint(ctx, stream, err))
			}
			if err != nil {
				yield(d, err)
				return
			}
			if err = d.convert(ctx, &node, limit, rules); errors.Is(err, errNoText) {
				err = explain(stream, err)
			}
			if err == nil && bytes.Equal(d.JSON, []byte("null")) {
				continue
			}
			if !yield(d, err) {
				return
			}
		}
	}
}

// convert sets the JSON of a document.
func (d *Document) convert(ctx context.Context, node *yaml.Node, limit int, rules dialect) (err error) {
	if d.Twice, err = settle(node); err != nil {
		return err
	}
	w := writer{ctx: ctx, limit: limit, request: rules.request}
	err = w.value(node, 0)
	if err == nil && rules.isKubernetes != nil && rules.isKubernetes(w.out.Bytes()) {
		w = writer{ctx: ctx, limit: limit, kubernetes: true}
		err = w.value(node, 0)
	}
	if err == nil && w.out.Len() > limit {
		err = ErrTooLarge
	}
	d.JSON = w.out.Bytes()
	return err
}

// writer writes nodes as JSON.
type writer struct {
	ctx context.Context //nolint:containedctx // as in source
	out bytes.Buffer
	// limit bounds the bytes, and a third of it the number of nodes: hidden merged keys have no bytes, and
	// each key takes memory until its mapping is written.
	limit, nodes int
	// request is set for the body of an API request, and kubernetes while writing its documents.
	request, kubernetes bool
}

// enter counts a node.
func (w *writer) enter(n *yaml.Node, depth int) error {
	if w.nodes++; w.nodes > w.limit/3 || w.out.Len() > w.limit {
		return ErrTooLarge
	}
	const often = 1024
	if w.nodes%often == 0 && w.ctx.Err() != nil {
		return w.ctx.Err()
	}
	if depth > maxDepth {
		return fmt.Errorf("line %d: nested deeper than %d levels", n.Line, maxDepth)
	}
	return nil
}

func (w *writer) value(n *yaml.Node, depth int) error {
	if err := w.enter(n, depth); err != nil {
		return err
	}
	switch n.Kind {
	case yaml.DocumentNode:
		return w.value(n.Content[0], depth)
	case yaml.AliasNode:
		return w.value(n.Alias, depth+1)
	case yaml.SequenceNode:
		return w.sequence(n, depth)
	case yaml.MappingNode:
		w.out.WriteByte('{')
		if err := w.members(n, nil, depth); err != nil {
			return err
		}
		w.out.WriteByte('}')
		return nil
	}
	if w.kubernetes {
		return w.kubernetesScalar(n)
	}
	w.scalar(n)
	return nil
}

func (w *writer) sequence(n *yaml.Node, depth int) error {
	w.out.WriteByte('[')
	for i, item := range n.Content {
		if i > 0 {
			w.out.WriteByte(',')
		}
		if err := w.value(item, depth+1); err != nil {
			return err
		}
	}
	w.out.WriteByte(']')
	return nil
}

// members writes the members of a mapping, and then those of merged mappings (<<) whose keys it does not
// have itself.
func (w *writer) members(n *yaml.Node, there map[string]bool, depth int) error {
	if there == nil {
		there = map[string]bool{}
	}
	var merged []*yaml.Node
	for i := 0; i < len(n.Content); i += 2 {
		key, value := target(n.Content[i]), n.Content[i+1]
		if err := w.enter(key, depth); err != nil {
			return err
		}
		switch {
		case key.Kind != yaml.ScalarNode:
			return fmt.Errorf("line %d: %w", key.Line, errNoText)
		case key.Tag == "!ignore":
			continue
		case key.Tag == "!!merge":
			merged = append(merged, value)
			continue
		}
		name := keyName(key)
		if there[name] {
			continue
		}
		there[name] = true
		if w.out.Bytes()[w.out.Len()-1] != '{' {
			w.out.WriteByte(',')
		}
		w.text(name)
		w.out.WriteByte(':')
		if w.request && depth == 0 {
			w.kubernetes = name == documentsKey
		}
		if err := w.value(value, depth+1); err != nil {
			return err
		}
	}
	w.kubernetes = w.kubernetes && (depth > 0 || !w.request)
	for _, from := range merged {
		if err := w.merge(target(from), there, depth+1); err != nil {
			return err
		}
	}
	return nil
}

// merge writes the value of "<<": a mapping, or a list of them.
func (w *writer) merge(from *yaml.Node, there map[string]bool, depth int) error {
	all := []*yaml.Node{from}
	if from.Kind == yaml.SequenceNode {
		all = from.Content
	}
	for _, n := range all {
		if err := w.enter(n, depth); err != nil {
			return err
		}
		if n = target(n); n.Kind != yaml.MappingNode {
			return fmt.Errorf("line %d: the merge key << requires a mapping or a list of mappings", n.Line)
		}
		if err := w.members(n, there, depth); err != nil {
			return err
		}
	}
	return nil
}

// target returns the node that an alias refers to, or the node itself.
func target(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}

// scalar writes a scalar as Envoy reads it: true and false in all notations, whole numbers of 32 bits, and
// text. So 1.10 stays 1.10, and a field that needs a number reads it from the text.
func (w *writer) scalar(n *yaml.Node) {
	const quoted = yaml.DoubleQuotedStyle | yaml.SingleQuotedStyle | yaml.LiteralStyle | yaml.FoldedStyle
	is, isBool := boolean(n.Value)
	number, isNumber := integer(n.Value)
	switch {
	case n.Style&quoted != 0 && n.Style&yaml.TaggedStyle == 0:
		w.text(n.Value)
	case isNull(n):
		w.out.WriteString("null")
	case isBool:
		w.out.WriteString(strconv.FormatBool(is))
	case isNumber && number == int64(int32(number)):
		w.out.WriteString(strconv.FormatInt(number, 10))
	case isNumber:
		w.text(strconv.FormatInt(number, 10))
	default:
		w.text(n.Value)
	}
}

func isNull(n *yaml.Node) bool {
	if n.Style != 0 {
		return false
	}
	switch n.Value {
	case "", "~", "null", "Null", "NULL":
		return true
	}
	return false
}

// boolean reads a notation of true or false, in lower case, upper case, or capitalised.
func boolean(text string) (value, ok bool) {
	if text == "" || len(text) > len("false") || text[1:] != strings.ToLower(text[1:]) && text != strings.ToUpper(text) {
		return false, false
	}
	switch strings.ToLower(text) {
	case "y", "yes", "true", "on":
		return true, true
	case "n", "no", "false", "off":
		return false, true
	}
	return false, false
}

// integer reads a whole number: decimal, octal with a leading 0, or hexadecimal with 0x. Other notations are
// text.
func integer(text string) (int64, bool) {
	const longest = 100 // there may be leading zeros
	if text == "" || len(text) > longest || !strings.Contains("+-0123456789", text[:1]) {
		return 0, false
	}
	digits := strings.ToLower(strings.TrimLeft(text, "+-"))
	if strings.Contains(text, "_") || strings.HasPrefix(digits, "0b") || strings.HasPrefix(digits, "0o") {
		return 0, false
	}
	number, err := strconv.ParseInt(text, 0, 64)
	return number, err == nil
}

// text writes a string.
func (w *writer) text(s string) {
	if strings.ContainsFunc(s, func(r rune) bool { return r < ' ' || r == '"' || r == '\\' || r >= 0x7f }) {
		raw, _ := json.Marshal(s) // strings always marshal
		w.out.Write(raw)
		return
	}
	w.out.WriteByte('"')
	w.out.WriteString(s)
	w.out.WriteByte('"')
}
