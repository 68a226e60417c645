package backup

import (
	"bytes"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
)

func FuzzParseHeader(f *testing.F) {
	var valid bytes.Buffer
	if err := newLeading(f, "c1", 1).State().WriteBackup(&valid, ours); err != nil {
		f.Fatal(err)
	}
	f.Add(valid.Bytes())
	f.Add(valid.Bytes()[:len(snapshotMagic)+3])
	f.Fuzz(func(t *testing.T, data []byte) {
		h := parseHeader(data)
		b, err := fsm.ReadBackup(bytes.NewReader(data))
		if err == nil && !proto.Equal(h.GetIdentity(), b.Identity()) {
			t.Errorf("header %v, want the identity %v", h, b.Identity())
		}
	})
}
