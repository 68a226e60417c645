package api

import (
	"net/http"
	"strings"

	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/wire"
)

const (
	// maxHeaderBytes is the total size of a request's URL and headers, including its token. A larger
	// request gets headers_too_large.
	maxHeaderBytes = 72 << 10
	// readHeaderBytes is the size up to which the node reads headers, so that it can explain the
	// limit. Above it, net/http responds with a bare 431. nginx.conf uses the same size.
	readHeaderBytes = 256 << 10
)

// checkHeaderSize rejects a request above maxHeaderBytes, and names the token if that is the cause.
func checkHeaderSize(r *http.Request) error {
	size := len(r.RequestURI)
	for name, values := range r.Header {
		for _, value := range values {
			size += len(name) + len(value)
		}
	}
	if size <= maxHeaderBytes {
		return nil
	}
	takeProtocolToken(r)
	if _, token, _ := strings.Cut(r.Header.Get("Authorization"), " "); len(token) > wire.MaxTokenBytes {
		return problem.New(wire.CodeHeadersTooLarge, "the token has %d bytes, which exceeds the limit of %d; "+
			"configure the identity provider to send only the groups that have role bindings, and sign in again",
			len(token), wire.MaxTokenBytes)
	}
	return problem.New(wire.CodeHeadersTooLarge, "the URL and headers have %d bytes, which exceeds the limit of %d; "+
		"in a browser, delete this site's cookies", size, maxHeaderBytes)
}
