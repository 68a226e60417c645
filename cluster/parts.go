package cluster

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"time"

	"github.com/klauspost/compress/s2"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// partBytes is how much of a large command travels at a time. A small write waits for one part, on the way
// to the leader, in its log and to the other nodes; not for 10 MB.
const partBytes = 256 << 10

// proposeInParts proposes a large command part by part. A node does so with one command at a time.
func (n *Node) proposeInParts(ctx context.Context, c *fsmpb.Command, body []byte, keyed bool) (*fsmpb.Result, error) {
	// A change to one document replaces a whole route configuration, which is very repetitive.
	// Replicating it uncompressed would take longer than translating it.
	compressed := fsm.RequiredLevel(c) >= fsm.LevelDocuments
	if compressed {
		body = s2.Encode(nil, body)
	}
	select {
	case n.large <- struct{}{}:
		defer n.large.Unlock()
	case <-ctx.Done():
		return nil, errOutOfTime
	}
	unknown := false // of an attempt before
	for deadline := time.Now().Add(n.cfg.Failover); ; {
		result, err := n.proposeParts(ctx, body, compressed)
		missing := result.GetCode() == string(fsm.CodeUnavailable)
		unknown = unknown || fsm.CodeOf(err) == fsm.CodeOutcomeUnknown
		if again := missing || err != nil && unknown && keyed; again && time.Now().Before(deadline) && ctx.Err() == nil {
			continue
		}
		if unknown && (missing || err != nil) {
			return nil, errUnknown
		}
		return result, err
	}
}

func (n *Node) proposeParts(ctx context.Context, body []byte, compressed bool) (*fsmpb.Result, error) {
	id := make([]byte, 16)
	_, _ = rand.Read(id)
	parts := slices.Collect(slices.Chunk(body, n.deps.partBytes))
	for i, data := range parts[:len(parts)-1] {
		result, err := n.proposePart(ctx, &fsmpb.PutPart{Id: id, Number: uint32(i), Parts: uint32(len(parts)), Data: data}, true)
		switch {
		case fsm.CodeOf(err) == fsm.CodeOutcomeUnknown:
			return nil, errNoLeader // without the last part nothing is applied
		case err != nil || result.GetCode() != "":
			return result, err
		}
	}
	last := len(parts) - 1
	final := &fsmpb.PutPart{Id: id, Number: uint32(last), Parts: uint32(len(parts)), Data: parts[last], Compressed: compressed}
	return n.proposePart(ctx, final, false)
}

func (n *Node) proposePart(ctx context.Context, part *fsmpb.PutPart, repeat bool) (*fsmpb.Result, error) {
	body, err := proto.Marshal(&fsmpb.Command{Op: &fsmpb.Command_PutPart{PutPart: part}})
	if err != nil {
		return nil, fmt.Errorf("encode part: %w", err)
	}
	return n.proposeUntil(ctx, body, repeat)
}
