package main

import (
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/org/envoy-control-plane/fsm/spiffe"
	"github.com/org/envoy-control-plane/internal/pki"
	"github.com/org/envoy-control-plane/xds"
)

// ecpTLS is the name of ecp when it takes only proxies with certificates.
const ecpTLS = "ecp-tls"

// certificateLife is more than a run takes.
const certificateLife = 30 * 24 * time.Hour

// makeAuthorities makes the authorities of nodes and proxies in a new directory.
func makeAuthorities() (dir string, err error) {
	if dir, err = os.MkdirTemp("", "ecpbench-"); err != nil {
		return "", fmt.Errorf("make a directory for certificates: %w", err)
	}
	if err := pki.Init(dir, pki.DefaultTrustDomain); err != nil {
		return "", errors.Join(err, os.RemoveAll(dir))
	}
	return dir, nil
}

// nodeTLS returns the same settings as a node has with --xds-tls=only.
func nodeTLS(authorities string) (*xds.TLS, error) {
	nodes, err := pki.Open(authorities, pki.Nodes)
	if err != nil {
		return nil, err
	}
	pair, err := nodes.Issue(pki.Request{Who: spiffe.Name{Node: nodeName}, For: certificateLife})
	if err != nil {
		return nil, err
	}
	own := filepath.Join(authorities, nodeName)
	if err := pair.Write(own); err != nil {
		return nil, err
	}
	files, err := pki.Load(own+".crt", own+".key", filepath.Join(authorities, pki.Proxies+".crt"))
	if err != nil {
		return nil, err
	}
	return &xds.TLS{Server: files.Server(), TrustDomain: pki.DefaultTrustDomain, Only: true}, nil
}

// certify gives each proxy a certificate of its own. Without authorities they connect without TLS. They
// offer the same key exchanges as Envoy 1.40: X25519 with ML-KEM first.
func (s *proxySet) certify(authorities string) error {
	return s.certifyAs(authorities, func(p *proxy) spiffe.Name {
		return spiffe.Name{Tenant: tenantName, Fleet: fleetName(p.fleet), Proxy: p.id}
	})
}

// certifyAs is like certify, with the identities that nameOf returns.
func (s *proxySet) certifyAs(authorities string, nameOf func(*proxy) spiffe.Name) error {
	if authorities == "" {
		for _, p := range s.all {
			p.credentials = insecure.NewCredentials()
		}
		return nil
	}
	proxies, err := pki.Open(authorities, pki.Proxies)
	if err != nil {
		return err
	}
	for _, p := range s.all {
		pair, err := proxies.Issue(pki.Request{Who: nameOf(p), For: certificateLife})
		if err != nil {
			return err
		}
		cert, err := tls.X509KeyPair(pair.Certificate, pair.Key)
		if err != nil {
			return fmt.Errorf("certificate of %s: %w", p.id, err)
		}
		p.credentials = credentials.NewTLS(&tls.Config{
			MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{cert},
			InsecureSkipVerify: true, //nolint:gosec // what it costs a proxy to verify the node is not measured
		})
	}
	return nil
}
