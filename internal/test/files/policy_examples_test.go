package files_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// TestPrintedPoliciesKeepSiteOptions checks that each example of a route's policy has mergeType.
// Readers adapt the examples to their sites, which would otherwise lose their logins and limits.
func TestPrintedPoliciesKeepSiteOptions(t *testing.T) {
	routePolicy := regexp.MustCompile(`(?m)^  targetRefs:.*kind: HTTPRoute`)
	separator := regexp.MustCompile("(?m)^(---|```.*)$")
	for _, section := range []string{"start", "sites", "reference"} {
		pages, err := filepath.Glob("../docs/" + section + "/*.md")
		if err != nil || len(pages) == 0 {
			t.Fatalf("docs/%s has no pages: %v", section, err)
		}
		for _, page := range pages {
			text, err := os.ReadFile(page)
			if err != nil {
				t.Fatal(err)
			}
			for _, document := range separator.Split(string(text), -1) {
				if routePolicy.MatchString(document) && !strings.Contains(document, "\n  mergeType: ") {
					t.Errorf("%s has a policy without mergeType:%s", page, document)
				}
			}
		}
	}
}
