package content

import (
	"bytes"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/encoded"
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
			use.Unchanged = use.Unchanged && !addsUse(old, res, resourceID{fsm.TypeSecret, secret})
			use.Generated = use.Generated && v.Source.IsGenerated(res.Name)
		}
	}
	v.secretUses.Store(key, use)
	return use
}

// addsUse reports whether a resource uses another one in a way that its old version, which may be
// nil, does not. Listeners and route configurations serve many sites, so they are compared by filter
// chain and by route.
func addsUse(old, res *fsmpb.Resource, used resourceID) bool {
	if fsm.VersionHash(old.GetVersion()) == fsm.VersionHash(res.Version) {
		return false
	}
	if res.TypeUrl != fsm.TypeListener && res.TypeUrl != fsm.TypeRoute {
		return true
	}
	before, after := usesIn(old, used), usesIn(res, used)
	for use := range after {
		if !before[use] {
			return true
		}
	}
	return len(after) == 0 // the reference has an encoding that usesIn does not recognize
}

// sdsName is envoy.extensions.transport_sockets.tls.v3.SdsSecretConfig.name.
const sdsName protowire.Number = 1

// usesIn returns the encoded fields of a listener or route configuration that contain a name. A field of
// a filter chain or virtual host is prefixed with the fields that identify its traffic. Another field
// with the same text counts too, which can only make a use look new.
func usesIn(res *fsmpb.Resource, used resourceID) map[string]bool {
	text := protowire.AppendString(nil, used.name)
	if used.url == fsm.TypeSecret { // often named after a hostname, which many other fields contain
		text = encoded.Append(nil, sdsName, []byte(used.name))
	}
	uses := map[string]bool{}
	for number, field := range encoded.Fields(res.GetBody()) {
		if !bytes.Contains(field, text) {
			continue
		}
		site := encoded.Last(field, number)
		var identity []byte
		switch isListener := res.TypeUrl == fsm.TypeListener; {
		case isListener && (number == encoded.ListenerChains || number == encoded.ListenerDefaultChain):
			identity = slices.Concat(encoded.Last(site, encoded.ChainName), encoded.Last(site, encoded.ChainMatch))
		case !isListener && number == encoded.TableHosts:
			identity = bytes.Join(encoded.All(site, encoded.HostDomains), []byte{0})
		default:
			uses[string(field)] = true
			continue
		}
		for _, part := range encoded.Fields(site) {
			if bytes.Contains(part, text) {
				uses[string(identity)+string(part)] = true
			}
		}
	}
	return uses
}
