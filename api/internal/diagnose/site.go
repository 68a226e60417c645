package diagnose

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/org/envoy-control-plane/api/internal/certificates"
	"github.com/org/envoy-control-plane/api/internal/fleetstate"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/internal/sitelist"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/diagnosis"
	"github.com/org/envoy-control-plane/internal/revision"
)

// idleProbeTimeout limits the probes of all tenants together, and leaves time for the response.
const idleProbeTimeout = 20 * time.Second

// addSites lists the problems of sites and stream routes. Those with a listed cause make it critical
// instead, unless the caller ignores that cause.
func (t *tenantCheckup) addSites(ctx context.Context, report sitelist.Report) {
	t.checked.Sites += report.Sites
	t.addSiteNotes(report)
	affected := map[*diagnosis.Problem][]string{}
	for _, p := range report.Problems {
		if cause := t.listedCause(ctx, p); cause != nil && !t.ignores(cause) {
			affected[cause] = append(affected[cause], p.Subject)
			continue
		}
		subject := diagnosis.Subject{Tenant: t.tenant, Fleet: p.Fleet, Name: p.Subject}
		if age := t.now.Sub(p.Since); !p.Since.IsZero() && age >= time.Second {
			p.Cause += fmt.Sprintf(" (for %s)", age.Round(time.Second))
		}
		switch p.Kind {
		case sitelist.ProxiesGone:
			t.Add(diagnosis.ProxiesLost, subject, p.Cause, t.ecpctl("proxies", "list", "--fleet", p.Fleet)).Severity = diagnosis.Critical
		case sitelist.StreamFailing:
			t.Add(diagnosis.StreamRouteFailing, subject, p.Cause, t.streamCommand(ctx, p))
		case sitelist.NoMetrics:
			t.Add(diagnosis.NotChecked, subject, p.Cause, t.ecpctl("sites", "--fleet", p.Fleet))
		case sitelist.SiteFailing:
			next := t.ecpctl("sites", p.Subject, "--fleet", p.Fleet)
			if p.Origin == sitelist.FromProbe {
				next = t.ecpctl("sites", "probe", p.Subject, "--fleet", p.Fleet)
			}
			t.Add(diagnosis.SiteFailing, subject, p.Cause, next)
		default:
			if p.Subject == p.Fleet {
				t.addUnchecked(subject, p.Cause, t.ecpctl("sites", "--fleet", p.Fleet))
			} else {
				t.Add(diagnosis.CheckFailed, subject, p.Cause, t.ecpctl("sites", p.Subject, "--fleet", p.Fleet))
			}
		}
	}
	for cause, names := range affected {
		cause.Severity = diagnosis.Critical
		cause.Cause += "; this breaks " + oneOfMany(names[0], len(names))
	}
}

// listedCause returns the problem that explains a site's failure, or nil.
func (t *tenantCheckup) listedCause(ctx context.Context, p sitelist.Problem) *diagnosis.Problem {
	if p.Origin == sitelist.FromRejection {
		return t.rejections[p.Fleet]
	}
	if p.Origin != sitelist.FromCertificate {
		return nil
	}
	f, _ := t.st.Fleet(t.tenant, p.Fleet)
	list, err := t.service.deps.SiteHealth.SitesOf(ctx, t.st, f)
	if err != nil {
		return nil
	}
	for _, site := range list.Find(p.Subject) {
		for _, secret := range site.Secrets {
			if cause := t.certificates[secret]; cause != nil {
				return cause
			}
		}
	}
	return nil
}

// probeIdleSites probes the fleets that the principal operates. Probes bypass logins and allow lists.
func (k *checkup) probeIdleSites(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, idleProbeTimeout)
	defer cancel()
	for _, t := range k.tenants(ctx) {
		operates := func(fleet string) bool { return k.who.Has(rest.Operator, t.tenant, fleet) }
		t.addSites(ctx, k.service.deps.SiteHealth.ProbeIdleSites(ctx, k.st, t.tenant, operates))
	}
}

// checkCertificates lists at most one problem for each secret, and the other objects that expire soon.
func (t *tenantCheckup) checkCertificates() {
	for x := range t.st.Certificates(t.tenant, "") {
		if cause := certificates.OrderProblem(t.st, x, t.now); cause != "" && certificates.MayUse(t.view, t.st, x) {
			t.addCertificate(diagnosis.CertificateFailing, x.GetName(), cause, t.ecpctl("certificates", "get", x.GetName()))
		}
	}
	t.checkStoppedRenewals()
	next := t.ecpctl("certificates", "expiries")
	for x := range t.service.deps.Certificates.StoredExpiries(t.view, t.st, t.tenant) { // checkProxies has those of proxies
		if !x.Soon {
			continue
		}
		cause := fmt.Sprintf("the %s %s", x.Kind, describeExpiry(x.Expires.UnixNano(), t.now))
		subject := diagnosis.Subject{Tenant: t.tenant, Name: x.Name}
		switch x.Kind {
		case wire.ExpirySecret:
			if !t.awaitsFirstCertificate(x.Name) {
				t.addCertificate(diagnosis.CertificatesNotRenewed, x.Name, cause, next)
			}
			continue
		case wire.ExpiryDocument:
			subject.Fleet = x.Fleets[0]
		}
		t.Add(diagnosis.CertificatesNotRenewed, subject, cause, next)
	}
	t.sumUpUnusedCertificates()
}

// sumUpUnusedCertificates replaces the problems of unused certificates with one note.
func (t *tenantCheckup) sumUpUnusedCertificates() {
	unused := revision.UnusedCertificates(t.st, t.tenant, slices.Collect(maps.Keys(t.certificates)))
	if len(unused) == 0 {
		return
	}
	t.List = slices.DeleteFunc(t.List, func(p *diagnosis.Problem) bool {
		return unused[p.Subject.Name] && t.certificates[p.Subject.Name] == p
	})
	example := slices.Min(slices.Collect(maps.Keys(unused)))
	cause := "the unused certificate " + example + " is not being renewed; no revision or source names it"
	if len(unused) > 1 {
		cause = fmt.Sprintf("%d unused certificates, such as %s, are not being renewed; no revision or source names them", len(unused), example)
	}
	t.Add(diagnosis.CertificatesUnused, diagnosis.Subject{Tenant: t.tenant, Name: t.tenant}, cause, t.certificates[example].Next)
	maps.DeleteFunc(t.certificates, func(name string, _ *diagnosis.Problem) bool { return unused[name] })
}

// awaitsFirstCertificate reports whether a secret holds only a placeholder.
func (t *tenantCheckup) awaitsFirstCertificate(secret string) bool {
	x, managed := t.st.Certificate(t.tenant, secret)
	return managed && certificates.Status(t.st, x, t.now).Expires == nil
}

func (t *tenantCheckup) addCertificate(code diagnosis.Code, secret, cause, next string) {
	if t.certificates[secret] == nil {
		t.certificates[secret] = t.Add(code, diagnosis.Subject{Tenant: t.tenant, Name: secret}, cause, next)
	}
}

// checkStoppedRenewals lists the certificates that the cluster has issued and still serves, but no longer renews.
func (t *tenantCheckup) checkStoppedRenewals() {
	commands := map[string]string{}
	for x := range t.st.SecretsOf(t.tenant, "") {
		site := &wire.Site{Host: x.GetName(), Certificate: &wire.SiteCertificate{Secret: x.GetName()}}
		if command := certificates.RenewCommand(t.st, t.tenant, site); command != "" {
			commands[x.GetName()] = command
		}
	}
	if len(commands) == 0 {
		return
	}
	for f := range t.fleets {
		// Earlier revisions do not count, because they have a deleted site until its rollout ends.
		rev, ok := t.st.Revision(t.tenant, f.GetName(), 0)
		if !ok || !fleetstate.HasConnectedProxy(t.st, f) {
			continue
		}
		for listener := range rev.Resources(fsm.TypeListener) {
			for _, ref := range listener.GetReferences() {
				name := ref.GetName()
				if ref.GetKind() != fsmpb.Reference_SECRET || commands[name] == "" {
					continue
				}
				if x, _ := t.st.Secret(t.tenant, name); fsm.Serves(x, f.GetName()) {
					cause := "the certificate is served but no longer renewed; it " + describeExpiry(fsm.FirstToExpire(x).GetNotAfter(), t.now)
					t.addCertificate(diagnosis.CertificatesNotRenewed, name, cause, commands[name])
				}
			}
		}
	}
}

// sourceServiceCodes has the states in which a service of a working source has a problem.
var sourceServiceCodes = map[fsmpb.SourceServiceStatus_State]diagnosis.Code{
	fsmpb.SourceServiceStatus_EMPTY:   diagnosis.SourceServiceEmpty,
	fsmpb.SourceServiceStatus_HELD:    diagnosis.SourceServiceEmpty,
	fsmpb.SourceServiceStatus_FAILING: diagnosis.SourceFailing,
}

func (t *tenantCheckup) checkSources() {
	for x := range t.st.Sources(t.tenant, "") {
		subject := diagnosis.Subject{Tenant: t.tenant, Name: x.GetName()}
		next := t.ecpctl("sources", "get", x.GetName())
		switch status := x.GetStatus(); status.GetState() {
		case fsmpb.SourceStatus_FAILING:
			t.Add(diagnosis.SourceFailing, subject, status.GetDetail(), next)
		case fsmpb.SourceStatus_HELD:
			t.Add(diagnosis.SourceHeld, subject, status.GetDetail(), next)
		default:
			for _, service := range status.GetServices() {
				if code, troubled := sourceServiceCodes[service.GetState()]; troubled {
					t.Add(code, subject, fmt.Sprintf("service %s: %s", service.GetName(), service.GetDetail()), next)
				}
			}
		}
	}
}
