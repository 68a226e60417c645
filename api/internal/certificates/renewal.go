package certificates

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/api/internal/fleetstate"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// OrderProblem returns why a certificate is not issued or renewed, or "". A renewal that waits for its
// challenge route makes no attempt, so its state never becomes failing.
func OrderProblem(st *fsm.State, x *fsmpb.ManagedCertificate, now time.Time) string {
	switch status := Status(st, x, now); {
	case status.State == wire.CertificateFailing && status.Expires == nil:
		return "the order of certificate " + x.GetName() + " is failing: " + status.Detail
	case status.State == wire.CertificateFailing:
		return "the renewal of certificate " + x.GetName() + " is failing: " + status.Detail
	case status.State == wire.CertificateValid && status.Detail != "" && !awaitsProxies(st, x):
		return "the renewal of certificate " + x.GetName() + " cannot start: " + status.Detail
	}
	return ""
}

// awaitsProxies reports whether the fleets that may use a certificate have no connected proxy, or a
// rollout that may still deliver its challenge route.
func awaitsProxies(st *fsm.State, x *fsmpb.ManagedCertificate) bool {
	secret, _ := st.Secret(x.GetTenant(), x.GetName())
	var serving []*fsmpb.Fleet
	for f := range st.Fleets(x.GetTenant(), "") {
		if fsm.Serves(secret, f.GetName()) && fleetstate.HasConnectedProxy(st, f) {
			serving = append(serving, f)
		}
	}
	return len(serving) == 0 || slices.ContainsFunc(serving, fleetstate.IsRollingOut)
}

// Released returns a released certificate as it will be once its renewal has resumed, if that is possible.
func Released(st *fsm.State, tenant, name string) (*fsmpb.ManagedCertificate, bool) {
	if !st.CanResume(tenant, name) {
		return nil, false
	}
	secret, _ := st.Secret(tenant, name)
	return &fsmpb.ManagedCertificate{
		Tenant: tenant, Name: name, Index: secret.StoppedRenewal.Index, At: secret.At, By: fsm.ByCertificates,
		Spec: st.ReleasedSpec(tenant, name), ForSite: true,
	}, true
}

// Renewed returns a managed certificate, or one whose renewal the leader is about to resume. A client
// that has just put it into service again must find it.
func Renewed(st *fsm.State, tenant, name string) (*fsmpb.ManagedCertificate, bool) {
	if row, ok := Released(st, tenant, name); ok && st.SecretsInService(tenant, []string{name})[name] {
		return row, true
	}
	return st.Certificate(tenant, name)
}

// renewalIssuer returns the issuer to suggest for a certificate. Its former settings may be nil.
func renewalIssuer(st *fsm.State, tenant, host string, former *fsmpb.CertificateSpec) string {
	if _, exists := st.Issuer(tenant, former.GetIssuer()); exists && CheckLocalCertificate(st, tenant, former) == nil {
		return former.GetIssuer()
	}
	usual, _ := defaultIssuer(st, tenant, host)
	return cmp.Or(usual, "ISSUER")
}

// RenewCommand returns the command that resumes the renewal of a site's certificate, or "" if it is
// renewed or was uploaded.
func RenewCommand(st *fsm.State, tenant string, s *wire.Site) string {
	name := s.Certificate.Secret
	secret, _ := st.Secret(tenant, name)
	former := secret.GetStoppedRenewal().GetSpec()
	wasRenewed := former != nil || secret.GetBy() == fsm.ByCertificates
	if _, managed := st.RenewalSpec(tenant, name); managed || !wasRenewed {
		return ""
	}
	issuer := wire.ShellWord(renewalIssuer(st, tenant, s.Host, former))
	dnsNames := former.GetNames()
	if chain := secret.GetInfo().GetCertificates(); former == nil && len(chain) > 0 {
		dnsNames = chain[0].GetDnsNames()
	}
	// The command expose orders one certificate for each name, into a secret of that name.
	suitsExpose := name == s.Host && len(dnsNames) <= 1
	if s.Spec != nil && suitsExpose {
		host := wire.ShellWord(cmp.Or(s.AliasOf, s.Host))
		return fmt.Sprintf("ecpctl expose %s --issuer %s --fleet %s --tenant %s", host, issuer, s.Fleet, tenant)
	}
	return fmt.Sprintf("ecpctl certificates put %s --names %s --issuer %s --tenant %s",
		wire.ShellWord(name), wire.ShellWord(cmp.Or(strings.Join(dnsNames, ","), s.Host)), issuer, tenant)
}
