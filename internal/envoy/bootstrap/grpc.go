package bootstrap

import (
	"encoding/json"
	"errors"
	"fmt"
	"hash/fnv"
	"os"
	"path/filepath"
	"slices"
)

// PortableGRPC is the bootstrap of WriteGRPC that also works in a copy of its directory. gRPC takes relative paths from
// the working directory of the application.
const PortableGRPC = "portable.json"

// Names of the files that a gRPC application reads, PEM.
const (
	grpcCertificate = "certificate.pem"
	grpcKey         = "key.pem"
	grpcAuthority   = "authority.pem"
)

// GRPC returns the bootstrap of an application whose gRPC library speaks xDS itself, as JSON for GRPC_XDS_BOOTSTRAP.
// dir has the files of WriteGRPC; empty: the connection is plain. Of the options it uses those that say who the
// application is, and the addresses of the nodes.
func GRPC(o Options, dir string) ([]byte, error) {
	if err := o.check(); err != nil {
		return nil, err
	}
	self := node(o)
	delete(self, "client_features") // the library announces its own
	if self["locality"] == nil {
		self["locality"] = object{} // gRPC for Node.js requires the field
	}
	out := object{
		"node": self,
		// A server asks for this listener. gRPC has no default name for it.
		"server_listener_resource_name_template": "grpc/server?listening_address=%s",
	}
	credentials := object{"type": "insecure"}
	if dir != "" {
		pair := object{"certificate_file": filepath.Join(dir, grpcCertificate), "private_key_file": filepath.Join(dir, grpcKey)}
		// Clusters may name it in tls_certificate_provider_instance. It has no authority: that of the nodes certifies no
		// services.
		out["certificate_providers"] = object{"default": object{"plugin_name": "file_watcher", "config": pair}}
		credentials = object{"type": "tls", "config": object{
			"certificate_file": pair["certificate_file"], "private_key_file": pair["private_key_file"],
			"ca_certificate_file": filepath.Join(dir, grpcAuthority),
		}}
	}
	var servers []object
	for _, at := range spread(o.XDS, o.Proxy) {
		if _, err := socketAddress(at); err != nil {
			return nil, fmt.Errorf("xDS address: %w", err)
		}
		servers = append(servers, object{"server_uri": at, "channel_creds": []object{credentials}, "server_features": []string{"xds_v3"}})
	}
	out["xds_servers"] = servers
	text, err := json.MarshalIndent(out, "", "  ")
	return append(text, '\n'), err
}

// spread lets each application begin with another node: gRPC takes the first one that answers.
func spread(nodes []string, id string) []string {
	h := fnv.New32a()
	_, _ = h.Write([]byte(id)) // it never fails
	first := int(h.Sum32() % uint32(len(nodes)))
	return slices.Concat(nodes[first:], nodes[:first])
}

// WriteGRPC is like Write, for a gRPC application. It looks for a new certificate every ten minutes.
func WriteGRPC(dir string, o Options, m Material) (string, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return "", err
	}
	text, err := GRPC(o, dir)
	if err != nil {
		return "", err
	}
	portable, err := GRPC(o, ".")
	if err != nil {
		return "", err
	}
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return "", err
	}
	path := filepath.Join(dir, "bootstrap.json")
	return path, errors.Join(
		replaceFile(filepath.Join(dir, grpcAuthority), m.Authority),
		replaceFile(filepath.Join(dir, grpcKey), m.Key),
		replaceFile(filepath.Join(dir, grpcCertificate), m.Certificate),
		replaceFile(path, text),
		replaceFile(filepath.Join(dir, PortableGRPC), portable),
	)
}
