package gateway

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	xdsmatcherv3 "github.com/cncf/xds/go/xds/type/matcher/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	customresponsev3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/custom_response/v3"
	localresponsev3 "github.com/envoyproxy/go-control-plane/envoy/extensions/http/custom_response/local_response_policy/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"
	"k8s.io/utils/ptr"

	"github.com/org/envoy-control-plane/internal/gateway/generated"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// Envoy keeps the client's host and path in these headers when a route rewrites them.
const originalHost, originalPath = "x-envoy-original-host", "x-envoy-original-path"

// responseOverride lets Envoy clear the details of the response that it replaces. With
// preserve_response_code_details, Envoy 1.40 logs garbage instead.
func (b *builder) responseOverride(p *policy, spec *policyapi.BackendTrafficPolicySpec) *setting {
	if len(spec.ResponseOverride) == 0 {
		return nil
	}
	s := &setting{name: policyapi.FeatureErrorPages}
	responses, statuses := make([]*localresponsev3.LocalResponsePolicy, len(spec.ResponseOverride)), []string{}
	for i, o := range spec.ResponseOverride {
		at := specOf(p.id).item("responseOverride", i)
		if o.Redirect != nil {
			responses[i] = b.redirectResponse(p, at.field("redirect"), o.Redirect)
			s.strip = []string{originalHost, originalPath}
		} else {
			responses[i] = b.errorPage(p, at.field("response"), o.Response)
		}
		for _, m := range o.Match.StatusCodes {
			if m.Range != nil {
				statuses = append(statuses, fmt.Sprintf("%d to %d", m.Range.Start, m.Range.End))
			} else {
				statuses = append(statuses, strconv.Itoa(m.Value))
			}
		}
	}
	s.summary = "another response for the status " + strings.Join(statuses, ", ")
	var conditions []*predicate // the same for all tables
	s.filters = func(g *generator, t *routeTable) map[string]proto.Message {
		var cases []*matcherCase
		size := 0
		for i, o := range spec.ResponseOverride {
			// The new response passes no other filter.
			response := proto.CloneOf(responses[i])
			response.ResponseHeadersToAdd = append(response.ResponseHeadersToAdd, g.lateHeaders(t.listener.clients)...)
			size += proto.Size(response)
			if !g.fits(size) {
				return nil
			}
			if i == len(conditions) {
				conditions = append(conditions, g.unlessPasswordPrompt(g.statusPredicate(o.Match.StatusCodes)))
			}
			cases = append(cases, &matcherCase{Predicate: conditions[i], OnMatch: g.onMatch("action", response)})
		}
		return map[string]proto.Message{generated.ErrorPagesFilter: &customresponsev3.CustomResponse{CustomResponseMatcher: firstMatch(cases...)}}
	}
	return s
}

func (b *builder) errorPage(p *policy, at Location, spec *policyapi.CustomResponse) *localresponsev3.LocalResponsePolicy {
	response := &localresponsev3.LocalResponsePolicy{}
	if spec.StatusCode != 0 {
		response.StatusCode = wrapperspb.UInt32(spec.StatusCode)
	}
	if spec.ContentType != "" {
		response.ResponseHeadersToAdd = contentType(spec.ContentType)
	}
	body, f := b.responseBody(p.namespace, spec.Body)
	if f != nil && spec.Body.ValueRef != nil { // the policy stays in force, or deleting a page would lift its limits
		f.detail += "; the policy applies without this body"
		b.fail(&p.conditions, accepted, at.field("body"), f)
	} else if f != nil {
		b.reject(p, at.field("body"), f)
	}
	if body != "" {
		response.Body = inline(body)
	}
	return response
}

// redirectResponse sets Location itself. Envoy's RedirectPolicy would instead fetch the URL through
// the listener's own routes, and the client would not be redirected.
func (b *builder) redirectResponse(p *policy, at Location, spec *policyapi.CustomRedirect) *localresponsev3.LocalResponsePolicy {
	host, path := cmp.Or(spec.Hostname, "%REQ("+originalHost+"?:authority)%"), "%REQ("+originalPath+"?:path)%"
	if spec.Path != nil {
		path = strings.ReplaceAll(spec.Path.ReplaceFullPath, "%", "%%")
	}
	switch {
	case spec.Hostname == "" && spec.Port != 0:
		b.rejectField(p, at.field("port"), "a redirect to another port also needs a hostname")
	case spec.Hostname == "" && spec.Scheme == "" && spec.Path == nil:
		b.rejectField(p, at, "this would redirect to the same URL; set scheme, hostname or path")
	case spec.Port != 0 && (spec.Scheme == "" || spec.Port != defaultPort(spec.Scheme)):
		host += fmt.Sprintf(":%d", spec.Port)
	}
	return &localresponsev3.LocalResponsePolicy{
		StatusCode:           wrapperspb.UInt32(spec.StatusCode),
		ResponseHeadersToAdd: replaceHeader("location", cmp.Or(spec.Scheme, "%REQ(x-forwarded-proto)%")+"://"+host+path),
	}
}

func replaceHeader(name, format string) []*corev3.HeaderValueOption {
	return []*corev3.HeaderValueOption{{
		Header: &corev3.HeaderValue{Key: name, Value: format}, AppendAction: corev3.HeaderValueOption_OVERWRITE_IF_EXISTS_OR_ADD,
	}}
}

// unlessPasswordPrompt spares the responses that make a browser ask for a password. A replaced response
// loses its headers, so nobody could log in.
func (g *generator) unlessPasswordPrompt(when *predicate) *predicate {
	prompt := g.inputPredicate(&matcherv3.HttpResponseHeaderMatchInput{HeaderName: "www-authenticate"},
		&xdsmatcherv3.StringMatcher{MatchPattern: &xdsmatcherv3.StringMatcher_Prefix{Prefix: "Basic"}, IgnoreCase: true})
	return andPredicate(when, notPredicate(prompt))
}

// statusPredicate matches statuses by their leading digits, because Envoy compares them as text.
func (g *generator) statusPredicate(matches []policyapi.StatusMatch) *predicate {
	var prefixes []string
	for _, m := range matches {
		r := ptr.Deref(m.Range, policyapi.StatusRange{Start: m.Value, End: m.Value})
		for status := r.Start; status <= r.End; {
			step := 100
			for status%step != 0 || status+step-1 > r.End {
				step /= 10
			}
			prefixes, status = append(prefixes, strconv.Itoa(status/step)), status+step
		}
	}
	slices.Sort(prefixes)
	var all []*predicate
	for _, prefix := range slices.Compact(prefixes) {
		all = append(all, g.inputPredicate(&matcherv3.HttpResponseStatusCodeMatchInput{},
			&xdsmatcherv3.StringMatcher{MatchPattern: &xdsmatcherv3.StringMatcher_Prefix{Prefix: prefix}}))
	}
	return orPredicate(all...)
}
