package gateway

import (
	"cmp"
	"slices"

	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/credentials"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// KeyedSecret is what the translator knows about a generic secret with keys. It is immutable.
type KeyedSecret = fsmpb.TranslationInputs_KeyedSecret

// AssumedClientID is the client ID of a secret that is only assumed to exist.
const AssumedClientID = "assumed-client-id"

// AssumeKeyedSecret describes a secret that satisfies every reference.
func AssumeKeyedSecret(name string) *KeyedSecret {
	keys := []string{credentials.PasswordsKey, credentials.ClientIDKey, credentials.ClientSecretKey}
	return &KeyedSecret{Name: name, Keys: keys, ClientId: AssumedClientID}
}

// DescribeKeyedSecret describes a secret, which may be nil. It returns nil unless the secret has keys
// and the fleet may use it.
func DescribeKeyedSecret(x *fsmpb.Secret, fleet string) *KeyedSecret {
	keys := x.GetInfo().GetKeys()
	if len(keys) == 0 || !fsm.Serves(x, fleet) {
		return nil
	}
	out := AssumeKeyedSecret(x.GetName())
	out.Keys = slices.DeleteFunc(out.Keys, func(key string) bool { return !slices.Contains(keys, key) })
	out.ClientId = x.GetInfo().GetClientId()
	return out
}

// LacksKeyedSecret reports whether a policy refers to a secret that is missing or lacks a key.
func (r *Result) LacksKeyedSecret(name string) bool { return r.lackedSecrets[name] }

// resolveKeyedSecret returns the name and description of the secret that a policy refers to. The
// secret must have the given key, or any key if that is empty.
func (b *builder) resolveKeyedSecret(from referrer, ref policyapi.SecretRef, key string) (string, *KeyedSecret, *failure) {
	const invalid = gatewayv1.PolicyReasonInvalid
	to := target{kind: "Secret", namespace: cmp.Or(ref.Namespace, from.namespace), name: ref.Name} // the schema allows no other kind
	switch f := b.checkGrant(from, to); {
	case f != nil:
		return "", nil, f
	case !credentials.IsKeyName(to.name):
		return "", nil, failuref(invalid, "%q is not a valid Secret name", to.name)
	}
	name := wire.ScopedName(to.namespace, to.name)
	secret := b.env.lookUpKeyedSecret(name)
	if secret != nil && (key == "" || slices.Contains(secret.GetKeys(), key)) {
		return name, secret, nil
	}
	b.env.lackedSecrets[name] = true
	put := "ecpctl secrets put " + wire.ShellWord(name) + " --from-file " + cmp.Or(key, "CLIENT") + "=FILE"
	if secret != nil {
		return "", nil, failuref(invalid, "the secret %q has no key %s; store it with %q", name, key, put)
	}
	return "", nil, failuref(invalid, "this fleet has no secret %q with keys; apply %s with this document, or store it "+
		"with %q. If it exists but is restricted to other fleets, add this one with --fleets", name, to.id(), put)
}
