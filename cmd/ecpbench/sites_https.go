package main

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/fsm/spiffe"
	"github.com/org/envoy-control-plane/internal/pki"
)

// secretsArgs writes a key file into dir, and returns the flags with which nodes store and serve secrets.
func secretsArgs(dir string) ([]string, error) {
	key, path := make([]byte, 32), filepath.Join(dir, "secrets.key")
	_, _ = rand.Read(key) // never fails
	err := os.WriteFile(path, base64.StdEncoding.AppendEncode(nil, key), 0o600)
	return []string{"--secrets-key-file", path, "--insecure-xds"}, err
}

// putCertificates stores a certificate for each of the first count sites, under the site's name.
func putCertificates(ctx context.Context, api *client.Client, count int) error {
	dir, err := makeAuthorities()
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	ca, err := pki.Open(dir, pki.Nodes)
	if err != nil {
		return err
	}
	for i := range count {
		pair, err := ca.Issue(pki.Request{Who: spiffe.Name{Node: nodeName}, Hosts: []string{siteName(i)}, For: certificateLife})
		if err != nil {
			return err
		}
		if _, err := api.PutSecret(ctx, siteName(i), fmt.Appendf(nil, certificateFormat, pair.Certificate, pair.Key)); err != nil {
			return err
		}
	}
	return nil
}

// httpsSite returns the documents of a site that is also served with its own certificate.
func (s *sites) httpsSite(i int) []json.RawMessage {
	return []json.RawMessage{fmt.Appendf(nil, listenerSetDocument, siteName(i), s.httpsPort), fmt.Appendf(nil, httpsRouteDocument, siteName(i))}
}

const (
	certificateFormat   = `{"tls_certificate":{"certificate_chain":{"inline_string":%q},"private_key":{"inline_string":%q}}}`
	listenerSetDocument = `{"apiVersion":"gateway.networking.k8s.io/v1","kind":"ListenerSet","metadata":{"name":%[1]q},
		"spec":{"parentRef":{"name":"sites"},"listeners":[
			{"name":"https","protocol":"HTTPS","port":%d,"hostname":%[1]q,"tls":{"certificateRefs":[{"name":%[1]q}]}}]}}`
	httpsRouteDocument = `{"apiVersion":"gateway.networking.k8s.io/v1","kind":"HTTPRoute","metadata":{"name":%[1]q},
		"spec":{"parentRefs":[{"kind":"ListenerSet","name":%[1]q}],"rules":[{"backendRefs":[{"name":"web","port":80}]}]}}`
)
