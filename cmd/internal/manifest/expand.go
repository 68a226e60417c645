package manifest

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
)

// WrapperType is the type of the message that gives a resource a name, aliases and a TTL.
const WrapperType = "type.googleapis.com/envoy.service.discovery.v3.Resource"

// envelope holds the fields that determine how a document is handled.
type envelope struct {
	Type      string
	Items     []json.RawMessage
	Resources []json.RawMessage
	Resource  json.RawMessage

	ClusterName, ClusterNameCamel string

	// ObjectKind is the kind of a Kubernetes object.
	ObjectKind string

	// These are in the output of "ecpctl get -o yaml".
	Kind, Name, Service, Version, TTL string
	Aliases                           []string
}

// open returns the envelope of an object, or nil if raw is something else.
func open(raw json.RawMessage) *envelope {
	var fields map[string]json.RawMessage
	if json.Unmarshal(raw, &fields) != nil || fields == nil {
		return nil
	}
	var e envelope
	for name, into := range map[string]any{
		"@type": &e.Type, "items": &e.Items, "resources": &e.Resources, "resource": &e.Resource,
		"cluster_name": &e.ClusterName, "clusterName": &e.ClusterNameCamel,
		"type": &e.Kind, "name": &e.Name, "service": &e.Service, "version": &e.Version,
		"aliases": &e.Aliases, "ttl": &e.TTL, "kind": &e.ObjectKind,
	} {
		if raw, ok := fields[name]; ok {
			_ = json.Unmarshal(raw, into) // a field of another type belongs to an Envoy message
		}
	}
	return &e
}

// Expand returns the Envoy messages in a document, which may be a message, a list, or the output of
// "ecpctl get".
func Expand(d Document) ([]Document, error) {
	e := open(d.Raw)
	if e == nil {
		var items []json.RawMessage
		if json.Unmarshal(d.Raw, &items) != nil || items == nil {
			return nil, d.Origin.Errorf("expected an object")
		}
		return expandList(d, "", items, Expand)
	}
	switch {
	case e.Type == WrapperType:
		return []Document{{d.Raw, d.Origin.mapPaths(inWrapper)}}, nil
	case e.Type != "":
		return []Document{d}, nil
	case e.Items != nil:
		return expandList(d, "items", e.Items, Expand)
	case e.Resources != nil:
		return expandList(d, "resources", e.Resources, Expand)
	case e.Resource != nil:
		raw, err := rewrap(d.Raw, e)
		if err != nil {
			return nil, d.Origin.Errorf("%w", err)
		}
		return []Document{{raw, d.Origin.mapPaths(inWrapper)}}, nil
	}
	return nil, d.Origin.Errorf("%s", cmp.Or(siteFile(d.Raw), envoyfile.Foreign(d.Raw), otherTool(d.Raw), envoyfile.Typeless(d.Raw)))
}

// envoyField matches the top-level fields that identify an Envoy resource, in snake or camel case.
var envoyField = regexp.MustCompile(`(?i)^(type|address|domains|routes|endpoints|layer|key|` +
	`(filter|virtual|load|lb|connect|eds|cluster|typed|tls|validation|generic|session|api|default|route|host|dynamic)_?` +
	`(chains|hosts|assignment|policy|timeout|name|type|config|certificate|context|secret|listener|statuses|` +
	`cluster_?config|ticket_?keys|filter_?chain|configuration_?name|active_?secrets))$`)

// siteFile names the commands for a site file, or returns "" for another object.
func siteFile(raw []byte) string {
	var object map[string]json.RawMessage
	_ = json.Unmarshal(raw, &object) // it is an object
	if object["sites"] == nil {
		return ""
	}
	return `this is a site file: use "ecpctl sites apply" or "ecpctl sites diff"`
}

// otherTool says what to do about an object that does not resemble an Envoy resource, or returns "".
func otherTool(raw []byte) string {
	var object map[string]json.RawMessage
	_ = json.Unmarshal(raw, &object) // it is an object
	delete(object, "name")
	if len(object) == 0 || slices.ContainsFunc(slices.Collect(maps.Keys(object)), envoyField.MatchString) {
		return ""
	}
	return `this is neither a Kubernetes object (no "kind") nor an Envoy resource (no "@type"): ` +
		"if the file belongs to another tool, move it elsewhere, or pass only the other files to -f"
}

func expandList(
	d Document, field string, items []json.RawMessage, expand func(Document) ([]Document, error),
) ([]Document, error) {
	var docs []Document
	var errs []error
	for i, raw := range items {
		found, err := expand(Document{raw, d.Origin.Item(field, i)})
		docs, errs = append(docs, found...), append(errs, err)
	}
	return docs, errors.Join(errs...)
}

var wrapperPath = regexp.MustCompile(`^($|(resource|name|aliases|ttl)\b)`)

// inWrapper returns the path of a field in a wrapped resource. The API's errors include the wrapper
// in their paths, but its warnings and notices do not.
func inWrapper(path string) string {
	if wrapperPath.MatchString(path) {
		return path
	}
	return joinPath("resource", path)
}

// rewrap converts an item printed by "ecpctl get" to a form that the API accepts: a wrapped resource
// or a ClusterLoadAssignment. It leaves anything else for the API to judge.
func rewrap(raw json.RawMessage, e *envelope) (json.RawMessage, error) {
	switch {
	case e.Version != "" && e.Service != "":
		return e.Resource, nil
	case e.Version == "" || e.Kind == "":
		return raw, nil
	}
	wrapper := map[string]any{"@type": WrapperType, "name": e.Name, "resource": e.Resource}
	if len(e.Aliases) > 0 {
		wrapper["aliases"] = e.Aliases
	}
	if e.TTL != "" {
		wrapper["ttl"] = inSeconds(e.TTL)
	}
	return json.Marshal(wrapper)
}

// inSeconds converts a printed duration, such as "1m30s", to the notation that a wrapper needs. It
// leaves an invalid one for the API to report.
func inSeconds(printed string) string {
	d, err := time.ParseDuration(printed)
	if err != nil || d < time.Millisecond {
		return printed
	}
	return strconv.FormatFloat(float64(d.Milliseconds())/1000, 'f', -1, 64) + "s"
}

// staticLists are the lists of resources in a bootstrap, by type.
var staticLists = map[string]string{
	envoyfile.TypeListener: "listeners", envoyfile.TypeCluster: "clusters", envoyfile.TypeSecret: "secrets",
}

// Imported returns a resource that was imported from an Envoy's file. Its lines are known if the
// file lists it as a static resource, or under "resources".
func Imported(file Document, r envoyfile.Resource) Document {
	path := sync.OnceValue(func() string {
		var in struct {
			Static    map[string][]json.RawMessage `json:"static_resources"`
			Resources []json.RawMessage            `json:"resources"`
		}
		_ = json.Unmarshal(file.Raw, &in) // other files have other fields
		want, field, items := open(r.Raw), "resources", in.Resources
		if list := staticLists[want.Type]; in.Static != nil {
			field, items = "static_resources."+list, in.Static[list]
		}
		for i, raw := range items {
			if e := open(raw); e != nil && e.Name == want.Name && e.ClusterName == want.ClusterName {
				return fmt.Sprintf("%s[%d]", field, i)
			}
		}
		return ""
	})
	return Document{r.Raw, Origin{
		file: file.Origin.file, label: fmt.Sprintf("%s (%s)", file.Origin, r.What),
		line: func(within string) int {
			if path() == "" {
				return 0
			}
			_, line := file.Origin.Locate(joinPath(path(), within))
			return line
		},
	}}
}
