package agentapi

import (
	"bytes"
	"io"
	"reflect"
	"testing"
)

var (
	sampleInfo      = SnapshotInfo{Tenant: "default", Fleet: "edge", Revision: 2, Epoch: "e", Index: 9, Digest: "d"}
	sampleResources = []Resource{
		{TypeURL: "t", Name: "a\nb", Version: "9-1", Aliases: []string{"x"}, TTLMillis: 5, Body: []byte{0, '\n', 0xff}},
		{TypeURL: "t", Name: "c", Version: "9-2", Body: []byte("c")},
	}
)

func sampleSnapshot() []byte {
	r, _ := NewSnapshotBody(sampleResources).Open(sampleInfo)
	data, _ := io.ReadAll(r)
	return data
}

func TestSnapshotDetectsCorruption(t *testing.T) {
	data := sampleSnapshot()
	info, resources, err := DecodeSnapshot(data)
	if err != nil || info != sampleInfo || !reflect.DeepEqual(resources, sampleResources) {
		t.Fatalf("decoded %+v, %+v, %v", info, resources, err)
	}
	for i := range data {
		flipped := bytes.Clone(data)
		flipped[i] ^= 1
		for _, bad := range [][]byte{data[:i], flipped} {
			if _, err := VerifySnapshot(bad); err == nil {
				t.Errorf("accepted %q", bad)
			}
		}
	}
}

func TestSnapshotReplaces(t *testing.T) {
	for next, want := range map[SnapshotInfo]bool{
		{Epoch: "e", Index: 10, Digest: "new"}:       true,
		{Epoch: "e", Index: 10, Digest: "d"}:         false,
		{Epoch: "e", Index: 8, Digest: "old"}:        false,
		{Epoch: "restored", Index: 1, Digest: "old"}: true,
	} {
		if next.Replaces(sampleInfo) != want || !next.Replaces(SnapshotInfo{}) {
			t.Errorf("%+v: want %v", next, want)
		}
	}
}

func FuzzSnapshot(f *testing.F) {
	f.Add(sampleSnapshot())
	f.Fuzz(func(t *testing.T, data []byte) {
		if _, _, err := DecodeSnapshot(data); err == nil {
			if _, err := VerifySnapshot(data); err != nil {
				t.Error(err)
			}
		}
	})
}
