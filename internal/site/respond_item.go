package site

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/org/envoy-control-plane/api/wire"
)

// maxResponseBytes is the translator's limit for the body of a response.
const maxResponseBytes = 256 << 10

// response is an item of the field respond.
type response struct {
	// path is "/" for the root. Otherwise, only that of a redirect can end with a slash.
	path string
	// status is 0 if an edit has made the stored response unreadable.
	status int
	// text is the body, or the location of a redirect.
	text string
}

func (r response) key() string { return r.path }

func (r response) label() string { return r.path }

func (r response) String() string {
	if r.text == "" {
		return fmt.Sprintf("%s=%d", r.path, r.status)
	}
	return fmt.Sprintf("%s=%d %s", r.path, r.status, r.text)
}

func (r response) prefix() string { return strings.TrimSuffix(r.path, "/") }

func (r response) isUnreadable() bool { return r.status == 0 }

// redirects reports whether the response is a redirect, whose path matches exactly.
func (r response) redirects() bool {
	statuses := []int{http.StatusMovedPermanently, http.StatusFound, http.StatusTemporaryRedirect, http.StatusPermanentRedirect}
	return slices.Contains(statuses, r.status)
}

// replacesTargets reports whether the response is that of the site's main rule.
func (r response) replacesTargets() bool { return r.path == "/" && !r.redirects() }

func parseResponse(text string, removal bool) (r response, _ error) {
	from, rest, _ := strings.Cut(text, "=")
	from = strings.TrimSpace(from)
	prefix, err := parsePrefix(from)
	if err != nil {
		return r, err
	}
	r.path = prefix
	if strings.HasSuffix(from, "/") {
		r.path += "/"
	}
	if removal {
		return r, nil
	}
	status, body, _ := strings.Cut(strings.TrimLeft(rest, " "), " ")
	r.text = body
	if r.status, err = strconv.Atoi(status); err != nil || r.status < http.StatusOK || r.status > 599 {
		return r, fmt.Errorf("needs a status from 200 to 599 for %s, as in /metrics=404 or '/health=200 ok', not %.40q", r.path, status)
	}
	if r.redirects() {
		to, err := parseLocation(strings.TrimSpace(body))
		if err != nil {
			return r, fmt.Errorf("%s: %w", r.path, err)
		}
		r.text = to.String()
		if to.host == "" && to.requestPath() == r.path {
			return r, fmt.Errorf("cannot redirect %s to itself; the path matches exactly, with any query", r.path)
		}
		return r, nil
	}
	r.path = cmp.Or(prefix, "/")
	return r, r.checkBody()
}

func (r response) checkBody() error {
	withoutBody := []int{http.StatusNoContent, http.StatusResetContent, http.StatusNotModified}
	isLocation := strings.HasPrefix(r.text, "/") || strings.HasPrefix(r.text, "http")
	switch {
	case r.text != "" && slices.Contains(withoutBody, r.status):
		return fmt.Errorf("cannot have a text for %s, because a response with the status %d has no body", r.path, r.status)
	case r.status/100 == 3 && isLocation:
		return fmt.Errorf("needs the status 301, 302, 307 or 308 to redirect %s, not %d", r.path, r.status)
	case !utf8.ValidString(r.text):
		return fmt.Errorf("needs a text for %s in UTF-8", r.path)
	case len(r.text) > maxResponseBytes:
		return fmt.Errorf("needs a text for %s of at most %d bytes, not %d", r.path, maxResponseBytes, len(r.text))
	}
	return nil
}

// locationVariable finds the variables of nginx and the placeholders of Caddy that redirects usually have.
var locationVariable = regexp.MustCompile(`\$(request_uri|uri|host|scheme|args|is_args|server_name)\b|\{(uri|path|query|host|scheme)\}`)

// parseLocation parses the target of a redirect. The result's path includes any query and fragment, and
// it has no scheme and host if the text has none.
func parseLocation(text string) (to destination, err error) {
	if strings.ContainsFunc(text, unicode.IsControl) || !utf8.ValidString(text) {
		return to, errors.New("a redirect needs a location in UTF-8, without line breaks or other control characters")
	}
	if variable := locationVariable.FindString(text); variable != "" {
		return to, fmt.Errorf("a location has no variables, so %s would be sent as text; to keep each request's path, "+
			"use the option redirect", variable)
	}
	if !strings.HasPrefix(text, "/") {
		scheme, rest, isURL := strings.Cut(text, "://")
		if !isURL {
			return to, fmt.Errorf("a redirect needs a path or a URL, such as /docs/ or https://example.com/, not %.60q", text)
		}
		end := strings.IndexAny(rest+"/", "/?#")
		if strings.ContainsAny(rest[:end], "@${") {
			return to, errors.New("the location's hostname must have no user name or variable")
		}
		if to, err = parseDestination(scheme + "://" + rest[:end]); err != nil {
			return to, fmt.Errorf("the location %w", err)
		}
		text = "/" + strings.TrimPrefix(rest[end:], "/")
	} else if strings.HasPrefix(text, "//") {
		return to, fmt.Errorf("a redirect to another host needs a scheme, as in https:%.60s", text)
	}
	var escaped strings.Builder
	for _, b := range []byte(text) {
		if b <= ' ' || b > '~' || b == '\\' {
			fmt.Fprintf(&escaped, "%%%02X", b)
		} else {
			escaped.WriteByte(b)
		}
	}
	if to.path = escaped.String(); len(to.path) > maxPrefixBytes {
		return to, fmt.Errorf("the location can have at most %d bytes after its hostname", maxPrefixBytes)
	}
	return to, nil
}

// requestPath returns the path of the request that follows a redirect, spelled like [response.path].
func (d destination) requestPath() string {
	raw := d.path[:strings.IndexAny(d.path+"?", "?#")]
	plain, err := url.PathUnescape(raw)
	if err != nil || strings.Contains(strings.ToUpper(raw), "%2F") {
		return raw
	}
	prefix, err := parsePrefix((&url.URL{Path: path.Clean("/" + plain)}).EscapedPath())
	if err != nil {
		return raw
	}
	if prefix == "" || strings.HasSuffix(plain, "/") {
		return prefix + "/"
	}
	return prefix
}

func normalizeResponses(patch *wire.SitePatch, fail failFunc) {
	repeated := func(r response) error { return fmt.Errorf("has two responses for %s", r.path) }
	var err error
	if patch.Respond, err = normalizeKeyed(patch.Respond, parseResponse, repeated); err != nil {
		fail("respond", "%v", err)
	}
	hasOtherAction := len(patch.Targets) > 0 || patch.Service != "" || patch.Redirect != ""
	for _, item := range patch.Respond {
		sign, text := cutSign(item)
		r, _ := parseResponse(text, sign == RemoveItem) // it is normalized
		if sign != RemoveItem && r.replacesTargets() && hasOtherAction {
			fail("respond", "cannot combine /=%d, which applies to the whole site, with targets, a service or a redirect", r.status)
		}
	}
}
