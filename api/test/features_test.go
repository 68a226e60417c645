package api_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/xdscluster"
)

// wantRequests checks whether the fleet has the request log and route statistics.
func (r *rig) wantRequests(log, metrics bool) {
	r.t.Helper()
	_, hasLog := r.latest().Resource(fsm.TypeExtension, xdscluster.RequestLog)
	routes, _ := r.latest().Resource(fsm.TypeRoute, "gateway/tcp-80")
	if hasMetrics := strings.Contains(string(routes.GetBody()), "shop_example_com"); hasLog != log || hasMetrics != metrics {
		r.t.Fatalf("request log: %t, route statistics: %t; want %t and %t", hasLog, hasMetrics, log, metrics)
	}
}

// storeOlderFleet gives the fleet its first documents as an earlier release did, with only some features.
// The API would turn on all of them.
func (r *rig) storeOlderFleet(change string, features ...string) {
	r.t.Helper()
	store := func(l *ledger, resources ...*fsmpb.Resource) {
		change := &fsmpb.ChangeFleet{Tenant: "default", Fleet: "edge", Translated: true, Upsert: resources}
		if result := l.apply(&fsmpb.Command{Op: &fsmpb.Command_ChangeFleet{ChangeFleet: change}}); !result.GetCreated() {
			r.t.Fatal(result)
		}
	}

	// A copy of the cluster translates the documents, and does so again without the other features.
	scratch := newRigOn(r.t, newNode(&ledger{st: r.ledger.state()}), withoutNetwork, withEnvoy, withSealer)
	scratch.post("/api/v1/cluster/finalize", "").is(200)
	scratch.post(changePath, change).is(201)
	res, _ := scratch.latest().Resource(fsm.TypeTranslationInputs, "inputs")
	res = proto.CloneOf(res)
	var inputs fsmpb.TranslationInputs
	if err := proto.Unmarshal(res.Body, &inputs); err != nil {
		r.t.Fatal(err)
	}
	inputs.Features = features
	res.Body, _ = proto.Marshal(&inputs) // it has just been decoded
	res.Hash = fsm.ResourceHash(res.Body, nil, 0)
	store(scratch.ledger, res)
	scratch.post(changePath+"?force=true", `{"retranslate":true}`).is(201)

	var resources []*fsmpb.Resource
	for _, url := range scratch.latest().Types() {
		resources = slices.AppendSeq(resources, scratch.latest().Resources(url))
	}
	store(r.ledger, resources...)
}

func annotatedGateway(key, value string) string {
	annotations := `"metadata":{"annotations":{"ecp.internal/` + key + `":"` + value + `"},`
	return withDocuments("", strings.Replace(gatewayWith(plainListener), `"metadata":{`, annotations, 1))
}

func TestNewFleetsObserveRequests(t *testing.T) {
	t.Parallel()
	r := newShop(t, plainListener)
	r.wantRequests(true, true)
	r.post(changePath, annotatedGateway("request-log", "false")).is(201)
	r.wantRequests(false, true)
	r.post(changePath, annotatedGateway("route-metrics", "false")).is(201)
	r.wantRequests(true, false)
}

func TestFirstPolicyOfOlderFleetDrainsOnce(t *testing.T) {
	t.Parallel()
	policy := func(target string) string {
		return `{"apiVersion":"gateway.envoyproxy.io/v1alpha1","kind":"SecurityPolicy","metadata":{"name":"` + target + `"},"spec":{
			"targetRefs":[{"group":"gateway.networking.k8s.io","kind":"HTTPRoute","name":"` + target + `"}],"authorization":{}}}`
	}
	r := newRig(t, withEnvoy).withFleet()
	r.storeOlderFleet(withDocuments("", gatewayWith(plainListener), httpRoute("shop", toWeb), httpRoute("b", toWeb)))
	for i, change := range []string{
		withDocuments("", policy("shop")), `{"delete_documents":["SecurityPolicy/default/shop"]}`, withDocuments("", policy("b")),
	} {
		got := decoded[wire.Changed](r.post(changePath, change), 201)
		drains := slices.ContainsFunc(got.Changed, func(c wire.Change) bool { return c.Type == "listener" })
		if says := strings.Contains(fmt.Sprint(got.Notices), "first policy"); drains != (i == 0) || says != drains {
			t.Errorf("change %d: %+v", i, got)
		}
	}
}

func TestOlderFleetsOptInToRequests(t *testing.T) {
	t.Parallel()
	const enable = `{"enable":["requests"]}`
	r := newRig(t, withEnvoy).withFleet()
	r.storeOlderFleet(withDocuments("", gatewayWith(plainListener), httpRoute("shop", toWeb)))
	r.post(changePath, `{"retranslate":true}`).is(200)
	r.post(changePath, withDocuments(`"mode":"replace",`, gatewayWith(plainListener), httpRoute("shop", toWeb), httpRoute("b", toWeb))).is(201)
	r.wantRequests(false, false)
	r.post(changePath, annotatedGateway("request-log", "true")).is(201)
	r.wantRequests(true, false)

	contains(t, r.post(changePath, `{"enable":["all"]}`).refused(wire.CodeInvalid), "enable[0]")
	r.post(applyPath+"edge", enable).is(200)
	r.wantRequests(true, true)
	r.post(changePath, enable).is(200)
	backup := r.ledger.state()

	// The feature belongs to the revision, so the next change continues from the restored one.
	r.post(fleetPath+"/rollback", `{"to":1}`).is(201)
	r.post(changePath, withDocuments("", httpRoute("c", toWeb))).is(201)
	r.wantRequests(false, false)
	r.post(fleetPath+"/rollback", `{"to":4}`).is(201)
	r.post(changePath, withDocuments("", gatewayWith(plainListener))).is(201)
	r.wantRequests(true, true)
	r.ledger.restore(backup, "e2")
	r.post(changePath, withDocuments("", gatewayWith(plainListener))).is(201)
	r.wantRequests(true, true)
}
