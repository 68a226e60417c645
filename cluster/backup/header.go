package backup

import (
	"bytes"
	"context"
	"fmt"
	"io"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

const (
	// snapshotMagic precedes the first record of a backup, which is its header.
	snapshotMagic = "ecp-snapshot\n\x01\x00\x00"
	// headerBytes is enough for the header of a cluster with the maximum number of members.
	headerBytes = 256 << 10
)

// readHeader reads only the beginning of a backup. The header is nil if the backup is corrupt.
func readHeader(ctx context.Context, target Target, name string) (*fsmpb.Header, error) {
	ctx, progress, cancel := withStallLimit(ctx)
	defer cancel()
	r, err := target.Open(ctx, name)
	if err != nil {
		return nil, causeOf(ctx, err)
	}
	defer r.Close()
	start, err := io.ReadAll(io.LimitReader(progressReader(ctx, progress, r), headerBytes))
	if err != nil {
		return nil, fmt.Errorf("read the header of %s: %w", name, causeOf(ctx, err))
	}
	return parseHeader(start), nil
}

// parseHeader returns nil unless the bytes are the beginning of a backup.
func parseHeader(start []byte) *fsmpb.Header {
	records, ok := bytes.CutPrefix(start, []byte(snapshotMagic))
	if !ok {
		return nil
	}
	first, n := protowire.ConsumeBytes(records)
	var record fsmpb.Record
	if n < 0 || proto.Unmarshal(first, &record) != nil {
		return nil
	}
	return record.GetHeader()
}
