package wire_test

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"strconv"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/test/released"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// TestErrorReference makes docs/reference/errors.md of the codes and their comments.
func TestErrorReference(t *testing.T) {
	source, err := parser.ParseFile(token.NewFileSet(), "code.go", nil, parser.ParseComments)
	if err != nil {
		t.Fatal(err)
	}
	var facts []string
	var out strings.Builder
	out.WriteString("# Error codes of the REST API\n\n" +
		"Errors are problem details (RFC 9457). Programs should rely on `code`, which is stable; `title` and `detail` may change.\n" +
		"[Limits](limits.md) lists the sizes and quotas beyond which requests are rejected.\n")
	for _, d := range source.Decls {
		group, ok := d.(*ast.GenDecl)
		if !ok || group.Tok != token.CONST {
			continue
		}
		fmt.Fprintf(&out, "\n%s\n\n| code | HTTP status | meaning |\n| --- | --- | --- |\n", strings.ReplaceAll(strings.TrimSpace(group.Doc.Text()), "\n", " "))
		for _, s := range group.Specs {
			value := s.(*ast.ValueSpec)
			code, err := strconv.Unquote(value.Values[0].(*ast.BasicLit).Value)
			if err != nil {
				t.Fatal(err)
			}
			fmt.Fprintf(&out, "| `%s` | %d | %s |\n", code, wire.Code(code).Status(), strings.TrimSpace(value.Comment.Text()))
			facts = append(facts, fmt.Sprintf("%s: status %d", code, wire.Code(code).Status()))
		}
	}
	testkit.Generated(t, "../../docs/reference/errors.md", out.String())
	released.Check(t, "../../internal/test/released/interfaces/errors.txt", facts)
}
