package fsm

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// FuzzChunks edits a large body, and decodes the result from the chunks of the original.
func FuzzChunks(f *testing.F) {
	f.Add([]byte("\x12\x05hello\x08\x01"), []byte("\x12\x01x"), uint16(900), uint8(0))
	f.Add([]byte("\x0b\x0c\x0a\x00"), []byte("\x0a\xff\xff\x03"), uint16(0), uint8(12))
	f.Add([]byte{}, []byte{0xff}, uint16(40000), uint8(2))
	s := &State{level: LevelChunks}
	f.Fuzz(func(t *testing.T, item, insert []byte, at uint16, depth uint8) {
		var body []byte
		for len(body) < 1<<16 {
			body = appendBytesField(append(body, item...), 2, fmt.Append(nil, len(body)))
		}
		for range depth % 16 {
			body = appendBytesField(nil, 3, body)
		}
		old := s.storedForm(&fsmpb.Resource{Name: GeneratedPrefix, Body: body}).large.chunks
		if slices.ContainsFunc(old[:len(old)-1], func(c chunk) bool { return len(c.Value()) < minChunkBytes }) {
			t.Error("a chunk is too small")
		}
		want := &fsmpb.Resource{
			Name: GeneratedPrefix, Body: slices.Insert(body, int(at), insert...), References: []*fsmpb.Reference{{Name: string(insert)}},
		}
		got, err := (&chunkDecoder{old}).decode(newChunkEncoder(old).encode(s.storedForm(want)))
		if err != nil || !proto.Equal(got.whole(), want) {
			t.Errorf("the resource has changed: %v", err)
		}
		if !bytes.Equal(joinChunks(split(item)), item) {
			t.Error("the chunks of arbitrary bytes do not add up")
		}
	})
}
