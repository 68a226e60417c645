package review

import (
	"context"
	"fmt"
	"maps"
	"slices"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	basicauthv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/basic_auth/v3"
	oauth2v3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/oauth2/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/credentials"
)

// anyClient stands for the name of any API client, where a key is expected.
const anyClient = "CLIENT"

// missingKeys finds the generic secrets that are written without a key that their users read. The translator
// checks the keys too, but does not run when only a secret changes.
func (r *Review) missingKeys(context.Context) ([]wire.FieldError, error) {
	return r.secretsWithoutKey(r.intent.HasFleet), nil
}

func (r *Review) secretsWithoutKey(concerns func(fleet string) bool) []wire.FieldError {
	changed := r.secretsWithOtherKeys()
	isChanged := func(ref *fsmpb.Reference) bool {
		return ref.GetKind() == fsmpb.Reference_SECRET && changed[ref.GetName()] != nil
	}
	var details []string
	for _, fleet := range r.users(fsmpb.Reference_SECRET, slices.Collect(maps.Keys(changed))...) {
		if !concerns(fleet) {
			continue
		}
		for n, res := range r.after.InService(r.change.Tenant, fleet, "") {
			// A raw OAuth2 filter reads a secret's single value, and needs no key.
			rev, _ := r.after.Revision(r.change.Tenant, fleet, n)
			if !rev.IsGenerated(res.GetName()) || !slices.ContainsFunc(res.GetReferences(), isChanged) {
				continue
			}
			visitKeys(res, func(secret, key string) {
				x := changed[secret]
				if x == nil || !fsm.Serves(x, fleet) {
					return
				}
				if missing := describeMissing(x.GetInfo().GetKeys(), key); missing != "" {
					details = append(details, fmt.Sprintf("secret %s has no %s, which fleet %s needs for authentication; "+
						"to store it, run: ecpctl secrets put %s --from-file %s=FILE --tenant %s",
						secret, missing, fleet, wire.ShellWord(secret), key, r.change.Tenant))
				}
			})
		}
	}
	slices.Sort(details)
	return list(wire.CodeUnusableSecret, slices.Compact(details), "further secrets lack a key")
}

// secretsWithOtherKeys returns the generic secrets that are new or whose keys change, by name. A new
// password is not worth decoding the filters of thousands of sites.
func (r *Review) secretsWithOtherKeys() map[string]*fsmpb.Secret {
	changed := map[string]*fsmpb.Secret{}
	for _, name := range r.change.Secrets {
		old, _ := r.earlierSecrets().Secret(r.change.Tenant, name)
		now, _ := r.after.Secret(r.change.Tenant, name)
		sameKeys := old.GetInfo().GetKind() == kindGeneric && slices.Equal(old.GetInfo().GetKeys(), now.GetInfo().GetKeys())
		if now.GetInfo().GetKind() == kindGeneric && !sameKeys {
			changed[name] = now
		}
	}
	return changed
}

// visitKeys visits each key of a secret that a generated resource reads.
func visitKeys(res *fsmpb.Resource, visit func(secret, key string)) {
	visitMessages(res, func(_ protoreflect.Name, m proto.Message) {
		switch m := m.(type) {
		case *oauth2v3.OAuth2Credentials:
			visit(m.GetTokenSecret().GetName(), credentials.ClientSecretKey)
		case *corev3.TypedExtensionConfig:
			for _, secret := range credentials.FilterSecrets(m.GetName()) {
				if m.GetTypedConfig().MessageIs(&basicauthv3.BasicAuth{}) {
					visit(secret, credentials.PasswordsKey)
				} else {
					visit(secret, anyClient)
				}
			}
		}
	})
}

// describeMissing names a needed key, or returns "" if the keys include it.
func describeMissing(keys []string, needed string) string {
	switch {
	case needed == anyClient && !slices.ContainsFunc(keys, credentials.IsAPIClient):
		return "API key"
	case needed != anyClient && !slices.Contains(keys, needed):
		return "key " + needed
	}
	return ""
}
