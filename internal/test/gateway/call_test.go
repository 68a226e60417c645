package gateway

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"testing"

	"github.com/coder/websocket"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// headers are lines of the form "Name: value". In an expectation, repeated headers are joined with
// commas, and a name alone means that the header is absent.
type headers []string

// call is a request on a new connection, and what must happen to it.
type call struct {
	// url has the scheme http, https, ws, wss, grpc or grpcs, and the port of a listener.
	url    string
	method string
	header headers
	body   int    // size in bytes
	host   string // if it differs from the URL's host, which is also the SNI
	http2  bool
	cert   string // name of the client certificate
	// preamble is sent first on the connection.
	preamble string
	from     string // the client's address in 127.0.0.0/8

	// want is the backend that must answer. Otherwise it is the status of an HTTP response other than
	// 200, a gRPC code other than OK, or "refused" for a connection that fails or is closed.
	want string
	// shares replaces want with the expected percentage of each result.
	shares map[string]int
	// saw is compared with what the backend received, ignoring empty fields.
	saw        seen
	sawHeader  headers
	gotHeader  headers
	gotBody    string // a part of the response body, which is not decompressed
	serverCert string
}

// result is what happened to a call.
type result struct {
	outcome    string
	err        error
	header     http.Header
	body       string
	serverCert string
}

func (f *fleet) check(t *testing.T, calls ...call) {
	t.Helper()
	for _, c := range calls {
		name := strings.Join(strings.Fields(fmt.Sprint(c.method, " ", c.url, " ", c.host, " ", c.cert, " ", c.from, " ", c.header)), " ")
		if c.shares != nil {
			checkShares(t, name, c.shares, func() string { return f.send(t.Context(), c).outcome })
		} else if err := c.compare(f.send(t.Context(), c)); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func (c call) compare(r result) error {
	if r.outcome != c.want {
		return fmt.Errorf("got %s, want %s (error: %w)", r.outcome, c.want, cmp.Or(r.err, errors.New("none")))
	}
	var errs []error
	expect := func(what, got, want string) {
		if want != "" && got != want {
			errs = append(errs, fmt.Errorf("%s is %q, want %q", what, got, want))
		}
	}
	expectHeaders := func(what string, got http.Header, want headers) {
		for _, line := range want {
			name, value, _ := strings.Cut(line, ": ")
			expect(what+name, cmp.Or(strings.Join(got.Values(name), ","), "absent"), cmp.Or(value, "absent"))
		}
	}
	s := seenIn(r.header)
	expect("the backend's URI", s.URI, c.saw.URI)
	expect("the backend's method", s.Method, c.saw.Method)
	expect("the backend's host", s.Host, c.saw.Host)
	expect("the backend's protocol", s.Proto, c.saw.Proto)
	expect("the backend's SNI", cmp.Or(s.SNI, "none"), c.saw.SNI)
	expect("the backend's client certificate", cmp.Or(s.Client, "none"), c.saw.Client)
	expect("the server certificate", r.serverCert, c.serverCert)
	if !strings.Contains(r.body, c.gotBody) {
		errs = append(errs, fmt.Errorf("the body %.200q lacks %.200q", r.body, c.gotBody))
	}
	expectHeaders("request header ", s.Header, c.sawHeader)
	expectHeaders("response header ", r.header, c.gotHeader)
	return errors.Join(errs...)
}

// samples is the number of requests that a distribution is estimated from.
const samples = 300

// checkShares checks the distribution of a random result.
func checkShares(t *testing.T, name string, want map[string]int, sample func() string) {
	t.Helper()
	got := map[string]int{}
	for range samples {
		got[sample()]++
	}
	expected := 0
	for outcome, percent := range want {
		expected += got[outcome]
		if !plausible(got[outcome], percent) {
			expected = math.MinInt32
		}
	}
	if expected != samples {
		t.Errorf("%s: got the counts %v, want the percentages %v", name, got, want)
	}
}

// plausible reports whether a count is within 5.5 standard deviations of a percentage of the
// samples. Envoy's random numbers cannot be seeded; this fails by chance once in 10 million times.
func plausible(count, percent int) bool {
	p := float64(percent) / 100
	return math.Abs(float64(count)-samples*p) <= 5.5*math.Sqrt(samples*p*(1-p))
}

func seenIn(header http.Header) (s seen) {
	_ = json.Unmarshal([]byte(header.Get("Test-Seen")), &s) // absent if Envoy itself answered
	return s
}

func (f *fleet) send(ctx context.Context, c call) (r result) {
	ctx, cancel := context.WithTimeout(ctx, testkit.Patience)
	defer cancel()
	switch {
	case strings.HasPrefix(c.url, "grpc"):
		r = f.sendGRPC(ctx, c)
	case strings.HasPrefix(c.url, "ws"):
		r = f.sendWebSocket(ctx, c)
	default:
		r = f.sendHTTP(ctx, c)
	}
	switch {
	case ctx.Err() != nil:
		r.outcome = "timeout"
	case r.outcome == "" && r.err != nil:
		r.outcome = "refused"
	case r.outcome == "":
		r.outcome = cmp.Or(seenIn(r.header).Backend, "200")
	}
	return r
}

func (f *fleet) dial(ctx context.Context, c call) (net.Conn, error) {
	u := must(url.Parse(c.url))
	port := 80
	if u.Port() != "" {
		port = must(strconv.Atoi(u.Port()))
	} else if c.secure() {
		port = 443
	}
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(c.from)}}
	conn, err := dialer.DialContext(ctx, "tcp", f.address(port))
	if err == nil && c.preamble != "" {
		_, err = io.WriteString(conn, c.preamble)
	}
	return conn, err
}

func (c call) secure() bool {
	scheme, _, _ := strings.Cut(c.url, ":")
	return scheme == "https" || scheme == "wss" || scheme == "grpcs"
}

func (c call) tlsConfig() *tls.Config {
	return &tls.Config{
		InsecureSkipVerify: true, // calls name the certificate that they expect
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return &cmp.Or(certs[c.cert], &certificate{}).Certificate, nil
		},
	}
}

func (f *fleet) transport(c call) *http.Transport {
	protocols := new(http.Protocols)
	protocols.SetHTTP1(!c.http2)
	protocols.SetHTTP2(c.http2)
	protocols.SetUnencryptedHTTP2(c.http2)
	return &http.Transport{
		DialContext:     func(ctx context.Context, _, _ string) (net.Conn, error) { return f.dial(ctx, c) },
		TLSClientConfig: c.tlsConfig(), Protocols: protocols, DisableCompression: true,
	}
}

func (f *fleet) sendHTTP(ctx context.Context, c call) (r result) {
	transport := f.transport(c)
	defer transport.CloseIdleConnections()
	request := must(http.NewRequestWithContext(ctx, c.method, c.url, bytes.NewReader(make([]byte, c.body))))
	request.Host = cmp.Or(c.host, request.Host)
	addHeaders(request.Header, c.header)
	if request.Header.Get("Transfer-Encoding") != "" {
		request.ContentLength = -1
	}
	if request.Header.Get("Test-Id") == "" {
		request.Header.Set("Test-Id", rand.Text())
	}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return result{err: err}
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	r = result{err: err, header: response.Header, body: string(body)}
	if response.StatusCode != http.StatusOK {
		r.outcome = strconv.Itoa(response.StatusCode)
	}
	if response.TLS != nil {
		r.serverCert = response.TLS.PeerCertificates[0].Subject.CommonName
	}
	return r
}

func (f *fleet) dialWebSocket(ctx context.Context, c call) (*websocket.Conn, result) {
	options := &websocket.DialOptions{HTTPClient: &http.Client{Transport: f.transport(c)}, HTTPHeader: http.Header{}}
	addHeaders(options.HTTPHeader, c.header)
	conn, response, err := websocket.Dial(ctx, c.url, options) //nolint:bodyclose // Dial owns the body.
	if err != nil && response != nil {
		return nil, result{outcome: strconv.Itoa(response.StatusCode), err: err, header: response.Header}
	} else if err != nil {
		return nil, result{err: err}
	}
	return conn, result{header: response.Header}
}

func (f *fleet) sendWebSocket(ctx context.Context, c call) result {
	conn, r := f.dialWebSocket(ctx, c)
	if r.err == nil {
		r.err = errors.Join(pingPong(ctx, conn), conn.CloseNow())
	}
	return r
}

func pingPong(ctx context.Context, conn *websocket.Conn) error {
	if err := conn.Write(ctx, websocket.MessageText, []byte("ping")); err != nil {
		return err
	}
	_, data, err := conn.Read(ctx)
	if err == nil && string(data) != "ping" {
		return fmt.Errorf("the WebSocket returned %q", data)
	}
	return err
}

// sendGRPC exchanges two messages on a bidirectional stream, each before the next is sent.
func (f *fleet) sendGRPC(ctx context.Context, c call) result {
	u := must(url.Parse(c.url))
	security := insecure.NewCredentials()
	if c.secure() {
		security = credentials.NewTLS(c.tlsConfig())
	}
	conn := must(grpc.NewClient("passthrough:///"+u.Host, grpc.WithTransportCredentials(security),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return f.dial(ctx, c) })))
	defer conn.Close()
	for _, line := range c.header {
		name, value, _ := strings.Cut(line, ": ")
		ctx = metadata.AppendToOutgoingContext(ctx, name, value)
	}
	stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, u.Path)
	if err != nil {
		return result{err: err}
	}
	// RecvMsg reports the errors of sending too.
	for i := 0; err == nil; i++ {
		if i < 2 {
			_ = stream.SendMsg(wrapperspb.String("ping"))
		} else {
			_ = stream.CloseSend()
		}
		err = stream.RecvMsg(new(wrapperspb.StringValue))
	}
	if !errors.Is(err, io.EOF) {
		return result{outcome: status.Code(err).String(), err: err}
	}
	r := result{header: http.Header{}}
	for name, values := range must(stream.Header()) {
		r.header[http.CanonicalHeaderKey(name)] = values
	}
	return r
}

// checkMirror sends a call many times, and checks the percentage that other backends received.
func (f *fleet) checkMirror(t *testing.T, c call, want map[string]int) {
	t.Helper()
	id := rand.Text()
	c.header = append(c.header, "Test-Id: "+id)
	for range samples {
		f.check(t, c)
	}
	for name, percent := range want {
		awaitShare(t, name, id, percent)
	}
}

// awaitShare waits until a backend has received a percentage of the samples that had an ID.
func awaitShare(t *testing.T, backend, id string, percent int) {
	t.Helper()
	testkit.Eventually(t, fmt.Sprintf("%s receives %d%%", backend, percent), func() error {
		if n := backends[backend].received(id); !plausible(n, percent) {
			return fmt.Errorf("it received %d of %d", n, samples)
		}
		return nil
	})
}

// eventually repeats calls until they succeed. It is for changes of a listener, which Envoy hands to
// its worker threads after acknowledging them.
func (f *fleet) eventually(t *testing.T, calls ...call) {
	t.Helper()
	for _, c := range calls {
		testkit.Eventually(t, c.url, func() error { return c.compare(f.send(t.Context(), c)) })
	}
}
