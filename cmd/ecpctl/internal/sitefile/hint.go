package sitefile

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/cmd/internal/manifest"
	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
	"github.com/org/envoy-control-plane/internal/site"
)

var (
	sitesKey = regexp.MustCompile(`(?im)^[ {"']*sites["']? *:`)
	// serverBlock matches a line that only a Caddyfile or a configuration of nginx has.
	serverBlock = regexp.MustCompile(`(?m)^[ \t]*(reverse_proxy|proxy_pass)[ \t]|^[^#\s"].*[^:\s][ \t]+\{\s*$`)
)

// otherFormat recognises the files of other commands and programs. The text is empty for the rest.
func otherFormat(name string, text []byte, roots []*yaml.Node) problem {
	if sitesKey.Match(text) {
		return problem{}
	}
	if foreign := manifest.ForeignFormat(name, text); foreign != "" {
		return problem{1, foreign}
	}
	for _, root := range roots {
		for i := 0; root.Kind == yaml.MappingNode && i < len(root.Content); i += 2 {
			if key := root.Content[i]; slices.Contains([]string{"apiVersion", "kind", "@type", "resources"}, key.Value) {
				return problem{key.Line, `this is not a site file; for Gateway API documents and Envoy resources, use "ecpctl apply" or "ecpctl diff"`}
			}
		}
	}
	if at := serverBlock.FindIndex(text); at != nil {
		return problem{1 + bytes.Count(text[:at[0]], []byte("\n")), "this looks like a Caddyfile or a configuration of nginx, which ecpctl " +
			`does not read; write the sites in YAML, as in "ecpctl sites apply --help"`}
	}
	return problem{}
}

var (
	syntaxError = regexp.MustCompile(`(?s)^(?:yaml: )?(?:line (\d+)(?:, column \d+)?: )?(.*)`)
	// wildcard matches a hostname or header value that YAML takes for an alias.
	wildcard = regexp.MustCompile(`(?:^|[\s\[{,])(\*(?:\.[-\w.]+|\s*$))`)
	// address matches [::1]:80, and :8080 or ::1 in brackets or braces, where YAML needs quotes.
	address = regexp.MustCompile(`(?:^|[\s\[,])(\[[0-9a-fA-F:]+\]:\d+)|[\[{,] *(:[0-9a-fA-F:/]*[0-9a-fA-F])`)
	// nestedColon matches "header: NAME: VALUE".
	nestedColon = regexp.MustCompile(`^\s*([-\w]+): +([^\s"'\[{&].*:(?: .*)?)$`)
)

// syntaxProblem locates and explains an error of the YAML parser.
func syntaxProblem(text []byte, err error) problem {
	// That reader corrects the parser's line, and knows about tabs, other encodings and templates.
	for _, explained := range envoyfile.Read(context.Background(), text, maxFileBytes) {
		if explained != nil {
			err = explained
		}
	}
	found := syntaxError.FindStringSubmatch(err.Error())
	number, _ := strconv.Atoi(found[1])
	x := problem{max(number, 1), found[2]}
	lines := strings.SplitN(string(text), "\n", x.line+1)
	line := strings.TrimSpace(lines[min(x.line, len(lines))-1])
	if m := wildcard.FindStringSubmatch(line); m != nil {
		x.text += fmt.Sprintf("; YAML reads * as an alias, so quote the text that has it, as in %q", m[1])
	} else if m := address.FindStringSubmatch(line); m != nil {
		x.text += fmt.Sprintf("; quote the address, as in %q", m[1]+m[2])
	} else if m := nestedColon.FindStringSubmatch(line); m != nil {
		x.text += fmt.Sprintf("; quote a value that has a colon and a space, as in %s: %.80q", m[1], m[2])
	} else if strings.HasPrefix(x.text, "did not find expected") && !strings.ContainsAny(x.text, ":;") {
		x.text += "; check the indentation and the brackets near this line, and that no key is missing above it"
	}
	return x
}

// explainHost adds a suggestion to the error for the name of a site.
func explainHost(name string, err error) string {
	scheme, authority, rest := site.SplitURL(name)
	switch template := envoyfile.Template(name); {
	case template != "":
		return template
	case strings.HasPrefix(name, "{$"):
		return fmt.Sprintf("%.80q is a variable, but site files have none; write the hostname, or use envsubst", name)
	case name == "_":
		return `"_" is not a hostname; for a site that serves every hostname on a port, write ":80"`
	case portValue(name) != "":
		return fmt.Sprintf("%q is not a hostname; for a site on that port, write \":%s\"", name, name)
	case strings.ContainsAny(name, ", "):
		return fmt.Sprintf(`%.80q is not one hostname; list further names under "alias"`, name)
	case scheme != "" || rest != "" || strings.Index(authority, ":") > 0:
		return fmt.Sprintf(`%.80q must be only a hostname; use the keys "no-tls", "http-port", "https-port" and "path" for the rest`, name)
	}
	return err.Error()
}

// explainTarget returns the error for a target that would otherwise be misread, or "".
func explainTarget(target string) string {
	if words := strings.Fields(target); len(words) > 1 {
		return fmt.Sprintf("%.80q is not one target; write a list, as in [%.80s]", target, strings.Join(words, ", "))
	}
	return envoyfile.Template(target)
}

const notAKey = `%q is not a key, so that applying a file never changes it; use "ecpctl expose HOST --%[1]s FILE"`

// misplacedAtTop explains a key that the top level cannot have.
func (p *parser) misplacedAtTop(x pair) string {
	field, isKnown := p.fields[x.key]
	switch {
	case field.Scope == site.CommandOnly:
		return fmt.Sprintf(notAKey, x.key)
	case isKnown:
		return fmt.Sprintf("%q is a key of each site; move it below a hostname, or share it with an anchor under a key such as x-common", x.key)
	case strings.ContainsAny(x.key, ".:"):
		return fmt.Sprintf(`unknown key %.80q; if it is a site, indent it below "sites"`, x.key)
	}
	return p.unknownKey(x.key, `the top level has "sites", "only", the settings that sites share, and keys that start with "x-"`)
}

// misplacedInSite explains a key that a site cannot have.
func (p *parser) misplacedInSite(x pair) string {
	field, isKnown := p.fields[x.key]
	switch {
	case field.Scope == site.CommandOnly:
		return fmt.Sprintf(notAKey, x.key)
	case isKnown:
		return fmt.Sprintf("%q applies to all sites; move it to the top level of the file", x.key)
	case strings.ContainsAny(x.key, ".:/") && isNull(x.value):
		return fmt.Sprintf("unknown key %.80q; if it continues the previous value, put that list in brackets, or the text in quotes", x.key)
	case strings.Contains(x.key, "."):
		return fmt.Sprintf("unknown key %.80q; if it is another site, indent it like the other hostnames", x.key)
	}
	return p.unknownKey(x.key, `the keys are "targets" and the flags in "ecpctl expose --help"`)
}

// unknownKey suggests the keys that may have been meant, or else gives general advice.
func (p *parser) unknownKey(key, advice string) string {
	typed := strings.NewReplacer("_", "-", " ", "-", "\u00a0", "").Replace(strings.ToLower(strings.TrimLeft(key, "-")))
	similar := map[string][]string{
		"backend": {keyTargets}, "backends": {keyTargets}, "upstream": {keyTargets}, "upstreams": {keyTargets},
		"reverse-proxy": {keyTargets}, "proxy-pass": {keyTargets}, "service": {keyTargets},
		"tls": {keyNoTLS, keySecret, keyIssuer}, "aliases": {"alias"}, "encode": {"compress"}, "gzip": {"compress"},
	}[typed]
	if _, isKnown := p.fields[typed]; isKnown {
		similar = []string{typed}
	}
	if similar == nil {
		all := append(slices.Sorted(maps.Keys(p.fields)), keySites)
		similar = slices.DeleteFunc(all, func(name string) bool { return name == key || !cli.Resembles(typed, name) })
	}
	if len(similar) > 0 {
		advice = `did you mean "` + strings.Join(similar, `" or "`) + `"?`
	}
	return fmt.Sprintf("unknown key %.80q; %s", key, advice)
}
