package gateway

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"strconv"
	"strings"

	"sigs.k8s.io/yaml"
)

// Gateways that most scenarios use.
const (
	httpGateway = `
--- Gateway edge
listeners: [{name: http, port: 80, protocol: HTTP}]
`
	webGateway = `
--- Gateway edge
listeners:
- {name: http, port: 80, protocol: HTTP}
- {name: https, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: site}]}}
`
	caBundles = `
--- ConfigMap ca
data: {ca.crt: <ca>}
--- ConfigMap other-ca
data: {ca.crt: <other-ca>}
`
)

// portOffset moves the listeners to unprivileged ports below the range of local.FreePorts.
const portOffset = 12_000

var backendShorthand = regexp.MustCompile(`\bto: ([a-z][a-z0-9.-]*)`)

// parse expands the notation of the scenarios into Kubernetes objects and raw Envoy resources.
//
//   - "--- KIND [NAMESPACE/]NAME" starts a document. The YAML after it is the spec, except for the
//     keys metadata and data. "--- raw" starts an Envoy resource.
//   - A route without parentRefs attaches to the Gateway default/edge.
//   - In a policy, "target: KIND/NAME#SECTION" is short for targetRefs. The section is optional, the
//     default kind is HTTPRoute, and spaces separate several targets. A policy without any target
//     has the target Gateway/edge.
//   - "to: a" is short for a backendRef to port 80 of the Service a.
//   - <ca> and <other-ca> are CA certificates, and <port of a> is the port of a backend.
//   - Gateways listen on the address bind, unless it is empty.
func parse(text, bind string) (documents []object, raw []json.RawMessage) {
	text = backendShorthand.ReplaceAllString(text, "backendRefs: [{name: $1, port: 80}]")
	for name, cert := range certs {
		text = strings.ReplaceAll(text, "<"+name+">", strconv.Quote(cert.pem))
	}
	for name, b := range backends {
		text = strings.ReplaceAll(text, "<port of "+name+">", strings.TrimPrefix(b.address, "127.0.0.1:"))
	}
	for _, part := range strings.Split("\n"+text, "\n--- ")[1:] {
		title, body, _ := strings.Cut(part, "\n")
		spec := object{}
		if err := yaml.UnmarshalStrict([]byte(body), &spec); err != nil {
			panic(fmt.Errorf("%s: %w", title, err))
		}
		if title == "raw" {
			raw = append(raw, must(json.Marshal(spec)))
		} else {
			documents = append(documents, expand(title, spec, bind))
		}
	}
	return documents, raw
}

func expand(title string, spec object, bind string) object {
	kind, name, _ := strings.Cut(title, " ")
	metadata := object{"name": name}
	if namespace, name, ok := strings.Cut(name, "/"); ok {
		metadata = object{"namespace": namespace, "name": name}
	}
	if more, ok := spec["metadata"].(object); ok {
		maps.Copy(metadata, more)
		delete(spec, "metadata")
	}
	document := object{"apiVersion": "gateway.networking.k8s.io/v1", "kind": kind, "metadata": metadata, "spec": spec}
	switch {
	case kind == "ConfigMap":
		return object{"apiVersion": "v1", "kind": kind, "metadata": metadata, "data": spec["data"]}
	case kind == "Service" || kind == "Namespace":
		document["apiVersion"] = "v1"
	case kind == "Backend" || kind == "HTTPRouteFilter":
		document["apiVersion"] = envoyGatewayVersion
	case kind == "SecurityPolicy" || strings.HasSuffix(kind, "TrafficPolicy"):
		document["apiVersion"] = envoyGatewayVersion
		expandTargets(spec)
	case kind == "Gateway":
		spec["gatewayClassName"] = "any"
		annotations := object{}
		if bind != "" {
			annotations = object{"ecp.internal/bind": bind, "ecp.internal/port-offset": strconv.Itoa(portOffset)}
		}
		own, _ := metadata["annotations"].(object)
		maps.Copy(annotations, own)
		metadata["annotations"] = annotations
	case strings.HasSuffix(kind, "Route") && spec["parentRefs"] == nil:
		spec["parentRefs"] = []any{object{"name": "edge", "namespace": "default"}}
	}
	return document
}

const envoyGatewayVersion = "gateway.envoyproxy.io/v1alpha1"

func expandTargets(spec object) {
	if spec["targetRef"] != nil || spec["targetRefs"] != nil || spec["targetSelectors"] != nil {
		return
	}
	targets, _ := spec["target"].(string)
	var refs []any
	for target := range strings.FieldsSeq(cmp.Or(targets, "Gateway/edge")) {
		target, section, _ := strings.Cut(target, "#")
		ref := object{"group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "name": target}
		if kind, name, ok := strings.Cut(target, "/"); ok {
			ref["kind"], ref["name"] = kind, name
		}
		if section != "" {
			ref["sectionName"] = section
		}
		refs = append(refs, ref)
	}
	delete(spec, "target")
	spec["targetRefs"] = refs
}

// services returns Service documents with port 80, which Kubernetes semantics require.
func services(names ...string) string {
	var text strings.Builder
	for _, name := range names {
		fmt.Fprintf(&text, "\n--- Service %s\nports: [{name: main, port: 80}]\n", name)
	}
	return text.String()
}

func encode(documents []object) []json.RawMessage {
	var encoded []json.RawMessage
	for _, document := range documents {
		encoded = append(encoded, must(json.Marshal(document)))
	}
	return encoded
}
