package ads

import (
	"fmt"
	"testing"

	discovery "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/internal/agent/agentapi"
	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
)

func TestManagersPrecedeOtherExtensions(t *testing.T) {
	const cached, fromNode = "gateway/a/manager@1", "gateway/a/manager@2"
	s := newStream(true)
	s.resources = Index(
		agentapi.Resource{TypeURL: envoyfile.TypeExtension, Name: "filter"},
		agentapi.Resource{TypeURL: envoyfile.TypeExtension, Name: cached},
	)
	s.respond(&request{typeURL: envoyfile.TypeListener})
	for _, name := range []string{"filter", "missing", fromNode, cached} {
		if s.respond(&request{typeURL: envoyfile.TypeExtension, names: []string{name}}) != nil || s.releaseExtensions() != nil {
			t.Fatalf("%s was sent while Envoy loads the listener", name)
		}
	}
	s.respond(&request{typeURL: envoyfile.TypeListener})
	got := ""
	for _, encoded := range s.releaseExtensions() {
		var response discovery.DeltaDiscoveryResponse
		if err := proto.Unmarshal(encoded, &response); err != nil {
			t.Fatal(err)
		}
		for _, r := range response.Resources {
			got += r.Name + " "
		}
		got += fmt.Sprintf("removed %v; ", response.RemovedResources)
	}
	if want := cached + " removed []; filter removed [missing]; "; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
