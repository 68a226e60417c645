package api

import (
	"strings"

	"github.com/org/envoy-control-plane/api/internal/sitelist"
	"github.com/org/envoy-control-plane/api/internal/translation"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
	"github.com/org/envoy-control-plane/internal/site"
)

// siteSpec returns the settings of a site in a revision, or nil unless `ecpctl expose` manages it.
// The cost does not depend on the number of documents.
func siteSpec(st *fsm.State, rev *fsm.Revision, list *sitelist.List, host string, documents site.Lookup) *wire.SiteSpec {
	if !rev.HasDocuments() {
		return nil
	}
	tenant := rev.Info.GetTenant()
	_, managed := st.Certificate(tenant, host)
	spec := list.Spec(host, documents, managed)
	if spec != nil && spec.TLS != nil && spec.TLS.Mode == wire.TLSAuto {
		if issuer := issuerToName(st, tenant, host); issuer != "" {
			spec = new(*spec)
			spec.TLS = new(*spec.TLS)
			spec.TLS.Issuer = issuer
		}
	}
	return spec
}

// documentLookup finds the documents of a revision, which may be nil.
func documentLookup(rev *fsm.Revision) site.Lookup {
	return func(id string) []byte {
		res, _ := rev.Resource(fsm.TypeDocument, id)
		object, _ := translation.Object(res) // nil for a missing document
		return object
	}
}

// hasSiteOptions reports whether a resource is a document that the nodes before [fsm.LevelSiteOptions] would
// reject or serve differently. For example, an alias would lack some of its site's policies.
func hasSiteOptions(res *fsmpb.Resource) bool {
	for _, marker := range []string{
		kinds.AnnotationTrustedProxies, policyapi.AnnotationProxyHeaders, policyapi.AnnotationSplit, policyapi.MaintenanceRule,
	} {
		if hasAnnotation(res, marker) {
			return true
		}
	}
	if res.GetTypeUrl() != fsm.TypeDocument || !strings.HasPrefix(res.GetName(), "ListenerSet/") {
		return false
	}
	object, _ := translation.Object(res) // the plan has just encoded it
	return site.HasAliasOrPort(object)
}

// describeSite adds the settings of a site of expose, which may be listed under an alias.
func (s *Server) describeSite(st *fsm.State, f *siteFleet, out *wire.Site) {
	out.Spec = s.specInForce(st, f, out.Host, out.Policies)
	if out.Spec != nil || !f.revision.HasDocuments() {
		return
	}
	if out.AliasOf = f.all.MainName(out.Host, f.revision, documentLookup(f.revision)); out.AliasOf != "" {
		out.Spec = s.specInForce(st, f, out.AliasOf, out.Policies)
	}
}

// specInForce returns the settings of a site, without the options that other policies override.
func (s *Server) specInForce(st *fsm.State, f *siteFleet, host string, policies []string) *wire.SiteSpec {
	documents := site.InForce(host, documentLookup(f.revision), policies)
	spec := site.ForLevel(siteSpec(st, f.revision, f.all, host, documents), st.FeatureLevel())
	return s.withUsers(spec, st, f.revision, host, documents)
}
