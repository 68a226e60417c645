// Package openapi embeds the OpenAPI document of the REST API. The document is not generated, and
// nodes serve it unchanged. Tests validate every request and response against it, including those
// of real nodes (see package checker), and api/test/table_test.go checks that routes, parameters, error
// codes and wire types match the document in both directions.
package openapi

import (
	_ "embed"
	"fmt"

	"sigs.k8s.io/yaml"
)

//go:embed openapi.yaml
var document []byte

// JSON returns the document as JSON, as /api/v1/openapi.json serves it.
func JSON() ([]byte, error) {
	out, err := yaml.YAMLToJSONStrict(document)
	if err != nil {
		return nil, fmt.Errorf("convert the OpenAPI document: %w", err)
	}
	return out, nil
}
