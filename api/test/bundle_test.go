package api_test

import (
	"bytes"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/api/wire"
)

const (
	applyPath = "/api/v1/tenants/default/apply?create=true&fleet="
	diffPath  = "/api/v1/tenants/default/diff?create=true&content=true&fleet="
)

// bundleOf returns a bundle with a cluster, its endpoints and, unless content is empty, a secret.
func bundleOf(factor, content string) string {
	body := `{"upsert":[` + cluster("web", `,"type":"EDS","eds_cluster_config":{"eds_config":{"ads":{}}}`) + `],` +
		`"endpoints":[{"cluster_name":"web","policy":{"overprovisioning_factor":` + factor + `}}]`
	if content != "" {
		body += `,"secrets":[{"name":"pw","generic_secret":{"secret":{"inline_string":"` + content + `"}}}]`
	}
	return body + "}"
}

func TestBundleRetry(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy, withSealer)
	first := r.post(applyPath+"edge", bundleOf("100", "hunter2"), wire.HeaderIdempotencyKey, "k")
	got := decoded[wire.Applied](first, 200)
	stored := decoded[wire.Secret](r.get(secretsPath+"/pw"), 200)
	if !got.FleetCreated || got.Change.Revision != 1 || got.Change.Index != got.Index || got.Secrets[0].Version != stored.Version {
		t.Errorf("applied: %s", first.raw)
	}
	again := r.post(applyPath+"edge", bundleOf("100", "hunter2"), wire.HeaderIdempotencyKey, "k").is(200)
	if !bytes.Equal(again.raw, first.raw) || again.header.Get(wire.HeaderReplayed) != "true" {
		t.Errorf("a retry got %s, want %s", again.raw, first.raw)
	}
	r.post(applyPath+"edge", bundleOf("100", "other"), wire.HeaderIdempotencyKey, "k").refused(wire.CodeIdempotencyMismatch)
	var state bytes.Buffer
	if err := r.ledger.state().WriteSnapshot(&state); err != nil || bytes.Contains(state.Bytes(), []byte("hunter2")) {
		t.Errorf("the state or its events contain the secret (%v)", err)
	}
}

func TestBundleErrors(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy, withSealer)
	invalid := r.post(applyPath+"edge", `{"upsert":[`+cluster("a", `,"typo":1`)+`],
		"endpoints":[{},{"clusterName":"a"},{"cluster_name":"a"},{"cluster_name":"b","typo":1}],
		"secrets":[{"name":"pw","generic_secret":{"secret":{"inline_bytes":"hunter2!"}}}]}`)
	invalid.refused(wire.CodeInvalid, "upsert[0].typo", "endpoints[0].cluster_name", "endpoints[2]", "endpoints[3].typo",
		"secrets[0].generic_secret.secret.inline_bytes")
	malformed := r.post(applyPath+"edge", "secrets: [{name: pw, x: *hunter2}]", "Content-Type", wire.MediaYAML)
	malformed.refused(wire.CodeMalformedYAML)
	if text := string(invalid.raw) + string(malformed.raw); strings.Contains(text, "hunter2") {
		t.Errorf("an error quotes the secret: %s", text)
	}
	r.post("/api/v1/tenants/default/apply", bundleOf("100", "")).refused(wire.CodeInvalidParameter, "query.fleet")
	r.post("/api/v1/tenants/default/apply?fleet=edge", bundleOf("100", "")).refused(wire.CodeFleetNotFound)
	r.post(applyPath+"edge&content=true", bundleOf("100", "")).refused(wire.CodeInvalidParameter, "query.content")
	newRig(t, withEnvoy).post(applyPath+"edge", bundleOf("100", "x")).refused(wire.CodeSecretsDisabled)
}

func TestBundlePermissions(t *testing.T) {
	t.Parallel()
	r := newRig(t, withSecret, withEnvoy, withSealer)
	ofStaging := func(c *api.Claims) { c.Fleet = "staging" }
	operator, viewer := mint(t, "ann", "default", "operator", ofStaging), mint(t, "bo", "default", "viewer", ofStaging)
	r.post(applyPath+"edge", bundleOf("100", "hunter2"), "Authorization", mint(t, "root", "", "admin")).is(200)
	r.post(applyPath+"edge", bundleOf("100", ""), "Authorization", operator).refused(wire.CodeFleetNotFound)
	r.post(diffPath+"edge", bundleOf("100", ""), "Authorization", viewer).refused(wire.CodeFleetNotFound)
	r.post(applyPath+"staging&dry_run=true", bundleOf("100", ""), "Authorization", viewer).refused(wire.CodeForbidden)

	// Neither a dry run nor a diff tells a right guess of a secret from a wrong one.
	for _, guess := range []string{"hunter2", "wrong"} {
		r.post(applyPath+"staging&dry_run=true", bundleOf("100", guess), "Authorization", operator).refused(wire.CodeSecretTaken)
	}
	for _, who := range []string{viewer, operator} {
		right := r.post(diffPath+"staging", bundleOf("150", "hunter2"), "Authorization", who)
		wrong := r.post(diffPath+"staging", bundleOf("150", "wrong"), "Authorization", who)
		got := decoded[wire.Applied](right, 200)
		if !bytes.Equal(right.raw, wrong.raw) || len(got.SecretsSkipped) != 1 || len(got.Secrets) > 0 || len(got.LiveChanges) != 1 {
			t.Errorf("right: %s\nwrong: %s", right.raw, wrong.raw)
		}
		if text := string(right.raw); strings.Contains(text, "edge") || !strings.Contains(text, "also affects other fleets") {
			t.Errorf("want a notice that does not name the fleet edge: %s", text)
		}
	}
}
