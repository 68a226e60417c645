package fsm_test

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
	"testing"

	"github.com/klauspost/compress/s2"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

func parts(t *testing.T, id string, c *fsmpb.Command) (out []*fsmpb.Command) {
	t.Helper()
	body, err := proto.Marshal(c)
	if err != nil {
		t.Fatal(err)
	}
	all := slices.Collect(slices.Chunk(body, (len(body)+2)/3))
	for i, data := range all {
		out = append(out, &fsmpb.Command{Op: &fsmpb.Command_PutPart{PutPart: &fsmpb.PutPart{Id: []byte(id), Number: uint32(i), Parts: uint32(len(all)), Data: data}}})
	}
	return out
}

func TestACommandInParts(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	whole := putEndpoints("web", "content")
	whole.By, whole.Idempotency = "ann", &fsmpb.IdempotencyKey{Key: "k", RequestHash: []byte("h")}
	all := parts(t, "a", whole)
	m.refused(fsm.CodeUnavailable, all[1])
	m.ok(all[0])
	m.ok(all[1])
	m.ok(parts(t, "b", putEndpoints("other", "x"))[0])
	again, err := fsm.ReadSnapshot(bytes.NewReader(snapshot(t, m.state)))
	if err != nil || !bytes.Equal(snapshot(t, again), snapshot(t, m.state)) {
		t.Fatalf("a snapshot restores something else: %v", err)
	}
	m.state = again
	m.ok(all[1]) // the sender does not know whether it has arrived
	if r := m.ok(all[2]); !r.Created {
		t.Errorf("%v", r)
	}
	if e, ok := m.state.Endpoints("default", "web"); !ok || string(e.Body) != "content" || e.By != "ann" {
		t.Errorf("%v", e)
	}
	for _, c := range parts(t, "c", whole)[:2] {
		m.ok(c)
	}
	if r := m.ok(parts(t, "c", whole)[2]); !r.Replayed {
		t.Errorf("it was applied twice: %v", r)
	}

	for _, c := range parts(t, "d", raiseLevel(99))[:2] {
		m.ok(c)
	}
	m.refused(fsm.CodeInvalid, parts(t, "d", raiseLevel(99))[2])
	m.refused(fsm.CodeInvalid, &fsmpb.Command{Op: &fsmpb.Command_PutPart{PutPart: &fsmpb.PutPart{Number: 3, Parts: 2}}})
}

func TestCompressedParts(t *testing.T) {
	t.Parallel()
	body, err := proto.Marshal(putEndpoints("web", "content"))
	if err != nil {
		t.Fatal(err)
	}
	part := func(data []byte) *fsmpb.Command {
		return &fsmpb.Command{Op: &fsmpb.Command_PutPart{PutPart: &fsmpb.PutPart{Id: []byte("a"), Parts: 1, Data: data, Compressed: true}}}
	}
	m := founded(t, fsm.LevelPreconditions)
	m.refused(fsm.CodeInvalid, part(s2.Encode(nil, body))) // as by a binary that does not know the field
	m.ok(raiseLevel(fsm.LevelDocuments))
	m.refused(fsm.CodeInvalid, part(body))
	m.refused(fsm.CodeInvalid, part(binary.AppendUvarint(nil, 1<<31))) // the declared size is too large
	m.ok(part(s2.Encode(nil, body)))
	if e, _ := m.state.Endpoints("default", "web"); string(e.GetBody()) != "content" {
		t.Errorf("stored %v", e)
	}
}

// Senders may die after any part.
func TestUnfinishedCommandsAreBounded(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	data := make([]byte, 4<<20)
	for i := range 100 {
		m.ok(&fsmpb.Command{Op: &fsmpb.Command_PutPart{PutPart: &fsmpb.PutPart{Id: fmt.Append(nil, i), Parts: 2, Data: data}}})
	}
	if size := len(snapshot(t, m.state)); size > 130<<20 {
		t.Errorf("%d bytes", size)
	}
}
