package local

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/org/envoy-control-plane/internal/launch"
)

// StepCA is a running step-ca, a private ACME certificate authority (CA), for tests.
type StepCA struct {
	*launch.Process

	// Directory is the ACME directory URL, and CA is the path of the CA certificate to trust for
	// it.
	Directory, CA string
}

// StepCAOptions describe how to start a StepCA.
type StepCAOptions struct {
	Dir string
	// DNS is the address of the DNS server that resolves the names to validate.
	DNS string
	// Answers is the port where step-ca validates HTTP-01 challenges.
	Answers int
}

// StartStepCA starts a CA that issues certificates for 15 minutes.
func StartStepCA(ctx context.Context, o StepCAOptions) (*StepCA, error) {
	bins, err := Make(ctx, "step-ca")
	if err != nil {
		return nil, err
	}
	ports, err := launch.FreePorts(1)
	if err != nil {
		return nil, err
	}
	address, key, file := launch.Loopback(ports[0]), filepath.Join(o.Dir, "ca.key"), filepath.Join(o.Dir, "ca.json")
	s := &StepCA{Directory: "https://" + address + "/acme/acme/directory", CA: filepath.Join(o.Dir, "ca.crt")}
	settings, err := json.Marshal(map[string]any{
		"root": s.CA, "crt": s.CA, "key": key, "address": address, "dnsNames": []string{"127.0.0.1"},
		"logger": map[string]any{"format": "text"},
		"db":     map[string]any{"type": "bbolt", "dataSource": filepath.Join(o.Dir, "db")},
		"authority": map[string]any{"provisioners": []any{map[string]any{
			"type": "ACME", "name": "acme", "claims": map[string]any{"defaultTLSCertDuration": "15m"},
		}}},
	})
	if err := errors.Join(err, os.WriteFile(file, settings, 0o600), writeRoot(s.CA, key)); err != nil {
		return nil, fmt.Errorf("start step-ca: %w", err)
	}
	s.Process, err = StartProgram(ctx, ProgramOptions{
		Path: bins[0], Dir: o.Dir, Env: []string{"STEPPATH=" + o.Dir},
		Args:  []string{file, "--resolver", o.DNS, "--insecure", "--acme-http-port", strconv.Itoa(o.Answers)},
		Ready: func(ctx context.Context) bool { return takes(ctx, address) },
	})
	if err != nil {
		return nil, err
	}
	return s, nil
}

// writeRoot writes a new self-signed CA certificate and its key.
func writeRoot(certFile, keyFile string) error {
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	root := &x509.Certificate{
		Subject: pkix.Name{CommonName: "step-ca test root"}, IsCA: true, BasicConstraintsValid: true,
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(48 * time.Hour),
		KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
	}
	cert, err := x509.CreateCertificate(rand.Reader, root, root, private.Public(), private)
	if err != nil {
		return err
	}
	key, err := x509.MarshalPKCS8PrivateKey(private)
	return errors.Join(err,
		os.WriteFile(certFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}), 0o600),
		os.WriteFile(keyFile, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}), 0o600))
}
