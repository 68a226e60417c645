//go:build full

package gossip

import (
	"fmt"
	"testing"

	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// Messages that unpack to much more, or announce much more, are dropped: with a key before they are
// unpacked, without one at 40 MB.
func TestOversizedGossip(t *testing.T) {
	bomb := bomb(t)
	for name, c := range map[string]struct {
		keys   [][]byte
		reason string
	}{
		"with a key":    {[][]byte{oldKey}, "Decrypt packet failed"},
		"without a key": {nil, "decompressed message is larger than limit"},
	} {
		ports := free(t, 2)
		var said lines
		a := startWith(t, "a/1", ports[0], Config{Keys: c.keys, Log: said.logger()})
		send(t, "udp", ports[0], bomb)
		testkit.Until(t, name+": the bomb is dropped", func() bool { return said.has(c.reason) })
		if c.keys != nil {
			send(t, "tcp", ports[0], []byte("\x0a\xff\xff\xff\xff"))
			testkit.Until(t, "4 GB are not read", func() bool { return said.has("4294967295 bytes is larger than the limit") })
		}
		startWith(t, "b/1", ports[1], Config{Keys: c.keys, Join: []string{fmt.Sprintf("127.0.0.1:%d", ports[0])}})
		testkit.Until(t, name+": it still works", func() bool { return len(a.Members()) == 2 })
	}
}
