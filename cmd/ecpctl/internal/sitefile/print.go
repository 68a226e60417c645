package sitefile

import (
	"encoding/json"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/site"
)

// lineWidth is the length above which a list gets one line for each item.
const lineWidth = 100

// Print returns a set as a site file. It omits the content of htpasswd files and client secrets.
func Print(set *wire.SiteSet) string {
	var out strings.Builder
	for _, s := range SharedSettings(set) {
		out.WriteString(s.yaml(""))
	}
	if len(set.Sites) == 0 {
		return out.String() + keySites + ": {}\n"
	}
	out.WriteString(keySites + ":\n")
	for i := range set.Sites {
		out.WriteString("  " + quote(set.Sites[i].Host) + ":\n")
		for _, s := range entrySettings(&set.Sites[i]) {
			out.WriteString(s.yaml("    "))
		}
	}
	return out.String()
}

var nonASCII = regexp.MustCompile(`[^[:ascii:]]+`)

// ToASCII escapes the other characters in a result of [Print], which has them only in double quotes.
func ToASCII(printed string) string {
	return nonASCII.ReplaceAllStringFunc(printed, func(text string) string {
		return strings.Trim(strconv.QuoteToASCII(text), `"`)
	})
}

// Object is like [Print], but returns a value for a JSON encoder. Its lists are never scalars.
func Object(set *wire.SiteSet) map[string]any {
	sites := map[string]any{}
	for i := range set.Sites {
		sites[set.Sites[i].Host] = object(entrySettings(&set.Sites[i]))
	}
	top := object(SharedSettings(set))
	top[keySites] = sites
	return top
}

func object(settings []Setting) map[string]any {
	out := map[string]any{}
	for _, s := range settings {
		switch s.Type {
		case site.List, site.Array:
			out[s.Key] = s.Values
		case site.Switch, site.Port:
			out[s.Key] = json.RawMessage(s.Values[0])
		default:
			out[s.Key] = s.Values[0]
		}
	}
	return out
}

// SharedSettings returns the top-level keys of a set.
func SharedSettings(set *wire.SiteSet) (settings []Setting) {
	if len(set.Only) > 0 {
		settings = []Setting{{Key: keyOnly, Type: site.List, Scope: site.Shared, Values: set.Only}}
	}
	return append(settings, settingsOf(&wire.SitePatch{
		SiteSpec:    wire.SiteSpec{Bind: set.Bind, AccessLog: set.AccessLog, TrustedProxies: set.TrustedProxies},
		AcceptTerms: set.AcceptTerms, Email: set.Email,
	})...)
}

// OwnSettings returns the keys that a site with a spec, which may be nil, has in a file.
func OwnSettings(spec *wire.SiteSpec) []Setting {
	return slices.DeleteFunc(Settings(spec), func(s Setting) bool { return s.Scope != site.PerSite })
}

func entrySettings(entry *wire.SiteEntry) []Setting {
	if entry.Delete {
		return []Setting{{Key: keyDelete, Type: site.Switch, Values: []string{"true"}}}
	}
	settings := OwnSettings(&entry.SiteSpec)
	if len(entry.Without) > 0 {
		settings = append(settings, Setting{Key: keyWithout, Type: site.List, Values: entry.Without})
	}
	if len(settings) == 0 { // edits have made everything ambiguous, and a site cannot be empty
		return []Setting{{Key: keyDelete, Type: site.Switch, Values: []string{"false"}}}
	}
	return settings
}

// String returns the setting as one line of a file. The content of a file is only described.
func (s Setting) String() string {
	if s.Type == site.File {
		return s.Key + ": " + s.describeFile()
	}
	return s.Key + ": " + s.inline()
}

// literalBlock matches text that a literal block scalar keeps exactly, such as PEM.
var literalBlock = regexp.MustCompile(`^([!-~]([ -~]*[!-~])?\n)+$`)

// yaml returns the lines of the setting.
func (s Setting) yaml(indent string) string {
	start := indent + s.Key + ":"
	if s.Type == site.File && literalBlock.MatchString(s.Values[0]) {
		lines := strings.Split(strings.TrimSuffix(s.Values[0], "\n"), "\n")
		return start + " |\n" + indent + "  " + strings.Join(lines, "\n"+indent+"  ") + "\n"
	}
	if line := start + " " + s.inline(); len(line) <= lineWidth || len(s.Values) == 1 {
		return line + "\n"
	}
	lines := []string{start}
	for _, value := range s.Values {
		lines = append(lines, indent+"  - "+quote(value))
	}
	return strings.Join(lines, "\n") + "\n"
}

// inline returns the value on one line.
func (s Setting) inline() string {
	first := s.Values[0]
	wouldBeSplit := s.Type == site.List && (strings.Contains(first, ",") || strings.TrimSpace(first) != first)
	switch {
	case s.Type == site.Switch || s.Type == site.Port:
		return first
	case len(s.Values) == 1 && !wouldBeSplit:
		return quote(first)
	}
	quoted := make([]string, len(s.Values))
	for i, value := range s.Values {
		quoted[i] = quote(value)
	}
	return "[" + strings.Join(quoted, ", ") + "]"
}

var (
	// plain matches text that needs no quotes, even in brackets.
	plain = regexp.MustCompile(`^[a-zA-Z0-9/]([-\w./:=@%+]*[-\w./=@%+])?$`)
	// typed matches plain text that other YAML tools may read as a number, a Boolean or null.
	typed = regexp.MustCompile(`^(?i:[0-9][-+0-9a-fox_:]*(\.[-+0-9e]*)?|y|n|yes|no|on|off|true|false|null)$`)
)

// quote returns text as a YAML scalar. Go's escape sequences are valid in YAML, and also keep control
// characters from a terminal.
func quote(text string) string {
	if plain.MatchString(text) && !typed.MatchString(text) {
		return text
	}
	return strconv.Quote(text)
}
