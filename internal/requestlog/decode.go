package requestlog

import (
	"bytes"
	"net"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"

	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

// maxTextBytes is the length of a logged request's host, path and other texts. Longer ones are cut.
const maxTextBytes = 256

// record has the fields of an HTTPAccessLogEntry that the log uses. It points into the message.
// Decoding only these takes a third of the time, and keeps headers and JWT claims out of memory.
type record struct {
	start                         time.Duration // since the Unix epoch
	duration, untilHeaders        time.Duration
	status, grpcStatus, method    uint64
	host, originalHost            []byte
	path, originalPath, requestID []byte
	route, details, failure       []byte
	client, backend               []byte // encoded addresses
	// flags is an encoded ResponseFlags.
	flags []byte
	// upstreamResponded means that a backend sent response headers.
	upstreamResponded bool
	// intermediate marks a periodic entry of a request that has not ended.
	intermediate bool
}

// record reads an HTTPAccessLogEntry. The field numbers are those of envoy.data.accesslog.v3.
func (r *reader) record(b []byte) (out record) {
	for num, f := range r.fields(b) {
		switch num {
		case 1:
			r.common(f.bytes, &out)
		case 3:
			r.request(f.bytes, &out)
		case 4:
			r.response(f.bytes, &out)
		}
	}
	return out
}

func (r *reader) common(b []byte, out *record) {
	for num, f := range r.fields(b) {
		switch num {
		case 2: // downstream_remote_address
			out.client = f.bytes
		case 5: // start_time
			out.start = r.duration(f.bytes)
		case 9: // time_to_first_upstream_rx_byte
			out.upstreamResponded = true
		case 11: // time_to_first_downstream_tx_byte
			out.untilHeaders = r.duration(f.bytes)
		case 13: // upstream_remote_address
			out.backend = f.bytes
		case 16: // response_flags
			out.flags = f.bytes
		case 18: // upstream_transport_failure_reason
			out.failure = f.bytes
		case 19: // route_name
			out.route = f.bytes
		case 23:
			out.duration = r.duration(f.bytes)
		case 27: // intermediate_log_entry
			out.intermediate = f.number != 0
		}
	}
}

func (r *reader) request(b []byte, out *record) {
	for num, f := range r.fields(b) {
		switch num {
		case 1:
			out.method = f.number
		case 3: // authority
			out.host = f.bytes
		case 5:
			out.path = f.bytes
		case 9:
			out.requestID = f.bytes
		case 10:
			out.originalPath = f.bytes
		case 13: // request_headers
			if string(r.last(f.bytes, 1).bytes) == "x-envoy-original-host" {
				out.originalHost = r.last(f.bytes, 2).bytes
			}
		}
	}
}

func (r *reader) response(b []byte, out *record) {
	for num, f := range r.fields(b) {
		switch num {
		case 1: // response_code
			out.status = min(r.last(f.bytes, 1).number, 999)
		case 4, 5: // response_headers, response_trailers
			if string(r.last(f.bytes, 1).bytes) == "grpc-status" {
				out.grpcStatus, _ = strconv.ParseUint(string(r.last(f.bytes, 2).bytes), 10, 8) // 0 if it is no number
			}
		case 6: // response_code_details
			out.details = f.bytes
		}
	}
}

// duration reads a Duration or a Timestamp.
func (r *reader) duration(b []byte) time.Duration {
	return time.Duration(r.last(b, 1).number)*time.Second + time.Duration(r.last(b, 2).number)
}

// address reads an Address. The host is empty unless that is a SocketAddress.
func (r *reader) address(b []byte) (host string, port uint64) {
	socket := r.last(b, 1).bytes
	return text(r.last(socket, 2).bytes), r.last(socket, 3).number
}

// entry copies the fields that the log keeps.
func (r *reader) entry(x *record, o outcome) *trafficpb.Request {
	host, path := x.host, x.path
	if len(x.originalHost) > 0 {
		host = x.originalHost
	}
	if len(x.originalPath) > 0 {
		path = x.originalPath
	}
	if end := bytes.IndexAny(path, "?#"); end >= 0 {
		path = path[:end]
	}
	e := &trafficpb.Request{
		Time: int64(x.start), DurationMs: x.duration.Milliseconds(), Status: uint32(x.status), GrpcStatus: uint32(x.grpcStatus),
		Host: text(host), Path: text(path), RequestId: text(x.requestID), Route: text(x.route), Details: text(withoutQuotes(x.details)),
		Cause: o.cause, Reason: o.reason,
	}
	if x.method != 0 {
		e.Method = corev3.RequestMethod_name[int32(x.method)]
	}
	e.Client, _ = r.address(x.client)
	if ip, port := r.address(x.backend); ip != "" {
		e.Backend = text([]byte(net.JoinHostPort(ip, strconv.FormatUint(port, 10))))
	}
	return e
}

// withoutQuotes shortens the details of the OAuth2 filter. Unlike others they are sentences, which quote
// the callback's query or the provider's response after a colon.
func withoutQuotes(details []byte) []byte {
	if sentence, _, _ := bytes.Cut(details, []byte(":")); bytes.Contains(sentence, []byte(" ")) {
		return sentence
	}
	return details
}

// text copies at most maxTextBytes. It replaces invalid UTF-8, and characters that could control a
// terminal or reorder a line.
func text(b []byte) string {
	b = b[:min(len(b), maxTextBytes)]
	plain := 0
	for plain < len(b) && b[plain] >= ' ' && b[plain] <= '~' {
		plain++
	}
	if plain == len(b) {
		return string(b)
	}
	out := make([]byte, 0, maxTextBytes)
	for _, c := range strings.ToValidUTF8(string(b), string(utf8.RuneError)) {
		if !unicode.IsPrint(c) {
			c = utf8.RuneError
		}
		if len(out)+utf8.RuneLen(c) > maxTextBytes {
			break
		}
		out = utf8.AppendRune(out, c)
	}
	return string(out)
}
