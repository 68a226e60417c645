// Package xdscluster names the Envoy cluster through which proxies reach the control plane. It has
// no dependencies, so every binary can use it.
package xdscluster

// Name is the name of that cluster in every generated bootstrap. Users' resources refer to it, so
// it cannot change.
const Name = "envoy_control_plane"

// GeneratedPrefix starts the names of the resources that nodes generate from documents. It repeats the
// constant of fsm, which clients do not link.
const GeneratedPrefix = "gateway/"

// RequestLog and RawRequestLog name the ECDS resources that make a proxy send its failed and slow
// requests to the nodes. Generated listeners use the first, and raw listeners the second. A node
// serves an empty filter under these names to the proxies that must not report.
const (
	RequestLog    = "gateway/request-log"
	RawRequestLog = "ecp.internal/request-log"
)
