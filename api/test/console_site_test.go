package api_test

import (
	"os"
	"regexp"
	"testing"

	"github.com/org/envoy-control-plane/internal/site"
)

// The console has its own list of a site's fields. A new field needs a control, and a place in the patch.
func TestConsoleHasEverySiteField(t *testing.T) {
	t.Parallel()
	source := func(name string) string {
		text, err := os.ReadFile("../console/src/sites/" + name)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	form := source("expose.tsx") + source("options.tsx")
	patch := source("draft.ts")
	for _, f := range site.Fields() {
		control := regexp.MustCompile(`\b(input|select|area|file|check|responses)\("` + f.Name + `", "`)
		if !control.MatchString(form) {
			t.Errorf("the site form has no control for %s; add one to options.tsx", f.Name)
		}
		if !regexp.MustCompile(`\b` + f.Name + `: `).MatchString(patch) {
			t.Errorf("the site form does not send %s; add it to draft.ts", f.Name)
		}
	}
}
