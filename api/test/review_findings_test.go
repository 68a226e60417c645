package api_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/gateway/ingress"
)

func TestRefusalForSizeListsFindings(t *testing.T) {
	t.Parallel()
	r, backends := newProbingRig(t, targets("10.0.0.5:200"))
	var deleted string
	for _, name := range []string{"a", "b", "c"} {
		r.expose(name, plainSite)
		deleted += `{"host":"` + name + `.example.com","delete":true},`
	}
	typo := `{"sites":[` + deleted + `{"host":"app.example.com","tls":{"mode":"none"},` + targets("10.0.0.5:1") + `}]}`
	r.put(fleetPath+"/sites?probe=report", typo).refused(wire.CodeWouldShrink)
	r.put(fleetPath+"/sites?probe=off", typo, withReview...).refused(wire.CodeWouldShrink)
	if requests := backends.take(); requests != nil {
		t.Errorf("the proxy has sent %q", requests)
	}
	refusal := r.put(fleetPath+"/sites?probe=refuse", typo, withReview...)
	refusal.refused(wire.CodeWouldShrink)
	refusal.finds(wire.CodeBackendUnreachable, "10.0.0.5:1 refused")
	r.put(fleetPath+"/sites?probe=off&force=true", typo, withReview...).findsNothing()
}

func TestRollbackPrecedesItsProbe(t *testing.T) {
	t.Parallel()
	r, backends := newProbingRig(t, targets("10.0.0.5:1"))
	r.patchSite("", "{"+targets("10.0.0.5:200")+"}").is(200)
	backends.during = func() { r.patchSite("", `{"expect_revision":3,"compress":true}`).is(200) }
	header := append([]string{wire.HeaderIdempotencyKey, "back"}, withReview...)
	r.post(fleetPath+"/rollback", `{"to":1}`, header...).is(201).finds(wire.CodeBackendUnreachable)
	r.post(fleetPath+"/rollback", `{"to":1}`, header...).findsNothing()
}

func TestUrgentChangeIsReviewedWithoutProbe(t *testing.T) {
	t.Parallel()
	r, backends := newProbingRig(t, targets("10.0.0.5:200"))
	r.send(http.MethodPatch, fleetPath, `{"settings":{"probe":"refuse"}}`).is(200)
	urgent := `{"strategy":"now","request_header":["X-Token: s3cr3t"],` + targets("10.0.0.5:1") + "}"
	r.patchSite("", urgent, withReview...).is(200).finds(wire.CodeCredentialExposed)
	if requests := backends.take(); requests != nil {
		t.Errorf("the proxy has sent %q", requests)
	}
}

func TestUnfinishedProbeIsReported(t *testing.T) {
	t.Parallel()
	r, _ := newProbingRig(t, targets("10.0.0.5:200"))
	hasMistakes(t, decoded[wire.SiteChanged](r.patchSite("?probe=report", "{"+targets("10.0.0.6:3")+"}"), 200).Change.Notices)
	r.patchSite("?probe=report", "{"+targets("10.0.0.7:3")+"}", withReview...).is(200).finds(wire.CodeNoProbe, "10.0.0.7:3")
}

func TestBypassFindings(t *testing.T) {
	t.Parallel()
	const (
		blocked  = `"respond":["/metrics=403"]`
		login    = `"basic_auth_user":["ann"]`
		stripped = `"path":["/api=10.0.0.5:200"],"strip":["/api"]`
		other    = `"path":["/api=10.0.0.6:200"],"strip":["/api"]`
		metrics  = "app.example.com /api/metrics reaches the same path of the same backend as /metrics"
	)
	r, _ := newProbingRig(t, targets("10.0.0.5:200"))
	r.put(secretsPath+"/site", tlsSecret(issued(t, "site", "ca", time.Hour, "app.example.com"))).is(201)
	for _, c := range []struct{ before, after, want string }{
		{blocked, stripped, metrics},
		{blocked, stripped + `,"tls":{"secret":"site"}`, metrics},
		{stripped, blocked, metrics},
		{blocked + "," + login, stripped, metrics},
		{blocked + "," + other, stripped, metrics},
		{`"respond":["/metrics=404"]`, stripped, metrics},
		{login, stripped + `,"public":["/api"]`, "without its password login"},
		{login, stripped, ""},
		{blocked, other, ""},
		{blocked, `"path":["/api=10.0.0.5:200"]`, ""},
		{`"respond":["/robots.txt=200"]`, stripped, ""},
		{`"respond":["/metrics=403","/api/metrics=403"]`, stripped, ""},
		{blocked + "," + stripped, `"compress":true`, ""},
	} {
		t.Log(c.before, "then", c.after)
		r.exposeAfresh(targets("10.0.0.5:200") + "," + c.before)
		if response := r.patchSite("?probe=refuse", "{"+c.after+"}", withReview...).is(200); c.want == "" {
			response.findsNothing()
		} else {
			response.finds(wire.CodeProtectionBypassed, c.want)
		}
	}
}

func TestHarmlessWritesHaveNoFindings(t *testing.T) {
	t.Parallel()
	r, _ := newProbingRig(t, targets("10.0.0.5:200")+`,"request_header":["Authorization: Bearer old"]`)
	r.verdict(fsmpb.RolloutVerdict_ADVANCE)
	r.patchSite("", `{"compress":true,"strategy":"canary"}`, withReview...).findsNothing()
	r.post(fleetPath+"/rollout/pause", "").findsNothing()
	r.patchSite("", `{"compress":true}`, withReview...).findsNothing()
	r.post(fleetPath+"/rollback?dry_run=true", `{"to":1}`, withReview...).findsNothing()
	r.post(fleetPath+"/revert", `{"revision":2}`, withReview...).findsNothing()

	// Repairing a secret also changes its kind.
	r.put(secretsPath+"/site", tlsSecret(issued(t, "site", "ca", time.Hour, "app.example.com")), withReview...).findsNothing()
	r.patchSite("", `{"tls":{"secret":"site"},"basic_auth_user":["ann"]}`, withReview...).findsNothing()
	r.patchSite("", `{"basic_auth_user":["ann","bob"]}`, withReview...).findsNothing()
	r.put(secretsPath+"/site?force=true", `{"generic_secret":{"secret":{"inline_string":"x"}}}`).is(200)
	r.post(secretsPath+"/site/rollback", "{}", withReview...).findsNothing()
	r.delete(exposedPath, withReview...).findsNothing()

	// The files may change a secret that they have stored.
	for _, value := range []string{"first", "second", "second"} {
		secret := `{"name":"key","generic_secret":{"secret":{"inline_string":"` + value + `"}}}`
		r.post(applyPath+"edge", `{"upsert":[`+web+`],"secrets":[`+secret+`]}`, withReview...).findsNothing()
	}
}

func TestCredentialInRawResource(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy).withFleet()
	with := func(name, value string) *reply {
		header := fmt.Sprintf(`"request_headers_to_add":[{"header":{"key":%q,"value":%q}}],"domains"`, name, value)
		return r.post(changePath, `{"upsert":[`+web+","+strings.Replace(rawSites("a"), `"domains"`, header, 1)+`]}`, withReview...)
	}
	with("x-team", "shop").findsNothing()
	with("authorization", "Bearer %REQ(x-token)%").findsNothing()
	with("x-api-key", "s3cr3t").finds(wire.CodeCredentialExposed, `x-api-key of listener "in"`)
}

func TestConversionThatChangesPaths(t *testing.T) {
	t.Parallel()
	converted := func(legacy bool) string {
		in := ingress.Input{Gateway: &gatewayv1.Gateway{}, Ingresses: []*ingress.Ingress{{}}, Legacy: legacy}
		err := errors.Join(json.Unmarshal([]byte(ingressGateway()), in.Gateway), json.Unmarshal([]byte(looseIngress("my-app.v2")), in.Ingresses[0]))
		if err != nil {
			t.Fatal(err)
		}
		in.Gateway.Namespace, in.Ingresses[0].Namespace = "default", "default"
		result, err := ingress.Convert(in)
		if err != nil {
			t.Fatal(err)
		}
		var objects []string
		for _, doc := range result.Documents {
			object, _ := json.Marshal(doc.Object)
			objects = append(objects, string(object))
		}
		return withDocuments("", objects...)
	}
	r := newRig(t, withEnvoy, withSealer).withFleet()
	r.put(secretsPath+"/site", tlsSecret(issued(t, "site", "ca", time.Hour, "shop.example.com"))).is(201)
	r.storeOlderFleet(converted(true), wire.FeaturePolicies, wire.FeatureRequests)
	r.post(changePath, converted(false), withReview...).is(201).finds(wire.CodePathsChanged, "shop.example.com /my-app.v2 ", "--legacy")
	r.post(changePath, converted(true), withReview...).findsNothing()
	r.post(changePath, enableParity).is(201)
	r.post(changePath, converted(false), withReview...).findsNothing()
}
