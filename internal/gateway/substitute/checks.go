package substitute

import (
	"bytes"
	"math/bits"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// Envoy runs a separate copy of the apr1 script for each policy and filter chain, and the copies can share
// no state. So a secret's budget of checks is divided among them in advance.

const (
	// maxPasswordChecks is the average number of failed apr1 checks per second for each secret and worker
	// thread. Further checks get 429.
	maxPasswordChecks = 40
	// minPasswordChecks is the least that a copy gets for one period. One client can fail half of them, and
	// overdraw that by one check of a long password, which must still leave some for the others.
	minPasswordChecks = 16
)

// allowance is the number of checks that a copy of the script may fail in each period.
type allowance struct{ checks, seconds int }

// shareOf returns the allowance for each of some copies. It rounds their number up to a power of two,
// because a new allowance replaces the filters of all hosts that use the secret.
func shareOf(copies int) allowance {
	shares := 1 << bits.Len(uint(max(copies, 1)-1))
	if checks := maxPasswordChecks / shares; checks >= minPasswordChecks {
		return allowance{checks, 1}
	}
	return allowance{minPasswordChecks, (minPasswordChecks*shares + maxPasswordChecks - 1) / maxPasswordChecks}
}

// countScripts returns the number of copies of the script in a revision, by the name of their secret.
func countScripts(rev *fsm.Revision, templates []template) map[string]int {
	copies := map[string]int{}
	var quic map[string]int
	for _, t := range templates {
		for _, x := range t.insertions {
			if x.scripted == "" {
				continue
			}
			if quic == nil {
				quic = countQUICChains(rev)
			}
			copies[x.scripted] += max(quic[t.GetName()], 1)
		}
	}
	return copies
}

// countQUICChains returns the number of filter chains that use each ECDS resource of a QUIC listener. Any
// other generated resource belongs to one chain.
func countQUICChains(rev *fsm.Revision) map[string]int {
	chains := map[string]int{}
	isUDP := func(bind string) bool { return strings.HasPrefix(bind, "udp/") }
	for listener := range rev.Resources(fsm.TypeListener) {
		if !slices.ContainsFunc(listener.GetBinds(), isUDP) {
			continue
		}
		for _, ref := range listener.GetReferences() {
			switch name := ref.GetName(); {
			case ref.GetKind() != fsmpb.Reference_EXTENSION:
			case strings.HasPrefix(name, listener.GetName()+"/"): // several hosts share it
				chains[name] = bytes.Count(listener.GetBody(), []byte(name))
			default: // one host shares it with its chain for TCP
				chains[name] = 2
			}
		}
	}
	return chains
}
