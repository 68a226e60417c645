package translation

import (
	"cmp"
	"slices"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/gateway"
)

// Request is a decoded change set.
type Request struct {
	Tenant, Fleet string
	// Replace, Upsert and Delete describe the change to the raw resources.
	Replace bool
	Upsert  []*fsmpb.Resource
	Delete  []*fsmpb.ResourceKey
	// Documents are in request order, and have distinct IDs. An empty list that is not nil refreshes
	// the inputs of the translation.
	Documents       []Admitted
	DeleteDocuments []string
	Retranslate     bool
	// PrunePolicies extends Replace to Envoy Gateway's kinds.
	PrunePolicies bool
	// PruneIngresses extends it to Ingresses.
	PruneIngresses bool
	// KeepValid is as in [wire.ChangeSet].
	KeepValid []string
	// Enable names the features to add to the fleet's.
	Enable []string
	// Semantics is empty to keep the fleet's.
	Semantics string
	// OIDCProviders are the providers that the client has discovered, by issuer.
	OIDCProviders map[string]wire.OIDCProvider
	// With names the endpoints and secrets that are written together with the change. They count as
	// present.
	With *wire.LiveNames
	// Secrets holds the commands for those secrets in With that are part of the same batch.
	Secrets []*fsmpb.PutSecret
}

// concernsDocuments reports whether the request has any field that is about documents.
func (r *Request) concernsDocuments() bool { return r.Retranslate || r.editsDocuments() }

func (r *Request) editsDocuments() bool {
	return r.Documents != nil || len(r.DeleteDocuments) > 0 || r.Semantics != "" || len(r.OIDCProviders) > 0
}

// MayTranslate reports whether [Cache.Plan] should be called for the request. Unlike Plan, it
// accepts a state that lags behind, so that most raw changes need no read index from the leader.
func (r *Request) MayTranslate(st *fsm.State) bool {
	isFilter := func(res *fsmpb.Resource) bool { return res.GetTypeUrl() == fsm.TypeExtension }
	if slices.ContainsFunc(r.Upsert, isFilter) {
		return true
	}
	base, _ := st.Revision(r.Tenant, r.Fleet, 0)
	return r.concernsDocuments() || r.needsTranslation(base)
}

// needsTranslation reports whether the request can change what is generated for a revision. A raw
// change can do so too: listeners declare the types of their filters, and an unresolved reference
// may become valid. Removing a raw resource that documents need is refused by package fsm.
func (r *Request) needsTranslation(base *fsm.Revision) bool {
	if !base.HasDocuments() {
		return len(r.Documents) > 0
	}
	inputs, err := recordedInputs(base)
	if err != nil || r.concernsDocuments() {
		return true
	}
	return slices.ContainsFunc(r.Upsert, func(res *fsmpb.Resource) bool {
		switch res.GetTypeUrl() {
		case fsm.TypeCluster:
			return slices.Contains(inputs.GetMissingClusters(), res.GetName())
		case fsm.TypeExtension:
			for _, used := range inputs.GetFilters() {
				if used.GetName() == res.GetName() {
					return used.GetTypeUrl() != filterType(res)
				}
			}
			// Missing filters are not recorded, but only Kubernetes semantics can introduce one.
			_, exists := base.Resource(fsm.TypeExtension, res.GetName())
			return !exists && inputs.GetKubernetesSemantics()
		}
		return false
	})
}

// pendingSecrets returns the secrets that are written together with the change, and whether the
// fleet will be able to use each of them.
func (r *Request) pendingSecrets(st *fsm.State) secretOverrides {
	pending := newSecretOverrides()
	for _, name := range r.With.Secrets {
		stored, _ := st.Secret(r.Tenant, name)
		pending.usable[name] = true
		pending.keyed[name] = cmp.Or(gateway.DescribeKeyedSecret(stored, r.Fleet), gateway.AssumeKeyedSecret(name))
	}
	for _, put := range r.Secrets {
		written := &fsmpb.Secret{Name: put.GetName(), Info: put.GetInfo(), Fleets: put.GetFleets()}
		if old, exists := st.Secret(r.Tenant, put.GetName()); exists && put.GetKeepFleets() {
			written.Fleets = old.GetFleets()
		}
		pending.usable[put.GetName()] = isCertificateFor(written, r.Fleet)
		pending.hosts[put.GetName()] = certificateNames(written, r.Fleet)
		pending.keyed[put.GetName()] = gateway.DescribeKeyedSecret(written, r.Fleet)
	}
	return pending
}

// onlyRetranslates reports whether the request changes nothing but the version of the translator.
func (r *Request) onlyRetranslates() bool {
	return r.Retranslate && !r.editsDocuments() && !r.Replace && len(r.Upsert)+len(r.Delete) == 0
}

// kubernetesSemantics reports whether the fleet has Kubernetes semantics after the change.
func (r *Request) kubernetesSemantics(recorded *fsmpb.TranslationInputs) bool {
	return r.Semantics == wire.SemanticsKubernetes || r.Semantics == "" && recorded.GetKubernetesSemantics()
}
