package explain

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/net/http/httpguts"

	"github.com/org/envoy-control-plane/api/wire"
)

// Limits on requests. They are below Envoy's default limits.
const (
	// maxURLBytes is the length of a URL to explain. A longer URL gets invalid_argument.
	maxURLBytes = 8 << 10
	// maxHeaders is the number of headers in a request to explain. A request with more gets
	// invalid_argument.
	maxHeaders = 64
	// maxHeaderBytes is the total size of the headers in a request to explain. A request with more
	// gets invalid_argument.
	maxHeaderBytes = 16 << 10
)

// Request is a valid request. It is immutable.
type Request struct {
	scheme string
	// host is the URL's host in lowercase, without a port. ip is valid if it is an IP address.
	host string
	ip   netip.Addr
	port uint32
	// headers have lowercase names, and include :authority, :method and :path. They are nil unless
	// the scheme is http or https.
	headers map[string]string
}

func (r *Request) isHTTP() bool { return r.scheme == "http" || r.scheme == "https" }

func (r *Request) isTLS() bool { return r.scheme == "https" || r.scheme == "tls" }

// serverName returns the name in the TLS handshake. Clients send none for an IP address.
func (r *Request) serverName() string {
	if !r.isTLS() || r.ip.IsValid() {
		return ""
	}
	return strings.TrimSuffix(r.host, ".")
}

// ParseRequest validates a request. It returns either the request or the errors in it.
func ParseRequest(in wire.ExplainRequest) (*Request, []wire.FieldError) {
	var errs []wire.FieldError
	check := func(path string, err error) {
		if err != nil {
			errs = append(errs, wire.FieldError{Path: path, Code: wire.CodeInvalid, Detail: err.Error()})
		}
	}
	r := &Request{}
	check("url", r.setURL(in.URL))
	switch {
	case errs != nil:
	case r.isHTTP():
		check("method", r.setMethod(cmp.Or(in.Method, http.MethodGet)))
		check("headers", r.setHeaders(in.Headers))
	case len(in.Headers) > 0:
		check("headers", errors.New("only http and https requests have headers"))
	case in.Method != "" && in.Method != http.MethodGet:
		check("method", errors.New("only http and https requests have a method"))
	}
	if errs != nil {
		return nil, errs
	}
	return r, nil
}

// setURL parses a URL. The path bypasses net/url, which would reject or change its escapes.
func (r *Request) setURL(text string) error {
	if len(text) > maxURLBytes {
		return fmt.Errorf("must be at most %d bytes long, not %d", maxURLBytes, len(text))
	}
	text, _, _ = strings.Cut(strings.TrimSpace(text), "#") // clients do not send the fragment
	scheme, rest, ok := strings.Cut(text, "://")
	r.scheme = strings.ToLower(scheme)
	if !ok || !slices.Contains([]string{"http", "https", "tls", "tcp", "udp"}, r.scheme) {
		return errors.New("must start with http://, https://, tls://, tcp:// or udp://")
	}
	end := strings.IndexAny(rest+"/", "/?")
	u, err := url.Parse("//" + rest[:end])
	if strings.Contains(rest[:end], "@") {
		return errors.New("must not contain a user name or password; use the Authorization header instead")
	}
	if err != nil || u.Hostname() == "" || !httpguts.ValidHostHeader(u.Host) {
		return fmt.Errorf("%.100q is not a host or host:port; write international names in Punycode", rest[:end])
	}
	r.host = strings.ToLower(u.Hostname())
	r.ip, _ = netip.ParseAddr(r.host) // invalid for a name
	defaultPort := map[string]string{"http": "80", "https": "443", "tls": "443"}[r.scheme]
	port, err := strconv.ParseUint(cmp.Or(u.Port(), defaultPort), 10, 16)
	if err != nil || port == 0 {
		return fmt.Errorf("must have a port between 1 and 65535, as in %s://example.com:5432", r.scheme)
	}
	r.port = uint32(port)
	path := "/" + strings.TrimPrefix(rest[end:], "/")
	if r.isHTTP() {
		// Clients omit the default port from the Host header.
		authority := strings.TrimSuffix(strings.TrimSuffix(u.Host, ":"+defaultPort), ":")
		r.headers = map[string]string{":authority": authority, ":path": escape(path, "")}
	} else if path != "/" {
		return errors.New("only http and https URLs have a path")
	}
	return nil
}

func (r *Request) setMethod(method string) error {
	if len(method) > 64 || !httpguts.ValidHeaderFieldName(method) { // both are tokens
		return fmt.Errorf("%.100q is not an HTTP method", method)
	}
	r.headers[":method"] = method
	return nil
}

func (r *Request) setHeaders(headers map[string]string) error {
	if len(headers) > maxHeaders {
		return fmt.Errorf("at most %d headers are allowed, not %d", maxHeaders, len(headers))
	}
	size, seen := 0, map[string]bool{}
	for _, given := range slices.Sorted(maps.Keys(headers)) {
		name, value := strings.ToLower(given), strings.Trim(headers[given], " \t")
		size += len(name) + len(value)
		switch {
		case size > maxHeaderBytes:
			return fmt.Errorf("must be at most %d bytes in total", maxHeaderBytes)
		case !httpguts.ValidHeaderFieldName(given):
			return fmt.Errorf("%.100q is not a header name", given)
		case !httpguts.ValidHeaderFieldValue(value), name == "host" && (value == "" || !httpguts.ValidHostHeader(value)):
			return fmt.Errorf("header %.100s has an invalid value", given)
		case seen[name]:
			return fmt.Errorf("header %.100s is given twice; join its values with a comma", name)
		}
		seen[name] = true
		r.headers[headerKey(name)] = value
	}
	return nil
}

// headerKey returns the name under which Envoy stores a header.
func headerKey(name string) string {
	if name = lower(name); name == "host" {
		return ":authority"
	}
	return name
}

// escape percent-encodes spaces, control characters, non-ASCII bytes and the characters in also.
func escape(s, also string) string {
	var b strings.Builder
	for _, c := range []byte(s) {
		if c <= ' ' || c > '~' || strings.IndexByte(also, c) >= 0 {
			fmt.Fprintf(&b, "%%%02X", c)
		} else {
			b.WriteByte(c)
		}
	}
	return b.String()
}

// lower folds case as Envoy does, which leaves non-ASCII characters unchanged.
func lower(s string) string {
	return strings.Map(func(r rune) rune {
		if 'A' <= r && r <= 'Z' {
			return r + 'a' - 'A'
		}
		return r
	}, s)
}
