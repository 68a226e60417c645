//go:build full

package controller

import (
	"encoding/json"
	"os"
	"strconv"
	"strings"
	"time"

	discoveryv1 "k8s.io/api/discovery/v1"
	"sigs.k8s.io/yaml"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
)

// storeFleetBeforePolicies stores the scenario's fleet as a controller that ignored policies left it.
// That fleet serves the route "steady".
func (s *scenario) storeFleetBeforePolicies() {
	s.Helper()
	variables := strings.NewReplacer(
		"$PORT", strconv.Itoa(s.port),
		"$POD", get[discoveryv1.EndpointSlice](s, "EndpointSlice/a").Endpoints[0].Addresses[0],
		"$CREATED", get[object](s, "HTTPRoute/steady").CreationTimestamp.UTC().Format(time.RFC3339),
	)
	text := variables.Replace(s.expand(string(must(os.ReadFile("testdata/fleet-before-policies.yaml")))))
	var stored struct {
		Labels    map[string]string
		Endpoints json.RawMessage
		Documents []json.RawMessage
	}
	s.ok(nil, yaml.Unmarshal([]byte(text), &stored))

	s.ok(s.api.PutFleet(s.Context(), s.fleet, wire.FleetPut{Labels: stored.Labels}))
	s.ok(s.api.PutEndpoints(s.Context(), s.expand("$NS/a:80"), stored.Endpoints))
	s.ok(s.api.Change(s.Context(), s.fleet, wire.ChangeSet{Documents: stored.Documents}, client.ChangeOptions{}))
}
