// Package gateway translates Gateway API documents into Envoy resources.
//
// Translation is a pure function of an [Input]: it uses no clock, randomness or I/O, and the order of
// the documents does not matter. It has two phases:
//
//   - The builder runs one processor per kind, in dependency order (builder.go). Each processor checks
//     its documents, records conditions and problems, and extends a graph of ports, listeners,
//     routes and backends.
//   - The generator walks the valid part of that graph and produces the resources (generator.go).
//
// A large fleet goes through both phases in cached parts, with the same result (part.go). Code that
// relates documents which share no reference, selector or hostname must take that into account.
//
// An invalid document never fails a translation. It gets a [Problem], and the caller decides whether
// to refuse the change. Whatever cannot be resolved fails closed.
//
// The output is stored in revisions and compared with later translations, so any change to it
// reaches every fleet with its next change. Change it only to fix a bug, and say so in the changelog.
// Other changes need an annotation, or an entry in [Input.Features].
package gateway
