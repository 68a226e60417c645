package ads

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	discovery "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
)

func TestResend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStream(true)
		for _, typeURL := range []string{"cluster", envoyfile.TypeSecret} {
			s.respond(&request{typeURL: typeURL, names: []string{"a"}})
			s.respond(&request{typeURL: typeURL, names: []string{"b"}})
			s.respond(&request{typeURL: typeURL, rejection: "bad"})
			s.respond(&request{typeURL: typeURL}) // the ACK of the other response
		}
		var delays []time.Duration
		for typeURL, due := s.nextResend(); due != nil; typeURL, due = s.nextResend() {
			start := time.Now()
			delays = append(delays, (<-due).Sub(start)/time.Second)
			var response discovery.DeltaDiscoveryResponse
			if err := proto.Unmarshal(s.resend(typeURL), &response); err != nil || len(response.Resources) != 2 {
				t.Fatalf("got %v and %v, want both clusters", &response, err)
			}
			if len(delays) < 7 {
				s.respond(&request{typeURL: typeURL, rejection: "bad"})
			}
		}
		if want := []time.Duration{2, 4, 8, 16, 32, 60, 60}; !slices.Equal(delays, want) {
			t.Errorf("got %d seconds, want %d", delays, want)
		}
	})
}
