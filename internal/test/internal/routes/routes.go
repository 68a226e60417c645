// Package routes lists the routes of a node, for the tests of the front ends that must forward them.
package routes

import (
	"encoding/json"
	"regexp"
	"testing"

	"github.com/org/envoy-control-plane/api/openapi"
)

// Paths returns a path for each route, with "x" for its parameters. The source is the OpenAPI
// document, which a test in api/test keeps equal to the route table.
func Paths(t *testing.T) []string {
	t.Helper()
	raw, err := openapi.JSON()
	if err != nil {
		t.Fatal(err)
	}
	var doc struct{ Paths map[string]any }
	if err := json.Unmarshal(raw, &doc); err != nil || len(doc.Paths) == 0 {
		t.Fatalf("the OpenAPI document has no paths: %v", err)
	}
	parameter := regexp.MustCompile(`\{[^}]*\}`)
	var paths []string
	for pattern := range doc.Paths {
		paths = append(paths, parameter.ReplaceAllString(pattern, "x"))
	}
	return paths
}
