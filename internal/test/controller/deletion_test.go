//go:build full

package controller

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
)

// The cluster has no garbage collector, so the test does its work.
func TestGatewayDeletedAndCreatedAgain(t *testing.T) {
	t.Parallel()
	s := newScenario(t, sharedNodes)
	s.apply("ListenerSet/more", "spec: {parentRef: {name: edge}, listeners: ["+listener("more", s.spare[0], "")+"]}")
	s.start()
	s.wantCondition("Gateway/edge", "Programmed=False Pending", "no proxy")
	s.wantCondition("ListenerSet/more", "Accepted=True")
	address := s.addresses()

	s.delete("Gateway/edge")
	s.wantCondition("ListenerSet/more", "Accepted=False ParentNotAccepted", "does not exist")
	s.patch("Service/edge-envoy", "", "metadata: {ownerReferences: null}")
	s.gateway()
	s.wantCondition("ListenerSet/more", "Accepted=True")
	s.await("the address of the orphaned Service", address, s.addresses)
	s.await("its owner", string(get[object](s, "Gateway/edge").UID), func() (uids string) {
		for _, owner := range get[object](s, "Service/edge-envoy").OwnerReferences {
			uids += string(owner.UID)
		}
		return uids
	})

	// Deletion increases the generation, so the condition shows that the controller has seen it.
	s.patch("Gateway/edge", "", "metadata: {finalizers: [example.com/wait]}")
	s.delete("Gateway/edge")
	s.wantCondition("Gateway/edge", "Accepted=True")
	s.delete("Service/edge-envoy")
	s.wantCondition("Gateway/edge", "Programmed=False AddressNotAssigned")
	if services := get[corev1.ServiceList](s, "Service/").Items; len(services) != 2 {
		t.Errorf("want only the two backends, got %d Services", len(services))
	}
}
