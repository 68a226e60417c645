package problem

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// TestRewordingsMatchFSM fails when package fsm no longer has the message, with the same code, that
// an entry of the table replaces.
func TestRewordingsMatchFSM(t *testing.T) {
	t.Parallel()
	formats := fsmRefusals(t)
	for _, r := range rewordings {
		if !slices.Contains(formats[r.code], r.from) {
			t.Errorf("fsm has no %s error %q: update or remove the entry in reword.go", r.code, r.from)
		}
	}
}

// TestRewordingsKeepArguments checks that every entry matches its own message and passes on all
// arguments unchanged, even a name that contains the message itself.
func TestRewordingsKeepArguments(t *testing.T) {
	t.Parallel()
	for _, r := range rewordings {
		var args, formatted []any
		for i, verb := range regexp.MustCompile(`%.`).FindAllString(r.from, -1) {
			var arg any = "clusters%s" + strconv.Itoa(i)
			switch verb {
			case "%q":
				arg = `"é\` + r.from + strconv.Itoa(i)
			case "%d":
				arg = 100 + i
			}
			args, formatted = append(args, arg), append(formatted, fmt.Sprintf(verb, arg))
		}
		got := From(fsm.Refusal(r.code, r.from, args...)).Detail
		if want := fmt.Sprintf(r.to, formatted...); got != want || strings.Contains(got, "%!") {
			t.Errorf("%q became\n%s\nwant\n%s", r.from, got, want)
		}
	}
}

func TestRewordLeavesUserTextAlone(t *testing.T) {
	t.Parallel()
	const quoted = `cluster "web" of fleet "edge" needs it, in revision 3`
	for _, c := range []struct {
		code         fsm.Code
		detail, want string
	}{
		{
			fsm.CodeInUse, quoted,
			`still in use by cluster "web" of fleet "edge" (revision 3); ` +
				"if a later revision removes the reference, the use ends once that revision is stable",
		},
		{fsm.CodeInUse, quoted + " and more", quoted + " and more"},
		{fsm.CodeReadOnly, "the cluster is read-only: " + quoted, "the cluster is read-only: " + quoted},
		{
			fsm.CodeRejectedBefore,
			"revision 2 was the same change, and a proxy has rejected it: 100%\n" + quoted,
			"a proxy already rejected the same change in revision 2: 100%\n" + quoted,
		},
	} {
		if got := Detail(&fsm.Error{Code: c.code, Detail: c.detail}); got != c.want {
			t.Errorf("%q became %q, want %q", c.detail, got, c.want)
		}
	}
}

// fsmRefusals returns the format strings of the errors in the source of package fsm, by code.
func fsmRefusals(t *testing.T) map[fsm.Code][]string {
	t.Helper()
	names, err := filepath.Glob("../../../fsm/*.go")
	if err != nil {
		t.Fatal(err)
	}
	codes, byConstant := map[string]fsm.Code{}, map[string][]string{}
	visit := func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.ValueSpec:
			if len(n.Values) == 1 {
				codes[n.Names[0].Name] = fsm.Code(stringLiteral(n.Values[0]))
			}
		case *ast.CallExpr:
			switch types.ExprString(n.Fun) {
			case "Refusal":
				constant := types.ExprString(n.Args[0])
				byConstant[constant] = append(byConstant[constant], stringLiteral(n.Args[1]))
			case "bad": // the wrapper in CheckStrategy
				byConstant["CodeInvalid"] = append(byConstant["CodeInvalid"], "strategy: "+stringLiteral(n.Args[0]))
			}
		}
		return true
	}
	for _, name := range names {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		ast.Inspect(file, visit)
	}
	formats := map[fsm.Code][]string{}
	for constant, list := range byConstant {
		formats[codes[constant]] = append(formats[codes[constant]], list...)
	}
	if e := fsm.CheckStrategy(&fsmpb.Strategy{}); e.Code != fsm.CodeInvalid || !strings.HasPrefix(e.Detail, "strategy: ") {
		t.Errorf("the wrapper in fsm.CheckStrategy has changed: %v", e)
	}
	return formats
}

// stringLiteral returns the value of a string literal, or "" for any other expression.
func stringLiteral(e ast.Expr) string {
	literal, ok := e.(*ast.BasicLit)
	if !ok || literal.Kind != token.STRING {
		return ""
	}
	s, _ := strconv.Unquote(literal.Value) // the parser has checked it
	return s
}
