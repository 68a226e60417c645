package released

import (
	"os"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// separator stands between the documents of a file.
const separator = "---\n"

// Documents returns the documents in the text of a file that CheckDocument keeps.
func Documents(text string) []string { return strings.Split(text, separator) }

// CheckDocument fails the test if a file lacks a document that people store and go on to use. With ECP_GENERATE=1, which
// `make generate` sets, it adds the document. Others of the file's tests use all documents.
func CheckDocument(t testkit.TB, file, document string) {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil && !os.IsNotExist(err) {
		t.Fatalf("%v", err)
	}
	if err == nil && slices.Contains(Documents(string(text)), document) {
		return
	}
	if os.Getenv("ECP_GENERATE") == "" {
		t.Fatalf("%s lacks what is written today: run make generate, and commit the file", file)
	}
	all := document
	if err == nil {
		all = string(text) + separator + document
	}
	if err := os.WriteFile(file, []byte(all), 0o644); err != nil { //nolint:gosec // a file of the repository
		t.Fatalf("%v", err)
	}
}
