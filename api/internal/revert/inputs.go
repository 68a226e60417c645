package revert

import (
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/gateway"
)

// Inputs returns the inputs of a revision's translation, or nil if it has none.
func Inputs(rev *fsm.Revision) *fsmpb.TranslationInputs {
	for res := range rev.Resources(fsm.TypeTranslationInputs) {
		inputs := &fsmpb.TranslationInputs{}
		_ = proto.Unmarshal(res.GetBody(), inputs) // the translation reports an error
		return inputs
	}
	return nil
}

// Semantics returns the semantics to restore together with the documents, or "" to keep the fleet's.
func (p *Plan) Semantics() string {
	before := Inputs(p.Before)
	changed := before.GetKubernetesSemantics() != Inputs(p.undone).GetKubernetesSemantics()
	switch {
	case before == nil, !changed && p.Current.HasDocuments():
		return ""
	case before.GetKubernetesSemantics():
		return wire.SemanticsKubernetes
	}
	return wire.SemanticsStrict
}

// OIDCProviders returns the providers to restore together with the documents. A fleet forgets a
// provider with the last policy that names it, and only clients can discover it again.
func (p *Plan) OIDCProviders() map[string]wire.OIDCProvider {
	providers := gateway.OIDCProviders(Inputs(p.Before), nil)
	undone := gateway.OIDCProviders(Inputs(p.undone), nil)
	for issuer, current := range gateway.OIDCProviders(Inputs(p.Current), nil) {
		if rediscovered := current != undone[issuer]; rediscovered {
			delete(providers, issuer)
		}
	}
	return providers
}
