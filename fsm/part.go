package fsm

import (
	"bytes"
	"slices"
	"time"

	"github.com/klauspost/compress/s2"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// Bounds of commands of which parts are missing. Those that were abandoned go after a while.
const (
	maxUnfinished      = 64
	maxUnfinishedBytes = 128 << 20
	maxUnfinishedFor   = int64(time.Minute)
)

// Divisible reports whether a command may come in parts: those of tenants that can be large.
func Divisible(c *fsmpb.Command) bool {
	switch c.GetOp().(type) {
	case *fsmpb.Command_ChangeFleet, *fsmpb.Command_PutEndpoints, *fsmpb.Command_Batch:
		return true
	}
	return false
}

// errPartsMissing lets the sender begin again: nothing was written.
var errPartsMissing = Refusal(CodeUnavailable, "earlier parts of the command are missing; nothing was written")

// putPart keeps a part of a command. With the last one it applies the command and returns its result.
func (t *transition) putPart(c *fsmpb.PutPart) (*fsmpb.Result, *Error) {
	if len(c.GetId()) == 0 || c.Number >= c.Parts {
		return nil, Refusal(CodeInvalid, "a part needs an id and a number below that of the parts")
	}
	i := slices.IndexFunc(t.unfinished, func(u *fsmpb.Unfinished) bool { return bytes.Equal(u.Id, c.Id) })
	u := &fsmpb.Unfinished{Id: c.Id}
	if i >= 0 {
		u.Data = t.unfinished[i].Data
		t.unfinished = slices.Concat(t.unfinished[:i], t.unfinished[i+1:])
	}
	if len(u.Data) < int(c.Number) {
		return nil, errPartsMissing
	}
	// A part that comes again takes the place of the first one.
	u.Data, u.At = slices.Concat(u.Data[:c.Number], [][]byte{c.Data}), t.stamp
	if c.Number+1 < c.Parts {
		t.unfinished = slices.Concat(t.unfinished, []*fsmpb.Unfinished{u})
		return &fsmpb.Result{}, nil
	}
	command, err := decodeCommand(slices.Concat(u.Data...), c.Compressed && t.level >= LevelDocuments)
	if err != nil || !Divisible(command) || command.GetBatch() != nil && t.level < LevelPreconditions {
		return nil, Refusal(CodeInvalid, "the parts are no command that may come in parts")
	}
	return t.command(command), nil
}

func decodeCommand(data []byte, compressed bool) (_ *fsmpb.Command, err error) {
	if compressed {
		if size, err := s2.DecodedLen(data); err != nil || size > maxUnfinishedBytes {
			return nil, s2.ErrCorrupt
		}
		if data, err = s2.Decode(nil, data); err != nil {
			return nil, err
		}
	}
	command := &fsmpb.Command{}
	return command, proto.Unmarshal(data, command)
}

// trimUnfinished drops the oldest unfinished commands beyond the bounds.
func (t *transition) trimUnfinished() {
	size := 0
	for i, u := range slices.Backward(t.unfinished) {
		for _, part := range u.Data {
			size += len(part)
		}
		if size > maxUnfinishedBytes || len(t.unfinished)-i > maxUnfinished || t.stamp-u.At > maxUnfinishedFor {
			t.unfinished = slices.Clone(t.unfinished[i+1:])
			return
		}
	}
}
