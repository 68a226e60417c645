package sitehealth

import (
	"context"
	"fmt"
	"time"

	"github.com/org/envoy-control-plane/api/internal/certificates"
	"github.com/org/envoy-control-plane/api/internal/fleetstate"
	"github.com/org/envoy-control-plane/api/internal/proxies"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/revision/explain"
	"github.com/org/envoy-control-plane/internal/revision/outcomes"
	"github.com/org/envoy-control-plane/internal/site"
)

// readiness returns the first step that a site still lacks: a proxy, its rollout, its certificate,
// and the proxies' ACK of that. f must have its live traffic.
func (s *Service) readiness(ctx context.Context, st *fsm.State, f *siteFleet, site *explain.Site) *wire.SiteReadiness {
	if !fleetstate.HasConnectedProxy(st, f.Fleet) {
		return &wire.SiteReadiness{Code: wire.SiteWaitingForProxy, Detail: "no proxy of the fleet is connected"}
	}
	if reason := f.live.UnboundPort(site); reason != "" {
		return &wire.SiteReadiness{Code: wire.SiteRejectedByProxies, Detail: "no proxy can open the site's port", Error: reason}
	}
	if !f.live.IsDelivered(f.all, site) {
		out := &wire.SiteReadiness{Code: wire.SiteWaitingForRollout, Detail: "the site's last change has not reached all proxies"}
		if f.live.Paused {
			out.Detail += ", and the rollout is paused"
		}
		return out
	}
	if problem, _ := site.CertificateProblem(st, f.GetTenant(), f.GetName(), f.live.Now); problem != "" {
		return withoutCertificate(st, f.Fleet, site, problem, f.live.Now)
	}
	if len(site.Secrets) == 0 {
		return &wire.SiteReadiness{Code: wire.SiteLive}
	}
	return s.confirmCertificate(ctx, st, f, site)
}

// withoutCertificate explains a site whose certificate clients cannot use, because of a problem.
func withoutCertificate(st *fsm.State, f *fsmpb.Fleet, site *explain.Site, problem string, now time.Time) *wire.SiteReadiness {
	for _, name := range site.Secrets {
		managed, found := managedCertificate(st, f, name)
		if !found {
			continue
		}
		if status := certificates.Status(st, managed, now); status.State != wire.CertificateValid {
			return awaitingOrder(status)
		}
	}
	return &wire.SiteReadiness{Code: wire.SiteCertificateUnusable, Detail: problem}
}

func awaitingOrder(status wire.CertificateStatus) *wire.SiteReadiness {
	out := &wire.SiteReadiness{Code: wire.SiteWaitingForCertificate, Error: status.Detail, Retries: status.Retries}
	switch status.Reason {
	case "":
		out.Detail = "the certificate is being ordered"
	case wire.CertificateNoChallengeRoute:
		out.Detail = "the order of the certificate waits until the proxies can answer the CA's challenge"
		out.Error = "" // no attempt has failed, and the text is advice for ecpctl
	case wire.CertificateDNS:
		out.Code = wire.SiteWaitingForDNS
		out.Detail = "the CA cannot validate the hostname; check its DNS records"
	case wire.CertificateRefused:
		out.Code = wire.SiteRefusedByCA
		out.Detail = "the CA refuses to issue the certificate"
	case wire.CertificateRateLimited:
		out.Detail = "the CA has postponed the order of the certificate"
	default:
		out.Detail = "the order of the certificate has failed"
	}
	return out
}

// confirmCertificate asks the nodes whether the proxies have a site's certificate, since a secret is
// part of no rollout. Most of them must, so that a few sick proxies hold back no site.
func (s *Service) confirmCertificate(ctx context.Context, st *fsm.State, f *siteFleet, site *explain.Site) *wire.SiteReadiness {
	q := &fsmpb.SecretsQuery{Tenant: f.GetTenant(), Fleet: f.GetName(), Names: site.Secrets}
	for _, name := range site.Secrets {
		current, _ := st.Secret(f.GetTenant(), name)
		q.Versions = append(q.Versions, current.GetVersion())
		// A site stays live while its renewed certificate is on its way.
		for past := range st.PastSecrets(f.GetTenant(), name) {
			if site.CanUse(past.GetSecret(), f.live.Now) {
				q.Versions = append(q.Versions, past.GetSecret().GetVersion())
			}
		}
	}
	answers, failed := s.node.Gather(ctx, &fsmpb.Query{Query: &fsmpb.Query_Secrets{Secrets: q}})
	var accepted, waiting uint32
	for _, a := range answers {
		accepted += a.GetSecrets().GetAccepted()
		waiting += a.GetSecrets().GetWaiting()
	}
	switch missing := rest.MissingNodes(failed); {
	case accepted > waiting:
		return &wire.SiteReadiness{Code: wire.SiteLive}
	case f.live.RejectsCertificate(site):
		return &wire.SiteReadiness{Code: wire.SiteRejectedByProxies, Detail: "proxies reject the certificate"}
	case len(missing) > 0:
		detail := fmt.Sprintf("node %s cannot confirm that its proxies have the certificate: %s", missing[0].Node, missing[0].Reason)
		return &wire.SiteReadiness{Code: wire.SiteReadinessUnknown, Detail: detail}
	}
	return &wire.SiteReadiness{Code: wire.SiteWaitingForRollout, Detail: "the proxies have not accepted the certificate yet"}
}

// rolledBack explains why a fleet lacks a site of expose, if a rollback or a revert in its history has
// removed it. Otherwise it returns nil. It looks up one document in each revision.
func rolledBack(st *fsm.State, f *fsmpb.Fleet, host string) *wire.SiteReadiness {
	var removedBy *fsmpb.Revision
	for rev := range st.Revisions(f.GetTenant(), f.GetName(), 0) {
		if site.URL(host, fleetstate.Documents(rev)) == "" {
			removedBy = rev.Info
			continue
		}
		if removedBy.GetUndo() == nil {
			return nil
		}
		undone := proxies.UndoneJSON(outcomes.Outcome{Kind: outcomes.Undone, UndoneBy: removedBy})
		detail := fmt.Sprintf("revision %d has undone the change that added the site", undone.Revision)
		return &wire.SiteReadiness{Code: wire.SiteRolledBack, Detail: detail, Error: undone.Reason}
	}
	return nil
}
