//go:build full

package controller

import (
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/short"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// versions returns the Raft index, and the resourceVersion of everything but the Lease and the class.
func (s *scenario) versions() map[string]string {
	cluster, err := s.api.Cluster(s.Context())
	s.ok(cluster, err)
	// The features of the class change when another test removes a CRD.
	all := map[string]string{"Raft": fmt.Sprint(cluster.Index), "class": fmt.Sprint(get[object](s, "GatewayClass/$NS").Status.Conditions)}
	for _, kind := range []string{"Gateway", "ListenerSet", "HTTPRoute", "GRPCRoute", "BackendTLSPolicy", "Service", "Event"} {
		for _, o := range get[struct{ Items []object }](s, kind+"/").Items {
			all[kind+"/"+o.Name] = o.ResourceVersion
		}
	}
	return all
}

// The test has nodes of its own, so that no other one moves the Raft index.
func TestNothingIsWrittenAtRest(t *testing.T) {
	t.Parallel()
	s := newScenario(t, local.TestCluster(t, nodeOptions(t.TempDir()))).run()
	s.setStrategy("1ms")
	s.addGrantedRoute()
	s.apply("ConfigMap/ca", fmt.Sprintf("data: {ca.crt: %q}", s.certificate("$NS", "site")))
	s.apply("BackendTLSPolicy/b", "spec: {targetRefs: [{group: '', kind: Service, name: b}], "+
		"validation: {hostname: b.test, caCertificateRefs: [{group: '', kind: ConfigMap, name: ca}]}}")
	s.apply("GRPCRoute/grpc", "spec: {parentRefs: [{name: edge}], hostnames: [grpc.test], rules: [{"+to("b")+"}]}")
	s.apply("ListenerSet/more", "spec: {parentRef: {name: edge}, listeners: ["+httpsListener(s.spare[0], "$NS")+"]}")
	s.grant("secrets", "Gateway", "Secret")
	s.gateway(httpsListener(s.spare[1], "$OTHER"))
	s.route("invalid", to("a")+invalidRegex)
	s.route("refused", to("a")+refusedByNodes)
	s.wantCondition("Gateway/edge", "https.ResolvedRefs=False InvalidCertificateRef", "does not exist")
	s.wantCondition("BackendTLSPolicy/b", "Accepted=True")
	s.wantCondition("ListenerSet/more", "Programmed=True")
	s.wantCondition("HTTPRoute/invalid", "Accepted=False")
	s.wantCondition("HTTPRoute/refused", "Accepted=False")
	s.route("rejected", to("a")+rejectedByEnvoy) // the last rollout is a failed one
	s.wantCondition("HTTPRoute/rejected", rolloutFailed)
	s.wantEvent("rejected", "RolloutFailed")
	s.waitUntilStable()

	var before map[string]string
	testkit.Until(t, "the writes have ended", func() bool {
		before = s.versions()
		time.Sleep(2 * time.Second)
		return maps.Equal(before, s.versions())
	})
	s.restart()
	testkit.Until(t, "the new controller has reconciled", func() bool { return s.controller.metric(`reconciles_total{queue="reports"}`) > 0 })
	if short.Soaking() {
		testkit.Until(t, "the next audit", func() bool { return s.controller.metric(`reconciles_total{queue="audits"}`) > 1 })
	}
	time.Sleep(2 * time.Second)
	if after := s.versions(); !maps.Equal(before, after) {
		t.Errorf("something has been written:\nbefore %v\nafter  %v", before, after)
	}
}
