package api

import (
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/gateway/document"
)

// parseQuery reads the query and refuses unknown parameters: a misspelt dry_run must
// not write.
func parseQuery(c *rest.Call) error {
	if c.Route.Pattern == wire.ConsoleCallback { // the identity provider chooses the parameters, and the page reads them
		return nil
	}
	query, err := url.ParseQuery(c.Request.URL.RawQuery)
	if err != nil {
		return problem.InvalidParameter("", "%v", err)
	}
	for name, values := range query {
		if !isText(name + strings.Join(values, "")) {
			return problem.InvalidParameter(name, "must be valid UTF-8 without NUL characters")
		}
		if !slices.Contains(c.Route.Query, name) {
			if len(c.Route.Query) == 0 {
				return problem.InvalidParameter(name, "unknown parameter; %s accepts no query parameters", c.Route.Operation)
			}
			return problem.InvalidParameter(name, "unknown parameter; %s accepts: %s", c.Route.Operation, strings.Join(c.Route.Query, ", "))
		}
		if len(values) > 1 && !repeats(c.Route, name) {
			return problem.InvalidParameter(name, "must not be repeated")
		}
	}
	c.Query = query
	return nil
}

// checkConditionalHeaders refuses a write with one of HTTP's preconditions. No write honours them, and the
// client relies on its condition. The status is not 412, which would invite the client to try again.
func checkConditionalHeaders(c *rest.Call) error {
	isRead := c.Route.Method == http.MethodGet || c.Route.Role == rest.Viewer
	if isRead {
		return nil
	}
	for _, name := range []string{"If-Match", "If-None-Match", "If-Unmodified-Since", "If-Modified-Since", "If-Range"} {
		if len(c.Request.Header.Values(name)) > 0 {
			p := problem.New(wire.CodeInvalidParameter, "writes do not support the header %s, so nothing was written", name)
			p.Errors = []wire.FieldError{{Path: "header." + name, Detail: preconditionAdvice(c.Route)}}
			return p
		}
	}
	return nil
}

// preconditionAdvice says how to make a write conditional.
func preconditionAdvice(r *rest.Route) string {
	for _, name := range []string{"expect_version", "expect_revision"} {
		if slices.Contains(r.Query, name) {
			return "use the query parameter " + name + " instead"
		}
	}
	if r.Precondition != "" {
		return "use the field " + r.Precondition + " in the body instead"
	}
	return r.Operation + " has no precondition; remove the header"
}

// isText reports whether Postgres can hold a text. If not, the refusal names the parameter, which the archive
// could not do.
func isText(s string) bool { return utf8.ValidString(s) && !strings.Contains(s, "\x00") }

// checkNames checks all parameters of the path.
func checkNames(c *rest.Call) error {
	var errs []wire.FieldError
	for _, name := range slices.Sorted(maps.Keys(c.Params)) {
		value, detail := c.Params[name], ""
		switch name {
		case "tenant", "fleet":
			detail = rest.CheckStrictName(value)
		case "id":
			detail = document.CheckID(value)
		case "revision":
			if n, err := strconv.ParseUint(value, 10, 64); err != nil || n == 0 {
				detail = fmt.Sprintf("%q is not a revision number", value)
			}
		default:
			detail = rest.CheckName(value)
		}
		if detail != "" {
			errs = append(errs, wire.FieldError{Path: "path." + name, Detail: detail})
		}
	}
	if errs == nil {
		return nil
	}
	// Released versions of ecpctl match this text.
	p := problem.New(wire.CodeInvalidName, "the path contains an invalid name")
	p.Errors = errs
	return p
}

// repeats reports whether a query parameter may be given several times.
func repeats(r *rest.Route, parameter string) bool {
	switch parameter {
	case "kind":
		return r.Kind == rest.KindStream
	case "label":
		return r.Operation == "listProxies" || r.Operation == "listProxyGroups"
	default:
		return slices.Contains([]string{"first", "cluster", "ignore"}, parameter)
	}
}
