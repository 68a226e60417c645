package main

import (
	"bytes"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/org/envoy-control-plane/fsm"
)

// protocol is a variant of xDS, as --protocol names it.
type protocol string

const (
	stateOfTheWorld protocol = "sotw"
	delta           protocol = "delta"
)

const aggregatedService = "envoy.service.discovery.v3.AggregatedDiscoveryService"

func (p protocol) method() string {
	if p == delta {
		return "DeltaAggregatedResources"
	}
	return "StreamAggregatedResources"
}

// Field numbers of the requests and responses of both protocols.
const (
	stateVersion, stateNode, stateNames, stateType, stateNonce      = 1, 2, 3, 4, 5
	deltaNode, deltaType, deltaSubscribe, deltaInitial, deltaNonce  = 1, 2, 3, 5, 6
	responseVersion, responseResources, responseType, responseNonce = 1, 2, 4, 5
	resourceVersion, resourceName                                   = 1, 3
	entryKey, entryValue                                            = 1, 2
	deltaError, statusCode, statusMessage                           = 7, 1, 2
	nodeID, nodeCluster                                             = 1, 2
)

func appendString[S string | []byte](b []byte, field protowire.Number, s S) []byte {
	b = protowire.AppendTag(b, field, protowire.BytesType)
	return append(protowire.AppendVarint(b, uint64(len(s))), s...)
}

// encodeNames encodes the names of a subscription. The requests of all proxies
// share them.
func (p protocol) encodeNames(names []string) []byte {
	field := protowire.Number(stateNames)
	if p == delta {
		field = deltaSubscribe
	}
	var b []byte
	for _, n := range names {
		b = appendString(b, field, n)
	}
	return b
}

// node encodes a proxy's identity, for the first request of a stream.
func (p protocol) node(id, fleet string) []byte {
	field := protowire.Number(stateNode)
	if p == delta {
		field = deltaNode
	}
	return appendString(nil, field, appendString(appendString(nil, nodeID, id), nodeCluster, fleet))
}

// subscribe is the first request for a type, with more encoded fields: the node,
// the names (without them the subscription is to all), what the proxy has.
func (p protocol) subscribe(typeURL string, fields ...[]byte) payload {
	field := protowire.Number(stateType)
	if p == delta {
		field = deltaType
	}
	return append(payload{appendString(nil, field, typeURL)}, fields...)
}

// ack acknowledges a response. State of the world repeats the names.
func (p protocol) ack(r *response, names []byte) payload {
	b := make([]byte, 0, 160)
	if p == delta {
		b = appendString(b, deltaType, r.typeURL)
		return payload{appendString(b, deltaNonce, r.nonce)}
	}
	b = appendString(b, stateVersion, r.version)
	b = appendString(b, stateType, r.typeURL)
	return payload{appendString(b, stateNonce, r.nonce), names}
}

// deltaNACK rejects a response of the delta protocol.
func deltaNACK(r *response, reason string) payload {
	status := protowire.AppendTag(nil, statusCode, protowire.VarintType)
	status = protowire.AppendVarint(status, uint64(codes.InvalidArgument))
	status = appendString(status, statusMessage, reason)
	return append(delta.ack(r, nil), appendString(nil, deltaError, status))
}

// response is what a proxy reads of a response of either protocol.
type response struct {
	typeURL, version, nonce string
	resources               int // bytes
	// keep makes decode copy the whole response to kept.
	keep bool
	kept []byte
	// wanted returns the current change. got is that change if the response has it.
	wanted func() *delivery
	got    *delivery
}

func (r *response) decode(b []byte) error {
	r.typeURL, r.version, r.nonce, r.got, r.resources = "", "", "", nil, 0
	if r.keep {
		r.kept = bytes.Clone(b)
	}
	for rest := b; len(rest) > 0; {
		field, kind, n := protowire.ConsumeTag(rest)
		if n < 0 {
			return fmt.Errorf("decode response: %w", protowire.ParseError(n))
		}
		size := protowire.ConsumeFieldValue(field, kind, rest[n:])
		if size < 0 {
			return fmt.Errorf("decode response: %w", protowire.ParseError(size))
		}
		if kind == protowire.BytesType {
			r.field(field, rest[n:n+size])
		}
		rest = rest[n+size:]
	}
	if w := r.wanted(); w != nil && bytes.Contains(b, w.marker) {
		r.got = w
	}
	return nil
}

func (r *response) field(field protowire.Number, value []byte) {
	if field == responseResources {
		r.resources += len(value)
		return
	}
	if field != responseVersion && field != responseType && field != responseNonce {
		return
	}
	text, _ := protowire.ConsumeBytes(value) // the field was consumed before
	switch field {
	case responseVersion:
		r.version = string(text)
	case responseType:
		r.typeURL = intern(text)
	case responseNonce:
		r.nonce = string(text)
	}
}

// intern returns the type URL without a copy for the types that are used here.
func intern(typeURL []byte) string {
	switch string(typeURL) {
	case fsm.TypeEndpoints:
		return fsm.TypeEndpoints
	case fsm.TypeCluster:
		return fsm.TypeCluster
	case fsm.TypeListener:
		return fsm.TypeListener
	default:
		return string(typeURL)
	}
}

// had encodes what a reconnecting proxy has of a type: the content of a
// response.
func (p protocol) had(r *response) []byte {
	if p == stateOfTheWorld {
		return appendString(nil, stateVersion, r.version)
	}
	var b []byte
	r.eachResource(func(name, version, _ []byte) { b = appendInitial(b, name, version) })
	return b
}

// appendInitial adds a resource's version to the first request of a delta stream.
func appendInitial[S string | []byte](b []byte, name, version S) []byte {
	return appendString(b, deltaInitial, appendString(appendString(nil, entryKey, name), entryValue, version))
}

// eachResource calls f for each resource of a delta response that was kept.
func (r *response) eachResource(f func(name, version, encoded []byte)) {
	eachBytes(r.kept, func(field protowire.Number, resource []byte) {
		if field != responseResources {
			return
		}
		var name, version []byte
		eachBytes(resource, func(field protowire.Number, v []byte) {
			switch field {
			case resourceName:
				name = v
			case resourceVersion:
				version = v
			}
		})
		f(name, version, resource)
	})
}

// eachBytes calls f with the length-delimited fields of a message, up to the
// first invalid one.
func eachBytes(b []byte, f func(protowire.Number, []byte)) {
	for len(b) > 0 {
		field, kind, n := protowire.ConsumeTag(b)
		if n < 0 {
			return
		}
		size := protowire.ConsumeFieldValue(field, kind, b[n:])
		if size < 0 {
			return
		}
		if kind == protowire.BytesType {
			v, _ := protowire.ConsumeBytes(b[n:])
			f(field, v)
		}
		b = b[n+size:]
	}
}

// payload is an encoded message in parts. Messages may share parts.
type payload [][]byte

// unread is a message that is received and not decoded.
type unread struct{}

// firstRequest is a stream's first request. Only its fleet is decoded.
type firstRequest struct {
	protocol protocol
	fleet    string
}

func (g *firstRequest) decode(b []byte) {
	node := protowire.Number(stateNode)
	if g.protocol == delta {
		node = deltaNode
	}
	eachBytes(b, func(field protowire.Number, v []byte) {
		if field != node {
			return
		}
		eachBytes(v, func(field protowire.Number, v []byte) {
			if field == nodeCluster {
				g.fleet = string(v)
			}
		})
	})
}

// codec sends payloads as they are and decodes only the fields that are needed.
type codec struct{}

// Name implements encoding.CodecV2.
func (codec) Name() string { return "proto" }

// Marshal implements encoding.CodecV2.
func (codec) Marshal(v any) (mem.BufferSlice, error) {
	p, ok := v.(payload)
	if !ok {
		return nil, fmt.Errorf("cannot encode a %T", v)
	}
	parts := make(mem.BufferSlice, len(p))
	for i, part := range p {
		parts[i] = mem.SliceBuffer(part)
	}
	return parts, nil
}

// Unmarshal implements encoding.CodecV2.
func (codec) Unmarshal(data mem.BufferSlice, v any) error {
	switch m := v.(type) {
	case *unread:
		return nil
	case *firstRequest:
		m.decode(data.Materialize())
		return nil
	case *response:
		buf := data.MaterializeToBuffer(mem.DefaultBufferPool())
		defer buf.Free()
		return m.decode(buf.ReadOnlyData())
	default:
		return fmt.Errorf("cannot decode into a %T", v)
	}
}
