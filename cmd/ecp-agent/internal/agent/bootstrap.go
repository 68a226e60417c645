//go:build linux

package agent

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"sigs.k8s.io/yaml"

	"github.com/org/envoy-control-plane/cmd/ecp-agent/internal/config"
	"github.com/org/envoy-control-plane/cmd/internal/manifest"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
)

// object is a part of an Envoy message in JSON form. Its lists are []any.
type object = map[string]any

// child returns the object in a field, and creates it if it is missing.
func child(o object, name string) object {
	c, ok := o[name].(object)
	if !ok {
		c = object{}
		o[name] = c
	}
	return c
}

// xdsCluster returns the cluster of the nodes in a bootstrap.
func xdsCluster(b object) object {
	clusters, _ := child(b, "static_resources")["clusters"].([]any)
	cluster, _ := clusters[0].(object) // Package bootstrap puts it first.
	return cluster
}

// bootstrap returns what "ecpctl bootstrap" would generate, with a placeholder for the addresses of
// the nodes, and with the admin interface on a Unix socket.
func (s Spec) bootstrap(id agentapi.Identity, tls *bootstrap.TLS) (object, error) {
	o := bootstrap.Options{
		Proxy: id.ID, Fleet: id.Fleet, Tenant: id.Tenant, XDS: []string{"127.0.0.1:1"}, TLS: tls,
		Region: s.Region, Zone: s.Zone, SubZone: s.SubZone, Labels: s.Labels,
		MetricsInterval: time.Duration(s.MetricsInterval), KeepStats: s.LiveMetricsOnly, Sources: s.MergeSources,
		EnvoyVersion: s.Version, DrainsImmediately: true,
	}
	if s.Merge != nil {
		if err := decode(s.Merge, &o.Own); err != nil {
			return nil, err
		}
	}
	text, err := bootstrap.Envoy(o)
	if err == nil {
		text, err = yaml.YAMLToJSON(text)
	}
	if err != nil {
		return nil, err
	}
	var b object
	if err := decode(text, &b); err != nil {
		return nil, err
	}
	// Socket paths are relative to Envoy's working directory, because they are limited to 107 bytes.
	child(b, "admin")["address"] = object{"pipe": object{"path": adminSocket, "mode": 0o600}}
	// A merged bootstrap may list the nodes that it knew, which would make the proxy look stranded.
	delete(child(child(b, "node"), "metadata"), "nodes")
	if s.LiveMetricsOnly {
		child(child(b, "node"), "metadata")[agentapi.LiveMetricsOnlyKey] = true
	}
	return b, nil
}

// instanceBootstrap returns the bootstrap of an instance. Envoy reads the addresses of the nodes from
// a file that it watches, so it learns of new nodes without a restart.
func (a *Agent) instanceBootstrap(i *Instance) (object, error) {
	tls := &bootstrap.TLS{Certificate: a.layout.TLS(certificateFile), Authority: a.layout.TLS(authorityFile)}
	b, err := i.Spec.bootstrap(i.Identity, tls)
	if err != nil {
		return nil, err
	}
	child(child(b, "node"), "metadata")[agentapi.InstanceKey] = i.ID
	cluster := xdsCluster(b)
	delete(cluster, "load_assignment")
	cluster["type"] = "EDS"
	cluster["transport_socket_matches"] = []any{cacheTransport()}
	cluster["eds_cluster_config"] = object{"service_name": edsService, "eds_config": object{
		"resource_api_version": "V3", "path_config_source": object{"path": i.path(edsFile)},
	}}
	return b, nil
}

// readMerge reads an existing bootstrap as "ecpctl bootstrap --merge" does.
func readMerge(path string) (own json.RawMessage, sources []string, err error) {
	whole := func(d manifest.Document) ([]manifest.Document, error) { return []manifest.Document{d}, nil }
	docs, err := manifest.Reader{Expand: whole}.ReadFile(path)
	if err != nil {
		return nil, nil, err
	}
	if len(docs) != 1 {
		return nil, nil, fmt.Errorf("%s has %d documents, but a bootstrap must be exactly one", path, len(docs))
	}
	importer := envoyfile.NewImporter(envoyfile.Options{Bootstrap: true})
	if err := importer.Read(path, docs[0].Raw); err != nil {
		return nil, nil, fmt.Errorf("%s: %w", path, err)
	}
	found, err := importer.Finish()
	if err == nil {
		err = checkAdmin(found.Bootstrap)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w", path, err)
	}
	own, err = json.Marshal(found.Bootstrap)
	return own, found.Sources, err
}

// checkAdmin refuses a fixed admin address, which two Envoys could not share during a restart.
// Replacing it silently would break whatever scrapes it.
func checkAdmin(b object) error {
	if b == nil {
		return errors.New("the file is not an Envoy bootstrap")
	}
	admin, _ := b["admin"].(object)
	address, _ := admin["address"].(object)
	fixed := address["pipe"] != nil
	for _, socket := range address {
		fields, _ := socket.(object)
		for name, value := range fields {
			fixed = fixed || envoyfile.Snake(name) == "port_value" && fmt.Sprint(value) != "0"
		}
	}
	if fixed {
		return errors.New("admin.address is a fixed port or path, but the agent gives each Envoy its own admin socket. " +
			"Remove admin.address; to scrape statistics, add the listener that docs/proxies/agent.md describes to the fleet")
	}
	return nil
}

// decode parses JSON without rounding large integers.
func decode(text []byte, v any) error {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	return d.Decode(v)
}

// writeShared writes a JSON file for Envoy.
func writeShared(layout config.Layout, path string, content object) error {
	text, err := json.MarshalIndent(content, "", "  ")
	if err != nil {
		return err
	}
	return layout.WriteShared(path, text)
}
