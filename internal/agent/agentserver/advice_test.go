package agentserver

import (
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
)

func TestAdviceQuotesIDs(t *testing.T) {
	n := startNode(t)
	join := func(secret []byte, id string) error {
		return second(n.client(newKey()).Join(t.Context(), agentapi.JoinRequest{Secret: secret, ID: id}))
	}
	for id, want := range map[string]string{"a;$(b)": "agents remove 'a;$(b)'", "--all": "agents remove -- --all", "a": "agents remove a`"} {
		secret := n.token("edge", 2)
		must(0, join(secret, id))
		err := join(secret, id)
		if wantCode(t, err, agentapi.CodeIDTaken); !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
	err := join(n.token("edge", 1, func(k *fsmpb.PutJoinToken) { k.Proxy = "b&c" }), "d")
	if wantCode(t, err, agentapi.CodeRefused); !strings.Contains(err.Error(), "--id 'b&c'") {
		t.Error(err)
	}
}
