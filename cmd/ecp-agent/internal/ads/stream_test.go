package ads

import (
	"bytes"
	"fmt"
	"testing"

	discovery "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/internal/agent/agentapi"
	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
)

func newStream(delta bool) *stream {
	return &stream{delta: delta, names: map[string][]string{}, sent: map[string]*sent{}, resources: Index(
		agentapi.Resource{TypeURL: "cluster", Name: "a", Version: "1", Body: []byte("A")},
		agentapi.Resource{TypeURL: "cluster", Name: "b", Version: "2", Body: []byte("B"), Aliases: []string{"x"}, TTLMillis: 1500},
	)}
}

// exchange sends a request, and reports whether there was a response.
func exchange(t *testing.T, s *stream, request, response proto.Message) bool {
	t.Helper()
	encoded, err := proto.Marshal(request)
	if err != nil {
		t.Fatal(err)
	}
	var framed bytes.Buffer
	_ = writeMessage(&framed, encoded)
	r, err := readRequest(&framed, s.delta)
	if err != nil {
		t.Fatal(err)
	}
	encoded = s.respond(r)
	if err := proto.Unmarshal(encoded, response); err != nil {
		t.Fatal(err)
	}
	return encoded != nil
}

func TestDelta(t *testing.T) {
	type request = discovery.DeltaDiscoveryRequest
	const a, b = "a@1=A[]0s ", "b@2=B[x]1.5s "
	for name, c := range map[string]struct {
		requests []*request
		want     string // the response to the last request
	}{
		"implicit wildcard": {[]*request{{TypeUrl: "cluster"}}, a + b + "removed []"},
		"explicit wildcard": {[]*request{{TypeUrl: "cluster", ResourceNamesSubscribe: []string{"*", "a"}}}, a + b + "removed []"},
		"no resources":      {[]*request{{TypeUrl: "listener"}}, "removed []"},
		"names":             {[]*request{{TypeUrl: "cluster", ResourceNamesSubscribe: []string{"c", "a"}}}, a + "removed [c]"},
		"ACK":               {[]*request{{TypeUrl: "cluster"}, {TypeUrl: "cluster", ResponseNonce: "1"}}, ""},
		"a name again": {[]*request{
			{TypeUrl: "cluster", ResourceNamesSubscribe: []string{"a"}}, {TypeUrl: "cluster", ResourceNamesSubscribe: []string{"a"}},
		}, a + "removed []"},
		"resources from a node": {
			[]*request{{TypeUrl: "cluster", InitialResourceVersions: map[string]string{"a": "9", "z": "9"}}}, a + b + "removed [z]",
		},
	} {
		s, got := newStream(true), ""
		for _, r := range c.requests {
			var response discovery.DeltaDiscoveryResponse
			if got = ""; !exchange(t, s, r, &response) {
				continue
			}
			for _, r := range response.Resources {
				got += fmt.Sprintf("%s@%s=%s%v%s ", r.Name, r.Version, r.Resource.Value, r.Aliases, r.Ttl.AsDuration())
			}
			got += fmt.Sprint("removed ", response.RemovedResources)
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestStateOfTheWorld(t *testing.T) {
	s := newStream(false)
	var r discovery.DiscoveryResponse
	subscribe := func(names ...string) bool {
		return exchange(t, s, &discovery.DiscoveryRequest{TypeUrl: "cluster", ResourceNames: names}, &r)
	}
	if !subscribe("a", "c") || len(r.Resources) != 1 || r.Resources[0].TypeUrl != "cluster" || r.TypeUrl != "cluster" {
		t.Errorf("got %v, want cluster a", &r)
	}
	if subscribe("c", "a") {
		t.Errorf("an ACK got %v", &r)
	}
	var wrapped discovery.Resource
	if !subscribe("b") || r.Resources[0].UnmarshalTo(&wrapped) != nil || wrapped.Ttl == nil {
		t.Errorf("got %v, want cluster b with its TTL", &r)
	}
}

func FuzzRequest(f *testing.F) {
	f.Add([]byte("\x00\x00\x00\x00\x0c\x12\x07cluster\x1a\x01a"), true)
	f.Add([]byte("\x00\xff\xff\xff\xff"), false)
	f.Fuzz(func(t *testing.T, input []byte, delta bool) {
		r, err := readRequest(bytes.NewReader(input), delta)
		if err == nil && newStream(delta).respond(r) == nil && r.typeURL != envoyfile.TypeExtension {
			t.Error("the first request of a type got no response")
		}
	})
}
