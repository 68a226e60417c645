package envoyfile

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
)

// Type URLs. Package fsm has all of them, but clients must not link it.
const (
	TypeListener  = "type.googleapis.com/envoy.config.listener.v3.Listener"
	TypeCluster   = "type.googleapis.com/envoy.config.cluster.v3.Cluster"
	TypeRoute     = "type.googleapis.com/envoy.config.route.v3.RouteConfiguration"
	TypeEndpoints = "type.googleapis.com/envoy.config.endpoint.v3.ClusterLoadAssignment"
	TypeSecret    = "type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.Secret"
	TypeExtension = "type.googleapis.com/envoy.config.core.v3.TypedExtensionConfig"
)

// Imported is what a control plane can take over from an Envoy.
type Imported struct {
	// Resources are messages with their @type.
	Resources []Resource
	// Remarks say what is missing, and what to do about it. Each is a sentence without its full stop.
	Remarks []string
	// Bootstrap is that of the Envoy, translated; nil if there is none.
	Bootstrap map[string]any
	// Sources are clusters of the bootstrap by which resources get a part of their configuration from elsewhere.
	Sources []string
	// BootstrapFile is the index of the file that contains the bootstrap.
	BootstrapFile int
	// Problems are settings that Envoy rejects and that cannot be translated.
	Problems []Problem
	// FailOpen names the authorization servers, sorted, that Envoy called with the v2 API and whose
	// filters allow every request unless the server also implements v3.
	FailOpen []string
}

// Problem is a setting that must be fixed in the input.
type Problem struct {
	File     int    // index of the file, in the order of the calls to Read
	Resource string // such as `cluster "web"`; empty for the bootstrap's own settings
	Detail   string
}

// Resource is one message.
type Resource struct {
	What string // such as `cluster "web"`
	File int    // which one of those that were read had it, from 0 on
	Raw  json.RawMessage
}

// Importer collects the messages in the files of one Envoy: its bootstrap, the files that it names, and the answer of
// /config_dump, in JSON.
type Importer struct {
	all     []message
	known   map[string]bool // keys of all
	files   []string        // names without folders
	apart   []int           // those of files that the bootstrap names
	old     []string        // files of the v2 API that the bootstrap names
	remarks []string
	options Options
	// stays are the files that the Envoy goes on to read, and reads those whose content it gets from the fleet instead.
	stays, reads []string
	// clusterFile: the Envoy has its clusters from a file, which may give them no version.
	clusterFile bool
	// bootstrap has some of them; nil: there is none.
	bootstrap     object
	bootstrapFile int
	// servers are the clusters and targets by which the Envoy reaches its present control plane.
	servers []string
	// sources are the clusters and targets of all other sources of configuration, which resources name.
	sources []string
	// secrets are the names of the secrets in the bootstrap. References to them name no source.
	secrets []string
}

// message is one that an Envoy has.
type message struct {
	body object
	file int // that has it, from 0 on
}

// Options say how to import.
type Options struct {
	// Live also takes the endpoints and secrets over that the Envoy reads from files. Otherwise these stay, because other
	// programs renew them.
	Live bool
	// Bootstrap: the Envoy gets a new bootstrap, with what stays there.
	Bootstrap bool
	// SiteCheck adds the route statistics and the request log that an automatic rollback needs.
	SiteCheck bool
	// Taken reports whether other fleets use a secret with this name and another content; nil: none do.
	Taken func(name string, secret json.RawMessage) (bool, error)
}

// NewImporter returns an importer.
func NewImporter(o Options) *Importer { return &Importer{known: map[string]bool{}, options: o} }

// Read adds a file.
func (i *Importer) Read(name string, raw []byte) error {
	kind := kindOf(raw)
	if i.options.Bootstrap && (kind == other || kind == version1) && onlyBootstrapFields(raw) {
		kind = bootstrap
	}
	switch kind {
	case other:
		if fromIstio(raw) {
			return errors.New(wholeDump)
		}
		return errors.New(`this is neither an Envoy bootstrap file nor a /config_dump; use "ecpctl apply" for individual resources`)
	case version1, configMap:
		return errors.New(Foreign(raw))
	}
	var file object
	d := json.NewDecoder(bytes.NewReader(raw))
	d.UseNumber() // numbers keep their text
	if err := d.Decode(&file); err != nil {
		return err
	}
	i.files = append(i.files, path.Base(name))
	switch kind {
	case dump:
		i.readDump(file)
	case response:
		i.apart = append(i.apart, len(i.files)-1)
		if bytes.Contains(raw, []byte(typePrefix+"envoy.api.v2.")) {
			i.old = append(i.old, path.Base(name))
		}
		i.readRows(file["resources"])
	default:
		if part := template.Find(raw); part != nil {
			const shown = 40
			text := strings.ToValidUTF8(string(part[:min(len(part), shown)]), "")
			i.remark("the file contains %s: if the file is a template, render it first (envsubst, helm template)", text)
		}
		i.readBootstrap(file)
		i.remarkMore(file.field("dynamic_resources"))
	}
	return nil
}

// readBootstrap adds the resources of a bootstrap.
func (i *Importer) readBootstrap(b object) {
	i.bootstrap, i.bootstrapFile = b, len(i.files)-1
	i.servers = serversIn(b.field("dynamic_resources"))
	cds := b.object("dynamic_resources").object("cds_config")
	i.clusterFile = cds.text("path") != "" || cds.object("path_config_source") != nil
	static := b.object("static_resources")
	for _, of := range []struct{ field, typeURL string }{{"secrets", TypeSecret}, {"clusters", TypeCluster}, {"listeners", TypeListener}} {
		rows, _ := static.field(of.field).([]any)
		for _, row := range rows {
			row, ok := row.(map[string]any)
			if !ok {
				continue
			}
			row["@type"] = of.typeURL
			i.add(row)
			if of.typeURL == TypeSecret {
				i.secrets = append(i.secrets, object(row).text("name"))
			}
		}
	}
	var rest []string
	for _, name := range slices.Sorted(maps.Keys(b)) {
		switch name {
		case "@type", "node", "admin", "static_resources", "staticResources", "dynamic_resources", "dynamicResources":
		default:
			rest = append(rest, name)
		}
	}
	if len(rest) > 0 && !i.options.Bootstrap {
		i.remark("%s: these settings belong in each Envoy's bootstrap file; use --bootstrap FILE to write a bootstrap file that includes them",
			strings.Join(rest, ", "))
	}
	if b.object("node").object("metadata").field("tenant") != nil {
		i.remark("node.metadata.tenant is omitted because the control plane would interpret it as the proxy's tenant")
	}
}

// remarkMore says where the Envoy gets resources that are not in its bootstrap.
func (i *Importer) remarkMore(dynamic any) {
	visit("", dynamic, func(_ string, o object) {
		if file := o.text("path"); file != "" {
			i.reads = append(i.reads, file)
		}
	})
	if len(i.servers) > 0 {
		i.remark("Envoy also loads resources from the xDS server in cluster %q: import Envoy's /config_dump?include_eds to include those resources", i.servers[0])
	}
}

func (i *Importer) remark(format string, args ...any) {
	i.remarks = append(i.remarks, fmt.Sprintf(format, args...))
}

// serversIn returns the clusters and targets that v names.
func serversIn(v any) []string {
	var out []string
	visit("", v, func(_ string, o object) {
		for _, field := range []string{"cluster_name", "target_uri", "cluster_names"} {
			for _, name := range list(o.field(field)) {
				if name, _ := name.(string); name != "" {
					out = append(out, name)
				}
			}
		}
	})
	return out
}

// readDump adds the resources of a /config_dump: the messages with a @type in the lists of its parts.
func (i *Importer) readDump(d object) {
	configs, ok := d["configs"].([]any)
	if !ok {
		configs = []any{map[string]any(d)} // a part of a dump
	}
	for _, config := range configs {
		config, _ := config.(map[string]any)
		if b := object(config).object("bootstrap"); b != nil {
			i.readBootstrap(b)
		}
		for _, list := range slices.Sorted(maps.Keys(config)) {
			// The bootstrap has what is static, and listeners have their inline routes.
			if strings.HasPrefix(list, "dynamic_") || list == "ecds_filters" {
				i.readRows(config[list])
			}
		}
	}
}

func (i *Importer) readRows(v any) {
	switch v := v.(type) {
	case []any:
		for _, row := range v {
			i.readRows(row)
		}
	case map[string]any:
		if object(v).text("@type") != "" {
			i.add(v)
			return
		}
		if own := object(v).object("cluster"); own != nil && object(v).text("version_info") == "" && !i.clusterFile {
			i.remark("cluster %q is not imported because Envoy creates it internally", own.text("name"))
			return
		}
		for _, name := range slices.Sorted(maps.Keys(v)) { // the active version comes before the one that warms
			if name != "error_state" && name != "draining_state" {
				i.readRows(v[name])
			}
		}
	}
}

// add adds a message. The first one with a name counts.
func (i *Importer) add(o object) {
	key, name := keyOf(o.text("@type"), nameOf(o)), nameOf(o)
	if name == "" || !i.known[key] {
		i.known[key] = true
		i.all = append(i.all, message{o, len(i.files) - 1})
	}
}

// keyOf identifies a message by its type and name.
func keyOf(typeURL, name string) string { return typeURL + " " + name }

func nameOf(o object) string {
	return cmp.Or(o.text("name"), o.text("cluster_name"))
}
