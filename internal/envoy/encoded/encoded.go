// Package encoded reads and edits single fields of protobuf messages without decoding the rest, and has
// the field numbers of Envoy's messages. Decoding takes many times longer, and ten times the memory.
//
// A path is a list of field numbers that leads through nested messages. Readers return parts of their
// input, and editors return copies. Corrupt input is no error here: readers skip it, and editors keep it.
// All functions are pure.
package encoded

import (
	"iter"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

const (
	// moreBytes is set in each byte of a varint but the last.
	moreBytes = 0x80
	// wireTypeBits is the number of bits of a tag below the field's number.
	wireTypeBits = 3
)

// isShortBytesTag reports whether a byte is the whole tag of a string or a message.
func isShortBytesTag(b byte) bool {
	hasNumber := b>>wireTypeBits != 0
	return b < moreBytes && hasNumber && protowire.Type(b&(1<<wireTypeBits-1)) == protowire.BytesType
}

// next splits off the first field of a message, with its tag. value is nil unless the field is a string
// or a message. A corrupt field has the number 0, and extends to the end.
func next(body []byte) (number protowire.Number, value []byte, size int) {
	// Most fields are short strings or messages, with one byte each for the tag and the length.
	if len(body) >= 2 && isShortBytesTag(body[0]) && body[1] < moreBytes {
		if size = 2 + int(body[1]); size <= len(body) {
			return protowire.Number(body[0] >> wireTypeBits), body[2:size], size
		}
	}
	number, wireType, tagSize := protowire.ConsumeTag(body)
	if tagSize < 0 {
		return 0, nil, len(body)
	}
	if wireType == protowire.BytesType {
		value, size = protowire.ConsumeBytes(body[tagSize:])
	} else {
		size = protowire.ConsumeFieldValue(number, wireType, body[tagSize:])
	}
	if size < 0 {
		return 0, nil, len(body)
	}
	return number, value, tagSize + size
}

// Fields yields the fields of a message, each with its tag. A corrupt remainder has the number 0.
func Fields(body []byte) iter.Seq2[protowire.Number, []byte] {
	return func(yield func(protowire.Number, []byte) bool) {
		for rest := body; len(rest) > 0; {
			number, _, size := next(rest)
			if !yield(number, rest[:size]) {
				return
			}
			rest = rest[size:]
		}
	}
}

// walk visits the values at a path. It stops and reports false when visit does.
func walk(body []byte, path []protowire.Number, visit func([]byte) bool) bool {
	if len(path) == 0 {
		return visit(body)
	}
	for len(body) > 0 {
		number, value, size := next(body)
		body = body[size:]
		if number != path[0] || value == nil {
			continue
		}
		if !walk(value, path[1:], visit) {
			return false
		}
	}
	return true
}

// Values yields the strings or messages at a path.
func Values(body []byte, path ...protowire.Number) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) { walk(body, path, yield) }
}

// All returns the strings or messages at a path.
func All(body []byte, path ...protowire.Number) (values [][]byte) {
	for value := range Values(body, path...) {
		values = append(values, value)
	}
	return values
}

// First returns the first string or message at a path, or nil. It is faster than [Last], and the same for
// a singular field of a message that this program has encoded.
func First(body []byte, path ...protowire.Number) []byte {
	for value := range Values(body, path...) {
		return value
	}
	return nil
}

// Last returns the last string or message at a path. It returns nil only if there is none.
func Last(body []byte, path ...protowire.Number) (last []byte) {
	for value := range Values(body, path...) {
		last = value
	}
	return last
}

// Text is like [Last], and returns a copy as a string.
func Text(body []byte, path ...protowire.Number) string { return string(Last(body, path...)) }

// Uint returns the value of an integer field, or 0.
func Uint(body []byte, wanted protowire.Number) (value uint64) {
	for number, field := range Fields(body) {
		_, wireType, tagSize := protowire.ConsumeTag(field)
		if number == wanted && wireType == protowire.VarintType {
			value, _ = protowire.ConsumeVarint(field[tagSize:])
		}
	}
	return value
}

// Append adds a string or message to a message.
func Append(body []byte, number protowire.Number, value []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(body, number, protowire.BytesType), value)
}

// Without returns a message without some fields.
func Without(body []byte, skip ...protowire.Number) (out []byte) {
	for number, field := range Fields(body) {
		if !slices.Contains(skip, number) {
			out = append(out, field...)
		}
	}
	return out
}

// Replace returns a message in which each value at a path is replaced by the result of edit.
func Replace(body []byte, edit func(value []byte) []byte, path ...protowire.Number) (out []byte) {
	if len(path) == 0 {
		return edit(body)
	}
	for number, field := range Fields(body) {
		if _, value, _ := next(field); number == path[0] && value != nil {
			out = Append(out, number, Replace(value, edit, path[1:]...))
		} else {
			out = append(out, field...)
		}
	}
	return out
}

// Marshal encodes a message that has been decoded before, and so is valid. Equal messages have equal
// encodings.
func Marshal(m proto.Message) []byte {
	body, _ := proto.MarshalOptions{Deterministic: true}.Marshal(m)
	return body
}
