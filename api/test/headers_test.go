package api_test

import (
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
)

func TestLargeHeaders(t *testing.T) {
	t.Parallel()
	r := newRig(t, withSecret)
	const whoami = "/api/v1/whoami"
	largest, huge := "Bearer "+strings.Repeat("t", wire.MaxTokenBytes), strings.Repeat("t", 100_000)
	r.get(whoami, "Authorization", largest, "Cookie", strings.Repeat("c", 4<<10)).refused(wire.CodeUnauthenticated)
	contains(t, r.get(whoami, "Authorization", "Bearer "+huge).refused(wire.CodeHeadersTooLarge), "the token has 100000 bytes")
	contains(t, r.get("/api/v1/ws", "Sec-WebSocket-Protocol", wire.BearerProtocol+huge).refused(wire.CodeHeadersTooLarge), "groups")
	contains(t, r.get(whoami, "Authorization", mint(t, "root", "", "admin"), "Cookie", huge).refused(wire.CodeHeadersTooLarge), "cookies")
}
