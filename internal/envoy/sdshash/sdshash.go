// Package sdshash makes Envoy validate a secret again. Envoy remembers the hash of a secret before it
// validates the secret, and ACKs the same hash without using it, which hides a rejection.
package sdshash

import (
	"crypto/rand"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
)

// Field numbers in Envoy's API.
const (
	// The kinds of Secret whose first field is a single DataSource.
	tlsCertificate, validationContext, genericSecret = 2, 4, 5
	dataSource                                       = 1
	// The map of a GenericSecret with several keys.
	keyedSources, mapKey, mapValue = 2, 1, 2
	// The fields of a DataSource and of its WatchedDirectory.
	inlineBytes, inlineString, watchedDirectory = 2, 3, 5
	directoryPath                               = 1
)

// Vary returns an encoded Secret with the same effect and a new hash. It adds a random watched
// directory to inline data, for which Envoy ignores it. It returns any other secret unchanged.
func Vary(secret []byte) []byte {
	directory := nest([]byte(rand.Text()), watchedDirectory, directoryPath)
	for _, kind := range []protowire.Number{tlsCertificate, validationContext, genericSecret} {
		if isInline(field(field(secret, kind), dataSource)) {
			return slices.Concat(secret, nest(directory, kind, dataSource)) // a decoder merges the two
		}
	}
	entry := field(field(secret, genericSecret), keyedSources)
	if source := field(entry, mapValue); isInline(source) {
		entry = slices.Concat(nest(field(entry, mapKey), mapKey), nest(slices.Concat(source, directory), mapValue))
		return slices.Concat(secret, nest(entry, genericSecret, keyedSources)) // the last entry of a key wins
	}
	return secret
}

func isInline(source []byte) bool {
	return field(source, inlineBytes) != nil || field(source, inlineString) != nil
}

// nest encodes a value as the field at a path.
func nest(value []byte, path ...protowire.Number) []byte {
	for _, number := range slices.Backward(path) {
		value = protowire.AppendBytes(protowire.AppendTag(nil, number, protowire.BytesType), value)
	}
	return value
}

// field returns the first value of a length-delimited field, or nil.
func field(message []byte, want protowire.Number) []byte {
	for {
		number, typ, size := protowire.ConsumeField(message)
		if size < 0 {
			return nil
		}
		if number == want && typ == protowire.BytesType {
			_, _, tagSize := protowire.ConsumeTag(message)
			value, _ := protowire.ConsumeBytes(message[tagSize:])
			return value
		}
		message = message[size:]
	}
}
