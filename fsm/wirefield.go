package fsm

import (
	"iter"

	"google.golang.org/protobuf/encoding/protowire"
)

// wireField is a field of an encoded protobuf message.
type wireField struct {
	number  protowire.Number
	raw     []byte // the whole field, with its tag
	bytes   []byte // nil unless the field is length-delimited
	integer uint64
}

// is reports whether the field is length-delimited and has the given number.
func (f wireField) is(number protowire.Number) bool { return f.number == number && f.bytes != nil }

// wireFields yields the fields of a message, up to the first malformed one.
func wireFields(b []byte) iter.Seq[wireField] {
	return func(yield func(wireField) bool) {
		for rest := b; len(rest) > 0; {
			f, ok := firstField(rest)
			if !ok || !yield(f) {
				return
			}
			rest = rest[len(f.raw):]
		}
	}
}

func firstField(b []byte) (wireField, bool) {
	number, kind, size := protowire.ConsumeField(b)
	if size < 0 {
		return wireField{}, false
	}
	f := wireField{number: number, raw: b[:size]}
	_, _, tag := protowire.ConsumeTag(b)
	switch kind {
	case protowire.BytesType:
		f.bytes, _ = protowire.ConsumeBytes(b[tag:])
	case protowire.VarintType:
		f.integer, _ = protowire.ConsumeVarint(b[tag:])
	}
	return f, true
}

// findField returns the field at a path of nested messages, or the zero value if it is absent.
func findField(b []byte, path ...protowire.Number) (found wireField) {
	for _, number := range path {
		found = wireField{}
		for f := range wireFields(b) {
			if f.number == number {
				found = f
			}
		}
		b = found.bytes
	}
	return found
}

func appendBytesField(b []byte, number protowire.Number, value []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(b, number, protowire.BytesType), value)
}

func appendIntegerField(b []byte, number protowire.Number, value uint64) []byte {
	if value == 0 {
		return b
	}
	return protowire.AppendVarint(protowire.AppendTag(b, number, protowire.VarintType), value)
}
