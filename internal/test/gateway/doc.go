// Package gateway tests Gateway API documents from the outside: it submits them to a real node,
// reads their status, and sends requests through a real Envoy to backends in the test process.
//
// Each file describes one kind or topic as a list of scenarios. They share the node, and run one after
// another on the same Envoy. The scenarios for Envoy Gateway's kinds are long tests; see policy_test.go.
// To use another version of Envoy, set ENVOY_BIN:
//
//	python3 internal/tools/fetch_envoy.py --all
//	ENVOY_BIN=$PWD/.tools/envoy/1.36.4/envoy go test -tags full ./internal/test/gateway
package gateway
