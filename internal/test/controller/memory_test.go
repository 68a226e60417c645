//go:build full

package controller

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
)

// allocated starts a controller, and returns the bytes that it has allocated by the time it is ready.
func (s *scenario) allocated() float64 {
	s.start()
	defer s.stop()
	s.await("readiness", "", func() string { return s.controller.read("/readyz") })
	_, rest, _ := strings.Cut(s.controller.read("/metrics"), "\ngo_memstats_alloc_bytes_total ")
	return must(strconv.ParseFloat(strings.Fields(rest)[0], 64))
}

// This test is not parallel, because every controller watches the objects of all tests.
func TestUnusedConfigMapsCostNoMemory(t *testing.T) {
	const count, size = 24, 1_000_000
	s := newScenario(t, sharedNodes)
	s.delete("GatewayClass/$NS") // the work of a leader would blur the result
	before := s.allocated()
	for i := range count {
		id := fmt.Sprint("ConfigMap/unused-", i)
		s.apply(id, "data: {ca.crt: "+strings.Repeat("x", size)+"}")
		t.Cleanup(func() { s.delete(id) })
	}
	if more := s.allocated() - before; more > count*size {
		t.Errorf("%d MB of ConfigMaps make the controller allocate %.0f MB", count*size/1_000_000, more/1e6)
	}
}

func TestConfigMapIsReadWhenItIsUsed(t *testing.T) {
	s := running(t)
	s.apply("BackendTLSPolicy/a", "spec: {targetRefs: [{group: '', kind: Service, name: a}], "+
		"validation: {hostname: a.test, caCertificateRefs: [{group: '', kind: ConfigMap, name: ca}]}}")
	s.wantCondition("BackendTLSPolicy/a", "ResolvedRefs=False", "does not exist")
	s.apply("ConfigMap/ca", "data: {ca.crt: not PEM}")
	s.wantCondition("BackendTLSPolicy/a", "ResolvedRefs=False", "valid PEM")
	s.apply("ConfigMap/ca", fmt.Sprintf("data: {ca.crt: %q}", s.certificate("$NS", "site")))
	s.wantCondition("BackendTLSPolicy/a", "ResolvedRefs=True")
	s.delete("ConfigMap/ca")
	s.wantCondition("BackendTLSPolicy/a", "ResolvedRefs=False", "does not exist")
}
