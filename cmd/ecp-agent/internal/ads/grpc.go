// Package ads is a minimal xDS server for the Envoy on the same machine. It answers
// subscriptions from a fixed set of resources and never sends updates, but resends what Envoy
// rejects.
//
// The agent has a small memory budget, so this package links neither gRPC nor Envoy's protobuf
// types: a gRPC stream is an HTTP/2 request whose body is a sequence of length-prefixed messages,
// and resources are passed through as bytes.
package ads

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"
)

// maxRequest limits the size of a request, which lists the names of the subscribed resources.
const maxRequest = 16 << 20

// Source returns the resources to serve. It is called once per stream, and may block to make the
// stream wait. If it returns an error, the stream ends and Envoy opens another one.
type Source func(ctx context.Context) (Resources, error)

// Serve answers xDS streams until ctx ends. It then closes the listener and all connections.
func Serve(ctx context.Context, l net.Listener, source Source, log *slog.Logger) error {
	server := &http.Server{
		Handler:           handler{source, log},
		Protocols:         new(http.Protocols),
		HTTP2:             &http.HTTP2Config{MaxConcurrentStreams: 16},
		ReadHeaderTimeout: 10 * time.Second,
		ErrorLog:          slog.NewLogLogger(log.Handler(), slog.LevelDebug),
	}
	server.Protocols.SetUnencryptedHTTP2(true)
	defer server.Close()
	defer context.AfterFunc(ctx, func() { _ = server.Close() })()
	if err := server.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("serve xDS on %s: %w", l.Addr(), err)
	}
	return nil
}

type handler struct {
	source Source
	log    *slog.Logger
}

func (h handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	const unimplemented, unavailable = "12", "14"
	w.Header().Set("Content-Type", "application/grpc")
	// Besides ADS, a resource can name a single service as its source, in either protocol.
	_, method, ok := strings.Cut(r.URL.Path, "DiscoveryService/")
	if !ok { // For example, Envoy's metrics stream.
		w.Header().Set("Grpc-Status", unimplemented)
		return
	}
	defer w.Header().Set(http.TrailerPrefix+"Grpc-Status", unavailable)
	out := http.NewResponseController(w)
	if out.Flush() != nil {
		return
	}
	resources, err := h.source(r.Context())
	if err != nil {
		return
	}
	s := stream{
		resources: resources, delta: strings.HasPrefix(method, "Delta"), names: map[string][]string{}, sent: map[string]*sent{},
	}
	requests := make(chan *request)
	go h.receive(r, s.delta, requests)
	for {
		var response []byte
		typeURL, due := s.nextResend()
		select {
		case req, ok := <-requests:
			if !ok {
				return
			}
			response = s.respond(req)
		case <-due:
			response = s.resend(typeURL)
		}
		for _, message := range slices.Concat([][]byte{response}, s.releaseExtensions(), s.releaseQueued()) {
			if message != nil && (writeMessage(w, message) != nil || out.Flush() != nil) {
				return
			}
		}
	}
}

// receive passes on the requests of a stream until it ends, which it does when the handler returns.
func (h handler) receive(r *http.Request, delta bool, requests chan<- *request) {
	defer close(requests)
	logged := map[string]string{}
	for {
		req, err := readRequest(r.Body, delta)
		if err != nil {
			h.log.Debug("local xDS stream ended", "error", err)
			return
		}
		if req.rejection != "" && req.rejection != logged[req.typeURL] {
			logged[req.typeURL] = req.rejection
			h.log.Warn("Envoy rejected resources served by the agent", "type", req.typeURL, "detail", req.rejection)
		}
		select {
		case requests <- req:
		case <-r.Context().Done():
			return
		}
	}
}

// readRequest reads one gRPC message: a compression flag, a length and the encoded request.
func readRequest(r io.Reader, delta bool) (*request, error) {
	var header [5]byte
	if _, err := io.ReadFull(r, header[:]); err != nil {
		return nil, err
	}
	size := binary.BigEndian.Uint32(header[1:])
	if header[0] != 0 || size > maxRequest {
		return nil, fmt.Errorf("the request is compressed or larger than %d bytes", maxRequest)
	}
	message := make([]byte, size)
	if _, err := io.ReadFull(r, message); err != nil {
		return nil, err
	}
	return parseRequest(message, delta)
}

func writeMessage(w io.Writer, message []byte) error {
	if _, err := w.Write(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(message)))); err != nil {
		return err
	}
	_, err := w.Write(message)
	return err
}
