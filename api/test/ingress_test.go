package api_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/revision"
	"github.com/org/envoy-control-plane/internal/revision/impact"
)

const officeOnly = `"nginx.ingress.kubernetes.io/whitelist-source-range":"10.0.0.0/8"`

func ingressGateway() string {
	return strings.NewReplacer(
		`"name":"public"`, `"name":"public","annotations":{"ecp.internal/ingress-classes":"_"}`,
		`"listeners"`, `"allowedListeners":{"namespaces":{"from":"Same"}},"listeners"`,
	).Replace(gatewayWith(plainListener, tlsListener))
}

// ingressFor returns an Ingress for the path /NAME of shop.example.com. Its tls section lists no host.
func ingressFor(name, annotations, service string) string {
	return fmt.Sprintf(`{"apiVersion":"networking.k8s.io/v1","kind":"Ingress","metadata":{"name":%q,"annotations":{%s}},"spec":{
"tls":[{"secretName":"site"}],"rules":[{"host":"shop.example.com","http":{"paths":[
{"path":"/%[1]s","pathType":"Prefix","backend":{"service":{"name":%[3]q,"port":{"number":80}}}}]}}]}}`, name, annotations, service)
}

func newIngressRig(t *testing.T) *rig {
	t.Helper()
	r := newShop(t, plainListener)
	r.post(changePath, withDocuments(`"mode":"replace",`, ingressGateway(), ingressFor("app", "", "web"))).is(http.StatusCreated)
	return r
}

func TestIngressDocuments(t *testing.T) {
	t.Parallel()
	r := newIngressRig(t)
	if _, ok := r.latest().Resource(fsm.TypeRoute, "gateway/tcp-443/shop.example.com"); !ok {
		t.Error("the host does not get the certificate that has its name")
	}
	contains(t, decoded[map[string]any](r.get(documentsPath+"/Ingress/default/app"), http.StatusOK), "ready")

	blocked := ingressFor("admin", `"nginx.ingress.kubernetes.io/auth-type":"digest"`, "web")
	contains(t, r.post(changePath, withDocuments("", blocked)).refused(wire.CodeInvalidDocument),
		"documents[0].metadata.annotations.nginx.ingress.kubernetes.io/auth-type", "Ingress/default/admin")

	r.post(changePath, withDocuments(`"mode":"replace",`, ingressGateway())).is(http.StatusOK)
	r.wantDocuments(gatewayID, "Ingress/default/app")
	r.post(changePath+"?force=true", withDocuments(`"mode":"replace","prune_ingresses":true,`, ingressGateway())).is(http.StatusCreated)
	r.wantDocuments(gatewayID)
}

// The access annotations of an Ingress get the same care as a SecurityPolicy.
func TestIngressAccessRules(t *testing.T) {
	t.Parallel()
	r := newIngressRig(t)
	for _, c := range []struct {
		annotations, service string
		access               bool
	}{{"", "other", false}, {officeOnly, "other", true}, {strings.Replace(officeOnly, "/8", "/16", 1), "other", true}} {
		before := r.latest()
		r.post(changePath, withDocuments("", ingressFor("app", c.annotations, c.service))).is(http.StatusCreated)
		if unsafe := impact.Compare(before, r.latest()).Unsafe; (unsafe != "") != c.access {
			t.Errorf("%+v: the reason against an automatic rollback is %q", c, unsafe)
		}
		if got := new(revision.Fallbacks).HasNewAccessRules(r.latest(), before); got != c.access {
			t.Errorf("%+v: a new proxy must skip the previous revision: %v", c, got)
		}
	}
	contains(t, decoded[wire.Changed](r.post(changePath+"?dry_run=true", withDocuments("", ingressFor("app", "", "web"))), http.StatusOK).Warnings,
		"Ingress/default/app", "anyone can reach them")
	r.post(fleetPath+"/rollback", `{"to":2}`).opens("loses its allow list")
	contains(t, decoded[wire.Changed](r.post(fleetPath+"/rollback?force=true", `{"to":2}`), http.StatusCreated).Warnings,
		"reverts the access annotations of Ingress/default/app")
}

func TestSiteDoesNotTakeTheAliasOfAnIngress(t *testing.T) {
	t.Parallel()
	r := newIngressRig(t)
	const aliases = `"nginx.ingress.kubernetes.io/server-alias":"a.example.org b.example.org, C.Example.NET"`
	r.post(changePath, withDocuments("", ingressFor("app", aliases, "web"))).is(http.StatusCreated)
	for _, host := range []string{"shop.example.com", "b.example.org", "c.example.net"} {
		r.send(http.MethodPatch, fleetPath+"/sites/"+host, plainSite).refused(wire.CodeHostInUse, "path.host")
	}
}
