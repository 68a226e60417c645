// Package proxyless recognizes gRPC applications among the xDS clients. Unlike an Envoy, such an
// application has several aggregated streams, and accepts resources with which all its calls fail.
package proxyless

import "strings"

// IsGRPC reports whether a proxy's build is one of gRPC's libraries, such as "gRPC Go/1.86.0".
func IsGRPC(build string) bool { return strings.HasPrefix(build, "gRPC") }

// Library is an implementation of gRPC.
type Library int

// The libraries whose differences matter. Python, C++, Ruby and PHP use CCore.
const (
	AnyLibrary Library = iota
	Go
	CCore
)

// LibraryOf returns the library of a gRPC client's build, or AnyLibrary if it is another one.
func LibraryOf(build string) Library {
	switch {
	case strings.HasPrefix(build, "gRPC Go"):
		return Go
	case strings.HasPrefix(build, "gRPC C-core"):
		return CCore
	}
	return AnyLibrary
}
