package released

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"golang.org/x/exp/apidiff"
)

// goPackages holds importable packages by their path within the module.
type goPackages map[string]*types.Package

// exempt matches the changes that apidiff calls incompatible but that are routine here: the
// feature level rises, and generated gRPC interfaces gain methods.
var exempt = regexp.MustCompile(`^fsm\.SupportedLevel: value changed |^\S+pb\.\w+(Client|Server)\.\w+: added$`)

// incompatibleChanges lists the changes that can break a program written against old.
func incompatibleChanges(old, current goPackages) []string {
	var changes []string
	for _, path := range slices.Sorted(maps.Keys(old)) {
		if current[path] == nil {
			changes = append(changes, path+": removed")
			continue
		}
		for _, message := range slices.Concat(diff(old[path], current[path]), diffAliased(old[path], current[path])) {
			if change := path + "." + message; !exempt.MatchString(change) {
				changes = append(changes, change)
			}
		}
	}
	return changes
}

var changedType = regexp.MustCompile(`^(.*): changed from (.*) to (.*)$`)

// diff returns apidiff's incompatible changes. When a type moves to another package and leaves
// an alias, apidiff reports "T: changed from T to other.T", and each use of it as a change between
// identical spellings. Those are dropped here, because diffAliased compares the type itself.
func diff(old, current *types.Package) []string {
	var messages []string
	for _, c := range apidiff.Changes(old, current).Changes {
		m := changedType.FindStringSubmatch(c.Message)
		moved := m != nil && (m[2] == m[3] || m[1] == m[2] && strings.HasSuffix(m[3], "."+m[2]))
		if !c.Compatible && !moved {
			messages = append(messages, c.Message)
		}
	}
	return messages
}

// diffAliased compares the definitions behind type aliases, which apidiff does not follow into
// other packages. Without it, a type that moved to an internal package would be unguarded.
func diffAliased(old, current *types.Package) []string {
	var messages []string
	for _, name := range old.Scope().Names() {
		from, to := definition(old, name), definition(current, name)
		if !token.IsExported(name) || from == nil || to == nil || from.Pkg() == old && to.Pkg() == current {
			continue
		}
		if from.Name() != to.Name() {
			messages = append(messages, name+": now refers to "+to.Name()+", which cannot be compared with "+from.Name())
			continue
		}
		about := regexp.MustCompile(`^(\(\*)?` + from.Name() + `\b`)
		for _, message := range diff(from.Pkg(), to.Pkg()) {
			if about.MatchString(message) {
				messages = append(messages, message)
			}
		}
	}
	return messages
}

// definition returns the defined type that a name of p stands for, or nil.
func definition(p *types.Package, name string) *types.TypeName {
	if o, ok := p.Scope().Lookup(name).(*types.TypeName); ok {
		if named, ok := types.Unalias(o.Type()).(*types.Named); ok && named.Obj().Pkg() != nil {
			return named.Obj()
		}
	}
	return nil
}

func TestIncompatibleChanges(t *testing.T) {
	const (
		thing = "type T struct{ A int }; func (*T) M() {}; "
		alias = `import "moved"; type T = moved.T; `
		use   = "func F(T) {}"
	)
	for name, c := range map[string]struct{ path, old, current, moved, want string }{
		"function added":   {path: "p", current: "func F() {}"},
		"function removed": {path: "p", old: "func F() {}", want: "p.F: removed"},
		"parameter added":  {path: "p", old: "func F() {}", current: "func F(int) {}", want: "p.F: changed from func() to func(int)"},
		"method added to an interface": {
			path: "p", old: "type PClient interface{}", current: "type PClient interface{ M() }", want: "p.PClient.M: added",
		},
		"RPC added": {path: "ppb", old: "type PClient interface{}", current: "type PClient interface{ M() }"},
		"RPC removed": {
			path: "ppb", old: "type PClient interface{ M() }", current: "type PClient interface{}", want: "ppb.PClient.M: removed",
		},
		"feature level raised": {path: "fsm", old: "const SupportedLevel = 1", current: "const SupportedLevel = 2"},
		"constant changed":     {path: "fsm", old: "const C = 1", current: "const C = 2", want: "fsm.C: value changed from 1 to 2"},
		"type moved":           {path: "p", old: thing + use, current: alias + use, moved: thing},
		"moved type lost a field": {
			path: "p", old: thing + use, current: alias + use, moved: "type T struct{}; func (*T) M() {}", want: "p.T.A: removed",
		},
		"moved type lost a method": {
			path: "p", old: thing + use, current: alias + use, moved: "type T struct{ A int }", want: "p.(*T).M: removed",
		},
	} {
		t.Run(name, func(t *testing.T) {
			moved := typeCheck(t, "moved", c.moved, nil)
			old, current := typeCheck(t, c.path, c.old, nil), typeCheck(t, c.path, c.current, moved)
			got := incompatibleChanges(goPackages{c.path: old}, goPackages{c.path: current})
			if strings.Join(got, "\n") != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
	if got := incompatibleChanges(goPackages{"p": typeCheck(t, "p", "", nil)}, nil); !slices.Equal(got, []string{"p: removed"}) {
		t.Errorf("a removed package is reported as %q", got)
	}
}

// onlyImport resolves every import to one package.
type onlyImport struct{ p *types.Package }

func (i onlyImport) Import(string) (*types.Package, error) { return i.p, nil }

func typeCheck(t *testing.T, name, source string, imported *types.Package) *types.Package {
	t.Helper()
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, "", "package "+name+"; "+source, 0)
	if err != nil {
		t.Fatal(err)
	}
	p, err := (&types.Config{Importer: onlyImport{imported}}).Check(name, files, []*ast.File{file}, nil)
	if err != nil {
		t.Fatal(err)
	}
	return p
}
