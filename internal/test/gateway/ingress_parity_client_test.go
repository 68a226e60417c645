//go:build full

package gateway

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// parityRequest is a request on a new connection.
type parityRequest struct {
	// name is the line that describes the request, with a method and a whole URL.
	name                         string
	method, scheme, host, target string
	header                       headers
	options                      map[string]string
}

// parseRequests parses lines of the form "[METHOD] [SCHEME://][HOST]TARGET | PART | PART". The target
// is sent verbatim. A request without a scheme is sent over both HTTP and HTTPS. A part is a header,
// in which "(N bytes)" stands for a text of that size, or one of these options:
//
//	body=TEXT     the body, or "(N bytes)"
//	chunked       sends the body without its length
//	http2         uses HTTP/2
//	from=ADDRESS  the client's address
//	proxy=ADDRESS sends a PROXY header with that source
//	sni=NAME      the server name, if it is not the host; "none" sends none
//	cert=NAME     one of the [clientCertificates]
//	tls12         offers at most TLS 1.2
//	repeat=N      repeats the request, and records all values of each field
//	session       repeats it with the cookie of the first response
func parseRequests(text string) (requests []parityRequest) {
	for line := range strings.Lines(strings.TrimSpace(text)) {
		parts := strings.Split(strings.TrimSpace(line), separator)
		r := parityRequest{method: http.MethodGet, options: map[string]string{}}
		address := parts[0]
		if method, rest, ok := strings.Cut(address, " "); ok {
			r.method, address = method, rest
		}
		schemes := []string{"http", "https"}
		if scheme, rest, _ := strings.Cut(address, "://"); slices.Contains(schemes, scheme) {
			schemes, address = []string{scheme}, rest
		}
		host, target, _ := strings.Cut(address, "/")
		r.host, r.target = cmp.Or(host, "HOST"), "/"+target
		for _, part := range parts[1:] {
			if strings.Contains(part, ":") && part[0] < 'a' {
				r.header = append(r.header, part)
			} else {
				name, value, _ := strings.Cut(part, "=")
				r.options[name] = cmp.Or(value, "true")
			}
		}
		for _, r.scheme = range schemes {
			parts[0] = fmt.Sprintf("%s %s://%s%s", r.method, r.scheme, r.host, r.target)
			r.name = strings.Join(parts, separator)
			requests = append(requests, r)
		}
	}
	return requests
}

var sizePlaceholder = regexp.MustCompile(`^\((\d+) bytes\)$`)

func expandSize(text string) string {
	if match := sizePlaceholder.FindStringSubmatch(text); match != nil {
		return strings.Repeat("x", must(strconv.Atoi(match[1])))
	}
	return text
}

// transcribe sends a request to a proxy, as often as it says.
func (p *parityServers) transcribe(t *testing.T, f *fleet, s parityScenario, r parityRequest) transcript {
	t.Helper()
	p.mu.Lock()
	p.reached = map[string]bool{}
	p.mu.Unlock()
	values := map[string][]string{}
	repeat := must(strconv.Atoi(cmp.Or(r.options["repeat"], "1")))
	for i := range repeat {
		e := p.transcribeOnce(t, f, s, r)
		if cookie, _, _ := strings.Cut(e["response Set-Cookie"], ";"); i == 0 && r.options["session"] != "" {
			r.header = append(slices.Clone(r.header), "Cookie: "+cookie)
		}
		for field, value := range e {
			values[field] = append(values[field], p.normalize(s, field, value))
		}
	}
	merged := transcript{}
	for field, all := range values {
		slices.Sort(all)
		merged[field] = strings.Join(slices.Compact(all), " or ")
	}
	if repeat > 1 {
		p.mu.Lock()
		defer p.mu.Unlock()
		merged["backend endpoints"] = strconv.Itoa(len(p.reached))
	}
	return merged
}

func (p *parityServers) transcribeOnce(t *testing.T, f *fleet, s parityScenario, r parityRequest) transcript {
	t.Helper()
	p.mu.Lock()
	p.seen = transcript{}
	p.mu.Unlock()
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	e := transcript{}
	if err := p.send(ctx, f, s, r, e); ctx.Err() != nil {
		t.Fatalf("%s: %s: %v", s.name, r.name, ctx.Err())
	} else if err != nil {
		e = transcript{statusField: "refused"}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for field, value := range p.seen {
		e[field] = value
	}
	return e
}

// send adds the response to e.
func (p *parityServers) send(ctx context.Context, f *fleet, s parityScenario, r parityRequest, e transcript) error {
	conn, err := p.connect(ctx, f, s, r)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	if secure, ok := conn.(*tls.Conn); ok {
		e["response certificate"] = secure.ConnectionState().PeerCertificates[0].Subject.CommonName
	}
	header := http.Header{}
	for _, line := range r.header {
		name, value, _ := strings.Cut(p.expand(s, line), ":")
		header[name] = append(header[name], expandSize(strings.TrimSpace(value)))
	}
	roundTrip := sendHTTP1
	if r.options["http2"] != "" {
		roundTrip = sendHTTP2
	}
	r.host = p.expand(s, r.host)
	response, err := roundTrip(ctx, conn, r, header)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if len(body) > 0 {
		e["response body"] = string(body)
	}
	e[statusField] = strconv.Itoa(response.StatusCode)
	e.addHeaders("response", response.Header)
	e.addHeaders("response trailer", response.Trailer)
	return err
}

func (p *parityServers) connect(ctx context.Context, f *fleet, s parityScenario, r parityRequest) (net.Conn, error) {
	c := call{url: r.scheme + "://proxy/", from: cmp.Or(r.options["from"], "127.0.0.1")}
	if source := r.options["proxy"]; source != "" {
		c.preamble = fmt.Sprintf("PROXY TCP4 %s 192.0.2.1 40000 %d\r\n", source, map[string]int{"http": 80, "https": 443}[r.scheme])
	}
	conn, err := f.dial(ctx, c)
	if err != nil || !c.secure() {
		return conn, err
	}
	host, _, _ := strings.Cut(r.host, ":")
	config := &tls.Config{
		ServerName:         strings.TrimPrefix(p.expand(s, cmp.Or(r.options["sni"], host)), "none"),
		InsecureSkipVerify: true, // the exchange names the certificate
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return &cmp.Or(p.clients[r.options["cert"]], &certificate{}).Certificate, nil
		},
	}
	if r.options["http2"] != "" {
		config.NextProtos = []string{"h2"}
	}
	if r.options["tls12"] != "" {
		config.MaxVersion = tls.VersionTLS12
	}
	secure := tls.Client(conn, config)
	if err := secure.HandshakeContext(ctx); err != nil {
		_ = conn.Close()
		return nil, err
	}
	return secure, nil
}

// sendHTTP1 writes the request itself, because net/http would add headers and escape the target.
func sendHTTP1(_ context.Context, conn net.Conn, r parityRequest, header http.Header) (*http.Response, error) {
	body := expandSize(r.options["body"])
	if r.options["chunked"] != "" {
		header.Set("Transfer-Encoding", "chunked")
		body = fmt.Sprintf("%x\r\n%s\r\n0\r\n\r\n", len(body), body)
	} else if body != "" {
		header.Set("Content-Length", strconv.Itoa(len(body)))
	}
	var text strings.Builder
	fmt.Fprintf(&text, "%s %s HTTP/1.1\r\nHost: %s\r\n", r.method, r.target, r.host)
	_ = header.Write(&text)
	// The proxy may respond before it has read everything.
	go func() { _, _ = io.WriteString(conn, text.String()+"\r\n"+body) }()
	reader := bufio.NewReader(conn)
	response, err := http.ReadResponse(reader, &http.Request{Method: r.method})
	if err == nil && response.StatusCode == http.StatusSwitchingProtocols {
		response.Body = io.NopCloser(io.LimitReader(reader, int64(len("from a"))))
	}
	return response, err
}

func sendHTTP2(ctx context.Context, conn net.Conn, r parityRequest, header http.Header) (*http.Response, error) {
	transport := &http.Transport{
		DialTLSContext:    func(context.Context, string, string) (net.Conn, error) { return conn, nil },
		ForceAttemptHTTP2: true, DisableCompression: true,
	}
	body := strings.NewReader(expandSize(r.options["body"]))
	request := must(http.NewRequestWithContext(ctx, r.method, "https://"+r.host+r.target, body))
	request.Header = header
	return transport.RoundTrip(request)
}

// addHeaders adds the headers that a party received. Those that only control the test's servers, or
// say whether a connection stays open, are left out.
func (e transcript) addHeaders(party string, header http.Header) {
	for name, values := range header {
		value := strings.Join(values, " & ")
		controlsServer := strings.HasPrefix(name, "Test-") || strings.HasPrefix(name, "Auth-")
		persistence := name == "Connection" && (value == "close" || value == "keep-alive")
		if !controlsServer && !persistence {
			e[party+" "+name] = cmp.Or(value, "(empty)")
		}
	}
}

// The parts of an exchange that change from run to run.
var (
	datePattern      = regexp.MustCompile(`\w{3}, \d\d[ -]\w{3}[ -]\d+ [\d:]{8} GMT`)
	requestIDPattern = regexp.MustCompile(`^[0-9a-f-]{32,36}$`)
	portPattern      = regexp.MustCompile(`(test|local|127\.0\.0\.1):\d{5}\b`)
	sessionPattern   = regexp.MustCompile(`\b(INGRESSCOOKIE|route)=[^;]+`)
)

// normalize replaces the parts of a value that change from run to run, and shortens long values.
func (p *parityServers) normalize(s parityScenario, field, value string) string {
	if unescaped, err := url.QueryUnescape(value); err == nil && strings.HasPrefix(unescaped, "-----BEGIN") {
		for name, c := range p.clients {
			if strings.HasPrefix(c.pem, unescaped) {
				return "(escaped PEM of " + name + ")"
			}
		}
	}
	switch {
	case strings.Contains(value, "<center>nginx"):
		return "(nginx's page)"
	case len(value) > 500:
		return fmt.Sprintf("(%d bytes)", len(value))
	case strings.HasSuffix(field, "Request-Id"):
		return requestIDPattern.ReplaceAllString(value, "(random)")
	}
	// A listener on the default port would not add its port.
	value = strings.NewReplacer(fmt.Sprint(":", portOffset+80), "", fmt.Sprint(":", portOffset+443), "").Replace(value)
	if field == "response Location" { // both spellings of a parameter have the same value
		value = strings.NewReplacer("=http://", "=http%3A%2F%2F", "=https://", "=https%3A%2F%2F").Replace(value)
	}
	value = datePattern.ReplaceAllString(value, "(date)")
	value = portPattern.ReplaceAllString(value, "$1:(port)")
	value = sessionPattern.ReplaceAllString(value, "$1=(random)")
	return strings.NewReplacer(s.name+".test", "HOST", "\n", `\n`, "\r", `\r`).Replace(value)
}
