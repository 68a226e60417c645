package main

import (
	"go/ast"
	"go/build/constraint"
	"go/parser"
	"go/token"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// tierMarker stands for a direct use of the tier among the names that a declaration mentions. It is
// no identifier, so no declaration has this name.
const tierMarker = "-short"

// tiered is the set of a package's declarations that can behave differently in the quick and the full
// tier. It compares names without their types or scopes, so it errs towards repeating a test.
type tiered map[string]bool

// has reports whether a test depends on its tier, directly or through code that runs before all tests.
func (t tiered) has(test string) bool {
	return t[test] || slices.ContainsFunc(setupNames(), func(name string) bool { return t[name] })
}

// setupNames returns the names of the declarations that take effect although no test mentions them.
func setupNames() []string { return []string{"TestMain", "init", "_"} }

// users maps a name to the top-level declarations that mention it.
type users map[string][]string

// findTiered reads the package in dir. It does not read imported packages: only short and rapid may
// observe the tier on behalf of a test.
func findTiered(dir string) (tiered, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	all := users{}
	for _, entry := range entries {
		if entry.IsDir() || filepath.Ext(entry.Name()) != ".go" {
			continue
		}
		const mode = parser.ParseComments | parser.SkipObjectResolution
		file, err := parser.ParseFile(token.NewFileSet(), filepath.Join(dir, entry.Name()), nil, mode)
		if err != nil {
			return nil, err
		}
		all.addFile(entry.Name(), file)
	}
	found := tiered{}
	all.mark(tierMarker, found)
	return found, nil
}

// mark adds the direct and indirect users of a name to found.
func (u users) mark(name string, found tiered) {
	for _, user := range u[name] {
		if !found[user] {
			found[user] = true
			u.mark(user, found)
		}
	}
}

func (u users) add(user string, names ...string) {
	for _, name := range names {
		u[name] = append(u[name], user)
	}
}

func (u users) addFile(name string, file *ast.File) {
	declared := declarations(file)
	tag := buildConstraint(file)
	if strings.Contains(tag, "full") {
		// The quick tests compile without a file of additional tests, so they use none of its names.
		// Any other file with the tag can change all tests.
		onlyAddsTests := strings.HasSuffix(name, "_test.go") && !strings.Contains(tag, "!")
		if !onlyAddsTests || slices.ContainsFunc(declared, declaration.isSetup) {
			u.add("init", tierMarker)
		}
		return
	}
	imports := importsByName(file)
	for _, d := range declared {
		u.add(d.name, mentions(d.node, imports)...)
	}
}

// declaration is a top-level name, and a node on whose behaviour it depends.
type declaration struct {
	name string
	node ast.Node
}

func (d declaration) isSetup() bool { return slices.Contains(setupNames(), d.name) }

func declarations(file *ast.File) []declaration {
	var all []declaration
	for _, decl := range file.Decls {
		switch decl := decl.(type) {
		case *ast.FuncDecl:
			all = append(all, declaration{name: decl.Name.Name, node: decl})
			if decl.Recv != nil && decl.Name.IsExported() {
				// Another package can call this method through an interface, so its type depends on it.
				all = append(all, declaration{name: typeName(decl.Recv.List[0].Type), node: decl})
			}
		case *ast.GenDecl:
			for _, spec := range decl.Specs {
				switch spec := spec.(type) {
				case *ast.TypeSpec:
					all = append(all, declaration{name: spec.Name.Name, node: spec})
				case *ast.ValueSpec:
					for _, name := range spec.Names {
						all = append(all, declaration{name: name.Name, node: spec})
					}
				}
			}
		}
	}
	return all
}

// typeName returns T for a receiver's type such as *T[K].
func typeName(receiver ast.Expr) string {
	for node := range ast.Preorder(receiver) {
		if ident, ok := node.(*ast.Ident); ok {
			return ident.Name
		}
	}
	return ""
}

// mentions returns the identifiers below a node, with tierMarker for each use of the tier.
func mentions(node ast.Node, imports map[string]string) []string {
	var names []string
	ast.Inspect(node, func(node ast.Node) bool {
		switch node := node.(type) {
		case *ast.Ident:
			if node.Name != "_" {
				names = append(names, node.Name)
			}
		case *ast.SelectorExpr:
			pkg, ok := node.X.(*ast.Ident)
			if ok && observesTier(imports[pkg.Name], node.Sel.Name) {
				names = append(names, tierMarker)
			}
		}
		return true
	})
	return names
}

// observesTier reports whether a name in an imported package depends on -short.
func observesTier(importPath, name string) bool {
	switch {
	case importPath == "testing":
		return name == "Short"
	case strings.HasSuffix(importPath, "/internal/test/short"):
		return !slices.Contains([]string{"Soak", "Soaking", "Racing"}, name)
	default:
		return importPath == "pgregory.net/rapid"
	}
}

func importsByName(file *ast.File) map[string]string {
	imports := map[string]string{}
	for _, spec := range file.Imports {
		importPath, _ := strconv.Unquote(spec.Path.Value) // the parser has checked the literal
		name := path.Base(importPath)
		if spec.Name != nil {
			name = spec.Name.Name
		}
		imports[name] = importPath
	}
	return imports
}

// buildConstraint returns the file's go:build line, if any.
func buildConstraint(file *ast.File) string {
	for _, group := range file.Comments {
		for _, comment := range group.List {
			if constraint.IsGoBuild(comment.Text) {
				return comment.Text
			}
		}
	}
	return ""
}
