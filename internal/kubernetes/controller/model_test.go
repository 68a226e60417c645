package controller

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/gateway"
	"github.com/org/envoy-control-plane/internal/gateway/document"
	"github.com/org/envoy-control-plane/internal/revision/explain"
)

// model is the content of a Kubernetes cluster, in the notation of put, from the oldest object to the
// newest. A Secret has only its ID.
type model []string

func (m model) String() string { return strings.Join(m, "\n") }

func (m model) HasSecret(name string) bool     { return slices.Contains(m, secretID(name)) }
func (model) CertificateNames(string) []string { return nil }
func (model) ChallengeNames(string) []string   { return nil }
func (model) Thumbprint() string               { return "" }
func (model) HasCluster(string) bool           { return false }
func (model) FilterType(string) string         { return "" }

func (m model) KeyedSecret(name string) *gateway.KeyedSecret {
	if !m.HasSecret(name) {
		return nil
	}
	return gateway.AssumeKeyedSecret(name)
}

// with returns the model with another version of an object, or without it if manifest is empty.
func (m model) with(i int, manifest string) model {
	m = slices.Clone(m)
	m[i] = manifest
	return m
}

var (
	validator = sync.OnceValue(document.NewValidator)
	admitted  sync.Map // from the text of a document to the result of admit
)

// admit returns nil if the nodes refuse an object.
func admit(t *testing.T, o *object) *document.Document {
	doc, ok := admitted.Load(string(o.document))
	if !ok {
		doc, _ = validator().Admit(t.Context(), o.document)
		admitted.Store(string(o.document), doc)
	}
	return doc.(*document.Document)
}

// settle returns a fleet that has started from base, held the objects that the nodes refuse, and
// written the others.
func (m model) settle(t *testing.T, base documents) *fleet {
	f, missing := policyFleet(t), map[string]string{}
	for _, i := range f.objects {
		_ = i.GetIndexer().Replace(nil, "")
	}
	f.base, f.holds.current = base, map[string]heldObject{}
	for i, manifest := range m {
		if id, body, ok := strings.Cut(manifest, " "); !ok && id != "" {
			put(t, f.objects, id+" data: {}")
		} else if ok {
			created := time.Unix(int64(i+1)*60, 0).UTC().Format(time.RFC3339)
			if !strings.HasPrefix(body, "metadata") {
				body = "metadata: {}, " + body
			}
			body = strings.Replace(body, "metadata: {", "metadata: {creationTimestamp: '"+created+"', ", 1)
			for _, ref := range put(t, f.objects, id+" "+body).refs {
				if ref.kind == kindSecret && !slices.Contains(m, ref.id) {
					missing[ref.id] = "it does not exist"
				}
			}
		}
	}
	for held := -1; held < len(f.holds.current); {
		held = len(f.holds.current)
		p := f.replan()
		owners, _ := p.view.listenerOwners(p.gateway, nil)
		for _, o := range owners {
			p.view.marked[o.id] = markSecrets(o, missing)
		}
		f.stubHeldPolicies()
		base = selectDocuments(p.view, p.gateway, p.previous, func(id string) bool { return f.holds.current[id].object == nil }).documents
		for id, o := range base {
			if admit(t, o) == nil {
				f.holds.current[id] = heldObject{o, hold{reasonUnsupported, "refused"}}
			}
		}
	}
	f.base = base
	return f
}

func (m model) translate(t *testing.T, docs documents, features ...string) []*fsmpb.Resource {
	in := gateway.Input{KubernetesSemantics: true, Environment: m, Validator: validator(), Features: features}
	for _, o := range docs {
		if in.Documents = append(in.Documents, admit(t, o)); admit(t, o) == nil {
			t.Fatalf("the nodes refuse %s", o.document)
		}
	}
	result, err := new(gateway.Translator).Translate(t.Context(), in)
	if err != nil {
		t.Fatal(err)
	}
	return result.Resources
}

// responses translates documents, and describes the response for each URL. It starts with "open" if an
// anonymous request reaches a backend without any check or limit.
func (m model) responses(t *testing.T, docs documents, urls ...string) map[string]string {
	proxies := explain.Fleet{
		Revision: fsm.NewRevision(&fsmpb.Revision{}, m.translate(t, docs)), HasSecret: m.HasSecret, Endpoints: func(string) []byte { return nil },
	}
	out := map[string]string{}
	for _, url := range urls {
		request := wire.ExplainRequest{URL: url}
		if address, host, ok := strings.Cut(url, " Host:"); ok {
			request = wire.ExplainRequest{URL: address, Headers: map[string]string{"host": host}}
		}
		parsed, errs := explain.ParseRequest(request)
		if parsed == nil {
			t.Fatal(errs)
		}
		switch x := explain.Explain(proxies, parsed); {
		case x.Outcome == wire.ExplainUnknown:
			t.Fatalf("%s: %s", url, x.Detail)
		case x.Outcome != wire.ExplainForward:
			out[url] = fmt.Sprint(x.Status) // 0 if the connection is closed
		case x.PolicyFeatures == nil:
			out[url] = fmt.Sprint("open ", x.Route, x.Policies)
		default:
			out[url] = fmt.Sprint("checked ", x.Route, x.Policies)
		}
	}
	return out
}

func gatewayWith(listeners ...string) string {
	return "Gateway/infra/edge spec: {gatewayClassName: any, allowedListeners: {namespaces: {from: All}}, listeners: [" +
		strings.Join(listeners, ", ") + "]}"
}

func listenerSetWith(key string, listeners ...string) string {
	return "ListenerSet/" + key + " spec: {parentRef: {namespace: infra, name: edge}, listeners: [" + strings.Join(listeners, ", ") + "]}"
}

// listenerFor returns a listener. With HTTPS, its Secret has the same name.
func listenerFor(name, protocol string, port int, hostname string) string {
	rest := map[string]string{"HTTPS": "tls: {certificateRefs: [{name: " + name + "}]}, ", "TLS": "tls: {mode: Passthrough}, "}[protocol]
	if protocol != "TCP" && protocol != "UDP" {
		rest += "hostname: '" + hostname + "'"
	}
	return fmt.Sprintf("{name: %s, protocol: %s, port: %d, %s}", name, protocol, port, rest)
}

// routeFor returns a route whose only rule forwards to the Service web.
func routeFor(id, parent, rule string) string {
	return id + " spec: {parentRefs: [{" + parent + "}], rules: [{name: main, backendRefs: [{name: web, port: 80}], " + rule + "}]}"
}

func policyFor(id, target, spec string) string {
	return id + " spec: {targetRefs: [{group: gateway.networking.k8s.io, " + target + "}], " + spec + "}"
}
