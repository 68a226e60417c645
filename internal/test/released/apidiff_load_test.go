//go:build full

package released

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"golang.org/x/tools/go/packages"
)

// declarations reads the types of packages from their source. It skips function bodies, and reads the
// dependencies that releases have in common only once. Compiling a release would take minutes.
type declarations struct {
	files *token.FileSet
	// known has the packages by their directory and the identity of their imports.
	known map[string]*types.Package
}

func newDeclarations() *declarations {
	return &declarations{files: token.NewFileSet(), known: map[string]*types.Package{}}
}

// importable returns the packages of the module in dir that another module can import.
func (d *declarations) importable(t *testing.T, dir string) goPackages {
	t.Helper()
	roots, err := packages.Load(&packages.Config{
		Context: t.Context(),
		Dir:     dir,
		Env:     append(os.Environ(), "CGO_ENABLED=0"),
		Mode:    packages.NeedName | packages.NeedFiles | packages.NeedModule | packages.NeedImports | packages.NeedDeps,
	}, "./...")
	if err != nil || packages.PrintErrors(roots) > 0 {
		t.Fatalf("list the packages in %s: %v", dir, err)
	}
	roots = slices.DeleteFunc(roots, func(p *packages.Package) bool {
		isInternal := slices.Contains(strings.Split(p.PkgPath, "/"), "internal")
		return p.Name == "main" || len(p.GoFiles) == 0 || isInternal
	})
	for p := range packages.Postorder(roots) {
		if p.Types, err = d.read(p); err != nil {
			t.Fatalf("read %s in %s: %v", p.PkgPath, dir, err)
		}
	}
	importable := goPackages{}
	for _, p := range roots {
		importable[strings.TrimPrefix(p.PkgPath, p.Module.Path+"/")] = p.Types
	}
	return importable
}

// read returns the types of a package whose imports have been read.
func (d *declarations) read(p *packages.Package) (*types.Package, error) {
	if p.PkgPath == "unsafe" {
		return types.Unsafe, nil
	}
	key := p.Dir
	for _, path := range slices.Sorted(maps.Keys(p.Imports)) {
		key += fmt.Sprintf(" %p", p.Imports[path].Types)
	}
	if known := d.known[key]; known != nil {
		return known, nil
	}
	var files []*ast.File
	for _, name := range p.GoFiles {
		file, err := parser.ParseFile(d.files, name, nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		files = append(files, file)
	}
	config := types.Config{Importer: imports(p.Imports), IgnoreFuncBodies: true}
	checked, err := config.Check(p.PkgPath, d.files, files, nil)
	if err != nil {
		return nil, err
	}
	d.known[key] = checked
	return checked, nil
}

// imports resolves the import paths of one package.
type imports map[string]*packages.Package

func (i imports) Import(path string) (*types.Package, error) {
	if i[path] == nil {
		return nil, fmt.Errorf("go list did not report the import %s", path)
	}
	return i[path].Types, nil
}
