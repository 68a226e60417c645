package client

import (
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"slices"
	"strings"
)

// ServerURL returns the base URL for a server's address, without a trailing slash. An address without a
// scheme means HTTPS, except for localhost and loopback IP addresses. A client never falls back to HTTP.
func ServerURL(server string) (string, error) {
	server = strings.TrimSpace(server)
	full := server
	if !hasScheme(server) {
		full = "https://" + server
	}
	u, err := url.Parse(full)
	if err != nil {
		return "", fmt.Errorf("server %q is not a URL: %w", server, errors.Unwrap(err))
	}
	switch {
	case u.Scheme != "http" && u.Scheme != "https":
		return "", fmt.Errorf("server %q: the scheme must be http or https", server)
	case u.Hostname() == "":
		return "", fmt.Errorf("server %q has no host", server)
	case u.User != nil || u.RawQuery != "" || u.Fragment != "":
		return "", fmt.Errorf("server %q: only a scheme, a host, a port and a path are allowed", server)
	}
	if !hasScheme(server) && isLoopback(u.Hostname()) {
		full = "http://" + server
	}
	return strings.TrimRight(full, "/"), nil
}

func hasScheme(server string) bool { return strings.Contains(server, "://") }

// isLoopback excludes the names below localhost, for which a resolver may ask DNS.
func isLoopback(host string) bool {
	address, _ := netip.ParseAddr(host) // the zero address is not loopback
	return address.IsLoopback() || strings.EqualFold(host, "localhost")
}

// explainScheme adds the HTTP URL to an error that the assumption of HTTPS has caused.
func (s *session) explainScheme(server string, err error) error {
	if !isPlaintext(err) || !slices.Contains(s.schemeless, server) {
		return err
	}
	return fmt.Errorf("%w; an address without a scheme means HTTPS; to send requests and the token unencrypted, use http://%s",
		err, strings.TrimPrefix(server, "https://"))
}
