package changes

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/org/envoy-control-plane/api/internal/certificates"
	"github.com/org/envoy-control-plane/api/internal/fleetstate"
	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/internal/rest"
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
func findRenewals(c *rest.Call, st *fsm.State, source *fsm.Revision, documents []string) (found []renewal) {
	for _, id := range documents {
		main, hosts := site.AutomaticNames(id, fleetstate.Documents(source))
		for _, host := range hosts {
			if x, missing := findRenewal(c, st, source, host); missing {
				x.site = main
				found = append(found, x)
			}
		}
	}
	return found
}

func findRenewal(c *rest.Call, st *fsm.State, source *fsm.Revision, host string) (_ renewal, missing bool) {
	tenant, fleet := c.Param("tenant"), c.Param("fleet")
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
	case certificates.CheckLocalCertificate(st, tenant, x.spec) != nil:
		x.obstacle = fmt.Sprintf("its issuer %s is now a local CA that cannot issue it", x.spec.GetIssuer())
		x.spec = nil
	case !c.HasRole(""):
		x.obstacle = "ordering it needs the role operator for the whole tenant"
	}
	return x, true
}

func (x renewal) isRestorable() bool { return x.obstacle == "" }

// restoreRenewals stores the managed certificates that have no obstacle. A failure becomes one.
func (s *Service) restoreRenewals(c *rest.Call, renewals []renewal) {
	for i, x := range renewals {
		if !x.isRestorable() {
			continue
		}
		put := &fsmpb.PutCertificate{Tenant: c.Param("tenant"), Name: x.host, Spec: x.spec, KeepFleets: true}
		if _, err := s.node.ProposeWithoutKey(c, &fsmpb.Command{Op: &fsmpb.Command_PutCertificate{PutCertificate: put}}); err != nil {
			renewals[i].obstacle = problem.From(err).Detail
		}
	}
}

// reportRenewals adds the restored renewals to a response, and a command for each of the others.
func reportRenewals(c *rest.Call, st *fsm.State, body *wire.Changed, renewals []renewal) {
	tenant := c.Param("tenant")
	for _, x := range renewals {
		if x.isRestorable() {
			body.RestoredCertificates = append(body.RestoredCertificates, x.host)
			continue
		}
		issuer := certificates.RenewalIssuer(st, tenant, x.host, x.spec)
		body.Notices = append(body.Notices, wire.FieldError{Detail: fmt.Sprintf(
			"the certificate of %s is no longer renewed (%s); to renew it again, run: ecpctl expose %s --issuer %s --fleet %s --tenant %s",
			x.host, x.obstacle, wire.ShellWord(x.site), wire.ShellWord(issuer), c.Param("fleet"), tenant)})
	}
}

// renewAfterRollback restores the renewals that a rollback to source needs. That revision has their
// challenge routes already, so the urgent part can come first.
func (s *Service) renewAfterRollback(c *rest.Call, source *fsm.Revision, body *wire.Changed) {
	if source == nil || len(body.Documents) == 0 || c.Replayed {
		return
	}
	var documents []string
	for _, d := range body.Documents {
		documents = append(documents, d.Name)
	}
	st := s.node.State()
	renewals := findRenewals(c, st, source, documents)
	if !body.DryRun {
		s.restoreRenewals(c, renewals)
	}
	reportRenewals(c, st, body, renewals)
}

// renewalsOfRevert returns the renewals that a revert needs. A repeated request needs none.
func (s *Service) renewalsOfRevert(c *rest.Call, raw []byte, x *revertChange) ([]renewal, error) {
	dry, err := c.QueryBool("dry_run")
	if err != nil {
		return nil, err
	}
	key, err := c.IdempotencyKey(raw)
	if err != nil {
		return nil, err
	}
	st, err := s.node.ConfirmedState(c.Ctx)
	if err != nil {
		return nil, err
	}
	if key != nil && !dry {
		if first, err := c.ReplayOr(st, key, nil); first != nil {
			return nil, err
		}
	}
	ch := x.changeSet(c.Ctx)
	if err := cmp.Or(ch.CheckFleet(c, st), ch.Prepare(st)); err != nil {
		return nil, err
	}
	var documents []string
	for _, d := range ch.Request.Documents {
		documents = append(documents, d.ID())
	}
	return findRenewals(c, st, x.plan.Before, documents), nil
}
