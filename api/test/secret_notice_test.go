package api_test

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
)

func TestCertificatesThatEnvoyRejects(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy, withSealer).withFleet()
	r.put(secretsPath+"/site", tlsSecret(issued(t, "site", "ca", time.Hour, "shop.example.com"))).is(201)
	r.post(changePath, withDocuments("", gatewayWith(tlsListener))).is(201)
	// In a fleet without documents, the prefix of generated resources is an ordinary name.
	r.put(secretsPath+"/raw", tlsSecret(issued(t, "raw", "ca", time.Hour, "raw.example.com"))).is(201)
	r.put(fleetsURL+"/raw", "").is(201)
	r.post(fleetsURL+"/raw/changes", upserts(listener("gateway/raw", `,
		"address":{"socket_address":{"address":"0.0.0.0","port_value":443}},
		"filter_chains":[{"transport_socket":{"name":"tls","typed_config":{
			"@type":"type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.DownstreamTlsContext",
			"common_tls_context":{"tls_certificate_sds_secret_configs":[
				{"name":"raw","sds_config":{"ads":{},"resource_api_version":"V3"}}]}}}}]`))).is(201)
	keys := map[int]crypto.Signer{}
	for _, bits := range []int{1024, 2048} {
		key, err := rsa.GenerateKey(rand.Reader, bits)
		if err != nil {
			t.Fatal(err)
		}
		keys[bits] = key
	}
	ec, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	keys[256] = ec
	names := []string{"shop.test"}
	mustStaple := []pkix.Extension{{Id: asn1.ObjectIdentifier{1, 3, 6, 1, 5, 5, 7, 1, 24}, Value: []byte{0x30, 3, 2, 1, 5}}}
	for i, c := range []struct {
		want     string
		bits     int
		template *x509.Certificate
	}{
		{"", 2048, &x509.Certificate{DNSNames: names}},
		{"", 2048, &x509.Certificate{Subject: pkix.Name{CommonName: "shop"}}},
		{"2048 bits", 1024, &x509.Certificate{DNSNames: names}},
		{"common name", 2048, &x509.Certificate{}},
		{"OCSP", 2048, &x509.Certificate{DNSNames: names, ExtraExtensions: mustStaple}},
		{"", 256, &x509.Certificate{DNSNames: names}},
		{"", 256, &x509.Certificate{DNSNames: names, KeyUsage: x509.KeyUsageDigitalSignature | x509.KeyUsageKeyAgreement}},
		{"", 2048, &x509.Certificate{DNSNames: names, KeyUsage: x509.KeyUsageKeyEncipherment}},
		{"", 256, &x509.Certificate{DNSNames: names, KeyUsage: x509.KeyUsageCertSign}},
		{"digitalSignature", 256, &x509.Certificate{DNSNames: names, KeyUsage: x509.KeyUsageKeyEncipherment}},
	} {
		c.template.NotBefore, c.template.NotAfter = time.Now().Add(-time.Hour), time.Now().AddDate(1, 0, 0)
		der, err := x509.CreateCertificate(rand.Reader, c.template, c.template, keys[c.bits].Public(), keys[c.bits])
		if err != nil {
			t.Fatal(err)
		}
		body := fmt.Sprintf(`{"tls_certificate": {"certificate_chain": {"inline_string": %q}, "private_key": {"filename": "key.pem"}}}`,
			pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
		got := decoded[wire.SecretWritten](r.put(fmt.Sprint(secretsPath, "/site-", i), body), 201)
		if (got.Notices == nil) != (c.want == "") || !strings.Contains(fmt.Sprint(got.Notices), c.want) || got.Warnings != nil {
			t.Errorf("case %d: got %+v, want the notice %q", i, got, c.want)
		}
		r.put(secretsPath+"/raw", body).is(200)
		if c.want == "" {
			r.put(secretsPath+"/site", body).is(200)
			continue
		}
		r.put(secretsPath+"/site", body).refused(wire.CodeInvalidResource)
		r.post(applyPath+"edge", `{"secrets":[{"name":"site",`+body[1:]+`]}`).refused(wire.CodeInvalidResource)
	}
}
