package explain

import (
	"errors"
	"net/http"
	"regexp"
	"strconv"
	"strings"

	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"

	"github.com/org/envoy-control-plane/api/wire"
)

var (
	escapedSlash    = regexp.MustCompile(`%2[Ff]|%5[Cc]`)
	escapedByte     = regexp.MustCompile(`%[0-9A-Fa-f]{2}`)
	unreserved      = regexp.MustCompile(`^[A-Za-z0-9._~-]$`)
	nestedEscape    = regexp.MustCompile(`%[0-9A-Fa-f]?%(3[0-9]|[46][1-6])`) // decodes to another escape
	dotsWithParams  = regexp.MustCompile(`/\.\.?;`)
	repeatedSlashes = regexp.MustCompile(`//+`)
)

// splitQuery splits a request target before its question mark.
func splitQuery(target string) (path, query string) {
	if i := strings.IndexByte(target, '?'); i >= 0 {
		return target[:i], target[i:]
	}
	return target, ""
}

// normalizePath handles escaped slashes, dot segments and repeated slashes, in Envoy's order.
func (x *exchange) normalizePath() error {
	original, query := splitQuery(x.headers[":path"])
	path, redirect := original, false
	if escapedSlash.MatchString(path) {
		switch action := x.manager.GetPathWithEscapedSlashesAction(); action {
		case hcmv3.HttpConnectionManager_REJECT_REQUEST:
			x.respond(http.StatusBadRequest, "the listener rejects paths with escaped slashes (%%2F or %%5C)")
			return nil
		case hcmv3.HttpConnectionManager_UNESCAPE_AND_REDIRECT, hcmv3.HttpConnectionManager_UNESCAPE_AND_FORWARD:
			path = escapedSlash.ReplaceAllStringFunc(path, unescapeByte)
			redirect = action == hcmv3.HttpConnectionManager_UNESCAPE_AND_REDIRECT
		}
	}
	if x.manager.GetNormalizePath().GetValue() {
		if strings.Contains(path, "%00") {
			x.respond(http.StatusBadRequest, "the path cannot be normalized, because it contains %%00")
			return nil
		}
		var err error
		if path, err = canonicalPath(path); err != nil {
			return err
		}
	}
	if x.manager.GetMergeSlashes() && path != "/" {
		if path = repeatedSlashes.ReplaceAllLiteralString(path, "/"); path == "/" {
			path = "//" // Envoy keeps both the leading and the trailing slash
		}
	}
	x.headers[":path"] = path + query
	switch {
	case redirect && x.isGRPC():
		x.respond(http.StatusBadRequest, "the listener rejects gRPC paths with escaped slashes")
	case redirect:
		x.redirect(http.StatusTemporaryRedirect, path+query, "the listener redirects paths with escaped slashes")
		x.noteAllow("escaped-slashes")
	case path != original:
		x.note("the listener normalizes the path to %s before routing", path)
		if x.manager.GetMergeSlashes() && strings.Contains(original, "//") {
			x.noteAllow("repeated-slashes")
		}
	}
	return nil
}

func (e *evaluation) redirect(status int, location, reason string) {
	e.conclude(wire.ExplainRedirect, "%s", reason)
	e.out.Status, e.out.Location = status, location
}

func unescapeByte(escaped string) string {
	b, _ := strconv.ParseUint(escaped[1:], 16, 8) // the callers match two hexadecimal digits
	return string([]byte{byte(b)})
}

// canonicalPath normalizes a path like Chromium's URL library, which Envoy uses.
func canonicalPath(path string) (string, error) {
	if nestedEscape.MatchString(path) {
		return "", errors.New("explain cannot normalize a path with nested escapes")
	}
	path = escapedByte.ReplaceAllStringFunc(path, func(escaped string) string {
		if c := unescapeByte(escaped); unreserved.MatchString(c) {
			return c
		}
		return escaped
	})
	path = escape(strings.ReplaceAll(path, `\`, "/"), "\"<>^`{|}")
	if dotsWithParams.MatchString(path) {
		return "", errors.New(`the normalization of "/..;" and "/.;" depends on the version of Envoy`)
	}
	var kept []string
	segments := strings.Split(path, "/")[1:]
	for i, segment := range segments {
		if segment == ".." && len(kept) > 0 {
			kept = kept[:len(kept)-1]
		}
		if segment != "." && segment != ".." {
			kept = append(kept, segment)
		} else if i == len(segments)-1 {
			kept = append(kept, "")
		}
	}
	return "/" + strings.Join(kept, "/"), nil
}
