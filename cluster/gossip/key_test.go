package gossip

import (
	"bytes"
	"compress/lzw"
	"encoding/binary"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/internal/test/testkit"
)

var (
	oldKey = bytes.Repeat([]byte{1}, KeyBytes)
	newKey = bytes.Repeat([]byte{2}, KeyBytes)
)

// lines keeps what is logged.
type lines struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *lines) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *lines) has(parts ...string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for line := range strings.Lines(l.text.String()) {
		found := true
		for _, part := range parts {
			found = found && strings.Contains(line, part)
		}
		if found {
			return true
		}
	}
	return false
}

func (l *lines) logger() *slog.Logger {
	return slog.New(slog.NewTextHandler(l, &slog.HandlerOptions{Level: slog.LevelDebug}))
}

// Each change of the settings, made on one node after the other, leaves every node a member.
func TestRollingChangeOfKeys(t *testing.T) {
	ports := free(t, 3)
	first := []string{fmt.Sprintf("127.0.0.1:%d", ports[0]), fmt.Sprintf("127.0.0.1:%d", ports[1])}
	var nodes []*node
	for i, p := range ports {
		nodes = append(nodes, startWith(t, fmt.Sprintf("n%d/1", i), p, Config{Join: first}))
	}
	for _, c := range []Config{
		{Keys: [][]byte{oldKey}, AcceptPlain: true, SendPlain: true},
		{Keys: [][]byte{oldKey}, AcceptPlain: true},
		{Keys: [][]byte{oldKey}},
		{Keys: [][]byte{oldKey, newKey}},
		{Keys: [][]byte{newKey, oldKey}},
		{Keys: [][]byte{newKey}},
	} {
		for i, p := range ports {
			nodes[i].stop()
			c.Join = first
			nodes[i] = startWith(t, fmt.Sprintf("n%d/1", i), p, c)
			started := nodes[i].cfg.Meta().Start
			for _, n := range nodes {
				testkit.Until(t, "three members, one of them new", func() bool {
					all := n.Members()
					return len(all) == 3 && all[i].Meta.Start == started
				})
			}
		}
	}
}

// Nodes without the key are no members, and the log names the key.
func TestStrangersWithoutTheKey(t *testing.T) {
	ports := free(t, 3)
	var said lines
	a := startWith(t, "a/1", ports[0], Config{Keys: [][]byte{oldKey}, Log: said.logger()})
	first := []string{fmt.Sprintf("127.0.0.1:%d", ports[0])}
	plain := startWith(t, "b/1", ports[1], Config{Join: first})
	other := startWith(t, "c/1", ports[2], Config{Join: first, Keys: [][]byte{newKey}})
	testkit.Until(t, "both are refused", func() bool {
		return said.has("remote state is not encrypted") && said.has("no installed keys")
	})
	if !said.has("WARN", "--gossip-key-file") {
		t.Error("no warning")
	}
	for _, n := range []*node{a, plain, other} {
		if got := n.Members(); len(got) != 1 {
			t.Errorf("members %v", got)
		}
	}
}

// bomb is a message of 64 KB that unpacks to more than 100 MB.
func bomb(t *testing.T) []byte {
	t.Helper()
	var packed bytes.Buffer
	w := lzw.NewWriter(&packed, lzw.LSB, 8)
	zeros := make([]byte, 1<<20)
	for packed.Len() < 60_000 {
		if _, err := w.Write(zeros); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	// The type for compressed messages, then {"Algo": 0, "Buf": packed} in msgpack.
	msg := append([]byte{9}, "\x82\xa4Algo\x00\xa3Buf\xdb"...)
	msg = binary.BigEndian.AppendUint32(msg, uint32(packed.Len()))
	return append(msg, packed.Bytes()...)
}

func send(t *testing.T, network string, port int, message []byte) {
	t.Helper()
	conn, err := net.Dial(network, fmt.Sprintf("127.0.0.1:%d", port))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	if _, err := conn.Write(message); err != nil {
		t.Fatal(err)
	}
}

// Who records encrypted messages can send them again, but they change nothing: what is older than what a
// node knows is ignored, and the name of a member contains its start.
func TestReplayedGossip(t *testing.T) {
	ports := free(t, 3)
	with := Config{Keys: [][]byte{oldKey}, Join: []string{fmt.Sprintf("127.0.0.1:%d", ports[0])}}
	a := startWith(t, "a/1", ports[0], with)
	b := startWith(t, "b/1", ports[1], with)
	testkit.Until(t, "two members", func() bool { return len(a.Members()) == 2 })
	b.stop()
	tap, err := net.ListenPacket("udp", fmt.Sprintf("127.0.0.1:%d", ports[1]))
	if err != nil {
		t.Fatal(err)
	}
	defer tap.Close()
	c := startWith(t, "c/1", ports[2], with) // a tells b about it
	var recorded [][]byte
	for len(a.Members()) != 2 || len(recorded) < 5 { // until a knows that b is dead
		buf := make([]byte, 1<<16)
		if err := tap.SetReadDeadline(time.Now().Add(time.Second)); err != nil {
			t.Fatal(err)
		}
		if n, _, err := tap.ReadFrom(buf); err == nil {
			recorded = append(recorded, buf[:n])
		}
	}
	tap.Close()
	b = startWith(t, "b/1", ports[1], with)
	for _, message := range recorded {
		for _, p := range ports {
			send(t, "udp", p, message)
		}
	}
	for _, n := range []*node{a, b, c} {
		testkit.Until(t, "three members", func() bool { return len(n.Members()) == 3 })
	}
}

// The node that tries to join has the wrong settings, so its own log must name the key too.
func TestRefusedNodeNamesTheKey(t *testing.T) {
	for name, c := range map[string]struct{ cluster, node [][]byte }{
		"no key":        {cluster: [][]byte{oldKey}},
		"another key":   {cluster: [][]byte{oldKey}, node: [][]byte{newKey}},
		"plain cluster": {node: [][]byte{oldKey}},
	} {
		t.Run(name, func(t *testing.T) {
			ports := free(t, 2)
			var said lines
			startWith(t, "a/1", ports[0], Config{Keys: c.cluster})
			join := []string{fmt.Sprintf("127.0.0.1:%d", ports[0])}
			startWith(t, "b/1", ports[1], Config{Join: join, Keys: c.node, Log: said.logger()})
			testkit.Until(t, "a warning", func() bool { return said.has("WARN", "--gossip-key-file", join[0]) })
		})
	}
}
