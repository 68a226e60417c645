package released

import (
	"context"
	"fmt"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"strings"
)

// GoAPI returns the facts of a Go package: everything that a program which imports it can use.
func GoAPI(ctx context.Context, path string) ([]string, error) {
	p, err := compiled(ctx, path)
	if err != nil {
		return nil, fmt.Errorf("read package %s: %w", path, err)
	}
	var facts []string
	add := func(subject, format string, args ...any) {
		facts = append(facts, p.Name()+"."+subject+": "+fmt.Sprintf(format, args...))
	}
	short := func(other *types.Package) string {
		if other == p {
			return ""
		}
		return other.Name()
	}
	text := func(t types.Type) string { return types.TypeString(unnamed(t), short) }
	for _, name := range p.Scope().Names() {
		object := p.Scope().Lookup(name)
		if !object.Exported() {
			continue
		}
		switch o := object.(type) {
		case *types.Const:
			add(name, "const %s = %s", text(o.Type()), o.Val())
		case *types.Var:
			add(name, "var %s", text(o.Type()))
		case *types.Func:
			add(name, "%s", text(o.Type()))
		case *types.TypeName:
			typeFacts(o, text, add)
		}
	}
	return facts, nil
}

// compiled returns the types of a package as the compiler has them.
func compiled(ctx context.Context, path string) (*types.Package, error) {
	out, err := exec.CommandContext(ctx, "go", "list", "-deps", "-export", "-f", "{{.ImportPath}}={{.Export}}", path).Output() //nolint:gosec // a test names the package
	if err != nil {
		return nil, err
	}
	files := map[string]string{}
	for line := range strings.Lines(string(out)) {
		name, file, _ := strings.Cut(strings.TrimSpace(line), "=")
		files[name] = file
	}
	open := func(name string) (io.ReadCloser, error) { return os.Open(files[name]) }
	return importer.ForCompiler(token.NewFileSet(), "gc", open).Import(path)
}

func typeFacts(o *types.TypeName, text func(types.Type) string, add func(subject, format string, args ...any)) {
	name := o.Name()
	if types.Comparable(o.Type()) {
		add(name, "can be compared")
	}
	switch t := o.Type().Underlying().(type) {
	case *types.Struct:
		add(name, "type struct")
		for i := range t.NumFields() {
			if f := t.Field(i); f.Exported() {
				add(name+"."+f.Name(), "%s", strings.TrimSpace("field "+text(f.Type())+" "+t.Tag(i)))
			}
		}
	case *types.Interface:
		add(name, "type interface")
		for m := range t.Methods() { // who implements it has no method that comes later
			add(name, "needs %s %s", m.Name(), text(m.Type()))
			add(name+"."+m.Name(), "%s", text(m.Type()))
		}
		return
	default:
		add(name, "type %s", text(t))
	}
	for _, receiver := range []types.Type{o.Type(), types.NewPointer(o.Type())} {
		for m := range types.NewMethodSet(receiver).Methods() {
			if m.Obj().Exported() {
				add(name+"."+m.Obj().Name(), "method %s", text(m.Type()))
			}
		}
	}
}

// unnamed returns the type of a function without the names of its parameters, which callers do not use.
func unnamed(t types.Type) types.Type {
	f, ok := t.(*types.Signature)
	if !ok {
		return t
	}
	list := func(t *types.Tuple) *types.Tuple {
		var vars []*types.Var
		for v := range t.Variables() {
			vars = append(vars, types.NewParam(token.NoPos, nil, "", unnamed(v.Type())))
		}
		return types.NewTuple(vars...)
	}
	return types.NewSignatureType(nil, nil, nil, list(f.Params()), list(f.Results()), f.Variadic())
}
