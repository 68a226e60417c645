package envoyfile

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
)

// Finish returns the resources of all files. They refer to the new control plane where they referred to the one that the
// Envoy has now, to files, or to secrets of the bootstrap.
func (i *Importer) Finish() (*Imported, error) {
	t := newTranslator(i)
	if err := t.translate(); err != nil {
		return nil, err
	}
	i.remarks = append(i.remarks, t.remarks()...)
	out := &Imported{
		Bootstrap: i.ownBootstrap(), BootstrapFile: i.bootstrapFile,
		Problems: slices.Concat(t.problems, i.checkStaticClusters()),
		FailOpen: slices.Compact(slices.Sorted(slices.Values(t.failOpen))),
	}
	i.nameListeners()
	for _, m := range i.all {
		if m.body.text("@type") != TypeSecret {
			i.storeKeys(m)
		}
	}
	fleet, live := i.connectAll()
	if i.options.SiteCheck {
		fleet = i.prepareSiteCheck(fleet)
	}
	out.Sources = i.sources
	fleet = i.withoutStaying(fleet, Staying(out.Bootstrap, i.sources))
	for _, file := range i.reads {
		if !slices.Contains(i.files, path.Base(file)) {
			i.remark("Envoy also reads %s: import that file too", file)
		}
	}
	fleet = i.withLive(fleet, live)
	if err := i.avoidTaken(fleet); err != nil {
		return nil, err
	}
	for _, m := range fleet {
		raw, err := json.Marshal(m.body)
		if err != nil {
			return nil, err
		}
		out.Resources = append(out.Resources, Resource{What: what(m.body), Raw: raw, File: m.file})
	}
	out.Remarks = i.remarks
	return out, nil
}

// ownBootstrap returns a copy of the bootstrap. The Envoy goes on to use what stays in it as it is, while the importer
// changes the resources.
func (i *Importer) ownBootstrap() map[string]any {
	if i.bootstrap == nil {
		return nil
	}
	own, _ := copied(map[string]any(i.bootstrap)).(map[string]any)
	for _, field := range []string{"clusters", "listeners", "secrets"} {
		rows, _ := object(own).object("static_resources").field(field).([]any)
		for _, row := range rows {
			if row, ok := row.(map[string]any); ok {
				delete(row, "@type") // that of the importer
			}
		}
	}
	return own
}

func copied(v any) any {
	switch v := v.(type) {
	case []any:
		out := make([]any, len(v))
		for n, item := range v {
			out[n] = copied(item)
		}
		return out
	case map[string]any:
		out := make(map[string]any, len(v))
		for name, item := range v {
			out[name] = copied(item)
		}
		return out
	}
	return v
}

// connectAll connects what belongs to the fleet, and returns it apart from endpoints and secrets.
func (i *Importer) connectAll() (fleet, live []message) {
	for _, m := range i.all {
		switch t := m.body.text("@type"); {
		case t == TypeEndpoints, t == TypeSecret:
			live = append(live, m)
		case redacted(m.body):
			i.remark("%s is not imported because the dump redacts part of it: import the original configuration file, or apply the resource manually", what(m.body))
		default:
			i.connect(m.body)
			fleet = append(fleet, m)
		}
	}
	return fleet, live
}

// withoutStaying leaves out the clusters that an Envoy has in its bootstrap, and those of the control plane that it leaves.
// An Envoy ignores what a control plane sends for a cluster of its bootstrap.
func (i *Importer) withoutStaying(fleet []message, staying map[string]bool) []message {
	named := map[string]bool{}
	for _, m := range fleet {
		if m.body.text("@type") != TypeCluster {
			nameClusters(map[string]any(m.body), named)
		}
	}
	return slices.DeleteFunc(fleet, func(m message) bool {
		name := m.body.text("name")
		switch {
		case m.body.text("@type") != TypeCluster:
			return false
		case staying[name] && named[name]:
			i.remark("cluster %q is imported but must also stay in the bootstrap file: make future changes in both places", name)
			return false
		case staying[name] && !i.options.Bootstrap:
			i.remark("cluster %q must stay in each Envoy's bootstrap file; use --bootstrap FILE to write a bootstrap file that includes the cluster", name)
		case !staying[name] && !slices.Contains(i.servers, name):
			return false
		}
		return true
	})
}

// withLive adds the endpoints and secrets that the fleet needs, and says which ones are missing.
func (i *Importer) withLive(fleet, live []message) []message {
	needed := needs(fleet)
	for _, m := range live {
		// Endpoints and secrets in a file of their own count, unless the Envoy goes on to read that file.
		key := keyOf(m.body.text("@type"), nameOf(m.body))
		if (needed[key] || slices.Contains(i.apart, m.file) && !slices.Contains(i.stays, i.files[m.file])) && !redacted(m.body) {
			delete(needed, key)
			dropHealth(m.body)
			fleet = append(fleet, m)
		}
	}
	for _, missing := range slices.Sorted(maps.Keys(needed)) {
		typeURL, name, _ := strings.Cut(missing, " ")
		if typeURL == TypeSecret {
			i.remark(`secret %q is missing from the input: store it with "ecpctl secrets put NAME --cert FILE --key FILE"`, name)
		} else {
			i.remark(`the endpoints of %q are missing from the input: set them with "ecpctl endpoints put", `+
				`or import /config_dump?include_eds`, name)
		}
	}
	return fleet
}

// what names a resource, such as `cluster "web"`. A listener without a name goes by its address.
func what(o object) string {
	typeURL, name := o.text("@type"), nameOf(o)
	kind := strings.ToLower(typeURL[strings.LastIndexByte(typeURL, '.')+1:])
	if name == "" && kind == "listener" {
		name = addressOf(o)
	}
	return fmt.Sprintf("%s %q", kind, name)
}

// connect lets a resource get from the new control plane what it got from the old one, and the secrets that it found in
// the bootstrap.
func (i *Importer) connect(resource object) {
	visit("", map[string]any(resource), func(key string, o object) {
		i.leaveFile(Snake(key), o)
		if api := o.field("api_config_source"); api != nil {
			of := serversIn(api)
			if slices.ContainsFunc(of, func(s string) bool { return !slices.Contains(i.servers, s) }) {
				i.sources = append(i.sources, of...)
			} else {
				o.remove("api_config_source")
				useADS(o)
			}
		}
		isSecret := strings.Contains(strings.ToLower(key), "secret") || key == "credential"
		if len(o) == 1 && isSecret && slices.Contains(i.secrets, o.text("name")) {
			o["sds_config"] = fromADS()
		}
	})
}

// leaveFile lets a source of configuration no longer be a file, unless its content stays there.
func (i *Importer) leaveFile(key string, source object) {
	file := cmp.Or(source.text("path"), source.object("path_config_source").text("path"))
	if live := key == "eds_config" || key == "sds_config"; file == "" || !live && (key == "path_config_source" || !strings.HasSuffix(key, "config_source")) {
		return
	} else if name := path.Base(file); live && !i.options.Live && !slices.Contains(i.old, name) { // Envoy no longer reads old ones
		if !slices.Contains(i.stays, name) {
			i.stays = append(i.stays, name)
			i.remark("Envoy will keep reading %s, which other programs may update; use --live to import its content", file)
		}
		return
	}
	source.remove("path")
	source.remove("path_config_source")
	useADS(source)
	i.reads = append(i.reads, file)
}

// needs returns the keys of the endpoints and secrets that the resources get from the control plane.
func needs(fleet []message) map[string]bool {
	out := map[string]bool{}
	for _, m := range fleet {
		resource := m.body
		visit("", map[string]any(resource), func(_ string, o object) {
			if o.object("sds_config").field("ads") != nil {
				out[keyOf(TypeSecret, o.text("name"))] = true
			}
		})
		if eds := resource.object("eds_cluster_config"); eds.object("eds_config").field("ads") != nil {
			out[keyOf(TypeEndpoints, cmp.Or(eds.text("service_name"), resource.text("name")))] = true
		}
	}
	return out
}

func useADS(source object) {
	source.remove("resource_api_version")
	maps.Copy(source, fromADS())
}

// fromADS returns a source of configuration.
func fromADS() map[string]any {
	return map[string]any{"ads": map[string]any{}, "resource_api_version": "V3"}
}

// nameListeners names the listeners that have no name, which those of a bootstrap do not need. If two have the same address,
// the name of the second one ends with its protocol.
func (i *Importer) nameListeners() {
	for _, m := range i.all {
		o := m.body
		if o.text("@type") != TypeListener || o.text("name") != "" {
			continue
		}
		name := addressOf(o)
		if i.known[keyOf(TypeListener, name)] {
			protocol := o.object("address").object("socket_address").text("protocol")
			name += "_" + strings.ToLower(cmp.Or(protocol, "tcp"))
		}
		o["name"] = name
		i.known[keyOf(TypeListener, name)] = true
	}
}

// addressOf names a listener by its address, such as 0.0.0.0_8080.
func addressOf(listener object) string {
	address := listener.object("address")
	socket := address.object("socket_address")
	if socket == nil {
		return cmp.Or(address.object("pipe").text("path"), "unnamed")
	}
	return fmt.Sprintf("%s_%v", socket.text("address"), cmp.Or(socket.field("port_value"), socket.field("named_port"), any(0)))
}

// dropHealth removes from endpoints what the Envoy has found out about them, and a weight that it prints but does not take.
func dropHealth(assignment object) {
	visit("", map[string]any(assignment), func(_ string, o object) {
		delete(o, "health_status")
		if weight, ok := o["load_balancing_weight"].(json.Number); ok && weight == "0" {
			delete(o, "load_balancing_weight")
		}
	})
}

// redacted reports whether a dump hides a part of a resource.
func redacted(o object) bool {
	raw, err := json.Marshal(o)
	// The first is for text, the second for bytes.
	return err != nil || bytes.Contains(raw, []byte(`"[redacted]"`)) || bytes.Contains(raw, []byte(`"W3JlZGFjdGVkXQ=="`))
}
