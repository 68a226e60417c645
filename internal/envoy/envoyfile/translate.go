package envoyfile

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// translator converts the messages of an importer to the current v3 API, in place.
type translator struct {
	input *Importer
	types map[string]bool // of the extensions in the standard Envoy build
	// rateLimitService is the bootstrap's rate_limit_service, or nil.
	rateLimitService any

	// The position of the walk: the resource (nil in the bootstrap), its description, and the
	// servers that the control plane replaces there.
	resource  object
	at        Problem
	inCluster bool
	replaced  []string

	old      bool           // the input uses the v2 API somewhere
	changes  map[string]int // counts by remark
	failOpen []string       // see Imported.FailOpen
	problems []Problem
	errs     []error
}

func newTranslator(input *Importer) *translator {
	t := &translator{input: input, changes: map[string]int{}, types: map[string]bool{}}
	for _, of := range extensions {
		for name := range strings.FieldsSeq(of) {
			t.types[name] = true
		}
	}
	t.rateLimitService = input.bootstrap.field("rate_limit_service")
	return t
}

func (t *translator) note(format string, args ...any) { t.changes[fmt.Sprintf(format, args...)]++ }

// translated notes a change that shows that the input uses the v2 API.
func (t *translator) translated(format string, args ...any) {
	t.old = true
	t.note("translated: "+format, args...)
}

// problem reports something that Envoy rejects at the current position.
func (t *translator) problem(format string, args ...any) {
	p := t.at
	p.Detail = fmt.Sprintf(format, args...)
	t.problems = append(t.problems, p)
}

// translate converts the resources and the rest of the bootstrap.
func (t *translator) translate() error {
	t.each(t.renew)
	// These steps depend on whether the first one has found the v2 API anywhere.
	t.each(t.requireV3)
	for _, m := range t.input.all {
		visit("", map[string]any(m.body), func(_ string, o object) { t.speakV3(o) })
	}
	visit("", map[string]any(t.input.bootstrap), func(_ string, o object) { t.speakV3(o) })
	if t.old {
		t.each(t.rename)
	}
	if t.input.bootstrap.field("default_regex_engine") == nil {
		t.each(t.checkRegex)
	}
	return errors.Join(t.errs...)
}

// each walks the resources and the rest of the bootstrap.
func (t *translator) each(do func(message string, o object)) {
	t.replaced = t.input.servers
	for _, m := range t.input.all {
		t.resource, t.at = m.body, Problem{File: m.file, Resource: what(m.body)}
		t.inCluster = strings.HasSuffix(m.body.text("@type"), ".Cluster")
		walk("google.protobuf.Any", map[string]any(m.body), do)
	}
	bootstrap := t.input.bootstrap
	if bootstrap == nil {
		return
	}
	t.resource, t.at, t.inCluster = nil, Problem{File: t.input.bootstrapFile}, false
	walk("envoy.config.bootstrap.v3.Bootstrap.DynamicResources", bootstrap.field("dynamic_resources"), do)
	t.replaced = nil // other settings, such as hds_config, keep their server
	for _, done := range []string{"static_resources", "dynamic_resources"} {
		if v, ok := bootstrap.take(done); ok {
			defer bootstrap.set(v, done)
		}
	}
	walk("envoy.config.bootstrap.v3.Bootstrap", map[string]any(bootstrap), do)
}

// remarks returns the notes, each with its count.
func (t *translator) remarks() (out []string) {
	for _, change := range slices.Sorted(maps.Keys(t.changes)) {
		if n := t.changes[change]; n > 1 {
			change += fmt.Sprintf(" (%d times)", n)
		}
		out = append(out, change)
	}
	return out
}

// walk calls do for each message in v, which is a message or a list of them. do may change the message: those below
// it come afterwards. An Any has the name of its content, if it has an @type.
func walk(message string, v any, do func(message string, o object)) {
	switch v := v.(type) {
	case []any:
		for _, element := range v {
			walk(message, element, do)
		}
	case map[string]any:
		o := object(v)
		if message == "google.protobuf.Any" {
			do(message, o)
			message = o.typeName()
		}
		do(message, o)
		for _, field := range slices.Sorted(maps.Keys(v)) {
			name := message + " " + Snake(field)
			if of := submessages[name]; of != "" {
				walk(of, v[field], do)
			} else if entries, ok := v[field].(map[string]any); ok && submessages[name+"{}"] != "" {
				for _, key := range slices.Sorted(maps.Keys(entries)) {
					walk(submessages[name+"{}"], entries[key], do)
				}
			}
		}
	}
}

// renew converts a message to its v3 form, and adds the type to an extension.
func (t *translator) renew(message string, o object) {
	if message == "google.protobuf.Any" {
		t.renewType(o)
		return
	}
	t.unhide(o)
	t.moveFields(message, o)
	t.renewFields(message, o)
	t.renewValues(message, o)
	t.nameServers(message, o)
	t.explainRetired(message, o)
	if message == httpFilter && replaceGzip(o) {
		t.translated("the gzip filter is now envoy.filters.http.compressor")
	}
	if _, ok := extended[message]; ok {
		t.giveType(message, o)
	}
	t.giveRouteTypes(o)
}

// renewType replaces the v2 type of an Any, and unwraps a TypedStruct of a v2 type.
func (t *translator) renewType(o object) {
	inner := object{"@type": o.text("type_url")}
	if strings.HasSuffix(o.typeName(), ".TypedStruct") && successorOf(inner.typeName()) != "" {
		maps.Copy(inner, o.object("value"))
		clear(o)
		maps.Copy(o, inner)
	}
	if successor := successorOf(o.typeName()); successor != "" {
		o["@type"] = typePrefix + successor
		t.translated("v2 types were replaced with v3 types")
	}
}

// successorOf returns the v3 name of a v2 type, or "". Some v2 packages began as v2alpha.
func successorOf(name string) string {
	return cmp.Or(successors[name], successors[strings.Replace(name, ".v2alpha.", ".v2.", 1)])
}

// unhide restores the names of v2 fields in the config dump of an old Envoy.
func (t *translator) unhide(o object) {
	for _, key := range slices.Collect(maps.Keys(o)) {
		if name, ok := strings.CutPrefix(key, hiddenPrefix); ok {
			o[name], t.old = o[key], true
			delete(o, key)
		}
	}
}

// renewFields applies oldFields to a message.
func (t *translator) renewFields(message string, o object) {
	for _, name := range slices.Sorted(maps.Keys(oldFields[message])) {
		v, ok := o.take(name)
		if !ok || v == nil { // null is the same as nothing
			continue
		}
		t.old = true
		field := oldFields[message][name]
		if field.turn == nil {
			o[field.now] = v
		} else {
			field.turn(o, v)
		}
		_, stays := o[name]
		switch {
		case stays: // explainRetired reports it
		case field.now == "":
			t.translated("%s no longer exists and was removed%s", name, removedFields[name])
		default:
			t.translated("%s is now %s", name, field.now)
		}
	}
}

// moveFields translates the fields whose replacement is in an enclosing message.
func (t *translator) moveFields(message string, o object) {
	switch message {
	case "envoy.config.route.v3.Route":
		for _, name := range []string{"request_headers_to_add", "response_headers_to_add", "response_headers_to_remove"} {
			if inner, _ := o.object("route").take(name); inner != nil {
				all := list(inner) // Envoy applied these first
				if outer := o.field(name); outer != nil {
					all = append(all, list(outer)...)
				}
				o.set(all, name)
				t.translated("%s moved from the route action to the route", name)
			}
		}
	case connectionManager + ".Tracing":
		// A listener without a direction traces as ingress.
		if strings.EqualFold(o.text("operation_name"), "EGRESS") && t.resource.text("@type") == TypeListener &&
			t.resource.field("traffic_direction") == nil {
			t.resource.set("OUTBOUND", "traffic_direction")
			t.translated("operation_name EGRESS is now traffic_direction OUTBOUND in the listener")
		}
	}
}

// renewValues applies oldValues to a message, and replaces Zipkin's v1 protocol.
func (t *translator) renewValues(message string, o object) {
	for _, v := range oldValues[message] {
		text := o.text(v.field)
		switch {
		case strings.EqualFold(strings.TrimPrefix(text, hiddenPrefix), v.old):
			o.set(v.now, v.field)
		case strings.HasPrefix(v.old, "%") && strings.Contains(text, v.old):
			o.set(strings.ReplaceAll(text, v.old, v.now), v.field)
		default:
			continue
		}
		t.translated("%s is now %s", v.old, v.now)
	}
	version := strings.TrimPrefix(o.text("collector_endpoint_version"), hiddenPrefix)
	if message == "envoy.config.trace.v3.ZipkinConfig" && (version == "" || version == "HTTP_JSON_V1") {
		endpoint := strings.Replace(o.text("collector_endpoint"), "/v1/", "/v2/", 1)
		o.set("HTTP_JSON", "collector_endpoint_version")
		o.set(endpoint, "collector_endpoint")
		t.note("translated: Envoy now sends traces to %s, which requires Zipkin 2 or later", endpoint)
	}
}

// giveType adds the type to the configuration of an extension.
func (t *translator) giveType(message string, o object) {
	name, config := o.text("name"), o.object("typed_config")
	of, has := typeOf(message, name, t.inCluster), config.typeName()
	has = cmp.Or(successorOf(has), has) // the walk reaches the configuration later
	switch {
	case extended[message] == "" || o.field("config_discovery") != nil:
	case of == "" && has == "" && strings.HasPrefix(name, "envoy."):
		t.errs = append(t.errs, fmt.Errorf("%s: Envoy no longer has this extension; remove it from the file%s", name, replacementFor(name)))
	case strings.HasPrefix(has, "envoy.") && !t.types[has]:
		t.note("%s is not an extension in the standard Envoy build: remove it from the file unless your build includes it%s",
			has, replacementFor(has))
	}
	if of == "" || config.text("@type") != "" || o.field("config_discovery") != nil || isTrue(o.field("is_optional")) {
		return
	}
	if old, ok := o.take("config"); ok {
		config, _ = old.(map[string]any)
		t.translated("config was replaced with typed_config, and the matching @type was added")
	} else {
		t.note("%s had no @type; added %s", name, of)
	}
	if config == nil {
		config = object{}
	}
	config["@type"] = typePrefix + of
	o.remove("typed_config")
	o["typed_config"] = map[string]any(config)
	t.old = t.old || newName(message, name) != name
}

// giveRouteTypes adds the types to the settings that a route has for HTTP filters.
func (t *translator) giveRouteTypes(o object) {
	for name, config := range o.object("typed_per_filter_config") {
		config, ok := config.(map[string]any)
		if of := SettingsType(name); ok && of != "" && object(config).text("@type") == "" {
			config["@type"] = of
			t.note("%s had no @type in a route; added %s", name, strings.TrimPrefix(of, typePrefix))
		}
	}
}

// rename translates what is also valid in v3 but means something else there, and the names of
// extensions, which are arbitrary in v3. It applies only to input that uses the v2 API.
func (t *translator) rename(message string, o object) {
	switch message {
	case "envoy.config.route.v3.RouteAction":
		if host := o.text("host_rewrite"); host != "" && !strings.Contains(host, "%") {
			o.remove("host_rewrite")
			o["host_rewrite_literal"] = host
			t.translated("host_rewrite is now host_rewrite_literal")
		}
	case "envoy.extensions.filters.http.ext_authz.v3.HttpService":
		// Header names are lower case, and v2 converted these patterns to match.
		visit("", map[string]any(o), func(key string, pattern object) {
			text := pattern.text("exact") + pattern.text("prefix") + pattern.text("suffix")
			if key == "patterns" && text != strings.ToLower(text) && pattern.field("ignore_case") == nil {
				pattern.set(true, "ignore_case")
				t.translated("ignore_case was set on ext_authz header patterns that contain upper-case letters, so that they still match")
			}
		})
	case "envoy.extensions.filters.http.grpc_stats.v3.FilterConfig":
		if o.field("stats_for_all_methods") == nil && o.field("individual_method_stats_allowlist") == nil {
			t.note("grpc_stats no longer has per-method statistics by default: set individual_method_stats_allowlist to keep them")
		}
	}
	if name := o.text("name"); newName(message, name) != name {
		o["name"] = newName(message, name)
		t.translated("deprecated extension names were replaced with their v3 names")
	}
	renameKeys(o.object("typed_per_filter_config"), httpFilter)
	renameKeys(o.object("typed_extension_protocol_options"), networkFilter)
}

// renameKeys updates the filter names that are the keys of settings. message is the kind of filter.
func renameKeys(settings object, message string) {
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		if now := newName(message, name); now != name {
			settings[now] = settings[name]
			delete(settings, name)
		}
	}
}
