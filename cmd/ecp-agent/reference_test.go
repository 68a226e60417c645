//go:build linux

package main

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/cmd/ecp-agent/internal/agent"
	"github.com/org/envoy-control-plane/cmd/ecp-agent/internal/config"
	"github.com/org/envoy-control-plane/internal/test/released"
	"github.com/org/envoy-control-plane/internal/test/testkit"
	"github.com/org/envoy-control-plane/internal/tools/manuals"
)

func TestManuals(t *testing.T) { manuals.Write(t, t.TempDir(), (&app{}).rootCommand()) }

// TestReference generates docs/reference/ecp-agent.md from the help texts.
func TestReference(t *testing.T) {
	root := (&app{}).rootCommand()
	var out strings.Builder
	fmt.Fprintf(&out, "# ecp-agent\n\n%s. This flag applies to every command:\n\n```\n%s```\n",
		root.Short, root.PersistentFlags().FlagUsages())
	for _, c := range root.Commands() {
		text := c.Long
		if text == "" {
			text = c.Short + "."
		}
		fmt.Fprintf(&out, "\n## %s\n\n%s\n\n```\n%s\n", c.CommandPath(), text, c.UseLine())
		if flags := c.NonInheritedFlags().FlagUsages(); flags != "" {
			fmt.Fprintf(&out, "\n%s", flags)
		}
		fmt.Fprintf(&out, "```\n\n```\n%s\n```\n", strings.ReplaceAll(strings.TrimPrefix(c.Example, "  "), "\n  ", "\n"))
	}
	testkit.Generated(t, "../../docs/reference/ecp-agent.md", out.String())
}

// TestReleasedInterfaces records the commands, the JSON output, and the files and routes through
// which an upgraded agent meets its predecessor.
func TestReleasedInterfaces(t *testing.T) {
	facts := released.Commands((&app{}).rootCommand())
	facts = append(facts, fieldFacts("config.yaml", reflect.TypeFor[config.Config]())...)
	facts = append(facts, fieldFacts("enrolment.json", reflect.TypeFor[agent.Enrolment]())...)
	facts = append(facts, fieldFacts("state.json", reflect.TypeFor[agent.State]())...)
	facts = append(facts, fieldFacts("status", reflect.TypeFor[agent.Status]())...)
	for _, path := range []string{
		agent.PathStatus, agent.PathExit, agent.PathReload, agent.PathRestart, agent.PathRestartStatus, agent.PathRestartCancel,
	} {
		facts = append(facts, "control socket "+path+": is a route")
	}
	for _, role := range []agent.Role{agent.Active, agent.Candidate, agent.Draining} {
		facts = append(facts, fmt.Sprintf("role %s: exists", role))
	}
	for _, path := range agent.Files(config.Default().Layout("", nil)) {
		facts = append(facts, path+": is a file")
	}
	released.Check(t, "../../internal/test/released/interfaces/ecp-agent.txt", facts)
}

// fieldFacts returns the path and kind of every JSON field of a type.
func fieldFacts(path string, of reflect.Type) (facts []string) {
	switch kind := of.Kind(); {
	case kind == reflect.Pointer:
		return fieldFacts(path, of.Elem())
	case of.Implements(reflect.TypeFor[interface{ MarshalJSON() ([]byte, error) }]()):
		return []string{path + ": is " + of.Name()}
	case kind == reflect.Slice:
		return fieldFacts(path+"[]", of.Elem())
	case kind == reflect.Map:
		return fieldFacts(path+".*", of.Elem())
	case kind != reflect.Struct:
		return []string{path + ": is " + kind.String()}
	}
	for _, field := range reflect.VisibleFields(of) {
		if name, _, _ := strings.Cut(field.Tag.Get("json"), ","); field.IsExported() && !field.Anonymous && name != "-" {
			facts = append(facts, fieldFacts(path+" "+name, field.Type)...)
		}
	}
	return facts
}
