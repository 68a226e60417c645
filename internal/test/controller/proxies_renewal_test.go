//go:build full

package controller

import (
	"crypto/x509"
	"encoding/json"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/org/envoy-control-plane/fsm/spiffe"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/pki"
)

const day = 24 * time.Hour

// age replaces the proxies' certificate with one that is due for renewal in a moment, so that the
// controller's timer must fire.
func (s *managed) age() {
	ca := must(pki.Open(s.pkiDir, pki.Proxies))
	pair := must(ca.Issue(pki.Request{Who: spiffe.Name{Tenant: s.name, Fleet: s.fleet}, For: 20*day + 2*time.Second}))
	s.patch(identity, "", "data: "+string(must(json.Marshal(map[string][]byte{"tls.crt": pair.Certificate, "tls.key": pair.Key}))))
}

func (s *managed) wantRenewal() {
	s.Helper()
	s.awaitCertificate("a renewed certificate", func(c *x509.Certificate) bool { return time.Until(c.NotAfter) > 29*day })
}

func (s *managed) wantExpiryMetric(c *x509.Certificate) {
	s.Helper()
	want := strconv.FormatFloat(float64(c.NotAfter.Unix()), 'g', -1, 64)
	s.await("the expiry", want, func() string {
		_, rest, _ := strings.Cut(s.controller.read("/metrics"), `proxy_certificate_expiry_timestamp_seconds{fleet="`+s.fleet+`"} `)
		value, _, _ := strings.Cut(rest, "\n")
		return value
	})
}

func TestCertificateOfManagedProxies(t *testing.T) {
	t.Parallel()
	s := newManaged(newScenario(t, sharedNodes))
	s.manage("all")
	s.wantObjects("edge", allObjects)
	s.patch(identity, "", "data: {tls.key: Y29ycnVwdA==}")
	s.wantExpiryMetric(s.currentCertificate())

	s.delete("Gateway/edge")
	s.gateway()
	uid := string(get[object](s.scenario, "Gateway/edge").UID)
	s.awaitCertificate("the successor's certificate", func(c *x509.Certificate) bool { return pki.GatewayOf(c) == uid })
	s.await("the fleet's owner", uid, func() string {
		fleet, err := s.api.GetFleet(s.Context(), s.fleet)
		if err != nil { // the predecessor's fleet may have been deleted
			return err.Error()
		}
		return fleet.Labels[pki.LabelGatewayUID]
	})

	next := t.TempDir()
	s.ok(nil, pki.Init(next, pki.DefaultTrustDomain))
	for _, name := range []string{"nodes.crt", "nodes.key", "proxies.crt", "proxies.key"} {
		s.ok(nil, os.Rename(filepath.Join(next, name), filepath.Join(s.pkiDir, name)))
	}
	cas := must(pki.OpenDirectory(s.pkiDir, pki.DefaultTrustDomain)).Current()
	s.awaitCertificate("the new CA", func(c *x509.Certificate) bool { return c.CheckSignatureFrom(cas.Proxies.Certificate()) == nil })
	s.await("the nodes' CA", string(cas.NodeBundle), func() string { return string(get[corev1.Secret](s.scenario, identity).Data["ca.crt"]) })
}

func TestRenewalThatFailsOrIsTurnedOff(t *testing.T) {
	t.Parallel()
	s := newManaged(newScenario(t, sharedNodes))
	s.manage("all")
	s.wantObjects("edge", allObjects)
	s.stop()

	// Without proxies, the controller needs no further permission to warn of the expiry.
	s.age()
	s.limitPermissions("")
	s.start()
	s.wantCondition("Gateway/edge", proxiesReady+"=False CertificateNotRenewed", "--proxies none")
	s.wantEvent("edge", "CertificateNotRenewed")
	s.wantExpiryMetric(s.currentCertificate())
	s.wantObjects("edge", allObjects)
	s.stop()

	s.patch(identity, "", "immutable: true")
	s.token = s.kube.Token
	s.manage("all")
	s.wantCondition("Gateway/edge", "Programmed=False NoResources", "write Secret edge-ecp", "immutable")
	s.wantFailing(1)
	s.delete(identity)
	s.wantRenewal()
}

func TestRenewalWithoutNodes(t *testing.T) {
	t.Parallel()
	s := newManaged(newScenario(t, sharedNodes))
	s.manage("all")
	s.wantObjects("edge", allObjects)
	s.stop()

	// Neither may a missing class or EnvoyProxy stop the renewal, or remove anything.
	s.delete("GatewayClass/$NS")
	s.patch("Gateway/edge", "", "spec: {infrastructure: {parametersRef: {group: gateway.envoyproxy.io, kind: EnvoyProxy, name: missing}}}")
	s.age()
	s.manage("all", "--server", "http://"+launch.Loopback(s.spare[0]))
	s.wantRenewal()
	s.wantObjects("edge", allObjects)
}
