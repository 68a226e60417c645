package api_test

import (
	"crypto/sha256"
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

const shopPath = "/api/v1/tenants/default/endpoints/shop"

// hosts is an assignment with so many endpoints.
func hosts(n int) string {
	one := `{"endpoint":{"address":{"socket_address":{"address":"10.0.0.1","port_value":80}}}}`
	return `{"endpoints":[{"lb_endpoints":[` + strings.Repeat(one+",", max(0, n-1)) + strings.Repeat(one, min(n, 1)) + `]}]}`
}

// eds is a cluster that gets its endpoints from a service.
func eds(name, service string) string {
	return fmt.Sprintf(`{"@type":"type.googleapis.com/envoy.config.cluster.v3.Cluster","name":%q,"type":"EDS",
		"eds_cluster_config":{"service_name":%q,"eds_config":{"ads":{},"resource_api_version":"V3"}}}`, name, service)
}

func details(warnings []wire.FieldError) string {
	var out []string
	for _, w := range warnings {
		out = append(out, w.Detail)
	}
	return strings.Join(out, "; ")
}

func versionsAt(r *rig, path string) string {
	r.t.Helper()
	var out []string
	for _, p := range decoded[wire.List[wire.PastEndpoints]](r.get(path+"/history"), 200).Items {
		out = append(out, fmt.Sprintf("%d:%d", p.N, p.Endpoints))
	}
	return strings.Join(out, " ")
}

// TestEmptiedServices: who empties a service learns what it did, and the way back.
func TestEmptiedServices(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy).withFleet()
	r.change(eds("web", "shop"), eds("api", "other"))
	r.put("/api/v1/tenants/default/fleets/mesh", "").is(201)
	r.post("/api/v1/tenants/default/fleets/mesh/changes", upserts(eds("cart", "shop"))).is(201)
	const emptied = "cluster web of fleet edge has no endpoints left; cluster cart of fleet mesh has no endpoints left"

	if w := decoded[wire.EndpointsWritten](r.put(shopPath, hosts(2)), 201); w.Warnings != nil || w.RollbackTo != 0 {
		t.Errorf("with endpoints: %+v", w)
	}
	if w := decoded[wire.EndpointsWritten](r.put(shopPath+"?dry_run=true", "{}"), 200); details(w.Warnings) != emptied || w.RollbackTo != 1 {
		t.Errorf("a dry run: %+v", w)
	}
	if got := versionsAt(r, shopPath); got != "" {
		t.Errorf("after the dry run there is a history: %s", got)
	}
	for _, body := range []string{"{}", "{}", hosts(0)} { // a warning each time: it is still so
		if w := decoded[wire.EndpointsWritten](r.put(shopPath, body), 200); details(w.Warnings) != emptied || w.RollbackTo != 1 {
			t.Errorf("emptied: %+v", w)
		}
	}
	if got := versionsAt(r, shopPath); got != "2:0 1:2" {
		t.Errorf("history: %s", got)
	}
	if w := decoded[wire.EndpointsWritten](r.post(shopPath+"/rollback?dry_run=true", `{"to":1}`), 200); !w.DryRun || w.Warnings != nil {
		t.Errorf("a dry run of a rollback: %+v", w)
	}
	if w := decoded[wire.EndpointsWritten](r.post(shopPath+"/rollback", ""), 200); details(w.Warnings) != emptied {
		t.Errorf("back to the one before, which is empty too: %+v", w)
	}
	if w := decoded[wire.EndpointsWritten](r.post(shopPath+"/rollback", `{"to":1}`), 200); w.Warnings != nil || w.RollbackTo != 0 {
		t.Errorf("back to 1: %+v", w)
	}
	for range 2 {
		d := decoded[wire.Deleted](r.delete(shopPath+"?force=true"), 200)
		if d.Warnings == nil || details(*d.Warnings) != emptied || d.RollbackTo != 5 {
			t.Errorf("deleted: %+v", d)
		}
		r.get(shopPath).is(200) // an empty list stops the traffic
	}
	if got := versionsAt(r, shopPath); got != "5:2 4:0 3:0 2:0 1:2" {
		t.Errorf("history: %s", got)
	}
	r.post(shopPath+"/rollback", "").is(200)

	const services = "/api/v1/tenants/default/endpoints"
	putAddresses(r, "unused", "", "10.0.0.5:80").is(201)
	r.delete(services + "/unused?force=true").is(200)
	if list := decoded[wire.List[wire.Endpoints]](r.get(services+"?deleted=true"), 200); len(list.Items) != 1 || list.Items[0].Service != "unused" {
		t.Errorf("deleted services: %+v", list)
	}
	used := []wire.Use{{Fleet: "edge", Type: "cluster", Name: "web"}, {Fleet: "mesh", Type: "cluster", Name: "cart"}}
	if list := decoded[wire.List[wire.Endpoints]](r.get(services+"?used_by=true"), 200); len(list.Items) != 1 || !slices.Equal(list.Items[0].UsedBy, used) {
		t.Errorf("used by: %+v", list)
	}
	r.post(services+"/unused/rollback", "").is(201)
	if list := decoded[wire.List[wire.Endpoints]](r.get(services+"?deleted=true"), 200); len(list.Items) != 0 {
		t.Errorf("deleted services: %+v", list)
	}
	one := decoded[wire.PastEndpoints](r.get(shopPath+"/history?n=1"), 200)
	if !strings.Contains(string(one.Resource), "10.0.0.1") || one.By != "anonymous" || one.Until.Before(one.At) {
		t.Errorf("one: %+v", one)
	}
}

func TestPastThatIsNotThere(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy, withSealer)
	r.get(shopPath + "/history").refused(wire.CodeEndpointsNotFound)
	r.post(shopPath+"/rollback", "").refused(wire.CodeEndpointsNotFound)
	r.put(shopPath, "{}").is(201)
	if got := versionsAt(r, shopPath); got != "" {
		t.Errorf("history: %s", got)
	}
	r.get(shopPath + "/history?n=7").refused(wire.CodeEndpointsNotFound)
	r.post(shopPath+"/rollback", `{"to":7}`).refused(wire.CodeEndpointsNotFound)
	r.get(secretsPath + "/x/history").refused(wire.CodeSecretNotFound)
	r.post(secretsPath+"/x/rollback", "").refused(wire.CodeSecretNotFound)
	r.put(secretsPath+"/x", password).is(201)
	r.get(secretsPath + "/x/history?n=1").refused(wire.CodeSecretNotFound)
	r.post(secretsPath+"/x/rollback", "").refused(wire.CodeSecretNotFound)
	r.get("/api/v1/tenants/none/endpoints/x/history").refused(wire.CodeTenantNotFound)
	r.post("/api/v1/tenants/none/endpoints/x/rollback", "").refused(wire.CodeTenantNotFound)
}

// rotatedSealer is a node that no longer has the key k1.
type rotatedSealer struct{ openSealer }

func (rotatedSealer) Seal(_, _ string, plain []byte) ([]byte, string) { return mask(plain), "k2" }

func (rotatedSealer) Open(tenant, name, keyID string, sealed []byte) ([]byte, error) {
	return openSealer{}.Open(tenant, name, map[string]string{"k2": "k1"}[keyID], sealed)
}

func secretOf(text string) string { return strings.Replace(password, "hunter2", text, 1) }

func TestRollbackOfSecrets(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy, withSealer)
	path := secretsPath + "/x"
	r.put(path, secretOf("one")).is(201)
	first := decoded[wire.Secret](r.get(path), 200)
	r.put(path+"?fleets=edge", secretOf("two")).is(200)
	got := r.get(path + "/history")
	list := decoded[wire.List[wire.PastSecret]](got, 200)
	if len(list.Items) != 1 || list.Items[0].N != 1 || list.Items[0].KeyID != "k1" || list.Items[0].Version != first.Version {
		t.Errorf("history: %s", got.raw)
	}
	if one := decoded[wire.PastSecret](r.get(path+"/history?n=1"), 200); one.N != 1 || one.Kind != "generic_secret" {
		t.Errorf("one: %+v", one)
	}
	r.post(path+"/rollback", "").is(200)
	_, hash, _ := strings.Cut(first.Version, "-")
	if now := decoded[wire.Secret](r.get(path), 200); !strings.HasSuffix(now.Version, hash) || now.Fleets != nil {
		t.Errorf("after the rollback: %+v, first it was %+v", now, first)
	}

	rotated := newRigOn(t, r.node, withEnvoy, func(_ *rig, _ *api.Config, d *api.Deps) { d.Secrets = rotatedSealer{} })
	rotated.put(path, secretOf("three")).is(200)
	rotated.put(path, secretOf("four")).is(200)
	if p := rotated.post(path+"/rollback", `{"to":1}`).refused(wire.CodeKeyMissing); !strings.Contains(p.Detail, "key k1") {
		t.Errorf("it does not name the key: %s", p.Detail)
	}
	rotated.post(path+"/rollback", `{"to":4}`).is(200)
}

// changedSealer is a node whose key has changed, and which still has the old one.
type changedSealer struct{}

func (changedSealer) Seal(_, _ string, plain []byte) ([]byte, string) { return mask(plain), "k2" }

func (changedSealer) Open(_, _, _ string, sealed []byte) ([]byte, error) { return mask(sealed), nil }

func (s changedSealer) Digest(parts ...[]byte) []byte { return otherSealer{}.Digest(parts...) }

// TestTheContentBefore: without a number, a rollback goes to the newest content that is another one than the present.
func TestTheContentBefore(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy, withSealer)
	r.put(secretsPath+"/x", secretOf("one")).is(201)
	r.put(secretsPath+"/x", secretOf("two")).is(200)
	changed := newRigOn(t, r.node, withEnvoy, func(_ *rig, _ *api.Config, d *api.Deps) { d.Secrets = changedSealer{} })
	changed.put(secretsPath+"/x", secretOf("two")).is(200)
	if p := decoded[wire.PastSecret](changed.get(secretsPath+"/x/history?n=0"), 200); p.N != 1 {
		t.Errorf("before the present secret there was %+v", p)
	}
	for x := range r.node.State().Ciphertexts() { // all versions get one key, and keep their hashes
		sum := sha256.Sum256(x.Sealed)
		r.node.ledger.apply(&fsmpb.Command{Op: &fsmpb.Command_Reseal{Reseal: &fsmpb.Reseal{
			Tenant: x.Tenant, KeyId: "k2", Items: []*fsmpb.Reseal_Item{{Name: x.Name, Replaces: sum[:], Sealed: x.Sealed}},
		}}})
	}
	changed.post(secretsPath+"/x/rollback", "").is(200)
	if w := decoded[wire.SecretWritten](changed.put(secretsPath+"/x?dry_run=true", secretOf("one")), 200); !w.Unchanged {
		t.Errorf("after the rollback there is something else than before: %+v", w)
	}

	r.put(shopPath, hosts(1)).is(201)
	r.put(shopPath, hosts(2)).is(200)
	r.delete(shopPath).is(200)
	r.put(shopPath, hosts(2)).is(201)
	if p := decoded[wire.PastEndpoints](r.get(shopPath+"/history?n=0"), 200); p.N != 1 {
		t.Errorf("before the present endpoints there were %+v", p)
	}
}

// TestWhoSeesThePast: an operator of a fleet sees and brings back what is for its fleets, and hears of no others.
func TestWhoSeesThePast(t *testing.T) {
	t.Parallel()
	r := newRig(t, withSecret, withEnvoy, withSealer)
	root := []string{"Authorization", mint(t, "root", "", "admin")}
	ann := []string{"Authorization", mint(t, "ann", "default", "operator", func(c *api.Claims) { c.Fleet = "edge" })}
	listener := `{"@type":"type.googleapis.com/envoy.config.cluster.v3.Cluster","name":"tls","transport_socket":{"name":"tls","typed_config":{
		"@type":"type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext","common_tls_context":{
		"tls_certificate_sds_secret_configs":[{"name":"x","sds_config":{"ads":{},"resource_api_version":"V3"}}]}}}}`
	certificateOf := func(name string) string { return tlsSecret(selfSigned(t, x509.Certificate{DNSNames: []string{name}})) }
	for _, fleet := range []string{"edge", "mesh", "idle"} {
		r.put("/api/v1/tenants/default/fleets/"+fleet, "", root...).is(201)
		if fleet != "idle" {
			r.post("/api/v1/tenants/default/fleets/"+fleet+"/changes", upserts(listener), root...).is(201)
		}
	}
	path := secretsPath + "/x"
	if w := decoded[wire.SecretWritten](r.put(secretsPath+"/x?fleets=edge&dry_run=true", certificateOf("new"), root...), 200); w.RollbackTo != 0 ||
		details(w.Warnings) != "fleet mesh references the secret but is not allowed to use it" {
		t.Errorf("never for mesh: %+v", w)
	}
	r.put(path+"?fleets=edge,mesh", certificateOf("both"), root...).is(201)
	if w := decoded[wire.SecretWritten](r.put(path+"?fleets=mesh", certificateOf("mesh"), root...), 200); w.RollbackTo != 1 ||
		details(w.Warnings) != "fleet edge references the secret but is not allowed to use it: the fleet's proxies will lose the secret when they restart" {
		t.Errorf("taken from edge: %+v", w)
	}
	r.get(path+"/history", ann...).refused(wire.CodeSecretNotFound)
	w := decoded[wire.SecretWritten](r.put(path+"?fleets=edge", certificateOf("edge"), root...), 200)
	if !strings.Contains(details(w.Warnings), "mesh") {
		t.Errorf("taken from mesh: %+v", w)
	}
	if w := decoded[wire.SecretWritten](r.put(path, certificateOf("own"), ann...), 200); w.Warnings != nil || w.RollbackTo != 0 {
		t.Errorf("ann learns of mesh: %+v", w)
	}
	numbers := func(who []string) (out []uint64) {
		for _, p := range decoded[wire.List[wire.PastSecret]](r.get(path+"/history", who...), 200).Items {
			out = append(out, p.N)
		}
		return out
	}
	if got := numbers(root); !slices.Equal(got, []uint64{3, 2, 1}) {
		t.Errorf("root sees %v", got)
	}
	if got := numbers(ann); !slices.Equal(got, []uint64{3, 1}) {
		t.Errorf("ann sees %v", got)
	}
	uses := func(who []string) []wire.Use {
		return decoded[wire.List[wire.Secret]](r.get(secretsPath+"?used_by=true", who...), 200).Items[0].UsedBy
	}
	if all, own := uses(root), uses(ann); len(all) != 2 || !slices.Equal(own, []wire.Use{{Fleet: "edge", Type: "cluster", Name: "tls"}}) {
		t.Errorf("root sees the uses %+v, ann %+v", all, own)
	}
	r.get(path+"/history?n=2", ann...).refused(wire.CodeSecretNotFound)
	r.post(path+"/rollback", `{"to":2}`, ann...).refused(wire.CodeSecretNotFound)
	r.post(path+"/rollback", `{"to":1}`, ann...).refused(wire.CodeSecretTaken)
	r.post(path+"/rollback", `{"to":3}`, ann...).is(200)
	r.put(shopPath, "{}", root...).is(201)
	r.put(shopPath, hosts(1), root...).is(200)
	r.get(shopPath+"/history", ann...).is(200)
	r.post(shopPath+"/rollback", "", ann...).refused(wire.CodeForbidden)
}
