// Package resource converts Envoy messages between JSON, in any notation that Envoy accepts, and
// the resources stored in the replicated state.
//
// It runs all validation that needs only the message itself: unknown fields and types, Envoy's
// protoc-gen-validate rules (including inside every Any), inline secrets, and names. It reports
// every error with its field path. For checks that span resources, it extracts references and bound
// addresses, which package fsm then validates.
//
// It has its own JSON decoder because protojson stops at the first error, reports no field path and
// rejects many notations that Envoy accepts. Tests compare the decoder with a real Envoy:
// deploy/examples/corpus must match Envoy's /config_dump, and random mutations of the corpus that
// Envoy accepts must be accepted here too.
//
// A Decoder is safe for concurrent use.
package resource
