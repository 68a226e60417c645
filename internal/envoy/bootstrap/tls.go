package bootstrap

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/org/envoy-control-plane/internal/atomicfile"
	"github.com/org/envoy-control-plane/internal/envoy/sdsfile"
)

// TLS names the two files from which an Envoy reads its certificate, and the authority of the nodes. Envoy
// renews certificates without a restart only if it reads them as secrets (SDS), and takes one secret a file.
type TLS struct{ Certificate, Authority string }

// Material is what the files contain, PEM.
type Material struct {
	// Certificate of the proxy, and its key.
	Certificate, Key []byte
	// Authority certifies the nodes.
	Authority []byte
	// TrustDomain names the cluster.
	TrustDomain string
}

// Portable is the bootstrap that also works in a copy of its directory. Envoy takes relative paths from its working
// directory, so it must be started in there.
const Portable = "portable.yaml"

// Write stores the bootstrap of an Envoy in a directory, with the files that it names, and returns the path of the
// bootstrap. An Envoy that runs takes a new certificate at once: each file changes as a whole. The bootstrap has
// absolute paths, because released versions let people start it from any directory. Portable is beside it.
func Write(dir string, o Options, m Material) (string, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return "", err
	}
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return "", err
	}
	o.TLS = &TLS{Certificate: filepath.Join(dir, "certificate.yaml"), Authority: filepath.Join(dir, "authority.yaml")}
	text, err := Envoy(o)
	if err != nil {
		return "", err
	}
	relative := o
	// Envoy refuses to watch a path without a slash.
	relative.TLS = &TLS{Certificate: "./certificate.yaml", Authority: "./authority.yaml"}
	portable, err := Envoy(relative)
	if err != nil {
		return "", err
	}
	path := filepath.Join(dir, "bootstrap.yaml")
	return path, errors.Join(
		o.TLS.write(&m),
		replaceFile(path, text),
		replaceFile(filepath.Join(dir, Portable), portable),
	)
}

// WriteFile stores the bootstrap of an Envoy in a file. With material, the files that it names are beside it.
func WriteFile(path string, o Options, m *Material) error {
	path, err := filepath.Abs(path)
	if err != nil {
		return err
	}
	if m != nil {
		base := strings.TrimSuffix(path, filepath.Ext(path))
		o.TLS = &TLS{Certificate: base + "-certificate.yaml", Authority: base + "-authority.yaml"}
	}
	text, err := Envoy(o)
	if err != nil {
		return err
	}
	if m != nil {
		err = o.TLS.write(m)
	}
	return errors.Join(err, replaceFile(path, text))
}

// write stores the two files.
func (t *TLS) write(m *Material) error {
	certificate, certificateErr := sdsfile.Certificate(m.Certificate, m.Key)
	authority, authorityErr := sdsfile.Authority(m.Authority, m.TrustDomain)
	if err := errors.Join(certificateErr, authorityErr); err != nil {
		return fmt.Errorf("encode the certificates: %w", err)
	}
	return errors.Join(replaceFile(t.Authority, authority), replaceFile(t.Certificate, certificate))
}

// replaceFile writes a file that only its owner can read.
func replaceFile(path string, text []byte) error { return atomicfile.Write(path, text, 0o600) }

// transportSocket makes the connection to the nodes use TLS. Envoy offers no more than TLS 1.2 unless told.
func (t *TLS) transportSocket() object {
	source := func(name, path string) object {
		return object{"name": name, "sds_config": object{
			"path_config_source": object{"path": path}, "resource_api_version": "V3",
		}}
	}
	return object{
		"name": "envoy.transport_sockets.tls",
		"typed_config": object{
			"@type": "type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext",
			"common_tls_context": object{
				"alpn_protocols":                       []string{"h2"},
				"tls_params":                           object{"tls_minimum_protocol_version": "TLSv1_3", "tls_maximum_protocol_version": "TLSv1_3"},
				"tls_certificate_sds_secret_configs":   []object{source(sdsfile.CertificateName, t.Certificate)},
				"validation_context_sds_secret_config": source(sdsfile.AuthorityName, t.Authority),
			},
		},
	}
}
