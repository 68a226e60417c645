package resource

import (
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
)

// typeResource is the form of an item with the name outside of the message.
const typeResource = fsm.TypePrefix + "envoy.service.discovery.v3.Resource"

// item is one entry of a change set, parsed.
type item struct {
	path    string // of the entry
	body    string // of the message in it
	typeURL string
	value   value    // the message
	apart   []string // keys in it that are not fields of the message

	name     string // "" for the name in the message
	namePath string
	aliases  []string
	ttl      time.Duration
	// routeConfig is the route configuration of a virtual host without the Resource form.
	routeConfig string
	// listed is true for an item in the form that a GET returns, [wire.Resource].
	listed bool
}

// item parses an entry. It returns nil when it cannot.
func (d *Decoder) item(path string, v value, ps *problems) *item {
	_, typed := v.member(keyType)
	if inner, holds := v.member("resource"); !typed && holds && inner.kind() == '{' {
		return d.wrapped(path, v, ps)
	}
	typeURL, ok := d.typeOf(path, v, ps)
	if !ok {
		return nil
	}
	if typeURL == typeResource {
		return d.wrapped(path, v, ps)
	}
	it := &item{path: path, body: path, typeURL: typeURL, value: v, apart: []string{keyType}, namePath: join(path, "name")}
	if typeURL == fsm.TypeVirtualHost {
		const key = "route_config"
		if config, ok := v.member(key); ok {
			it.routeConfig, _ = config.text()
		}
		if it.routeConfig == "" {
			ps.add(join(path, key), wire.CodeInvalidResource,
				"a virtual host must name its route configuration, either in this field or in a Resource wrapper")
		}
		it.apart = append(it.apart, key)
	}
	return it
}

// typeOf returns the type of a resource, in full.
func (d *Decoder) typeOf(path string, v value, ps *problems) (string, bool) {
	given, there := v.member(keyType)
	if !there {
		if foreign := envoyfile.Foreign(v.raw()); foreign != "" {
			ps.add(path, wire.CodeInvalidResource, "%s", foreign)
		} else {
			ps.add(join(path, keyType), wire.CodeUnknownType, "required field is missing")
		}
		return "", false
	}
	url, ok := given.text()
	if !ok {
		ps.add(join(path, keyType), wire.CodeUnknownType, "expected a type URL, got %s", given.kindName())
		return "", false
	}
	full, err := d.types.resource(url)
	if err != nil {
		ps.add(join(path, keyType), wire.CodeUnknownType, "%v", err)
		return "", false
	}
	return full, true
}

// readOnlyKeys are the fields that a listed item has in addition to those of the Resource form.
var readOnlyKeys = []string{"type", "version", "index"}

// isListed reports whether a wrapped resource has the form that a GET returns.
func isListed(v value) bool {
	has := func(key string) bool {
		_, ok := v.member(key)
		return ok
	}
	return !has(keyType) && slices.ContainsFunc(readOnlyKeys, has)
}

// wrapped parses the Resource form, or a listed item.
func (d *Decoder) wrapped(path string, v value, ps *problems) *item {
	it := &item{path: path, body: join(path, "resource"), namePath: join(path, "name"), apart: []string{keyType}}
	it.listed = isListed(v)
	seen, holds := map[string]bool{}, false
	for key, e := range v.members() {
		at := member(key).below(path)
		if seen[key] {
			ps.add(at, wire.CodeInvalidResource, "duplicate key")
			continue
		}
		seen[key] = true
		readOnly := it.listed && slices.Contains(readOnlyKeys, key)
		if readOnly || e.kind() == 'n' {
			continue
		}
		ok := true
		switch key {
		case keyType:
		case "name":
			it.name, ok = e.text()
		case "aliases":
			it.aliases, ok = texts(e)
		case "ttl":
			it.ttl, ok = ttlOf(e)
			if !ok && it.listed {
				it.ttl, ok = listedTTL(e)
			}
		case "resource":
			it.value, ok = e, e.kind() == '{'
			holds = ok
		default:
			ps.add(at, wire.CodeUnknownField, "a Resource wrapper allows only name, aliases, ttl and resource")
		}
		if !ok {
			ps.add(at, wire.CodeInvalidResource, "expected %s, got %s", wrapperKinds[key], ps.shown(e))
		}
	}
	for i, alias := range it.aliases {
		ps.name(indexed(join(path, "aliases"), i), alias)
	}
	if !holds {
		if !ps.has(it.body) {
			ps.add(it.body, wire.CodeInvalidResource, "required field is missing")
		}
		return nil
	}
	var ok bool
	if it.typeURL, ok = d.typeOf(it.body, it.value, ps); !ok {
		return nil
	}
	return it
}

// wrapperKinds has the kind of value of each key in the Resource form.
var wrapperKinds = map[string]string{
	"name": "a string", "aliases": "an array of strings", "resource": "an object with @type",
	"ttl": `a duration of at least 1ms, like "5s"`,
}

func texts(v value) ([]string, bool) {
	if v.kind() != '[' {
		return nil, false
	}
	var out []string
	for e := range v.elements() {
		s, ok := e.text()
		if !ok {
			return nil, false
		}
		out = append(out, s)
	}
	return out, true
}

// ttlOf reads a duration as in protojson. It is stored in milliseconds; shorter ones are refused.
func ttlOf(v value) (time.Duration, bool) {
	ttl := &durationpb.Duration{}
	if err := protojson.Unmarshal(v.raw(), ttl); err != nil {
		return 0, false
	}
	got := ttl.AsDuration()
	return got, got == 0 || got >= time.Millisecond
}

// listedTTL reads a duration in Go's notation, such as "1m30s", which responses use.
func listedTTL(v value) (time.Duration, bool) {
	text, _ := v.text()
	ttl, err := time.ParseDuration(text)
	return ttl, err == nil && ttl >= time.Millisecond
}

// isBareExtension reports whether an item is the configuration of a filter or another extension, without what names it.
func (it *item) isBareExtension(md protoreflect.MessageDescriptor) bool {
	return it.body == it.path && md.Fields().ByName("name") == nil && strings.HasPrefix(string(md.FullName()), "envoy.extensions.")
}

// complete takes the name from the message if the item has none.
func (it *item) complete(m protoreflect.Message, ps *problems) {
	own, named := "", false
	if f := m.Descriptor().Fields().ByName("name"); f != nil && f.Kind() == protoreflect.StringKind && !f.IsList() {
		own, named = m.Get(f).String(), true
	}
	switch {
	case it.typeURL == fsm.TypeVirtualHost:
		it.virtualHost(own, m, ps)
	case it.name == "":
		it.name = own
		if it.body != it.path && !named {
			return // this type needs the Resource form
		}
		it.namePath = join(it.body, "name")
	case named && own != it.name && !ps.has(join(it.body, "name")):
		// The state-of-the-world protocol sends the message without the wrapper.
		ps.add(it.namePath, wire.CodeInvalidName, "the wrapper's name %q does not match the resource's name %q", it.name, own)
	}
}

// virtualHost checks the name of a virtual host, "<route config>/<host>". Unless the item has aliases,
// it adds one for each domain: proxies use them to subscribe on demand.
func (it *item) virtualHost(own string, m protoreflect.Message, ps *problems) {
	config := it.routeConfig
	if it.body == it.path {
		it.name = config + "/" + own
	} else {
		var ok bool
		config, ok = strings.CutSuffix(it.name, "/"+own)
		if (!ok || config == "" || own == "") && !ps.has(it.namePath) {
			ps.add(it.namePath, wire.CodeInvalidName, "the wrapper of virtual host %q must be named <route configuration>/%s, not %q", own, own, it.name)
		}
	}
	var defaults []string
	domains := m.Get(m.Descriptor().Fields().ByName("domains")).List()
	for i := range domains.Len() {
		defaults = append(defaults, config+"/"+domains.Get(i).String())
	}
	switch {
	case it.aliases == nil:
		it.aliases = defaults
	case it.listed && !slices.Equal(slices.Sorted(slices.Values(it.aliases)), slices.Sorted(slices.Values(defaults))):
		// A GET also returns default aliases, which a client that edits the domains can overlook.
		ps.warn(join(it.path, "aliases"), "", "the aliases differ from the domains, and proxies that load virtual hosts "+
			"on demand find them by alias; omit the aliases to get one for each domain")
	}
}
