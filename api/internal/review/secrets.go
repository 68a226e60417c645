package review

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// Kinds of secrets, as in [fsmpb.SecretInfo].
const (
	kindCertificate = "tls_certificate"
	kindGeneric     = "generic_secret"
)

// neededKinds has the kind of secret that each of Envoy's fields needs.
var neededKinds = map[protoreflect.Name]string{
	"tls_certificate_sds_secret_configs":    kindCertificate,
	"validation_context_sds_secret_config":  "validation_context",
	"session_ticket_keys_sds_secret_config": "session_ticket_keys",
	"token_secret":                          kindGeneric,
	"hmac_secret":                           kindGeneric,
	"credential":                            kindGeneric,
}

// unusableSecrets finds the secrets that become another kind than their users need. A running Envoy
// keeps the previous version, so the harm may show only weeks later.
func (r *Review) unusableSecrets(context.Context) ([]wire.FieldError, error) {
	return r.secretsOfWrongKind(r.intent.HasFleet), nil
}

func (r *Review) secretsOfWrongKind(concerns func(fleet string) bool) []wire.FieldError {
	changed := map[string]*fsmpb.Secret{}
	for _, name := range r.change.Secrets {
		old, _ := r.earlierSecrets().Secret(r.change.Tenant, name)
		now, _ := r.after.Secret(r.change.Tenant, name)
		if old == nil && r.from != r.to {
			continue // nothing that worked is lost, and the rollout tests the secret
		}
		// A new certificate is not worth decoding a listener with thousands of sites.
		if now.GetInfo().GetKind() != cmp.Or(old.GetInfo().GetKind(), kindCertificate) {
			changed[name] = now
		}
	}
	var details []string
	for _, fleet := range r.users(fsmpb.Reference_SECRET, slices.Collect(maps.Keys(changed))...) {
		if !concerns(fleet) {
			continue
		}
		for _, res := range r.after.InService(r.change.Tenant, fleet, "") {
			visitUses(res, changed, func(x *fsmpb.Secret, needed string) {
				if kind := x.GetInfo().GetKind(); kind != needed && fsm.Serves(x, fleet) {
					details = append(details, fmt.Sprintf("secret %s becomes a %s, but fleet %s uses it as a %s; "+
						"the connections or logins that need it fail, at the latest after Envoy's next start",
						x.GetName(), kind, fleet, needed))
				}
			})
		}
	}
	slices.Sort(details)
	return list(wire.CodeUnusableSecret, slices.Compact(details), "further secrets are of the wrong kind")
}

// visitUses visits each use of some secrets in a resource, with the kind that it needs.
func visitUses(res *fsmpb.Resource, secrets map[string]*fsmpb.Secret, visit func(x *fsmpb.Secret, needed string)) {
	usesSDS := false
	for _, ref := range res.GetReferences() {
		switch x := secrets[ref.GetName()]; {
		case x == nil, ref.GetKind() != fsmpb.Reference_SECRET:
		case ref.GetInserted():
			visit(x, kindGeneric)
		default:
			usesSDS = true
		}
	}
	if !usesSDS {
		return
	}
	visitMessages(res, func(field protoreflect.Name, m proto.Message) {
		config, _ := m.(*tlsv3.SdsSecretConfig)
		if x := secrets[config.GetName()]; x != nil && neededKinds[field] != "" {
			visit(x, neededKinds[field])
		}
	})
}

// replacedSecrets finds the secrets whose value a bundle replaces, although somebody stored it separately,
// perhaps to revoke the value in the files. This confirms no guess: the simulation has succeeded, so the
// caller may write the secret.
func (r *Review) replacedSecrets(context.Context) ([]wire.FieldError, error) {
	var details []string
	for _, name := range r.change.Bundled {
		old, existed := r.change.Before.Secret(r.change.Tenant, name)
		now, _ := r.after.Secret(r.change.Tenant, name)
		if !existed || r.deps.SameValue(old, now) || r.cameWithRevision(old) {
			continue
		}
		details = append(details, fmt.Sprintf("the change replaces secret %s, which %s stored at %s, with a different value; "+
			"to restore it, run: ecpctl secrets rollback %s --tenant %s",
			name, old.GetBy(), formatStamp(old.GetAt()), wire.ShellWord(name), r.change.Tenant))
	}
	return list(wire.CodeSecretReplaced, details, "the change replaces further secrets"), nil
}

// cameWithRevision reports whether a secret was written together with a kept revision of the fleet. The
// state has no other record of the command that stored it.
func (r *Review) cameWithRevision(x *fsmpb.Secret) bool {
	for n := r.fleet().GetRevision(); n > 0; n-- {
		rev, kept := r.change.Before.Revision(r.change.Tenant, r.change.Fleet, n)
		if !kept || rev.Info.GetIndex() <= x.GetIndex() {
			return kept && rev.Info.GetIndex() == x.GetIndex()
		}
	}
	return false
}
