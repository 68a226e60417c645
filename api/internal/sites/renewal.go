package sites

import (
	"fmt"
	"slices"
	"sync"

	"github.com/org/envoy-control-plane/api/internal/certificates"
	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/site"
)

// No request stops or resumes a renewal: the leader does, as revisions enter and leave service. A write
// only records keep_certificate, and tells its caller what will happen.

// markCertificates records in a batch which certificates stay renewed without their sites.
func (w *siteWrite) markCertificates(batch *fsmpb.Batch, plans []*site.Plan) {
	batch.KeptCertificates, batch.ReleasableCertificates = nil, nil
	for _, plan := range plans {
		batch.ReleasableCertificates = append(batch.ReleasableCertificates, plan.OrderedSecrets()...)
		if w.keepCertificate {
			batch.KeptCertificates = append(batch.KeptCertificates, plan.DroppedSecrets()...)
		} else {
			batch.ReleasableCertificates = append(batch.ReleasableCertificates, plan.DroppedSecrets()...)
		}
	}
}

// orderAgain repeats the order of the certificates that the site takes over from a deleted one. Otherwise,
// the leader could release them just before the site's revision, and would have to resume them.
func (x *siteChange) orderAgain(plan *site.Plan) error {
	if x.DryRun || !x.c.HasRole("") {
		return nil
	}
	st, tenant := x.tenant.state()
	for _, name := range plan.AddedSecrets() {
		row, _ := st.Certificate(tenant, name)
		if !fsm.IsReleasable(row) {
			continue
		}
		put := &fsmpb.PutCertificate{Tenant: tenant, Name: name, Spec: row.Spec, KeepFleets: true, ForSite: true}
		if err := x.tenant.send(&fsmpb.Command{Op: &fsmpb.Command_PutCertificate{PutCertificate: put}}); err != nil {
			return err
		}
	}
	return nil
}

// checkOrdered refuses a plan that needs a certificate which the write has not ordered, and which the fleet
// does not have. That happens if a patch meets the deletion of its site, and would create it again.
func (x *siteChange) checkOrdered(st *fsm.State) error {
	if x.ordered == nil {
		return nil
	}
	for _, name := range x.plan.OrderedSecrets() {
		secret, _ := st.Secret(x.Result.Tenant, name)
		_, renewed := st.RenewalSpec(x.Result.Tenant, name)
		available := renewed && fsm.Serves(secret, x.Fleet)
		if !available && !slices.Contains(x.ordered.OrderedSecrets(), name) {
			return problem.New(wire.CodeRevisionConflict, "someone else has just changed or deleted site %s, "+
				"and no revision was created; repeat the request", x.Host)
		}
	}
	return nil
}

// renewalReport describes what a write means for the certificates that it takes from their sites.
type renewalReport struct {
	// before precedes the write, so the leader has not released them there.
	before *fsm.State
	// users returns, by secret, a fleet whose newest revision uses it after the write.
	users func() map[string]string
	// inService returns those of the dropped secrets that are in service after the write.
	inService func() map[string]bool
}

func (w *siteWrite) newRenewalReport(before, after *fsm.State, plans []*site.Plan) renewalReport {
	var dropped []string
	for _, plan := range plans {
		dropped = append(dropped, plan.DroppedSecrets()...)
	}
	tenant := w.bundle.Tenant
	return renewalReport{
		before:    before,
		users:     sync.OnceValue(func() map[string]string { return newestUsers(after, tenant) }),
		inService: sync.OnceValue(func() map[string]bool { return after.SecretsInService(tenant, dropped) }),
	}
}

func newestUsers(st *fsm.State, tenant string) map[string]string {
	users := map[string]string{}
	for f := range st.Fleets(tenant, "") {
		rev, _ := st.Revision(tenant, f.GetName(), 0)
		for name := range rev.Secrets() {
			if secret, _ := st.Secret(tenant, name); fsm.Serves(secret, f.GetName()) {
				users[name] = f.GetName()
			}
		}
	}
	return users
}

// describeRenewals adds the fate of the site's former certificates to the result.
func (x *siteChange) describeRenewals(r renewalReport) {
	namesOwnSecret := x.Patch != nil && x.Patch.TLS != nil && x.Patch.TLS.Mode == wire.TLSSecret
	if namesOwnSecret && site.IsAutomatic(x.Result.Spec) {
		x.Result.Notices = append(x.Result.Notices, wire.FieldError{Path: "tls.secret", Detail: fmt.Sprintf(
			"renewals still replace the secret %s; to keep your own certificate in it, run: ecpctl certificates delete %s",
			x.Host, wire.ShellWord(x.Host))})
	}
	if x.keepCertificate {
		return
	}
	for _, name := range x.plan.DroppedSecrets() {
		row, ok := r.before.Certificate(x.Result.Tenant, name)
		if !ok || !certificates.MayUse(x.c, r.before, row) {
			continue
		}
		fate, released := x.fateOf(row, r)
		x.Result.Actions = append(x.Result.Actions, "certificate "+name+" "+fate)
		if released && name == x.Host {
			x.Result.CertificateDeleted = name
		}
	}
}

func (x *siteChange) fateOf(row *fsmpb.ManagedCertificate, r renewalReport) (fate string, released bool) {
	user := r.users()[row.Name]
	switch {
	case user != "" && x.c.HasRole(user):
		return "is still renewed, because fleet " + user + " uses it", false
	case user != "":
		return "is still renewed, because another fleet uses it", false
	case !row.ForSite:
		return "is still renewed, because it was ordered by hand or below feature level 43; to stop that, run: " +
			"ecpctl certificates delete " + wire.ShellWord(row.Name), false
	case x.DryRun:
		return "would no longer be renewed", false
	case r.inService()[row.Name]:
		return "is no longer renewed once this change is stable; its secret is kept", true
	}
	return "is no longer renewed; its secret is kept", true
}

// plans returns the plan of each site that may change.
func (x *siteSet) plans() []*site.Plan {
	plans := make([]*site.Plan, 0, len(x.plan.Members))
	for _, m := range x.plan.Members {
		plans = append(plans, m.Plan)
	}
	return plans
}

func (x *siteChange) plans() []*site.Plan { return []*site.Plan{x.plan} }
