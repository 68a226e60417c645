package api

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/api/internal/authn"
	"github.com/org/envoy-control-plane/api/internal/certificates"
	"github.com/org/envoy-control-plane/api/internal/history"
	"github.com/org/envoy-control-plane/api/internal/secrets"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/revision/impact"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

// The other parts of a node reach the subjects through these functions, without HTTP.

// WatchSites judges the sites until ctx ends. It probes those with failed requests, and gives the results
// to all nodes and to the metrics. Only the leader should run it.
func (s *Server) WatchSites(ctx context.Context) {
	s.subjects.siteHealth.WatchSites(ctx)
}

// AddComparison records a comparison that the site check has made, so that reading a site's recent
// changes need not repeat it.
func (s *Server) AddComparison(before, after *fsm.Revision, diff impact.Diff) {
	s.caches.siteLists.AddComparison(before, after, diff)
}

// ExchangeJudgements answers the part of another node's query that concerns the results of WatchSites.
func (s *Server) ExchangeJudgements(q *trafficpb.Query) []*trafficpb.JudgementCopy {
	return s.caches.judgements.Answer(q, time.Now())
}

// WatchProblems keeps the metric ecp_problem current, and logs its changes, until ctx ends. Only the
// leader should run it.
func (s *Server) WatchProblems(ctx context.Context) {
	s.subjects.diagnose.WatchProblems(ctx)
}

// ProviderKeysProblem names the identity providers whose keys this node has not been able to fetch. It
// returns "" if there are none.
func (s *Server) ProviderKeysProblem() string {
	var flags []string
	if authn.LacksKeys(s.cfg.Signed.Provider.Keys) {
		flags = append(flags, "--jwks-url or --jwks-file")
	}
	if s.login != nil && s.login.LacksKeys() {
		flags = append(flags, "--oidc-issuer")
	}
	if len(flags) == 0 {
		return ""
	}
	return fmt.Sprintf("%v (%s), so it cannot check the provider's tokens; its log has the reason",
		ErrKeysUnavailable, strings.Join(flags, ", "))
}

// PlanRevert returns the translated change that undoes one revision of a fleet in st, and keeps the
// later ones. It writes nothing. The change is empty if later revisions have already undone the
// revision. The text of an error is one short clause, as in "revision 7 also changed
// HTTPRoute/default/shop".
func (s *Server) PlanRevert(ctx context.Context, st *fsm.State, tenant, fleet string, revision uint64) (*fsmpb.ChangeFleet, error) {
	return s.subjects.changes.PlanRevert(ctx, st, tenant, fleet, revision)
}

// CertificateSecret returns the command that stores a certificate and its private key, both in PEM, as a secret. The leader uses it
// for those that it gets from authorities.
func (s *Server) CertificateSecret(ctx context.Context, tenant, name string, chain, key []byte) (*fsmpb.PutSecret, error) {
	return s.subjects.secrets.CertificateSecret(ctx, tenant, name, chain, key)
}

// CertificateStatus tells how far the leader is. The secret decides whether there is a certificate, whoever has stored it.
func CertificateStatus(st *fsm.State, x *fsmpb.ManagedCertificate, now time.Time) wire.CertificateStatus {
	return certificates.Status(st, x, now)
}

// LocalCAExpiry returns when a local CA expires, and whether it should be replaced now. Every client
// must install the successor, so the warning starts as soon as certificates get shorter lifetimes.
// For nil, it returns zero values.
func LocalCAExpiry(ca *fsmpb.LocalCA, now time.Time) (expires time.Time, soon bool) {
	return certificates.LocalCAExpiry(ca, now)
}

// Validity returns the validity period of whichever part of a secret expires first: a certificate,
// or a credential's token. It returns nil if none is known to expire. Credentials are decrypted for
// this, so that it also works for those stored by earlier versions; keys may be nil.
func Validity(keys Sealer, x *fsmpb.Secret) *fsmpb.Certificate {
	return secrets.Validity(keys, x)
}

// RecentHistory returns a page of the events that a state still holds, newest first: the
// history without an archive.
func RecentHistory(st *fsm.State, tenant string, q wire.HistoryQuery) (*wire.History, error) {
	return history.RecentHistory(st, tenant, q)
}
