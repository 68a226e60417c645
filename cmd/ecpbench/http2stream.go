package main

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"net"
	"net/url"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

const (
	streamID        = 1
	maxFrameSize    = 16 << 10 // the default of HTTP/2
	initialWindow   = 1<<16 - 1
	messageHeader   = 5 // of gRPC: a flag for compression, and the length
	frameReadBuffer = 512
)

// http2Stream is the first gRPC stream of a connection, used by one goroutine. A grpc.ClientConn has
// seven more goroutines and needs about as much CPU and memory as the node that it would measure.
//
// It grants the largest windows and never extends them, so it can receive 2 GiB. It ignores the
// node's windows, so the unread requests must not exceed 64 KiB.
type http2Stream struct {
	conn     net.Conn
	in       *bufio.Reader
	out      bytes.Buffer // written when there is nothing to read, as in Envoy's event loop
	frames   *http2.Framer
	received []byte // the data that receive has not returned yet
	// endedOther is the latest of the connection's other streams that the node has reset.
	endedOther atomic.Uint32
}

// newHTTP2Stream begins a call. Like every write to a bytes.Buffer, this cannot fail.
func newHTTP2Stream(conn net.Conn, path string) *http2Stream {
	s := &http2Stream{conn: conn, in: bufio.NewReaderSize(conn, frameReadBuffer)}
	s.frames = http2.NewFramer(&s.out, s.in)
	s.out.WriteString(http2.ClientPreface)
	_ = s.frames.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: math.MaxInt32})
	_ = s.frames.WriteWindowUpdate(0, math.MaxInt32-initialWindow)
	writeCall(s.frames, streamID, path)
	return s
}

// writeCall writes the headers of a gRPC call.
func writeCall(frames *http2.Framer, id uint32, path string) {
	var headers bytes.Buffer
	encoder := hpack.NewEncoder(&headers)
	for _, h := range [][2]string{
		{":method", "POST"},
		{":scheme", "https"},
		{":path", path},
		{":authority", "xds"},
		{"content-type", "application/grpc"},
		{"te", "trailers"},
	} {
		_ = encoder.WriteField(hpack.HeaderField{Name: h[0], Value: h[1]})
	}
	_ = frames.WriteHeaders(http2.HeadersFrameParam{StreamID: id, BlockFragment: headers.Bytes(), EndHeaders: true})
}

// send queues a message.
func (s *http2Stream) send(m payload) { writeMessage(s.frames, streamID, m) }

func writeMessage(frames *http2.Framer, id uint32, m payload) {
	message := slices.Concat(append(payload{make([]byte, messageHeader)}, m...)...)
	binary.BigEndian.PutUint32(message[1:], uint32(len(message)-messageHeader))
	for part := range slices.Chunk(message, maxFrameSize) {
		_ = frames.WriteData(id, false, part)
	}
}

// receive returns the next message.
func (s *http2Stream) receive() ([]byte, error) {
	for {
		if len(s.received) >= messageHeader {
			if end := messageHeader + int(binary.BigEndian.Uint32(s.received[1:])); len(s.received) >= end {
				message := s.received[messageHeader:end]
				s.received = append([]byte(nil), s.received[end:]...) // an idle stream keeps no buffer
				return message, nil
			}
		}
		if err := s.awaitFrame(); err != nil {
			return nil, err
		}
		if err := s.readFrame(); err != nil {
			return nil, err
		}
	}
}

// awaitFrame writes what is queued and waits for data. It pings a silent node, with Envoy's jitter.
func (s *http2Stream) awaitFrame() error {
	if s.in.Buffered() > 0 {
		return nil
	}
	err := s.flushAndWait(keepaliveTime + rand.N(keepaliveTime*15/100))
	if !errors.Is(err, os.ErrDeadlineExceeded) {
		return err
	}
	_ = s.frames.WritePing(false, [8]byte{})
	if err := s.flushAndWait(keepaliveTimeout); err != nil {
		return fmt.Errorf("keepalive: %w", err)
	}
	return nil
}

func (s *http2Stream) flushAndWait(limit time.Duration) error {
	if _, err := s.out.WriteTo(s.conn); err != nil {
		return err
	}
	if err := s.conn.SetReadDeadline(time.Now().Add(limit)); err != nil {
		return err
	}
	_, err := s.in.Peek(1)
	return err
}

func (s *http2Stream) readFrame() error {
	frame, err := s.frames.ReadFrame()
	if err == nil && frame.Header().StreamID > streamID {
		if frame.Header().Type == http2.FrameRSTStream {
			s.endedOther.Store(frame.Header().StreamID)
		}
		return nil
	}
	switch f := frame.(type) {
	case *http2.DataFrame:
		s.received = append(s.received, f.Data()...)
	case *http2.SettingsFrame:
		if !f.IsAck() {
			return s.frames.WriteSettingsAck()
		}
	case *http2.PingFrame:
		if !f.IsAck() {
			return s.frames.WritePing(true, f.Data)
		}
	case *http2.HeadersFrame:
		if f.StreamEnded() {
			return &streamEndedError{reason: grpcMessage(f.HeaderBlockFragment())}
		}
	case *http2.RSTStreamFrame:
		return fmt.Errorf("the node reset the stream: %v", f.ErrCode)
	}
	return err
}

// streamEndedError reports that the node has sent the call's trailers.
type streamEndedError struct {
	reason string // the node's explanation, if it is known
}

func (*streamEndedError) Error() string { return "the node ended the stream" }

// grpcMessage returns the status message in a header block, or "". Without the connection's HPACK
// state, it can decode only the first block, which is where a node refuses a call.
func grpcMessage(block []byte) string {
	const tableSize = 4096 // the default of HTTP/2
	fields, _ := hpack.NewDecoder(tableSize, nil).DecodeFull(block)
	for _, field := range fields {
		if field.Name == "grpc-message" {
			message, _ := url.PathUnescape(field.Value)
			return message
		}
	}
	return ""
}
