package substitute

import (
	"maps"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

func TestSharesStayWithinTheBudget(t *testing.T) {
	for copies := 1; copies < 5000; copies++ {
		share := shareOf(copies)
		if share.checks < minPasswordChecks || copies*share.checks > maxPasswordChecks*share.seconds {
			t.Fatalf("each of %d copies gets %+v", copies, share)
		}
	}
	if got := shareOf(1); got != (allowance{maxPasswordChecks, 1}) {
		t.Errorf("a single copy gets %+v", got)
	}
}

func TestScriptsAreCountedForEachChain(t *testing.T) {
	const plain, single, group = "gateway/tcp/80/credentials", "gateway/tcp/443/a/credentials", "gateway/udp/443/key/credentials"
	uses := func(resource string, secrets ...string) template {
		x := template{Resource: &fsmpb.Resource{Name: resource}}
		for _, secret := range secrets {
			x.insertions = append(x.insertions, insertion{scripted: secret})
		}
		return x
	}
	quic := &fsmpb.Resource{
		TypeUrl: fsm.TypeListener, Name: "gateway/udp/443", Binds: []string{"udp/0.0.0.0:443"},
		Body:       []byte(single + strings.Repeat(group, 3)),
		References: []*fsmpb.Reference{{Kind: fsmpb.Reference_EXTENSION, Name: single}, {Kind: fsmpb.Reference_EXTENSION, Name: group}},
	}
	got := countScripts(fsm.NewRevision(&fsmpb.Revision{}, []*fsmpb.Resource{quic}),
		[]template{uses(plain, "a", "a", "b", ""), uses(single, "b"), uses(group, "c", "c")})
	if want := map[string]int{"a": 2, "b": 3, "c": 6}; !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestVersionChangesOnlyWithTheShare(t *testing.T) {
	x := template{Resource: &fsmpb.Resource{Name: "auth"}, secrets: map[string]*fsmpb.Secret{"users": {}}}
	with := func(copies int) string { return x.version(nil, map[string]int{"users": copies, "other": copies}) }
	if with(1) == with(2) || with(9) != with(16) || with(16) == with(17) {
		t.Errorf("got the versions %s", []string{with(1), with(2), with(9), with(16), with(17)})
	}
}
