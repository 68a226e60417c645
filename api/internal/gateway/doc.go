// Package gateway translates Gateway API documents into Envoy resources.
package gateway
