package console_test

import (
	"os"
	"regexp"
	"slices"
	"testing"

	"github.com/org/envoy-control-plane/internal/diagnosis"
)

// TestEveryProblemHasATitle keeps the Overview from showing a bare code.
func TestEveryProblemHasATitle(t *testing.T) {
	t.Parallel()
	const file = "src/overview/titles.ts"
	source, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	var titled []diagnosis.Code
	for _, match := range regexp.MustCompile(`(?m)^  ([A-Z]\w+): ".+",$`).FindAllSubmatch(source, -1) {
		code := diagnosis.Code(match[1])
		titled = append(titled, code)
		if !slices.Contains(diagnosis.Codes(), code) {
			t.Errorf("%s has a title for the unknown code %s", file, code)
		}
	}
	for _, code := range diagnosis.Codes() {
		if !slices.Contains(titled, code) {
			t.Errorf("add a title for %s to %s", code, file)
		}
	}
}
