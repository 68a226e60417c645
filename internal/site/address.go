package site

import (
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/net/idna"
)

// SplitURL splits text that may be a URL. rest is whatever follows the authority, except a lone "/".
func SplitURL(text string) (scheme, authority, rest string) {
	authority = strings.TrimSpace(text)
	if before, after, ok := strings.Cut(authority, "://"); ok {
		scheme, authority = strings.ToLower(before), after
	}
	if i := strings.IndexAny(authority, "/?#"); i >= 0 {
		authority, rest = authority[:i], strings.TrimPrefix(authority[i:], "/")
	}
	return scheme, authority, rest
}

var (
	hostnameLabel = regexp.MustCompile(`^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$`)
	numericName   = regexp.MustCompile(`^[0-9.]+$`)
)

// isNumeric reports whether a name has only digits and dots, like an IPv4 address.
func isNumeric(name string) bool { return numericName.MatchString(name) }

// normalizeHostname returns a DNS name in lower case and ASCII, without a trailing dot.
func normalizeHostname(name string) (string, error) {
	ascii := strings.ToLower(name)
	if !isASCII(name) {
		var err error
		if ascii, err = idna.Lookup.ToASCII(name); err != nil {
			return "", fmt.Errorf("%q is not a valid internationalized hostname: %w", name, err)
		}
	}
	ascii = strings.TrimSuffix(ascii, ".")
	for label := range strings.SplitSeq(ascii, ".") {
		if !hostnameLabel.MatchString(label) {
			return "", fmt.Errorf("%q is not a valid hostname: each part between dots must have 1 to 63 letters, digits or "+
				"hyphens, and must not start or end with a hyphen", name)
		}
	}
	if isNumeric(ascii) {
		return "", fmt.Errorf("%q is neither a hostname nor a valid IP address", name)
	}
	return ascii, nil
}

func isASCII(s string) bool { return !strings.ContainsFunc(s, func(r rune) bool { return r > '~' }) }

// ParseHost returns the normalized hostname of a site, which may start with "*.", or its :PORT.
func ParseHost(text string) (string, error) {
	if strings.HasPrefix(text, ":") {
		return parsePortHost(text)
	}
	if _, err := netip.ParseAddr(text); err == nil {
		return "", fmt.Errorf("%s is an IP address, not a hostname; a site that is named after a port, such as :80, serves every address", text)
	}
	domain, wildcard := strings.CutPrefix(text, "*.")
	if strings.Contains(domain, "*") {
		return "", fmt.Errorf("%q: a wildcard must be the whole first label, as in *.example.com", text)
	}
	host, err := normalizeHostname(domain)
	if wildcard {
		host = "*." + host
	}
	if err == nil && len(host) > maxObjectName {
		return "", fmt.Errorf("the hostname has %d characters, but DNS allows at most %d", len(host), maxObjectName)
	}
	return host, err
}

// NormalizeHost is like [ParseHost], for a lookup. Raw sites and requests may have names that no site of
// this package can have, which it leaves unchanged.
func NormalizeHost(text string) string {
	if host, err := ParseHost(text); err == nil {
		return host
	}
	return text
}

// isSocket reports whether a target is a Unix socket, in the notation of Caddy or nginx.
func isSocket(target string) bool {
	return strings.HasPrefix(target, "/") || strings.HasPrefix(target, "unix:/") || strings.HasPrefix(target, "unix//")
}

// isDirectory reports whether a target is written like the path of a directory. The name of a socket
// may be anything, so it is recognised only by its usual extensions and places.
func isDirectory(target string) bool {
	isPath := target == "." || target == ".." || slices.ContainsFunc([]string{"/", "./", "../", "~/", "file://"},
		func(prefix string) bool { return strings.HasPrefix(target, prefix) })
	isUsualSocket := strings.Contains(target, ".sock") || strings.HasPrefix(strings.TrimPrefix(target, "/var"), "/run/")
	return isPath && !isUsualSocket
}

// servesNoFiles is the error for a target that is a directory.
const servesNoFiles = "the target %q looks like a directory, but proxies do not serve files; " +
	"run a web server for it, and specify that server's address, such as 127.0.0.1:8080"

// IsServiceName reports whether a sole target names a service rather than an address.
func IsServiceName(target string) bool {
	return target != "" && !strings.ContainsAny(target, ":,") && !isNumeric(target) && !isSocket(target)
}

// looksLikeHost reports whether a service name may be an address whose port was forgotten.
func looksLikeHost(service string) bool {
	return strings.Contains(service, ".") || service == "localhost"
}

// httpsPrefix starts the targets that use TLS.
const httpsPrefix = "https://"

// ParseTarget returns a target, which may also be a URL, as a normalized HOST:PORT or
// https://HOST:PORT.
func ParseTarget(target string) (string, error) {
	scheme, authority, rest := SplitURL(target)
	if strings.LastIndex(authority, ":") <= strings.LastIndex(authority, "]") {
		authority += map[string]string{"http": ":80", "https": ":443"}[scheme]
	}
	prefix := map[string]string{"https": httpsPrefix}[scheme]
	host, portText, err := net.SplitHostPort(authority)
	port, badPort := strconv.ParseUint(portText, 10, 16)
	_, notNumber := strconv.Atoi(strings.TrimPrefix(authority, ":"))
	switch {
	case isDirectory(target):
		return "", fmt.Errorf(servesNoFiles, target)
	case isSocket(target):
		return "", fmt.Errorf("the target %q is a Unix socket, but expose needs a TCP address such as 127.0.0.1:8080", target)
	case scheme == "h2c" || scheme == "grpc":
		return "", fmt.Errorf("the target %q must use HTTP/1.1; for HTTP/2 or gRPC backends, apply a Service "+
			"whose port has appProtocol kubernetes.io/h2c, and pass its name as the target", target)
	case scheme != "" && scheme != "http" && scheme != "https":
		return "", fmt.Errorf("the target %q must use HTTP, which includes WebSocket; specify only HOST:PORT, or https://HOST:PORT", target)
	case rest != "":
		return "", fmt.Errorf("the target %q has a path; specify only HOST:PORT", target)
	case notNumber == nil:
		return "", fmt.Errorf("the target %q has no host; for an application on the proxy's own machine, use 127.0.0.1:%s",
			target, strings.TrimPrefix(authority, ":"))
	case err != nil && strings.Count(authority, ":") > 1:
		return "", fmt.Errorf("the target %q is not a valid address; write IPv6 addresses as [2001:db8::5]:8080", target)
	case err != nil:
		return "", fmt.Errorf("the target %q has no port; specify addresses as HOST:PORT, or the name of a single service", target)
	case badPort != nil || port == 0:
		return "", fmt.Errorf("the port of the target %q must be a number between 1 and 65535", target)
	}
	if ip, notIP := netip.ParseAddr(host); notIP == nil {
		if ip.IsUnspecified() || ip.Zone() != "" {
			return "", fmt.Errorf("proxies cannot connect to the target %q; specify the address of the application's machine", target)
		}
		return prefix + netip.AddrPortFrom(ip.Unmap(), uint16(port)).String(), nil
	}
	// The names of containers often have underscores, and resolvers accept them.
	if !strings.Contains(host, "_") {
		host, err = normalizeHostname(host)
	} else if _, err = normalizeHostname(strings.ReplaceAll(host, "_", "x")); err == nil {
		host = strings.ToLower(host)
	}
	return prefix + net.JoinHostPort(host, strconv.FormatUint(port, 10)), err
}
