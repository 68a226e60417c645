package content

import (
	"bytes"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/revision/encoded"
)

// SecretUse says how a view uses a secret, compared with a baseline revision.
type SecretUse struct {
	// Unchanged means that the baseline already has every use of the secret.
	Unchanged bool
	// Generated means that only generated resources use the secret.
	Generated bool
}

// secretUseKey identifies a cached SecretUse.
type secretUseKey struct {
	baseline uint64
	secret   string
}

// SecretUse compares the view's uses of a secret with those of a baseline. That reads the whole
// revision, so all streams share the result.
func (v *View) SecretUse(baseline *fsm.Revision, secret string) SecretUse {
	key := secretUseKey{baseline.Info.GetRevision(), secret}
	cached, _ := v.secretUses.Load(key)
	if use, ok := cached.(SecretUse); ok {
		return use
	}
	use := SecretUse{Unchanged: true, Generated: true}
	for _, url := range v.Source.Types() {
		for res := range v.Source.Resources(url) {
			if !fsm.Refers(res, fsmpb.Reference_SECRET, secret) {
				continue
			}
			old, _ := baseline.Resource(url, res.Name)
			use.Unchanged = use.Unchanged && !addsUse(old, res, secret)
			use.Generated = use.Generated && v.Source.IsGenerated(res.Name)
		}
	}
	v.secretUses.Store(key, use)
	return use
}

// addsUse reports whether a resource uses a secret in a way that its old version, which may be nil,
// does not. One listener serves many sites, so listeners are compared by filter chain.
func addsUse(old, res *fsmpb.Resource, secret string) bool {
	if old.GetVersion() == res.Version {
		return false
	}
	if res.TypeUrl != fsm.TypeListener {
		return true
	}
	before, after := listenerUses(old.GetBody(), secret), listenerUses(res.Body, secret)
	for use := range after {
		if !before[use] {
			return true
		}
	}
	return len(after) == 0 // the reference has an encoding that listenerUses does not recognize
}

// sdsName is envoy.extensions.transport_sockets.tls.v3.SdsSecretConfig.name.
const sdsName protowire.Number = 1

// listenerUses returns the encoded fields of a listener that name a secret. A field of a filter chain
// is prefixed with the chain's name and match, which identify its connections. Another field with the
// same text counts too, which can only make a use look new.
func listenerUses(listener []byte, secret string) map[string]bool {
	name := encoded.Append(nil, sdsName, []byte(secret))
	uses := map[string]bool{}
	for number, field := range encoded.Fields(listener) {
		if !bytes.Contains(field, name) {
			continue
		}
		if number != encoded.ListenerChains && number != encoded.ListenerDefaultChain {
			uses[string(field)] = true
			continue
		}
		chain := encoded.Last(field, number)
		identity := slices.Concat(encoded.Last(chain, encoded.ChainName), encoded.Last(chain, encoded.ChainMatch))
		for _, part := range encoded.Fields(chain) {
			if bytes.Contains(part, name) {
				uses[string(identity)+string(part)] = true
			}
		}
	}
	return uses
}
