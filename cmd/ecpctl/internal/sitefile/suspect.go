package sitefile

import (
	"fmt"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/org/envoy-control-plane/internal/site"
)

// variable matches the variables of other programs.
var variable = regexp.MustCompile(strings.Join([]string{
	`\$\{\w+[^}\n]*\}|\$\(\w[^)\n]*\)|\B\$[A-Z][A-Z0-9_]+\b`, // shells and Kubernetes
	`\B\$(host|scheme|uri|args|[a-z]+_[a-z_]+)\b`,            // nginx
	`\{\$\w+[^}\n]*\}|\{[a-z][\w.-]+\}`,                      // Caddy
	`%[A-Z][A-Z_]{2,}(\([^)\n]*\))?%`,                        // Envoy and Windows
	`\{\{.*?\}\}|\{%.*?%\}|<%.*?%>`,                          // template engines
}, "|"))

var (
	nextHeader = regexp.MustCompile(`:.*\s([A-Z][\w-]*|\w+-[\w-]+):`)
	nextPath   = regexp.MustCompile(`\S\s+-?/`)
	nextWord   = regexp.MustCompile(`\S\s+\S`)
)

// nextItem matches the start of a second item in the lists whose items may contain spaces.
var nextItem = map[string]*regexp.Regexp{
	"respond":        regexp.MustCompile(`=.*[\s,]-?/[^\s=?]* ?= ?[2-5]\d\d\b`),
	"oidc-allow":     regexp.MustCompile(`=.*\s[\w.:/-]+=`),
	"header":         nextHeader,
	"request-header": nextHeader,
	"path":           nextPath,
	"public":         nextPath,
	"strip":          nextPath,
}

// noteVariable reports a variable in a value, which nothing will replace.
func (p *parser) noteVariable(key string, it item) {
	if p.fields[key].Type == site.File || !strings.ContainsAny(it.text, "${%") {
		return
	}
	if found := variable.FindString(it.text); found != "" {
		p.note(it.line, "%s: %.40q is used as text, because site files have no variables; write the value, or use envsubst", key, found)
	}
}

// noteJoinedItems reports an item that looks like several. YAML joins the lines of a list that lacks
// its dashes or commas.
func (p *parser) noteJoinedItems(key string, it item) {
	// Quotes show that the spaces are intended, but a lost response would leave its path open.
	isQuoted := it.style&(yaml.SingleQuotedStyle|yaml.DoubleQuotedStyle) != 0
	if isQuoted && key != "respond" {
		return
	}
	next, ok := nextItem[key]
	if !ok {
		next = nextWord
	}
	if !next.MatchString(it.text) {
		return
	}
	effect := ""
	if key == "respond" {
		effect = ", so the later paths become the text of the first response and stay open"
	}
	p.note(it.line, `%s: this looks like several items, but is read as one%s; start each item with "- " on its own line`, key, effect)
}

// note reports a valid value that is probably not what its author meant.
func (p *parser) note(line int, format string, args ...any) {
	x := problem{line, fmt.Sprintf(format, args...)}
	switch {
	case p.reported[x], len(p.file.Notes) > maxProblems:
	case len(p.file.Notes) == maxProblems:
		p.file.Notes = append(p.file.Notes, "further notes about the file are omitted")
	default:
		p.reported[x] = true
		p.file.Notes = append(p.file.Notes, fmt.Sprintf("%s:%d: %s", p.file.name, line, x.text))
	}
}
