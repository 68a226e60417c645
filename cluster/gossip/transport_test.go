package gossip

import (
	"bytes"
	"compress/lzw"
	"encoding/binary"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-msgpack/v2/codec"

	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// packed returns a plain message as nodes send it.
func packed(t testing.TB, message []byte) []byte {
	t.Helper()
	var buf bytes.Buffer
	w := lzw.NewWriter(&buf, lzw.LSB, 8)
	_, err := w.Write(message)
	if err == nil {
		err = w.Close()
	}
	out := bytes.NewBuffer([]byte{typeCompressed})
	if err == nil {
		err = codec.NewEncoder(out, &codec.MsgpackHandle{}).Encode(map[string]any{"Algo": 0, "Buf": buf.Bytes()})
	}
	if err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

// announcing returns the beginning of a state with this many members.
func announcing(t testing.TB, members int) []byte {
	t.Helper()
	out := bytes.NewBuffer([]byte{typePushPull})
	if err := codec.NewEncoder(out, &codec.MsgpackHandle{}).Encode(map[string]any{"Nodes": members, "UserStateLen": 0, "Join": true}); err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

// TestStrangersFillNoMemory: a node does not take 19 MB from somebody who has not proved that it has the key, nor
// without keys. Connections that send nothing more do not keep nodes from joining.
func TestStrangersFillNoMemory(t *testing.T) {
	for name, c := range map[string]struct {
		keys  [][]byte
		start []byte
	}{
		"with a key":    {[][]byte{oldKey}, binary.BigEndian.AppendUint32([]byte{typeEncrypted}, 19<<20)},
		"without a key": {nil, append([]byte{typeCompressed}, "\x82\xa4Algo\x00\xa3Buf\xdb\x01\x30\x00\x00"...)},
	} {
		t.Run(name, func(t *testing.T) {
			ports := free(t, 2)
			address := fmt.Sprintf("127.0.0.1:%d", ports[0])
			a := startWith(t, "a/1", ports[0], Config{Keys: c.keys})
			conn, err := net.Dial("tcp", address)
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			if _, err := conn.Write(append(c.start, make([]byte, 19<<20)...)); err == nil {
				t.Error("the node has taken 19 MB")
			}
			for range 2 * maxPending {
				send(t, "tcp", ports[0], c.start[:3])
			}
			startWith(t, "b/1", ports[1], Config{Keys: c.keys, Join: []string{address}})
			testkit.Until(t, "two members", func() bool { return len(a.Members()) == 2 })
		})
	}
}

// TestManyMembers: nodes exchange the state of a large cluster, with the longest names that are allowed.
func TestManyMembers(t *testing.T) {
	member := map[string]any{
		"Name": strings.Repeat("n", 63) + "/0123456789~" + fmt.Sprint(time.Now().UnixNano()), "Addr": make([]byte, net.IPv6len), "Port": 65535,
		"Meta": make([]byte, 512), "Incarnation": 1 << 31, "State": 0, "Vsn": []byte{1, 5, 2, 2, 5, 4},
	}
	state := bytes.NewBuffer(announcing(t, 1300))
	encoder := codec.NewEncoder(state, &codec.MsgpackHandle{})
	for range 1300 {
		if err := encoder.Encode(member); err != nil {
			t.Fatal(err)
		}
	}
	message := packed(t, state.Bytes())
	if got, err := readFirst(bytes.NewReader(message), false, true); err != nil || !bytes.Equal(got, message) {
		t.Errorf("%d bytes of %d: %v", len(got), len(message), err)
	}
}

// FuzzFirstMessage: whatever a connection begins with, the node keeps what was sent, and not more than the limit.
func FuzzFirstMessage(f *testing.F) {
	f.Add([]byte("\x0a\x00\x00\x00\x02ab"), true, false)
	f.Add([]byte("\x0a\xff\xff\xff\xff"), true, true)
	f.Add(packed(f, announcing(f, 0)), false, true)
	f.Add(packed(f, announcing(f, 1<<20)), false, true)
	f.Add(packed(f, make([]byte, maxMessage+1)), false, true)
	f.Fuzz(func(t *testing.T, sent []byte, encrypted, plain bool) {
		got, err := readFirst(bytes.NewReader(sent), encrypted, plain)
		if len(got) > maxMessage || !bytes.HasPrefix(sent, got) {
			t.Errorf("kept %d bytes of %d", len(got), len(sent))
		}
		if err == nil && len(got) == 0 {
			t.Error("no message and no error")
		}
	})
}
