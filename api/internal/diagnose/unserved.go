package diagnose

import (
	"context"
	"fmt"

	"github.com/org/envoy-control-plane/api/internal/fleetstate"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/diagnosis"
)

// These checks find fleets whose proxies have no records, which all other checks rely on.

// maxUnservedFleets is the number of fleets without proxies that get a note.
const maxUnservedFleets = 20

// checkRefusals lists the fleets whose proxies the nodes refuse.
func (t *tenantCheckup) checkRefusals() {
	for subject, finding := range t.refusals {
		f, exists := t.st.Fleet(subject.Tenant, subject.Fleet)
		isVisible := subject.Tenant == t.tenant && t.view.HasRole(subject.Fleet)
		if !exists || !isVisible {
			continue
		}
		proxy := "a proxy"
		if finding.Proxy.Name != "" {
			proxy = "proxy " + finding.Proxy.Name
		}
		p := t.Add(finding.Code, subject, "the nodes refuse "+proxy+": "+finding.Cause, t.certifyCommand(finding.Proxy))
		if !fleetstate.HasConnectedProxy(t.st, f) {
			p.Severity = diagnosis.Critical
		}
	}
}

// certifyCommand returns the command that leads to a new certificate for a proxy.
func (t *tenantCheckup) certifyCommand(proxy diagnosis.Subject) string {
	if proxy.Name == "" {
		return fmt.Sprintf("envoy-control-plane ca issue --dir pki --tenant %s --fleet %s --out %[2]s", t.tenant, wire.ShellWord(proxy.Fleet))
	}
	if _, recorded := t.st.Proxy(t.tenant, proxy.Name); recorded {
		return t.ecpctl("proxies", "get", proxy.Name)
	}
	if _, enrolled := t.st.Access().Agent(t.tenant, proxy.Name); enrolled {
		return t.ecpctl("agents", "get", proxy.Name)
	}
	return t.ecpctl("bootstrap", proxy.Name, "--fleet", proxy.Fleet, "--pki", "pki", "--out", proxy.Name)
}

// noteFleetsWithoutProxies notes the fleets whose sites no proxy serves. The leader's periodic checkup
// omits it, so that it never derives the sites of such fleets.
func (k *checkup) noteFleetsWithoutProxies(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, checkupQueryTimeout)
	defer cancel()
	noted := 0
	for _, t := range k.tenants(ctx) {
		for f := range t.fleets {
			if noted == maxUnservedFleets || ctx.Err() != nil {
				return
			}
			if f.GetRevision() == 0 || fleetstate.HasProxies(t.st, f) {
				continue
			}
			list, err := t.service.deps.SiteHealth.SitesOf(ctx, t.st, f)
			if err != nil || len(list.Sites)+len(list.Streams) == 0 {
				continue
			}
			noted++
			t.Add(diagnosis.NoProxies, diagnosis.Fleet(t.tenant, f.GetName()),
				"the fleet has sites, but no known proxy serves them", t.ecpctl("sites", "--fleet", f.GetName()))
		}
	}
}
