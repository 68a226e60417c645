package diagnosis_test

import (
	"os"
	"regexp"
	"slices"
	"testing"

	"github.com/org/envoy-control-plane/internal/diagnosis"
	"github.com/org/envoy-control-plane/internal/test/released"
)

func TestReleasedCodes(t *testing.T) {
	source, err := os.ReadFile("code.go")
	if err != nil {
		t.Fatal(err)
	}
	var facts []string
	for _, match := range regexp.MustCompile(`Code = "(\w+)"`).FindAllStringSubmatch(string(source), -1) {
		code := match[1]
		if !slices.Contains(diagnosis.Codes(), diagnosis.Code(code)) {
			t.Errorf("add %s to severities", code)
		}
		facts = append(facts, code+": code")
	}
	released.Check(t, "../../internal/test/released/interfaces/problems.txt", facts)
}
