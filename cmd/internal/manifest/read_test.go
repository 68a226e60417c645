package manifest

import (
	"strings"
	"testing"
)

// FuzzParse checks that every document and every error is attributed to the file.
func FuzzParse(f *testing.F) {
	f.Add("items: [{resource: {a: 1}, version: v, type: t}, [{\"@type\": x}]]\n---\n&a {<<: *a}")
	f.Add("{\"@type\": \"x\"}\n[{\"resources\": [{\"@type\": \"y\"}]}]\n{\"a\": 1,}")
	f.Fuzz(func(t *testing.T, text string) {
		docs, err := Reader{Expand: Expand}.Parse("file", []byte(text))
		if err != nil && !strings.HasPrefix(err.Error(), "file") {
			t.Errorf("error without a file: %v", err)
		}
		for _, d := range docs {
			if at := Position(d.Origin.Locate("a[0].b")); !strings.HasPrefix(at, "file:") {
				t.Errorf("document without a line: %s", at)
			}
		}
	})
}
