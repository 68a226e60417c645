package gateway

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	mutationv3 "github.com/envoyproxy/go-control-plane/envoy/config/common/mutation_rules/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	headermutationv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/header_mutation/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	earlymutationv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/http/early_header_mutation/header_mutation/v3"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/gateway/generated"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// percentSign finds the only format command that header values may have, and all other percent signs.
var percentSign = regexp.MustCompile(`%REQ\(:?[-\w]+\)%|%`)

// otherCommand finds text that looks like another of Envoy's format commands.
var otherCommand = regexp.MustCompile(`%[A-Z][A-Z_]{2,}(\([^)]*\))?%`)

func (b *builder) checkClientHeaders(p *policy, spec *clientSpec) {
	if spec.Headers != nil {
		b.checkHeaderChanges(p, "headers.earlyRequestHeaders", spec.Headers.EarlyRequestHeaders)
		b.checkHeaderChanges(p, "headers.lateResponseHeaders", spec.Headers.LateResponseHeaders)
	}
}

func (b *builder) checkHeaderChanges(p *policy, field string, c *policyapi.HeaderChanges) {
	if c == nil {
		return
	}
	check := func(list string, i int, h policyapi.Header) {
		path := fmt.Sprintf("%s.%s[%d]", field, list, i)
		if strings.EqualFold(h.Name, "host") {
			b.rejectClient(p, path, "the Host header cannot be modified; use a URLRewrite filter with a hostname")
		} else if command := legacyCommand.FindString(h.Value); command != "" {
			b.rejectClient(p, path, "Envoy would rewrite the text %s...; only %%REQ(name)%% is expanded", command)
		}
		for _, command := range otherCommand.FindAllString(h.Value, -1) {
			if percentSign.FindString(command) != command {
				b.advise(Warning, specOf(p.id).field(path), "%s is sent as text; only %%REQ(name)%% is expanded", shorten(command))
				break
			}
		}
	}
	for i, h := range c.Set {
		check("set", i, h)
	}
	for i, h := range c.Add {
		check("add", i, h)
	}
	for i, name := range c.Remove {
		check("remove", i, policyapi.Header{Name: name})
	}
}

// setClientHeaders applies the header settings of a listener that has a policy.
func (g *generator) setClientHeaders(m *hcmv3.HttpConnectionManager, l *listener) {
	h := cmp.Or(l.clients.Headers, &policyapi.HeaderSettings{})
	switch action := &m.CommonHttpProtocolOptions.HeadersWithUnderscoresAction; h.WithUnderscoresAction {
	case "Allow":
		*action = corev3.HttpProtocolOptions_ALLOW
	case "RejectRequest":
		*action = corev3.HttpProtocolOptions_REJECT_REQUEST
	case "DropHeader":
		*action = corev3.HttpProtocolOptions_DROP_HEADER
	}
	if early := headerMutations(h.EarlyRequestHeaders); early != nil {
		m.EarlyHeaderMutationExtensions = append(m.EarlyHeaderMutationExtensions, &corev3.TypedExtensionConfig{
			Name: fsm.GeneratedPrefix + "early-headers", TypedConfig: g.pack(&earlymutationv3.HeaderMutation{Mutations: early}),
		})
	}
	late := headerMutations(h.LateResponseHeaders)
	if altSvc := l.altSvc(); altSvc != "" {
		late = append(headerMutations(&policyapi.HeaderChanges{Set: []policyapi.Header{{Name: "alt-svc", Value: altSvc}}}), late...)
	}
	// The first filter is the last to see a response, including those of other filters.
	if request := l.nginxHeaders(); late != nil || request != nil {
		config := g.pack(&headermutationv3.HeaderMutation{Mutations: &headermutationv3.Mutations{RequestMutations: request, ResponseMutations: late}})
		m.HttpFilters = slices.Insert(m.HttpFilters, 0, &hcmv3.HttpFilter{
			Name: generated.LateHeadersFilter, ConfigType: &hcmv3.HttpFilter_TypedConfig{TypedConfig: config},
		})
	}
}

// lateHeaders returns the headers that a policy, which may be nil, adds to an empty response.
func (g *generator) lateHeaders(spec *clientSpec) []*corev3.HeaderValueOption {
	headers, known := g.addedLate[spec]
	if known || spec == nil || spec.Headers == nil {
		return headers
	}
	for _, m := range headerMutations(spec.Headers.LateResponseHeaders) {
		if h := m.GetAppend(); h != nil {
			headers = append(headers, h)
		} else {
			headers = slices.DeleteFunc(headers, func(h *corev3.HeaderValueOption) bool { return strings.EqualFold(h.Header.Key, m.GetRemove()) })
		}
	}
	g.addedLate[spec] = headers
	return headers
}

// headerMutations removes headers last, so that a policy can rename one.
func headerMutations(c *policyapi.HeaderChanges) (out []*mutationv3.HeaderMutation) {
	if c == nil {
		return nil
	}
	appendAll := func(headers []policyapi.Header, action corev3.HeaderValueOption_HeaderAppendAction) {
		for _, h := range headers {
			out = append(out, &mutationv3.HeaderMutation{Action: &mutationv3.HeaderMutation_Append{Append: &corev3.HeaderValueOption{
				Header: &corev3.HeaderValue{Key: h.Name, Value: headerFormat(h.Value)}, AppendAction: action,
				// Otherwise the client's value would stay if the value expands to nothing.
				KeepEmptyValue: action == corev3.HeaderValueOption_OVERWRITE_IF_EXISTS_OR_ADD,
			}}})
		}
	}
	appendAll(c.Set, corev3.HeaderValueOption_OVERWRITE_IF_EXISTS_OR_ADD)
	appendAll(c.Add, corev3.HeaderValueOption_APPEND_IF_EXISTS_OR_ADD)
	for _, name := range c.Remove {
		out = append(out, &mutationv3.HeaderMutation{Action: &mutationv3.HeaderMutation_Remove{Remove: name}})
	}
	return out
}

// headerFormat returns the format string for a header value.
func headerFormat(value string) string {
	return percentSign.ReplaceAllStringFunc(value, func(text string) string {
		if text == "%" {
			return "%%"
		}
		return text
	})
}
