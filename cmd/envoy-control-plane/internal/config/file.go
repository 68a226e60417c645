package config

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/pflag"
	"go.yaml.in/yaml/v3"
	yaml11 "sigs.k8s.io/yaml"

	"github.com/org/envoy-control-plane/cluster"
	"github.com/org/envoy-control-plane/cmd/internal/inputfile"
	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
)

// File is the content of the file of --config. Its maps hold text in flag syntax, by flag name.
type File struct {
	// values has each value read according to its setting's type.
	values map[string]string
	// untyped has each value with the type that YAML 1.1 guesses: "no" is false, and "01" is 1. Earlier
	// versions used this reading for all settings.
	untyped  map[string]string
	warnings []string
}

// readConfigFile reads the file of --config, if there is one. The result is nil if the file cannot
// be parsed; after other errors, it holds the remaining settings.
func readConfigFile(flags *pflag.FlagSet) (*File, error) {
	path, _ := flags.GetString("config")
	if path == "" {
		return &File{}, nil
	}
	raw, err := inputfile.ReadOpaque(path) // ParseFile decodes it
	if err != nil {
		return nil, fmt.Errorf("--config: %w", err)
	}
	file, wrong := ParseFile(raw, flags)
	for i, err := range wrong {
		wrong[i] = fmt.Errorf("--config %s: %w", path, err)
	}
	return file, errors.Join(wrong...)
}

// ParseFile parses a YAML configuration file whose keys are the names of flags.
func ParseFile(raw []byte, flags *pflag.FlagSet) (*File, []error) {
	text, err := inputfile.Decode(raw)
	if err != nil {
		return nil, []error{err}
	}
	file, wrong := parseSettings(text, flags)
	if len(wrong) > 0 { // a valid file may have the same characters in its values
		wrong = append(pasteErrors(text), wrong...)
	}
	return file, wrong
}

func parseSettings(raw []byte, flags *pflag.FlagSet) (*File, []error) {
	var document yaml.Node
	decoder := yaml.NewDecoder(bytes.NewReader(raw))
	if err := decoder.Decode(&document); err != nil && !errors.Is(err, io.EOF) {
		return nil, []error{syntaxError(raw, err)}
	}
	file := &File{values: map[string]string{}, untyped: map[string]string{}}
	if hasMoreContent(decoder) {
		file.warnings = append(file.warnings, `config file: only the first YAML document is read; remove the "---" after it`)
	}
	if IsEmpty(&document) {
		return file, nil
	}
	root := document.Content[0]
	if root.Kind != yaml.MappingNode {
		return nil, []error{fmt.Errorf(`line %d: expected settings in the form "name: value"`, root.Line)}
	}
	var guessed map[string]any
	// This also rejects aliases that contain themselves, which add would follow forever.
	if err := yaml11.Unmarshal(raw, &guessed); err != nil {
		return nil, []error{err}
	}
	for name, value := range guessed {
		file.untyped[name] = untypedText(value)
	}
	return file, file.add(root, flags)
}

// IsEmpty reports whether a YAML document has no content, or only null.
func IsEmpty(document *yaml.Node) bool {
	return len(document.Content) == 0 || IsNull(document.Content[0])
}

// IsNull reports whether YAML reads a node as null.
func IsNull(n *yaml.Node) bool { return n.ShortTag() == "!!null" }

// hasMoreContent reports whether anything other than empty documents is left in the stream.
func hasMoreContent(decoder *yaml.Decoder) bool {
	for {
		var document yaml.Node
		if err := decoder.Decode(&document); err != nil || !IsEmpty(&document) {
			return !errors.Is(err, io.EOF)
		}
	}
}

// add reads the settings of a mapping, or of the mappings that a merge key ("<<") refers to.
func (f *File) add(n *yaml.Node, flags *pflag.FlagSet) (wrong []error) {
	switch n.Kind {
	case yaml.AliasNode:
		return f.add(n.Alias, flags)
	case yaml.SequenceNode:
		for _, item := range slices.Backward(n.Content) { // the first mapping takes precedence
			wrong = append(wrong, f.add(item, flags)...)
		}
		return wrong
	}
	lines := map[string]int{}
	for pair := range slices.Chunk(n.Content, 2) {
		key, value := pair[0], pair[1]
		if key.ShortTag() == "!!merge" {
			wrong = append(wrong, f.add(value, flags)...)
			continue
		}
		if err := f.set(key.Value, value, flags); err != nil {
			wrong = append(wrong, fmt.Errorf("line %d: %w", key.Line, err))
		}
		if first, ok := lines[key.Value]; ok {
			f.warnings = append(f.warnings, fmt.Sprintf("config file: line %d overrides %s from line %d", key.Line, key.Value, first))
		}
		lines[key.Value] = key.Line
	}
	return wrong
}

// set reads the value of one setting.
func (f *File) set(name string, value *yaml.Node, flags *pflag.FlagSet) error {
	i := slices.IndexFunc(Settings, func(s Setting) bool {
		return strings.EqualFold(s.Flag, strings.ReplaceAll(name, "_", "-")) || s.Env == name
	})
	switch {
	case i < 0:
		return fmt.Errorf("unknown setting %q", name)
	case Settings[i].Flag != name:
		return fmt.Errorf("unknown setting %q; did you mean %q?", name, Settings[i].Flag)
	}
	kind := flags.Lookup(name).Value.Type()
	text, ok := WrittenText(value, kind == "stringToString")
	if !ok {
		return fmt.Errorf("%s: expected a value or a list, not a mapping; put text that contains braces or \": \" in quotes", name)
	}
	if isUnquoted := value.Style == 0; isUnquoted && strings.Trim(text, noBreakSpaces) != text {
		f.warnings = append(f.warnings, fmt.Sprintf("config file: line %d: %s", value.Line, noBreakSpaceAdvice))
	}
	// --voter is a string flag only because it also accepts "initial".
	if text != "" && (kind == "bool" || kind == "int" || kind == "duration" || name == "voter") {
		text = f.untyped[name]
	}
	f.values[name] = text
	return nil
}

// WrittenText returns a value as it is written in the file, with list items joined by commas and
// null as the empty string. A mapping becomes KEY=VALUE pairs; without pairs, ok is false for it.
func WrittenText(n *yaml.Node, pairs bool) (text string, ok bool) {
	switch {
	case n.Kind == yaml.AliasNode:
		return WrittenText(n.Alias, pairs)
	case IsNull(n):
		return "", true
	case n.Kind == yaml.ScalarNode:
		return n.Value, true
	case n.Kind == yaml.MappingNode && !pairs:
		return "", false
	}
	var items []string
	for i, child := range n.Content {
		item, ok := WrittenText(child, false)
		switch {
		case !ok:
			return "", false
		case n.Kind == yaml.MappingNode && i%2 == 1:
			items[len(items)-1] += "=" + item
		case n.Kind == yaml.MappingNode || !IsNull(child):
			items = append(items, item)
		}
	}
	return strings.Join(items, ","), true
}

// untypedText returns a decoded YAML value in flag syntax.
func untypedText(value any) string {
	switch v := value.(type) {
	case []any:
		parts := make([]string, len(v))
		for i, p := range v {
			parts[i] = untypedText(p)
		}
		return strings.Join(parts, ",")
	case float64:
		return strconv.FormatFloat(v, 'f', -1, 64)
	}
	return fmt.Sprint(value)
}

var (
	jsonObject     = regexp.MustCompile(`^\s*\{\s*"`)
	tabIndentation = regexp.MustCompile(`(?m)^ *\t\s*[^\s#]`)
	yamlComment    = regexp.MustCompile(`(^|\s)#.*`)
	codeFence      = regexp.MustCompile("^\\s*(```|~~~)")
)

const (
	noBreakSpaces      = "\u00a0\u2007\u202f\u3000"
	noBreakSpaceAdvice = "found a no-break space: use an ordinary space"
)

// pasteErrors returns an error for each line with characters that are left over from a web page.
func pasteErrors(raw []byte) (wrong []error) {
	for i, line := range strings.Split(string(raw), "\n") {
		line = yamlComment.ReplaceAllString(line, "")
		switch {
		case codeFence.MatchString(line):
			wrong = append(wrong, fmt.Errorf("line %d: this is a Markdown code fence: remove the line", i+1))
		case strings.ContainsAny(line, noBreakSpaces):
			wrong = append(wrong, fmt.Errorf("line %d: %s", i+1, noBreakSpaceAdvice))
		}
	}
	return wrong
}

// syntaxError improves on the error of the YAML parser, which names neither the right line nor the
// cause for JSON and for other encodings, and does not mention tabs.
func syntaxError(raw []byte, err error) error {
	if err := envoyfile.CheckUTF8(raw); err != nil {
		return err
	}
	line := func(offset int) int { return 1 + bytes.Count(raw[:offset], []byte("\n")) }
	if jsonObject.Match(raw) {
		if syntax, ok := errors.AsType[*json.SyntaxError](json.Unmarshal(raw, new(any))); ok {
			return fmt.Errorf("line %d: invalid JSON: %w", line(int(syntax.Offset)-1), syntax)
		}
	}
	if at := tabIndentation.FindIndex(raw); at != nil {
		return fmt.Errorf("%w; line %d is indented with a tab, but YAML requires spaces", err, line(at[0]))
	}
	return err
}

// keepIdentity goes back to the untyped reading of a setting if an earlier version has stored the
// node's data under it. Otherwise an upgraded node would start with an empty directory, refuse its
// own, or lose its vote. It returns a warning for each such setting.
func (c *Config) keepIdentity(file *File) (warnings []string) {
	misread := func(name string) (string, bool) {
		old, ok := file.untyped[name]
		source := c.origins[name].source
		return old, ok && old != file.values[name] && source != fromFlag && source != fromEnvironment
	}
	warn := func(name, old string) {
		c.origins[name] = origin{source: fromFile}
		warnings = append(warnings, fmt.Sprintf("config file: an earlier version of envoy-control-plane read %[1]s as %[2]q instead of %[3]q, "+
			"and this node's data depends on the old value, so that value stays in effect; change the line to %[1]s: %[2]q",
			name, old, file.values[name]))
	}
	if old, ok := misread("data-dir"); ok && cluster.StoredNodeID(old) != "" {
		c.DataDir = old
		warn("data-dir", old)
	}
	stored := cluster.StoredNodeID(c.DataDir)
	if stored == "" {
		return warnings
	}
	if old, ok := misread("node-id"); ok && old == stored && c.NodeID != stored {
		c.NodeID = old
		warn("node-id", old)
	}
	old, ok := misread("initial-members")
	if members := strings.Split(old, ","); ok && slices.Contains(members, stored) && !slices.Contains(c.initialMembers, stored) {
		c.initialMembers = members
		warn("initial-members", old)
	}
	return warnings
}
