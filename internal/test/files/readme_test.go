package files_test

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

// TestReadme keeps the README short, and keeps the terms that a reader who wants a cluster searches for.
func TestReadme(t *testing.T) {
	text, err := os.ReadFile("../README.md")
	if err != nil {
		t.Fatal(err)
	}
	codeAndLinkTargets := regexp.MustCompile("(?s)```.*?```|\\]\\([^)]*\\)")
	prose := codeAndLinkTargets.ReplaceAllString(string(text), "")
	const limit = 1000
	if words := len(strings.Fields(prose)); words >= limit {
		t.Errorf("the README has %d words outside code blocks, and must stay under %d: move details to the manual", words, limit)
	}
	for _, term := range []string{"gossip", "forwarded", "StatefulSet", "partitioned", "restore"} {
		if !strings.Contains(prose, term) {
			t.Errorf("the README does not say %q", term)
		}
	}
}
