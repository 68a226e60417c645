package sitefile

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/site"
)

// Setting is a key of a site file, or a flag, with its values.
type Setting struct {
	Key   string
	Type  site.Type
	Scope site.Scope
	// Values has exactly one item, unless the type is List or Array. For a File, that is the content.
	Values []string
}

// Settings returns the settings in a spec, which may be nil, in the order in which people read them.
func Settings(spec *wire.SiteSpec) []Setting {
	if spec == nil {
		return nil
	}
	return settingsOf(&wire.SitePatch{SiteSpec: *spec})
}

func settingsOf(patch *wire.SitePatch) (out []Setting) {
	if patch.Service != "" {
		out = append(out, Setting{Key: keyTargets, Type: site.List, Values: []string{patch.Service}})
	} else if len(patch.Targets) > 0 {
		out = append(out, Setting{Key: keyTargets, Type: site.List, Values: patch.Targets})
	}
	switch tls := patch.TLS; {
	case tls == nil:
	case tls.Mode == wire.TLSNone:
		out = append(out, Setting{Key: keyNoTLS, Type: site.Switch, Values: []string{"true"}})
	case tls.Secret != "" && tls.Mode != wire.TLSAuto:
		out = append(out, Setting{Key: keySecret, Values: []string{tls.Secret}})
	case tls.Issuer != "":
		out = append(out, Setting{Key: keyIssuer, Values: []string{tls.Issuer}})
	}
	for _, field := range site.Fields() {
		if !field.IsSet(patch) {
			continue
		}
		s := Setting{Key: field.Flag(), Type: field.Type, Scope: field.Scope}
		switch value := field.In(patch).(type) {
		case *string:
			s.Values = []string{*value}
		case *bool:
			s.Values = []string{"true"}
		case *uint16:
			s.Values = []string{strconv.Itoa(int(*value))}
		case *[]string:
			s.Values = *value
		}
		out = append(out, s)
	}
	return out
}

// IsTargets reports whether the setting is given to expose as arguments, and not as a flag.
func (s Setting) IsTargets() bool { return s.Key == keyTargets }

// Flags returns the setting as flags of expose, quoted for a shell. The content of a file is only
// described.
func (s Setting) Flags() (flags []string) {
	name := "--" + s.Key
	switch s.Type {
	case site.Switch:
		return []string{name}
	case site.File:
		return []string{name + " FILE " + s.describeFile()}
	case site.List:
		return []string{name + " " + wire.ShellWord(joinCSV(s.Values))}
	default:
		for _, value := range s.Values {
			flags = append(flags, name+" "+wire.ShellWord(value))
		}
		return flags
	}
}

func (s Setting) describeFile() string { return fmt.Sprintf("(%d bytes)", len(s.Values[0])) }

// joinCSV joins the items of a list as package pflag splits them.
func joinCSV(items []string) string {
	quoted := make([]string, len(items))
	for i, item := range items {
		quoted[i] = item
		if strings.ContainsAny(item, `,"`) {
			quoted[i] = `"` + strings.ReplaceAll(item, `"`, `""`) + `"`
		}
	}
	return strings.Join(quoted, ",")
}
