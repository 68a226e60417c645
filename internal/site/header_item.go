package site

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// The Gateway API's limits for a header filter.
const (
	maxHeaderNameBytes  = 256
	maxHeaderValueBytes = 4096
	maxHeaderEntries    = 16
)

// headerToken matches the name of a header. A sign at its start would be read as that of the item.
var headerToken = regexp.MustCompile("^[A-Za-z0-9_][A-Za-z0-9!#$%&'*+.^_`|~-]*$")

// foreignVariable matches a value that is a variable of nginx or a placeholder of Caddy.
var foreignVariable = regexp.MustCompile(`^(\$[a-z_]+|\{[a-z][\w.-]*\})$`)

// header is an item of the field header or request_header.
type header struct {
	// prefix is "" for the whole site. An empty value removes the header.
	prefix, name, value string
}

// key sorts a prefix before the longer ones, which override it.
func (h header) key() string { return h.prefix + " " + strings.ToLower(h.name) }

func (h header) label() string { return strings.TrimPrefix(h.prefix+" "+h.name, " ") }

func (h header) String() string { return strings.TrimSuffix(h.label()+": "+h.value, " ") }

func (h header) is(name string) bool { return strings.EqualFold(h.name, name) }

// parseHeader checks what the headers of requests and responses have in common.
func parseHeader(text string, removal bool) (h header, err error) {
	rest := strings.TrimLeft(text, " ")
	if strings.HasPrefix(rest, "/") {
		h.prefix, rest, _ = strings.Cut(rest, " ")
		if h.prefix, err = parsePrefix(h.prefix); err != nil {
			return h, err
		}
	}
	name, value, hasColon := strings.Cut(rest, ":")
	h.name = strings.TrimSpace(name)
	switch {
	case h.name == "" && strings.Contains(value, ":"):
		return h, fmt.Errorf("cannot change a pseudo-header, which is part of the URL, method or status: %.60q", text)
	case !hasColon && !removal:
		return h, fmt.Errorf("needs the form '[PREFIX ]NAME: VALUE', or 'NAME:' to remove a header, not %.60q", text)
	case !headerToken.MatchString(h.name) || len(h.name) > maxHeaderNameBytes:
		return h, fmt.Errorf("needs the name of a header, such as X-Frame-Options, not %.60q", h.name)
	case removal:
		return h, nil
	}
	h.value = strings.Trim(value, " \t")
	return h, h.check()
}

func (h header) check() error {
	isControl := func(r rune) bool { return unicode.IsControl(r) && r != '\t' }
	hopByHop := []string{"Connection", "Keep-Alive", "Proxy-Connection", "TE", "Upgrade"}
	switch {
	case h.is("Content-Length") || h.is("Transfer-Encoding") || h.is("Trailer"):
		return fmt.Errorf("cannot change %s, because a wrong value would corrupt the framing of messages", h.name)
	case slices.ContainsFunc(hopByHop, h.is):
		return fmt.Errorf("cannot change %s, because the proxy manages it for each connection; WebSockets need no header", h.name)
	case strings.ContainsFunc(h.value, isControl) || !utf8.ValidString(h.value):
		return fmt.Errorf("needs a value for %s in UTF-8, without line breaks or other control characters", h.name)
	case len(h.value) > maxHeaderValueBytes:
		return fmt.Errorf("needs a value for %s of at most %d bytes, not %d", h.name, maxHeaderValueBytes, len(h.value))
	}
	return nil
}

func parseResponseHeader(text string, removal bool) (header, error) {
	h, err := parseHeader(text, removal)
	if err == nil && h.is("Host") {
		err = errors.New("cannot change Host, because only requests have that header")
	}
	return h, err
}

func parseRequestHeader(text string, removal bool) (header, error) {
	h, err := parseHeader(text, removal)
	if err != nil || removal || !h.is("Host") {
		return h, err
	}
	if address, err := netip.ParseAddr(h.value); err == nil && address.Is4() {
		return h, nil
	}
	if h.value == "" {
		return h, errors.New("cannot remove Host, because every request needs it")
	}
	if foreignVariable.MatchString(h.value) {
		return h, fmt.Errorf("has no variables such as %s; the targets get the client's Host unless you set another", h.value)
	}
	if _, _, err := net.SplitHostPort(h.value); err == nil {
		return h, fmt.Errorf("needs a Host without a scheme or port, which the Gateway API cannot store, not %.60q", h.value)
	}
	host, err := normalizeHostname(h.value)
	if err != nil || len(host) > maxObjectName {
		return h, fmt.Errorf("needs a Host of letters, digits, hyphens and dots, such as example.com, not %.60q", h.value)
	}
	h.value = host
	return h, nil
}

func repeatedHeader(h header) error {
	if h.is("Set-Cookie") {
		return fmt.Errorf("can have %s only once, because a rule of the Gateway API adds one value for each name", h.label())
	}
	return fmt.Errorf("has %s twice; give it once, with commas between the values", h.label())
}
