package bootstrap_test

import (
	"encoding/json"
	"maps"
	"testing"

	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
)

func TestBootstrapRefuses(t *testing.T) {
	for name, o := range map[string]bootstrap.Options{
		"no fleet":       {Proxy: "p", XDS: []string{"a:1"}},
		"no node":        {Proxy: "p", Fleet: "f"},
		"no port":        {Proxy: "p", Fleet: "f", XDS: []string{"a"}},
		"port too large": {Proxy: "p", Fleet: "f", XDS: []string{"a:70000"}},
		"bad admin":      {Proxy: "p", Fleet: "f", XDS: []string{"a:1"}, Admin: "x"},
	} {
		if out, err := bootstrap.Envoy(o); err == nil {
			t.Errorf("%s: no error but\n%s", name, out)
		}
	}
}

// gRPC for Node.js cannot read a bootstrap without node.locality.
func TestGRPCAlwaysHasALocality(t *testing.T) {
	for zone, want := range map[string]map[string]string{"": {}, "eu-1a": {"zone": "eu-1a"}} {
		text, err := bootstrap.GRPC(bootstrap.Options{Proxy: "p", Fleet: "f", XDS: []string{"a:1"}, Zone: zone}, "")
		if err != nil {
			t.Fatal(err)
		}
		var got struct {
			Node struct{ Locality map[string]string }
		}
		if err := json.Unmarshal(text, &got); err != nil {
			t.Fatal(err)
		}
		if got.Node.Locality == nil || !maps.Equal(got.Node.Locality, want) {
			t.Errorf("want the locality %v in:\n%s", want, text)
		}
	}
}
