package sites

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/org/envoy-control-plane/api/internal/fleetstate"
	"github.com/org/envoy-control-plane/api/internal/secrets"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/names"
	"github.com/org/envoy-control-plane/internal/revision/explain"
	"github.com/org/envoy-control-plane/internal/site"
)

// handover moves a site to automatic certificates. Their secrets start as copies of the site's upload,
// or of the certificate that a wildcard has served for the name, so clients never see a placeholder.
type handover struct {
	siteTenant

	x *siteChange
	// copies has those that remain to be made, by the name of the new secret.
	copies map[string]secretCopy
}

// secretCopy is a planned copy of a certificate.
type secretCopy struct {
	// source is nil if no copy is needed. isOwn means that the site has named it, and so could keep it.
	source *fsmpb.Secret
	isOwn  bool
	// fleets may use the copy; none means all. version is that of the secret that it replaces.
	fleets  []string
	version string
}

// orderCertificate orders the automatic certificates of the site and its aliases.
func (x *siteChange) orderCertificate(plan *site.Plan) error {
	h := &handover{siteTenant: x.tenant, x: x, copies: map[string]secretCopy{}}
	for _, host := range plan.OrderedSecrets() {
		planned := x.copies[host]
		switch {
		case !planned.wouldSpreadKey():
			h.copies[host] = planned
		case planned.isOwn && !x.Force:
			return &site.Error{Code: wire.CodeSecretTaken, Path: "tls", Detail: fmt.Sprintf(
				"the secret %s has no usable certificate yet, and cannot get a copy of %s, which fewer fleets may use; "+
					"keep that secret, or use force, which makes clients fail until the certificate is issued", host, planned.source.Name)}
		}
	}
	if err := x.orderAgain(plan); err != nil {
		return err
	}
	if err := plan.OrderCertificate(x.c.Ctx, h); err != nil {
		return err
	}
	for _, host := range plan.OrderedSecrets() { // a certificate may have been ordered earlier
		if err := h.copySecret(host); err != nil {
			return err
		}
	}
	return nil
}

// planHandover plans the copies, and tells the review which names lose a valid certificate nevertheless.
func (x *siteChange) planHandover(st *fsm.State) {
	if x.s.deps.Sealer == nil {
		return
	}
	x.copies = map[string]secretCopy{}
	for _, host := range x.plan.OrderedSecrets() {
		x.copies[host] = x.planCopy(st, host)
		stored, _ := st.Secret(x.Result.Tenant, host)
		if x.copies[host].wouldSpreadKey() || x.s.deps.Secrets.MustWithdrawCopy(st, stored, []string{x.Fleet}) {
			x.bundle.Change.Placeholders = append(x.bundle.Change.Placeholders, host)
		}
	}
}

// planCopy returns the copy that one of the site's names needs until its certificate is issued.
func (x *siteChange) planCopy(st *fsm.State, host string) secretCopy {
	tenant := x.Result.Tenant
	usable := func(secret, fleet string) bool {
		problem, _ := (&explain.Site{Host: host, Secrets: []string{secret}}).CertificateProblem(st, tenant, fleet, time.Now())
		return problem == ""
	}
	planned := secretCopy{fleets: []string{x.Fleet}}
	_, managed := st.Certificate(tenant, host)
	if replaced, exists := st.Secret(tenant, host); exists || managed {
		planned.fleets, planned.version = st.CertificateFleets(tenant, host), replaced.GetVersion()
	}
	// The order extends a usable secret of other fleets to this one.
	if usable(host, cmp.Or(cmp.Or(planned.fleets...), x.Fleet)) {
		return planned
	}
	old := site.Read(x.Host, fleetstate.Documents(x.planned), x.Managed)
	if old != nil && old.TLS != nil && usable(old.TLS.Secret, x.Fleet) {
		planned.source, _ = st.Secret(tenant, old.TLS.Secret)
		planned.isOwn = true
		return planned
	}
	for _, name := range x.served.Secrets(x.planned, host) {
		secret, _ := st.Secret(tenant, name)
		if usable(name, x.Fleet) && names.CertificateCovers(secrets.LeafOf(secret).GetDnsNames(), host) {
			planned.source = secret
			break
		}
	}
	return planned
}

// wouldSpreadKey reports whether the copy could reach a fleet that may not use its source.
func (c secretCopy) wouldSpreadKey() bool {
	return c.source != nil && !secrets.ServesAll(c.source, c.fleets)
}

// PutCertificate copies first, because a secret that is written during an order supersedes it.
func (h *handover) PutCertificate(ctx context.Context, name string, in wire.ManagedCertificatePut) error {
	if err := h.copySecret(name); err != nil {
		return err
	}
	return h.siteTenant.PutCertificate(ctx, name, in)
}

func (h *handover) copySecret(host string) error {
	x, planned := h.x, h.copies[host]
	from := planned.source
	if from == nil {
		return nil
	}
	delete(h.copies, host)
	if !x.DryRun {
		command, err := h.s.deps.Secrets.CopyCommand(from, host)
		if err != nil {
			return fmt.Errorf("copy secret %s: %w", from.Name, err)
		}
		command.Fleets, command.ExpectVersion = planned.fleets, planned.version
		if err := h.send(&fsmpb.Command{Op: &fsmpb.Command_PutSecret{PutSecret: command}}); err != nil {
			return err
		}
	}
	x.Result.Actions = append(x.Result.Actions, fmt.Sprintf("secret %s %scopied to %s, to be served until the new certificate is issued",
		from.Name, map[bool]string{true: "would be "}[x.DryRun], host))
	return nil
}
