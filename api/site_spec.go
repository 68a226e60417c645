package api

import (
	"github.com/org/envoy-control-plane/api/internal/sitelist"
	"github.com/org/envoy-control-plane/api/internal/translation"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/site"
)

// siteSpec returns the settings of a site in a revision, or nil unless `ecpctl expose` manages it.
// The cost does not depend on the number of documents.
func siteSpec(st *fsm.State, rev *fsm.Revision, list *sitelist.List, host string, documents site.Lookup) *wire.SiteSpec {
	if !rev.HasDocuments() {
		return nil
	}
	tenant := rev.Info.GetTenant()
	certificate, managed := st.Certificate(tenant, host)
	spec := list.Spec(host, documents, managed)
	if spec != nil && spec.TLS != nil && spec.TLS.Mode == wire.TLSAuto {
		if _, err := onlyIssuer(st, tenant); err != nil {
			spec = new(*spec)
			spec.TLS = new(*spec.TLS)
			spec.TLS.Issuer = certificate.GetSpec().GetIssuer()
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

// specInForce returns the settings of a site, without the options that other policies override.
func (s *Server) specInForce(st *fsm.State, f *siteFleet, host string, policies []string) *wire.SiteSpec {
	documents := site.InForce(host, documentLookup(f.revision), policies)
	return s.withUsers(siteSpec(st, f.revision, f.all, host, documents), st, f.revision, host, documents)
}
