package entries

import (
	"errors"
	"fmt"
	"net/netip"
	"testing"

	"github.com/org/envoy-control-plane/cluster/sources/registry"
)

func TestResolve(t *testing.T) {
	t.Parallel()
	at := func(ip string) registry.Lookup {
		return registry.Lookup{Addresses: []netip.Addr{netip.MustParseAddr(ip)}}
	}
	failed := registry.Lookup{Err: errors.New("SERVFAIL")}
	a, b := Entry{Host: "a", Port: "80"}, Entry{Host: "b", Port: "80"}
	var r Resolver
	for _, step := range []struct {
		name    string
		entries []Entry
		b       registry.Lookup
		want    string // endpoints, excluded addresses, notes and error
	}{
		{"never resolved", []Entry{a, b}, failed, `[10.0.0.1:80] [] [entry "b" was skipped (SERVFAIL)] <nil>`},
		{"no port", []Entry{a, {Host: "b", Port: "0"}}, at("10.0.0.2"), `[10.0.0.1:80] [] [entry "b" was skipped: it has no valid port] <nil>`},
		{"resolved", []Entry{a, b}, at("10.0.0.2"), `[10.0.0.1:80 10.0.0.2:80] [] [] <nil>`},
		{"lookup fails", []Entry{b}, failed, `[10.0.0.2:80] [] [entry "b" keeps its last address (SERVFAIL)] <nil>`},
		{"excluded meanwhile", []Entry{{Host: "b", Port: "80", Excluded: true}}, failed, `[] [10.0.0.2:80] [] <nil>`},
		{"name is gone", []Entry{b}, registry.Lookup{}, `[] [] [entry "b" was skipped: it has no address] <nil>`},
		{"nothing resolves", []Entry{b}, failed, `[] [] [entry "b" was skipped (SERVFAIL)] SERVFAIL`},
	} {
		got := r.Resolve("web", step.entries, map[string]registry.Lookup{"a": at("10.0.0.1"), "b": step.b})
		var addresses []netip.AddrPort
		for _, e := range got.Endpoints {
			addresses = append(addresses, e.Address)
		}
		if text := fmt.Sprint(addresses, got.Excluded, got.Notes, got.Err); text != step.want {
			t.Errorf("%s: got %s, want %s", step.name, text, step.want)
		}
	}
}
