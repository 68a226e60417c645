package agentserver

import (
	"cmp"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
)

// quoteAdvice rewords a rejected join if its proxy ID is not safe to copy into a shell. Package fsm
// suggests commands with the bare ID, and cannot change its messages, which are replicated.
func quoteAdvice(st *fsm.State, c *fsmpb.JoinAgent, rejection error) error {
	token, known := st.Access().JoinTokenByHash(c.TokenHash)
	id := cmp.Or(token.GetProxy(), c.Id, c.DefaultId)
	word := wire.ShellWord(id)
	argument := word
	if strings.HasPrefix(id, "-") {
		argument = "-- " + word
	}
	_, enrolled := st.Access().AgentByKey(c.KeyHash)
	switch code := fsm.CodeOf(rejection); {
	case !known || argument == id:
		return rejection
	case code == fsm.CodeForbidden && cmp.Or(c.Id, id) != id:
		return refusal(agentapi.CodeRefused, "join token %q is only for proxy %q; join with --id %s", token.Name, id, word)
	case code != fsm.CodeIDTaken || enrolled:
		return rejection
	}
	holder, command := "another machine", "agents remove"
	if _, held := st.Access().Agent(token.Tenant, id); !held {
		holder, command = "a proxy of another fleet", "delete proxy"
	}
	return refusal(agentapi.CodeIDTaken, "proxy ID %q belongs to %s; choose another ID with --id, or stop that proxy and run: "+
		"ecpctl --tenant %s %s %s", id, holder, token.Tenant, command, argument)
}
