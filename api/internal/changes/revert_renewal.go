package api

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/internal/revert"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/site"
)

// Deleting a site also deletes its managed certificate, which is not part of any revision. A revert or
// rollback that brings the site back would serve the secret until it expires.

// renewal is the missing managed certificate of a restored site.
type renewal struct {
	// host is the main name of the site, or one of its aliases.
	site, host string
	// spec is nil if it is unknown.
	spec *fsmpb.CertificateSpec
	// obstacle says why the renewal is not restored, or is "".
	obstacle string
}

// findRenewals returns the renewals that are missing if some documents get their content in source.
func (c *call) findRenewals(st *fsm.State, source *fsm.Revision, documents []string) (found []renewal) {
	for _, id := range documents {
		main, hosts := site.AutomaticNames(id, documentLookup(source))
		for _, host := range hosts {
			if x, missing := c.findRenewal(st, source, host); missing {
				x.site = main
				found = append(found, x)
			}
		}
	}
	return found
}

func (c *call) findRenewal(st *fsm.State, source *fsm.Revision, host string) (_ renewal, missing bool) {
	tenant, fleet := c.param("tenant"), c.param("fleet")
	if _, managed := st.Certificate(tenant, host); managed {
		return renewal{}, false
	}
	secret, _ := st.Secret(tenant, host)
	stopped := secret.GetStoppedRenewal()
	challenges := revert.Inputs(source).GetChallenges()
	hadChallenge := slices.ContainsFunc(challenges, func(x *fsmpb.TranslationInputs_Challenge) bool { return x.GetSecret() == host })
	wasRenewed := stopped != nil || hadChallenge || secret.GetBy() == fsm.ByCertificates
	if !wasRenewed {
		return renewal{}, false // an uploaded certificate that is named after the host
	}
	x := renewal{host: host, spec: stopped.GetSpec()}
	_, hasIssuer := st.Issuer(tenant, x.spec.GetIssuer())
	switch {
	case stopped.GetFleet() != fleet || stopped.GetIndex() < source.Info.GetIndex():
		x.obstacle = "it was stopped separately or by an older ecpctl, or its secret has changed since"
	case !hasIssuer:
		x.obstacle = fmt.Sprintf("its issuer %s no longer exists", x.spec.GetIssuer())
		x.spec = nil
	case checkLocalCertificate(st, tenant, x.spec) != nil:
		x.obstacle = fmt.Sprintf("its issuer %s is now a local CA that cannot issue it", x.spec.GetIssuer())
		x.spec = nil
	case !c.has(""):
		x.obstacle = "ordering it needs the role operator for the whole tenant"
	}
	return x, true
}

func (x renewal) isRestorable() bool { return x.obstacle == "" }

// restoreRenewals stores the managed certificates that have no obstacle. A failure becomes one.
func (s *Server) restoreRenewals(c *call, renewals []renewal) {
	for i, x := range renewals {
		if !x.isRestorable() {
			continue
		}
		put := &fsmpb.PutCertificate{Tenant: c.param("tenant"), Name: x.host, Spec: x.spec, KeepFleets: true}
		if _, err := s.send(c, &fsmpb.Command{Op: &fsmpb.Command_PutCertificate{PutCertificate: put}}); err != nil {
			renewals[i].obstacle = problemOf(err).Detail
		}
	}
}

// reportRenewals adds the restored renewals to a response, and a command for each of the others.
func (c *call) reportRenewals(st *fsm.State, body *wire.Changed, renewals []renewal) {
	tenant := c.param("tenant")
	for _, x := range renewals {
		if x.isRestorable() {
			body.RestoredCertificates = append(body.RestoredCertificates, x.host)
			continue
		}
		issuer := renewalIssuer(st, tenant, x.host, x.spec)
		body.Notices = append(body.Notices, wire.FieldError{Detail: fmt.Sprintf(
			"the certificate of %s is no longer renewed (%s); to renew it again, run: ecpctl expose %s --issuer %s --fleet %s --tenant %s",
			x.host, x.obstacle, wire.ShellWord(x.site), wire.ShellWord(issuer), c.param("fleet"), tenant)})
	}
}

// renewalIssuer returns the issuer to suggest for a certificate. Its former settings may be nil.
func renewalIssuer(st *fsm.State, tenant, host string, former *fsmpb.CertificateSpec) string {
	if _, exists := st.Issuer(tenant, former.GetIssuer()); exists && checkLocalCertificate(st, tenant, former) == nil {
		return former.GetIssuer()
	}
	usual, _ := defaultIssuer(st, tenant, host)
	return cmp.Or(usual, "ISSUER")
}

// renewCommand returns the command that resumes the renewal of a site's certificate, or "" if it is
// renewed or was uploaded. Unlike a manual rollback, an automatic one restores no renewal.
func renewCommand(st *fsm.State, tenant string, s *wire.Site) string {
	name := s.Certificate.Secret
	secret, _ := st.Secret(tenant, name)
	former := secret.GetStoppedRenewal().GetSpec()
	wasRenewed := former != nil || secret.GetBy() == fsm.ByCertificates
	if _, managed := st.Certificate(tenant, name); managed || !wasRenewed {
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

// renewAfterRollback restores the renewals that a rollback to source needs. That revision has their
// challenge routes already, so the urgent part can come first.
func (s *Server) renewAfterRollback(c *call, source *fsm.Revision, body *wire.Changed) {
	if source == nil || len(body.Documents) == 0 || c.replayed {
		return
	}
	var documents []string
	for _, d := range body.Documents {
		documents = append(documents, d.Name)
	}
	st := s.deps.Cluster.State()
	renewals := c.findRenewals(st, source, documents)
	if !body.DryRun {
		s.restoreRenewals(c, renewals)
	}
	c.reportRenewals(st, body, renewals)
}

// renewalsOfRevert returns the renewals that a revert needs. A repeated request needs none.
func (s *Server) renewalsOfRevert(c *call, raw []byte, x *revertChange) ([]renewal, error) {
	dry, err := c.flag("dry_run")
	if err != nil {
		return nil, err
	}
	key, err := c.idempotency(raw)
	if err != nil {
		return nil, err
	}
	st, err := s.confirmed(c.ctx)
	if err != nil {
		return nil, err
	}
	if key != nil && !dry {
		if first, err := c.replayOr(st, key, nil); first != nil {
			return nil, err
		}
	}
	ch := x.changeSet(c.ctx)
	if err := cmp.Or(ch.checkFleet(c, st), ch.prepare(st)); err != nil {
		return nil, err
	}
	var documents []string
	for _, d := range ch.request.Documents {
		documents = append(documents, d.ID())
	}
	return c.findRenewals(st, x.plan.Before, documents), nil
}
