package sitehealth

import (
	"cmp"

	"github.com/org/envoy-control-plane/api/internal/certificates"
	"github.com/org/envoy-control-plane/api/internal/fleetstate"
	"github.com/org/envoy-control-plane/api/internal/sitelist"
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
	_, managed := st.RenewalSpec(tenant, host)
	spec := list.Spec(host, documents, managed)
	if spec != nil && spec.TLS != nil && spec.TLS.Mode == wire.TLSAuto {
		if issuer := certificates.ExplicitIssuer(st, tenant, host); issuer != "" {
			spec = new(*spec)
			spec.TLS = new(*spec.TLS)
			spec.TLS.Issuer = issuer
		}
	}
	return spec
}

// describeSite adds the settings of a site of expose, which may be listed under an alias.
func (s *Service) describeSite(st *fsm.State, f *siteFleet, out *wire.Site) {
	out.Spec = s.specInForce(st, f, out.Host, out.Policies)
	documents := fleetstate.Documents(f.revision)
	if out.Spec == nil && f.revision.HasDocuments() {
		if out.AliasOf = f.all.MainName(out.Host, f.revision, documents); out.AliasOf != "" {
			out.Spec = s.specInForce(st, f, out.AliasOf, out.Policies)
		}
	}
	if out.Spec != nil {
		parts := f.all.Parts(cmp.Or(out.AliasOf, out.Host), f.GetName(), documents)
		out.Version = fleetstate.SiteVersion(parts, f.revision, fleetstate.CurrentSecrets(st, f.GetTenant()))
	}
}

// specInForce returns the settings of a site, without the options that other policies override.
func (s *Service) specInForce(st *fsm.State, f *siteFleet, host string, policies []string) *wire.SiteSpec {
	documents := site.InForce(host, fleetstate.Documents(f.revision), policies)
	spec := siteSpec(st, f.revision, f.all, host, documents)
	return s.deps.Secrets.WithUsers(spec, st, f.revision, host, documents)
}
