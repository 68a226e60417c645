package fsm

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// From LevelSiteVersions on, a certificate that was ordered for a site is renewed exactly while a revision
// in service uses it. The leader restores that invariant with ReconcileRenewals. A released certificate
// leaves its settings in its secret, so its renewal resumes however the secret returns to service.

// IsReleasable reports whether a certificate, which may be nil, is released once it is out of service.
func IsReleasable(c *fsmpb.ManagedCertificate) bool { return c.GetForSite() && !c.GetKept() }

// ReleasedSpec returns the settings of a released certificate, or nil if the secret has none.
func (s *State) ReleasedSpec(tenant, name string) *fsmpb.CertificateSpec {
	if s.level < LevelSiteVersions {
		return nil
	}
	secret, _ := s.Secret(tenant, name)
	return secret.GetStoppedRenewal().GetSpec()
}

// CanResume reports whether a released certificate is renewed again once it is in service.
func (s *State) CanResume(tenant, name string) bool {
	spec := s.ReleasedSpec(tenant, name)
	_, hasIssuer := s.Issuer(tenant, spec.GetIssuer())
	return spec != nil && hasIssuer
}

// RenewalSpec returns the settings with which a secret is renewed while it is in service, and whether
// it is. Unlike Certificate, it does not depend on whether the leader has caught up with a revision.
func (s *State) RenewalSpec(tenant, name string) (*fsmpb.CertificateSpec, bool) {
	if s.CanResume(tenant, name) {
		return s.ReleasedSpec(tenant, name), true
	}
	c, ok := s.Certificate(tenant, name)
	return c.GetSpec(), ok
}

// isForSite returns the origin of a certificate after a put. A site never takes over one that was
// ordered by hand, whereas a put by hand takes over a site's.
func (t *transition) isForSite(c *fsmpb.PutCertificate, old *fsmpb.ManagedCertificate) bool {
	if old == nil {
		return c.ForSite && t.level >= LevelSiteVersions
	}
	return c.ForSite && old.ForSite
}

// markKept records whether certificates of sites stay renewed when they are out of service. That is part
// of a batch, so the leader never sees the revision without it.
func (t *transition) markKept(tenant string, names []string, kept bool) {
	for _, name := range names {
		if old, _ := t.Certificate(tenant, name); old.GetForSite() && old.Kept != kept {
			row := proto.CloneOf(old)
			row.Kept = kept
			t.storeCertificate(old, row)
		}
	}
}

// reconcileRenewals works while the archive is behind. The result is unchanged if it has skipped all items.
func (t *transition) reconcileRenewals(c *fsmpb.ReconcileRenewals) (*fsmpb.Result, *Error) {
	if err := t.needTenant(c.GetTenant()); err != nil {
		return nil, err
	}
	names := slices.Clone(c.Resume)
	for _, release := range c.Release {
		names = append(names, release.GetName())
	}
	used := t.SecretsInService(c.Tenant, names)
	result := unchanged()
	for _, release := range c.Release {
		row, _ := t.Certificate(c.Tenant, release.GetName())
		if IsReleasable(row) && row.Index == release.GetIndex() && !used[row.Name] {
			t.releaseCertificate(row, "")
			result.Unchanged = false
		}
	}
	for _, name := range c.Resume {
		if used[name] && t.CanResume(c.Tenant, name) {
			t.resumeCertificate(c.Tenant, name)
			result.Unchanged = false
		}
	}
	return result, nil
}

func (t *transition) releaseCertificate(row *fsmpb.ManagedCertificate, fleet string) {
	t.dropCertificate(row)
	t.setStoppedRenewal(row.Tenant, row.Name, &fsmpb.StoppedRenewal{Fleet: fleet, Index: t.index, Spec: row.Spec})
}

func (t *transition) resumeCertificate(tenant, name string) {
	spec := proto.CloneOf(t.ReleasedSpec(tenant, name))
	spec.Fleets = t.CertificateFleets(tenant, name)
	t.startRenewal(nil, &fsmpb.ManagedCertificate{
		Tenant: tenant, Name: name, Index: t.index, At: t.stamp, By: t.by, Spec: spec, ForSite: true,
	})
}

// setStoppedRenewal sets or clears that field of a secret, if the secret exists. Its version stays,
// so proxies receive nothing.
func (t *transition) setStoppedRenewal(tenant, name string, stopped *fsmpb.StoppedRenewal) {
	old, ok := t.Secret(tenant, name)
	if !ok || old.StoppedRenewal == stopped {
		return
	}
	row := proto.CloneOf(old)
	row.StoppedRenewal = stopped
	t.replaceRow(tenant, t.secretBytes(old), t.secretBytes(row))
	t.secrets = t.secrets.Insert(key(tenant, name), row)
}
