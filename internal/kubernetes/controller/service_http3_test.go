package controller

import (
	"encoding/json"
	"slices"
	"testing"

	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"
)

func TestServicePortsForHTTP3(t *testing.T) {
	const id, isAccepted = "Gateway/default/edge", `{"type": "Accepted", "status": "True"}`
	r := &report{statuses: map[string]json.RawMessage{id: []byte(`{"conditions": [` + isAccepted + `], "listeners": [
		{"name": "a", "conditions": [` + isAccepted + `, {"type": "ecp.internal/HTTP3", "status": "True"}]},
		{"name": "b", "conditions": [` + isAccepted + `]}]}`)}}
	r.documents = documents{id: {kind: "Gateway", id: id, document: []byte(`{"spec": {"listeners": [
		{"name": "a", "port": 443, "protocol": "HTTPS"}, {"name": "b", "port": 444, "protocol": "HTTPS"}]}}`)}}
	var got []string
	for _, port := range servicePorts(id, &gatewayv1.Gateway{}, r) {
		got = append(got, port.Name)
	}
	if want := []string{"tcp-443", "tcp-444", "udp-443"}; !slices.Equal(got, want) {
		t.Errorf("got the ports %v, want %v", got, want)
	}
}
