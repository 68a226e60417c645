package policyapi

import "regexp"

// WebSocket is the only upgrade that routes allow by default.
const WebSocket = "websocket"

var http2Upgrade = regexp.MustCompile(`^(?:h2c?(?:-.*)?|http/2.*)$`)

// IsHTTP2Upgrade reports whether a protocol, in lower case, is a name of HTTP/2, in which a client could
// send the backend any request unchecked. Envoy ignores "Upgrade: h2c", but not the "h2c" that remains of
// "Upgrade: TLS/1.0, h2c".
func IsHTTP2Upgrade(protocol string) bool { return http2Upgrade.MatchString(protocol) }
