package console

import (
	"bytes"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httputil"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

const (
	headerProtocol = "Sec-WebSocket-Protocol"
	// maxPageBytes is how much of the console's HTML page is read. It has about 500 bytes.
	maxPageBytes = 1 << 20
)

// newProxy returns a handler that forwards requests, including streams and WebSockets.
func newProxy(transport http.RoundTripper, onError func(http.ResponseWriter, *http.Request, error)) http.Handler {
	return &httputil.ReverseProxy{
		Rewrite:        rewriteRequest,
		ModifyResponse: rewriteResponse,
		Transport:      transport,
		FlushInterval:  -1,
		ErrorHandler:   onError,
		ErrorLog:       slog.NewLogLogger(slog.DiscardHandler, slog.LevelError), // a closed tab is no news
	}
}

// rewriteRequest removes the browser's key, the cookies of other programs on localhost, and the
// origin, which the gate has checked and the node would take for a foreign one.
func rewriteRequest(r *httputil.ProxyRequest) {
	header := r.Out.Header
	for _, name := range []string{"Authorization", "Cookie", "Origin", "Sec-Fetch-Site"} {
		header.Del(name)
	}
	if header.Get(headerProtocol) != "" {
		header.Set(headerProtocol, wire.EventProtocol)
	}
	if r.In.URL.Path == "/" { // rewriteResponse needs the page itself
		header.Del("Accept-Encoding")
		header.Del("If-None-Match")
		header.Del("Range")
	}
}

// rewriteResponse adds session.js to the console's page. The node's security headers stay.
func rewriteResponse(response *http.Response) error {
	response.Header.Del("Set-Cookie") // from a load balancer
	if response.Request.URL.Path != "/" || response.StatusCode != http.StatusOK {
		return nil
	}
	defer response.Body.Close()
	page, err := io.ReadAll(io.LimitReader(response.Body, maxPageBytes))
	if err != nil {
		return fmt.Errorf("read the console's page: %w", err)
	}
	page = bytes.Replace(page, []byte("</head>"), []byte(`<script src="`+scriptPath+`"></script></head>`), 1)
	response.Body = io.NopCloser(bytes.NewReader(page))
	response.Header.Del("Content-Length")
	response.Header.Del("ETag")
	response.Header.Set("Cache-Control", "no-store")
	return nil
}

// explainFailure tells an admitted browser why its request has failed. The console keeps its page
// for this code, and retries.
func explainFailure(w http.ResponseWriter, _ *http.Request, err error) {
	detail := "ecpctl console cannot use the cluster: " + cli.ErrorSummary(err) + "."
	if isTokenError(err) {
		detail = strings.TrimSpace(detail + " " + cli.HintFor(err))
	}
	refuse(w, http.StatusBadGateway, "unreachable", detail)
}

// hideFailure does not name the servers, because any local user can request the console's files.
func hideFailure(w http.ResponseWriter, _ *http.Request, _ error) {
	http.Error(w, "No control plane node is responding to ecpctl console. Reload this page to try again.", http.StatusBadGateway)
}
