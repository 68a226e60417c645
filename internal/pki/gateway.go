package pki

import (
	"crypto/x509"
	"strings"
)

// A fleet is named after its Gateway on Kubernetes, so a Gateway that is created again gets the fleet
// of its predecessor. The Gateway's UID keeps the certificates of their proxies apart.
const (
	// LabelGatewayUID is the label of a fleet that holds the UID of its current Gateway.
	LabelGatewayUID = "ecp.internal/gateway-uid"
	// GatewayPrefix precedes the UID in the common name of a certificate.
	GatewayPrefix = "ecp-gateway:"
)

// GatewayOf returns the UID of the Gateway for which a certificate was issued, or "" if there is none.
func GatewayOf(c *x509.Certificate) string {
	if uid, ok := strings.CutPrefix(c.Subject.CommonName, GatewayPrefix); ok {
		return uid
	}
	return ""
}
