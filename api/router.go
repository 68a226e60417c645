package api

import (
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/julienschmidt/httprouter"

	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
)

// router finds the route of a request. It matches the encoded path and decodes the
// parameters afterwards, so that a name may contain any character, also "/". It never
// redirects.
type router struct {
	tree    *httprouter.Router
	methods []string
}

// matched gets the route from httprouter's handle to the caller.
type matched struct {
	http.ResponseWriter
	route *rest.Route
}

func newRouter(routes []rest.Route) *router {
	r := &router{tree: httprouter.New()}
	for i := range routes {
		route := &routes[i]
		// A document ID is the rest of the path, so that its slashes need not be escaped.
		path := strings.NewReplacer("/documents/{id}", "/documents/*id", "{", ":", "}", "").Replace(route.Pattern)
		r.tree.Handle(route.Method, path, func(w http.ResponseWriter, _ *http.Request, _ httprouter.Params) {
			w.(*matched).route = route //nolint:forcetypeassert // find passes nothing else
		})
		if !slices.Contains(r.methods, route.Method) {
			r.methods = append(r.methods, route.Method)
		}
	}
	return r
}

// find returns the route of a method and an encoded path, with its decoded parameters;
// nil when there is none. HEAD has the routes of GET.
func (r *router) find(method, path string) (*rest.Route, map[string]string) {
	if method == http.MethodHead {
		method = http.MethodGet
	}
	handle, params, _ := r.tree.Lookup(method, path)
	if handle == nil {
		return nil, nil
	}
	decoded := make(map[string]string, len(params))
	for _, p := range params {
		value, err := url.PathUnescape(strings.TrimPrefix(p.Value, "/"))
		if err != nil || value == "" {
			return nil, nil
		}
		decoded[p.Key] = value
	}
	m := &matched{}
	handle(m, nil, nil)
	return m.route, decoded
}

// allowed lists the methods of a path, nil for an unknown path.
func (r *router) allowed(path string) []string {
	var methods []string
	for _, method := range r.methods {
		if route, _ := r.find(method, path); route != nil {
			methods = append(methods, method)
			if method == http.MethodGet {
				methods = append(methods, http.MethodHead)
			}
		}
	}
	if methods == nil {
		return nil
	}
	methods = append(methods, http.MethodOptions)
	slices.Sort(methods)
	return methods
}

// unrouted answers a request that has no route.
func (r *router) unrouted(c *rest.Call) (*rest.Response, error) {
	allowed := r.allowed(c.Request.URL.EscapedPath())
	if allowed == nil {
		return nil, problem.New(wire.CodeUnknownPath, "unknown path %s", c.Request.URL.EscapedPath())
	}
	c.Writer.Header().Set("Allow", strings.Join(allowed, ", "))
	if c.Request.Method == http.MethodOptions {
		return &rest.Response{Status: http.StatusNoContent}, nil
	}
	return nil, problem.New(wire.CodeMethodNotAllowed, "%s accepts %s, not %s",
		c.Request.URL.EscapedPath(), strings.Join(allowed, ", "), c.Request.Method)
}
