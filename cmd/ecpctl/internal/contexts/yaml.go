package contexts

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Patterns for errors of the YAML library, which name Go types and can quote part of a token.
var (
	unknownKey = regexp.MustCompile(`field (.*) not found in type contexts\.(\w+)`)
	wrongType  = regexp.MustCompile(`(?s)cannot unmarshal .* into (\S+)`)
	indentTabs = regexp.MustCompile(`(?m)^ *\t[ \t]*`)
)

var validKeys = map[string]string{
	"Config":  "; the keys here are current-context and contexts",
	"Context": "; the keys of a context are server, ca, tenant, fleet and token-file",
}

// parse decodes the file. Unknown keys are errors, because ignoring a misspelled "tenant" or
// "current-context" would send a write to the wrong place.
func parse(raw []byte) (*Config, error) {
	config := &Config{}
	d := yaml.NewDecoder(bytes.NewReader(normalize(raw)))
	d.KnownFields(true)
	for {
		var document *Config
		if err := d.Decode(&document); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return nil, explain(err)
		}
		if document == nil {
			continue
		}
		if config.Current != "" || config.Contexts != nil {
			return nil, errors.New(`the file has more than one YAML document; remove the "---" and merge them`)
		}
		config = document
	}
	if config.Contexts == nil {
		config.Contexts = map[string]*Context{}
	}
	for name, c := range config.Contexts {
		if c == nil {
			config.Contexts[name] = &Context{}
		}
	}
	return config, nil
}

// normalize removes carriage returns, and expands tabs in indentation, which YAML forbids.
func normalize(raw []byte) []byte {
	raw = bytes.ReplaceAll(raw, []byte("\r\n"), []byte("\n"))
	return indentTabs.ReplaceAllFunc(raw, func(indent []byte) []byte {
		return bytes.ReplaceAll(indent, []byte("\t"), []byte("    "))
	})
}

// explain rewrites an error of the YAML library in terms of the file.
func explain(err error) error {
	text := strings.TrimPrefix(err.Error(), "yaml: ")
	if e, ok := errors.AsType[*yaml.TypeError](err); ok {
		text = e.Errors[0]
	}
	if m := unknownKey.FindStringSubmatch(text); m != nil {
		text = strings.Replace(text, m[0], fmt.Sprintf("unknown key %q%s", m[1], validKeys[m[2]]), 1)
	} else if m := wrongType.FindStringSubmatch(text); m != nil {
		want := `expected "key: value" pairs`
		if m[1] == "string" {
			want = "expected a single value; separate several servers with commas"
		}
		text = strings.Replace(text, m[0], want, 1)
	}
	return errors.New(text)
}

// format encodes config with the comments of the previous version of the file.
func format(config *Config, previous []byte) ([]byte, error) {
	var root, old yaml.Node
	if err := root.Encode(config); err != nil {
		return nil, fmt.Errorf("encode the contexts: %w", err)
	}
	document := &yaml.Node{Kind: yaml.DocumentNode, Content: []*yaml.Node{&root}}
	if yaml.Unmarshal(normalize(previous), &old) == nil && len(old.Content) == 1 {
		copyComments(document, &old)
		copyComments(&root, old.Content[0])
	}
	var out bytes.Buffer
	e := yaml.NewEncoder(&out)
	e.SetIndent(2)
	if err := errors.Join(e.Encode(document), e.Close()); err != nil {
		return nil, fmt.Errorf("encode the contexts: %w", err)
	}
	return out.Bytes(), nil
}

// copyComments copies the comments of a node, and of the keys that both nodes have.
func copyComments(to, from *yaml.Node) {
	if to.Kind != from.Kind || from.Style&yaml.FlowStyle != 0 {
		return
	}
	to.HeadComment, to.LineComment, to.FootComment = from.HeadComment, from.LineComment, from.FootComment
	if to.Kind != yaml.MappingNode {
		return
	}
	for i := 0; i < len(to.Content); i += 2 {
		for j := 0; j < len(from.Content); j += 2 {
			if to.Content[i].Value == from.Content[j].Value {
				copyComments(to.Content[i], from.Content[j])
				copyComments(to.Content[i+1], from.Content[j+1])
			}
		}
	}
}
