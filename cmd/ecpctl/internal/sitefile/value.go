package sitefile

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/pflag"
	"go.yaml.in/yaml/v3"

	"github.com/org/envoy-control-plane/internal/site"
)

// item is one value of a key.
type item struct {
	text  string
	line  int
	style yaml.Style
}

// set decodes the value of a key through its flag.
func (p *parser) set(x pair, field site.Field) position {
	at := position{line: x.line}
	flag := p.flags.Lookup(x.key).Value
	if list, ok := flag.(pflag.SliceValue); ok {
		items := p.items(x, field)
		if len(items) > maxEntries {
			p.fail(x.line, "%q has more than %d items, far above the limit; shorten the list", x.key, maxEntries)
			return at
		}
		var texts []string
		for _, it := range items {
			p.noteJoinedItems(x.key, it)
			p.noteVariable(x.key, it)
			texts = append(texts, it.text)
			at.items = append(at.items, it.line)
		}
		_ = list.Replace(texts) // unlike Set, it splits nothing, and cannot fail for strings
		return at
	}
	text, ok := p.scalar(x)
	if !ok {
		return at
	}
	p.noteVariable(x.key, item{text: text, line: x.line})
	want := "text"
	switch field.Type {
	case site.Switch:
		want = "true or false"
		text = switchValue(text)
	case site.Port:
		want = "a port between 1 and 65535"
		text = portValue(text)
	}
	if flag.Set(text) != nil {
		p.fail(x.line, "%q must be %s, not %.40q", x.key, want, x.value.Value)
	}
	return at
}

// switchValue translates YAML's spellings of a Boolean.
func switchValue(text string) string {
	switch text = strings.ToLower(text); text {
	case "yes", "on":
		return "true"
	case "no", "off":
		return "false"
	}
	return text
}

// portValue returns a decimal port without leading zeros, which a flag would read as octal, or "".
func portValue(text string) string {
	port, err := strconv.ParseUint(text, 10, 16)
	if err != nil || port == 0 {
		return ""
	}
	return strconv.FormatUint(port, 10)
}

// curlyQuote matches the start of a value that a word processor has quoted.
var curlyQuote = regexp.MustCompile(`^[“”„‘’‚]`)

// scalar returns a value as it was written, so that no, 0123 and 80:80 stay text.
func (p *parser) scalar(x pair) (string, bool) {
	n := x.value
	isEmpty := isNull(n) || len(n.Content) == 0 && strings.TrimSpace(n.Value) == ""
	switch {
	case !slices.Contains([]string{"!!str", "!!int", "!!bool"}, n.Tag) && n.Style&yaml.TaggedStyle != 0:
		p.fail(x.line, "%q has the YAML tag %.40s, but site files have no includes or variables; quote the value", x.key, n.Tag)
	case isEmpty && x.key == keyOnly: // the usual advice, to remove the key, would prune other files' sites
		p.fail(x.line, `"only" has an empty value; list this file's hostnames, as in only: [shop.example.com, "*.shop.example.com"]`)
	case isEmpty: // it may be an unset variable, which must not leave the site open
		p.fail(x.line, "%q has an empty value; give it one, or remove the key", x.key)
	case n.Kind == yaml.SequenceNode:
		p.fail(x.line, "%q takes one value, not a list", x.key)
	case n.Kind == yaml.MappingNode:
		p.fail(x.line, `%q takes text, not a mapping; quote a value that has ": " or braces`, x.key)
	case n.Style == 0 && curlyQuote.MatchString(n.Value):
		p.fail(x.line, `%q has curly quotes; use " or '`, x.key)
	default:
		return n.Value, true
	}
	return "", false
}

// items returns the items of a list. A scalar is split at commas if the flag does that, but the items
// of a sequence never are.
func (p *parser) items(x pair, field site.Field) (out []item) {
	out = p.flatten(x, nil)
	if len(out) != 1 || x.value.Kind != yaml.ScalarNode || field.Type != site.List {
		return out
	}
	whole := out[0]
	out = nil
	for _, text := range strings.SplitN(whole.text, ",", maxEntries+1) {
		if text = strings.TrimSpace(text); text == "" {
			p.fail(x.line, "%q has an empty item; remove the comma", x.key)
		}
		out = append(out, item{text, whole.line, whole.style})
	}
	return out
}

// flatten appends the items of a value. Lists may be nested, so that [*office, *vpn] joins two.
func (p *parser) flatten(x pair, out []item) []item {
	n := x.value
	isHeader := x.key == "header" || x.key == "request-header"
	switch {
	case len(out) > maxEntries: // the caller refuses the list
	case n.Kind == yaml.SequenceNode && len(n.Content) > 0:
		for _, child := range n.Content {
			out = p.flatten(pair{x.key, child.Line, resolve(child)}, out)
		}
	case n.Kind == yaml.MappingNode && len(n.Content) > 0 && isHeader:
		out = append(out, p.headers(n)...)
	default:
		if text, ok := p.scalar(x); ok {
			out = append(out, item{text, x.line, n.Style})
		}
	}
	return out
}

// headers returns the items "NAME: VALUE" that YAML has read as a mapping, because they lack quotes.
func (p *parser) headers(mapping *yaml.Node) (out []item) {
	// In {Cache-Control: no-cache, no-store}, the last word would remove a header of that name.
	mayBeSplit := mapping.Style&yaml.FlowStyle != 0 && len(mapping.Content) > 2
	for _, x := range p.pairs(mapping) {
		n := x.value
		isText := n.Kind == yaml.ScalarNode && n.Style&yaml.TaggedStyle == 0 && (n.Style != 0 || !curlyQuote.MatchString(n.Value))
		if !isText || mayBeSplit && isNull(n) {
			p.fail(x.line, `YAML misreads the header %.80q; put each header in straight quotes, as in "Cache-Control: no-cache, no-store"`, x.key)
			continue
		}
		out = append(out, item{strings.TrimSpace(x.key + ": " + n.Value), x.line, n.Style})
	}
	return out
}
