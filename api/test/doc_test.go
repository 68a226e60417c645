// Package api_test tests the REST API through HTTP, with a real state machine and a fake cluster. The
// tests of all subjects share the rig in harness_test.go, which checks every request and response
// against the OpenAPI document.
package api_test
