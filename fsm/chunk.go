package fsm

import (
	"errors"
	"hash/crc32"
	"unique"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// These constants and split are part of LevelChunks and must never change: commands refer to chunks
// by position, and their sizes decide which revisions a node keeps. TestChunksAreFrozen pins them.
const (
	// largeBytes is the size above which a body is stored in chunks, and a field is split further.
	largeBytes = 32 << 10
	// A chunk has at least minChunkBytes, unless it is the last, and on average cutBytes more.
	minChunkBytes = 1 << 10
	cutBytes      = 2 << 10
	splitDepth    = 8
)

// chunk is a part of an encoded message. Equal chunks are one object in memory, whether they came
// from a command, a snapshot or a backup.
type chunk = unique.Handle[string]

// split cuts an encoded message into chunks. A field's own content decides whether a chunk ends after
// it, so an edit changes only the chunks around it. Malformed input merely gives larger chunks.
func split(data []byte) (chunks []chunk) {
	start := 0
	cut := func(end int) {
		chunks, start = append(chunks, unique.Make(string(data[start:end]))), end
	}
	var walk func(message []byte, at, depth int)
	walk = func(message []byte, at, depth int) {
		for f := range wireFields(message) {
			at += len(f.raw)
			if len(f.bytes) > largeBytes && depth < splitDepth {
				walk(f.bytes, at-len(f.bytes), depth+1)
			}
			if at-start >= minChunkBytes && int(crc32.ChecksumIEEE(f.raw)%cutBytes) < len(f.raw) {
				cut(at)
			}
		}
	}
	walk(data, 0, 0)
	if start < len(data) {
		cut(len(data))
	}
	return chunks
}

func joinedLen(chunks []chunk) (n int) {
	for _, c := range chunks {
		n += len(c.Value())
	}
	return n
}

func joinChunks(chunks []chunk) []byte {
	data := make([]byte, 0, joinedLen(chunks))
	for _, c := range chunks {
		data = append(data, c.Value()...)
	}
	return data
}

// chunkEncoder writes each chunk once, and afterwards refers to it by number.
type chunkEncoder struct {
	numbers map[chunk]uint32
	next    uint32
}

// newChunkEncoder returns an encoder for a decoder that starts with the known chunks.
func newChunkEncoder(known []chunk) *chunkEncoder {
	e := &chunkEncoder{numbers: make(map[chunk]uint32, len(known))}
	for _, c := range known {
		e.add(c)
	}
	return e
}

func (e *chunkEncoder) add(c chunk) {
	e.numbers[c] = e.next
	e.next++
}

// encode returns a resource in the form that snapshots and commands have.
func (e *chunkEncoder) encode(row *storedResource) *fsmpb.Resource {
	if row.large == nil {
		return row.head
	}
	out := &fsmpb.Chunks{Checksum: row.large.checksum}
	for _, c := range row.large.chunks {
		if _, known := e.numbers[c]; !known {
			e.add(c)
			out.Added = append(out.Added, []byte(c.Value()))
		}
		out.Numbers = append(out.Numbers, e.numbers[c])
	}
	res := shallowCopy(row.head)
	res.Chunks = out
	return res
}

// chunkDecoder reads the output of a chunkEncoder.
type chunkDecoder struct{ known []chunk }

// decode is the inverse of encode.
func (d *chunkDecoder) decode(res *fsmpb.Resource) (*storedResource, error) {
	if res.GetChunks() == nil {
		return &storedResource{head: res}, nil
	}
	for _, data := range res.Chunks.Added {
		d.known = append(d.known, unique.Make(string(data)))
	}
	chunks := make([]chunk, len(res.Chunks.Numbers))
	for i, n := range res.Chunks.Numbers {
		if uint64(n) >= uint64(len(d.known)) {
			return nil, errors.New("a chunk is missing")
		}
		chunks[i] = d.known[n]
	}
	if joinedLen(chunks) > maxRecordBytes {
		return nil, errors.New("the chunks are too large")
	}
	data := joinChunks(chunks)
	if crc32.ChecksumIEEE(data) != res.Chunks.Checksum {
		return nil, errors.New("the checksum of the chunks does not match")
	}
	whole, err := withContent(res, data)
	if err != nil {
		return nil, err
	}
	return newChunked(whole, chunks, res.Chunks.Checksum), nil
}
