package pipeline

import (
	"context"
	"crypto/x509"
	"fmt"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/internal/certguard"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/names"
	"github.com/org/envoy-control-plane/internal/gateway"
)

// ChangeWarnings returns the warnings and notices about the content of a change set, for its author and
// for its approver. r is its result, and st the state afterwards.
func (s *Service) ChangeWarnings(
	ctx context.Context, st *fsm.State, ch *ChangeRequest, r *fsmpb.Result,
) (warnings, notices []wire.FieldError) {
	if plan := ch.Plan; plan != nil {
		warnings, notices = s.certificateFindings(st, ch)
		warnings = slices.Concat(plan.Warnings, warnings)
		notices = slices.Concat(plan.Notices, notices)
		r = &fsmpb.Result{Revision: r.GetRevision(), Changed: r.GetChanged(), Warnings: plan.Relocate(r.GetWarnings())}
	}
	warnings = append(warnings, s.deps.Linter.Warnings(ctx, st, ch.Lint, r)...)
	notices = append(notices, s.deps.Linter.Notices(ctx, st, ch.Lint, r)...)
	return warnings, notices
}

// certificateFindings reports the certificates that cannot serve the purpose for which the documents
// of a change use them. st is the state after the change.
func (s *Service) certificateFindings(st *fsm.State, ch *ChangeRequest) (warnings, notices []wire.FieldError) {
	// A secret that the client writes in another request may still have its old content.
	unknown := map[string]bool{}
	for _, name := range ch.Request.With.Secrets {
		unknown[name] = true
	}
	for _, put := range ch.Request.Secrets {
		delete(unknown, put.GetName())
	}
	return ch.Plan.CheckCertificates(func(use gateway.CertificateUse) (warning, notice string) {
		var names []string
		for _, name := range use.Secrets {
			x, _ := st.Secret(ch.Request.Tenant, name)
			chain := x.GetInfo().GetCertificates()
			// The fleet's operators must not learn anything about a secret that is restricted to other fleets.
			if unknown[name] || len(chain) == 0 || !fsm.Serves(x, ch.Request.Fleet) {
				return "", ""
			}
			if use.Hostname == "" {
				return s.checkClientUsage(x), ""
			}
			ordered, _ := st.Certificate(ch.Request.Tenant, name)
			names = slices.Concat(names, chain[0].GetDnsNames(), ordered.GetSpec().GetNames())
		}
		return checkCoverage(use, names)
	})
}

// checkCoverage compares the hostname of a listener with the DNS names of its certificates.
func checkCoverage(use gateway.CertificateUse, dnsNames []string) (warning, notice string) {
	if names.CertificateCovers(dnsNames, use.Hostname) {
		return "", ""
	}
	domain, wildcard := strings.CutPrefix(use.Hostname, "*")
	partly := wildcard && slices.ContainsFunc(dnsNames, func(name string) bool { return strings.HasSuffix(strings.ToLower(name), domain) })
	has := "it has no subject alternative names"
	if dnsNames = rest.SortedSet(dnsNames); len(dnsNames) > 0 {
		has = fmt.Sprintf("its names are %.300s", strings.Join(dnsNames, ", "))
	}
	detail := fmt.Sprintf("the certificate in secret %s is not valid for %s", strings.Join(use.Secrets, ", "), use.Hostname)
	if partly {
		return "", fmt.Sprintf("%s as a whole: %s", detail, has)
	}
	return fmt.Sprintf("%s, so clients will reject it: %s", detail, has), ""
}

// checkClientUsage returns a warning if servers would reject a certificate from a client.
func (s *Service) checkClientUsage(x *fsmpb.Secret) string {
	if s.deps.Sealer == nil {
		return ""
	}
	plain, _ := s.deps.Sealer.Open(x.GetTenant(), x.GetName(), x.GetKeyId(), x.GetSealed()) // nil without its key
	defer clear(plain)
	leaf, _ := certguard.LeafOfSecret(plain)
	if leaf == nil || len(leaf.ExtKeyUsage)+len(leaf.UnknownExtKeyUsage) == 0 ||
		slices.Contains(leaf.ExtKeyUsage, x509.ExtKeyUsageClientAuth) || slices.Contains(leaf.ExtKeyUsage, x509.ExtKeyUsageAny) {
		return ""
	}
	return fmt.Sprintf("the certificate in secret %s lacks the extended key usage clientAuth, so backends will reject it; "+
		"use a client certificate", x.GetName())
}
