// Package types registers every message type in go-control-plane with the global protobuf registry.
// Import it for this side effect only.
package types

//go:generate go run ../gen
