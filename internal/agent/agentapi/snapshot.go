package agentapi

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
)

// An encoded snapshot is a sequence of lines: the format's name and a checksum, the SnapshotInfo,
// and one Resource per line. Agents store it unchanged. The checksum is computed from a hash of the
// resources, so a node can encode them once and still send its current index with each response.
const snapshotMagic = "ecpsnapshot1"

// SnapshotInfo identifies a snapshot: a fleet's baseline, or a newer revision with new access rules,
// with the endpoints and secrets that it references.
type SnapshotInfo struct {
	Tenant   string `json:"tenant"`
	Fleet    string `json:"fleet"`
	Revision uint64 `json:"revision"`
	// Epoch changes when the cluster is restored. Index orders the snapshots of one epoch.
	Epoch string `json:"epoch"`
	Index uint64 `json:"index"`
	// Digest changes with any resource. ConfigDigest ignores the endpoints.
	Digest       string `json:"digest"`
	ConfigDigest string `json:"config_digest"`
}

// Replaces reports whether the snapshot should replace a cached one, which may be the zero value.
// A snapshot from a lagging node does not.
func (s SnapshotInfo) Replaces(cached SnapshotInfo) bool {
	return s.Digest != cached.Digest && (s.Epoch != cached.Epoch || s.Index >= cached.Index)
}

// Resource is an xDS resource, with the same bytes and version that a node sends to Envoy.
type Resource struct {
	TypeURL string `json:"type_url"`
	Name    string `json:"name"`
	Version string `json:"version"`
	// Aliases are the names by which Envoy requests a virtual host on demand.
	Aliases   []string `json:"aliases,omitempty"`
	TTLMillis int64    `json:"ttl_ms,omitempty"`
	// Body is the value of the resource's Any. Secrets are not encrypted.
	Body []byte `json:"body"`
}

// SnapshotBody holds encoded resources. It is immutable.
type SnapshotBody struct {
	lines []byte
	sum   [sha256.Size]byte
}

// NewSnapshotBody encodes resources.
func NewSnapshotBody(resources []Resource) *SnapshotBody {
	var lines bytes.Buffer
	encoder := json.NewEncoder(&lines)
	for _, r := range resources {
		_ = encoder.Encode(r) // strings and bytes always encode
	}
	return &SnapshotBody{lines: lines.Bytes(), sum: sha256.Sum256(lines.Bytes())}
}

// Open returns a complete snapshot and its size.
func (b *SnapshotBody) Open(info SnapshotInfo) (r io.Reader, size int) {
	header, _ := json.Marshal(info) // strings and numbers always encode
	head := fmt.Appendf(nil, "%s\n%s\n", checksumLine(header, b.sum), header)
	return io.MultiReader(bytes.NewReader(head), bytes.NewReader(b.lines)), len(head) + len(b.lines)
}

// Write writes a complete snapshot.
func (b *SnapshotBody) Write(w io.Writer, info SnapshotInfo) error {
	r, _ := b.Open(info)
	_, err := io.Copy(w, r)
	return err
}

func checksumLine(header []byte, body [sha256.Size]byte) string {
	return fmt.Sprintf("%s %x", snapshotMagic, sha256.Sum256(append(body[:], header...)))
}

// VerifySnapshot checks an encoded snapshot without decoding its resources.
func VerifySnapshot(data []byte) (SnapshotInfo, error) {
	info, _, err := splitSnapshot(data)
	return info, err
}

// DecodeSnapshot checks and decodes a snapshot.
func DecodeSnapshot(data []byte) (SnapshotInfo, []Resource, error) {
	info, body, err := splitSnapshot(data)
	if err != nil {
		return SnapshotInfo{}, nil, err
	}
	var resources []Resource
	for line := range bytes.Lines(body) {
		var r Resource
		if err := json.Unmarshal(line, &r); err != nil {
			return SnapshotInfo{}, nil, fmt.Errorf("decode resource %d of the snapshot: %w", len(resources)+1, err)
		}
		resources = append(resources, r)
	}
	return info, resources, nil
}

func splitSnapshot(data []byte) (info SnapshotInfo, body []byte, err error) {
	first, rest, _ := bytes.Cut(data, []byte("\n"))
	header, body, _ := bytes.Cut(rest, []byte("\n"))
	if !bytes.HasPrefix(first, []byte(snapshotMagic+" ")) {
		return info, nil, errors.New("the snapshot is corrupt or has an unknown format")
	}
	if string(first) != checksumLine(header, sha256.Sum256(body)) {
		return info, nil, errors.New("the snapshot is truncated or corrupt: its checksum does not match")
	}
	if err := json.Unmarshal(header, &info); err != nil {
		return SnapshotInfo{}, nil, fmt.Errorf("decode the snapshot's header: %w", err)
	}
	return info, body, nil
}
