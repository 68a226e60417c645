package fsm_test

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

func TestStoppedRenewal(t *testing.T) {
	order := putCertificate("default", "shop", "ca", "shop.example")
	release := deleteCertificate("default", "shop")
	release.GetDeleteCertificate().ReleasedBy = "edge"
	for _, level := range []uint32{fsm.LevelProbes - 1, fsm.LevelProbes} {
		m := founded(t, level)
		m.ok(putIssuer("default", "ca", "https://ca.example"))
		m.ok(putSecret("shop", "first"))
		for i, step := range []struct {
			command  *fsmpb.Command
			recorded bool
		}{
			{order, false},
			{release, true},
			{order, false},
			{deleteCertificate("default", "shop"), false},
			{order, false},
			{release, true},
			{putSecret("shop", "second"), false},
		} {
			m.ok(step.command)
			secret, _ := m.state.Secret("default", "shop")
			recorded := secret.GetStoppedRenewal().GetSpec().GetIssuer() == "ca"
			if recorded != (step.recorded && level == fsm.LevelProbes) {
				t.Errorf("level %d, step %d: the secret is %v", level, i, secret)
			}
			m.snapshotHolds()
			if got, want := m.state.UsedBy("default"), m.reread(m.state).UsedBy("default"); got != want {
				t.Errorf("level %d, step %d: the usage is %v, but %v after a snapshot", level, i, got, want)
			}
		}
	}
}

// reconcileRenewals asks to release the certificate "shop" with an index, and to resume it.
func reconcileRenewals(index uint64) *fsmpb.Command {
	return &fsmpb.Command{By: fsm.ByCertificates, Op: &fsmpb.Command_ReconcileRenewals{ReconcileRenewals: &fsmpb.ReconcileRenewals{
		Tenant: "default", Release: []*fsmpb.ReconcileRenewals_Release{{Name: "shop", Index: index}}, Resume: []string{"shop"},
	}}}
}

func orderForSite() *fsmpb.Command {
	c := putCertificate("default", "shop", "ca", "shop.example")
	c.GetPutCertificate().ForSite = true
	return c
}

// serveSecret makes a fleet use one secret.
func serveSecret(fleet, secret string) *fsmpb.Command {
	return change(fleet, referring(resource(fsm.TypeListener, "https", secret), fsmpb.Reference_SECRET, secret))
}

// withServedSite returns a machine whose fleet "edge" uses the certificate "shop", ordered for a site.
func withServedSite(t *testing.T, level uint32) *machine {
	t.Helper()
	m := founded(t, level)
	for _, c := range []*fsmpb.Command{
		putIssuer("default", "ca", "https://ca.example"), putFleet("default", "edge"), putFleet("default", "inner"),
		putSecret("shop", "first"), putSecret("other", "first"), orderForSite(), serveSecret("edge", "shop"),
	} {
		m.ok(c)
	}
	return m
}

// isRenewedAfterPass reconciles the certificate "shop", and reports whether it is renewed.
func (m *machine) isRenewedAfterPass() bool {
	row, _ := m.state.Certificate("default", "shop")
	m.ok(reconcileRenewals(row.GetIndex()))
	_, renewed := m.state.Certificate("default", "shop")
	return renewed
}

func TestRenewalFollowsService(t *testing.T) {
	type commands = []*fsmpb.Command
	use, drop, pass := serveSecret("edge", "shop"), serveSecret("edge", "other"), (*fsmpb.Command)(nil)
	byHand, stop := putCertificate("default", "shop", "ca", "shop.example"), deleteCertificate("default", "shop")
	renewNow, release := orderForSite(), proto.CloneOf(stop)
	renewNow.GetPutCertificate().Renew = true
	release.GetDeleteCertificate().ReleasedBy = "edge"
	keep, stopKeeping := batch(drop), batch(use)
	keep.GetBatch().KeptCertificates = []string{"shop"}
	stopKeeping.GetBatch().ReleasableCertificates = []string{"shop"}
	restrict := putSecret("shop", "first")
	restrict.GetPutSecret().Fleets = []string{"edge"}
	for name, c := range map[string]struct {
		steps   commands
		renewed bool
	}{
		"in service":                       {nil, true},
		"dropped":                          {commands{drop}, false},
		"fleet deleted":                    {commands{deleteFleet("default", "edge", true)}, false},
		"used by another fleet":            {commands{serveSecret("inner", "shop"), drop}, true},
		"named by a fleet without access":  {commands{restrict, serveSecret("inner", "shop"), drop}, false},
		"used again":                       {commands{drop, pass, use}, true},
		"rolled back":                      {commands{drop, pass, rollback("edge", 1)}, true},
		"used again after a restriction":   {commands{drop, pass, restrict, use}, true},
		"dropped again":                    {commands{drop, pass, use, pass, drop}, false},
		"secret replaced":                  {commands{drop, pass, putSecret("shop", "own"), use}, false},
		"issuer deleted":                   {commands{drop, pass, deleteIssuer("default", "ca"), use}, false},
		"deleted by hand":                  {commands{stop}, false},
		"deleted by hand after release":    {commands{drop, pass, stop, use}, false},
		"ordered by hand":                  {commands{byHand, drop}, true},
		"ordered by hand, then for a site": {commands{byHand, orderForSite(), drop}, true},
		"renewed on request":               {commands{renewNow, drop}, false},
		"kept":                             {commands{keep}, true},
		"no longer kept":                   {commands{keep, stopKeeping, drop}, false},
		"released by a client in service":  {commands{byHand, release}, true},
		"released by a client, dropped":    {commands{byHand, release, drop}, false},
	} {
		t.Run(name, func(t *testing.T) {
			m := withServedSite(t, fsm.LevelSiteVersions)
			for _, step := range c.steps {
				if step == pass {
					m.isRenewedAfterPass()
				} else {
					m.ok(step)
				}
			}
			if renewed := m.isRenewedAfterPass(); renewed != c.renewed {
				t.Errorf("renewed is %v", renewed)
			}
			m.snapshotHolds()
			if got, want := m.state.UsedBy("default"), m.reread(m.state).UsedBy("default"); got != want {
				t.Errorf("the usage is %v, but %v after a snapshot", got, want)
			}
		})
	}
}

func TestStaleReleaseIsRefused(t *testing.T) {
	for name, meanwhile := range map[string]*fsmpb.Command{
		"ordered again": orderForSite(), "used again": serveSecret("edge", "shop"), "used elsewhere": serveSecret("inner", "shop"),
	} {
		m := withServedSite(t, fsm.LevelSiteVersions)
		m.ok(serveSecret("edge", "other"))
		decided, _ := m.state.Certificate("default", "shop")
		m.ok(meanwhile)
		result := m.ok(reconcileRenewals(decided.Index))
		if _, renewed := m.state.Certificate("default", "shop"); !renewed || !result.Unchanged {
			t.Errorf("%s: renewed is %v, and the result is %v", name, renewed, result)
		}
	}
}

func TestCertificateOfUnknownOriginIsNeverReleased(t *testing.T) {
	m := withServedSite(t, fsm.LevelSiteVersions-1)
	m.refused(fsm.CodeInvalid, reconcileRenewals(0))
	m.ok(raiseLevel(fsm.LevelSiteVersions))
	m.ok(orderForSite())
	m.ok(serveSecret("edge", "other"))
	if !m.isRenewedAfterPass() {
		t.Error("the certificate was released")
	}
}
