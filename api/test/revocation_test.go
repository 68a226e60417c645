package api_test

import (
	"bytes"
	"encoding/hex"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/apitoken"
)

const revokedTokenPath = "/api/v1/revoked-tokens/"

// issuer creates and tries cluster-issued tokens as a cluster-wide admin.
type issuer struct {
	*rig
	root []string
}

func newIssuer(t *testing.T) issuer {
	t.Helper()
	return issuer{newRig(t, withSecret), []string{"Authorization", mint(t, "root", "", "admin")}}
}

func (r issuer) issue(name, body string) wire.TokenMade {
	r.t.Helper()
	response := r.put(tokenPath+name, body, r.root...)
	return decoded[wire.TokenMade](response, response.status)
}

func (r issuer) accepts(value string) bool {
	return r.get("/api/v1/whoami", "Authorization", "Bearer "+value).status == 200
}

// wantSecret fails if the state or a response has the secret part of a token.
func (r issuer) wantSecret(value string, response []byte) {
	r.t.Helper()
	var state bytes.Buffer
	if err := r.ledger.state().WriteSnapshot(&state); err != nil {
		r.t.Fatal(err)
	}
	secret := []byte(value[len(value)-40 : len(value)-20])
	if bytes.Contains(state.Bytes(), secret) || bytes.Contains(response, secret) {
		r.t.Errorf("the token's value was stored or shown; the response is %s", response)
	}
}

func TestIssuedTokenIsRevokedInEveryForm(t *testing.T) {
	t.Parallel()
	r := newIssuer(t)
	for _, form := range []func(value string) string{
		func(string) string { return "ci" },
		func(string) string { return "token:ci" },
		func(value string) string { return value },
		func(value string) string { return url.PathEscape("Bearer " + value) },
	} {
		value := r.issue("ci", `{"role":"admin"}`).Token
		response := r.delete(tokenPath+form(value), r.root...)
		response.is(200)
		r.wantSecret(value, response.raw)
		if r.accepts(value) {
			t.Errorf("a DELETE of %s left the token valid", form(value))
		}

		value = r.issue("ci", `{"role":"admin"}`).Token
		response = r.put(revokedTokenPath+form(value), "", r.root...)
		r.wantSecret(value, response.raw)
		if response.status > 201 || r.accepts(value) {
			t.Errorf("a PUT of %s returned %d, and left the token valid", form(value), response.status)
		}
	}
}

func TestWrongValueRevokesNothing(t *testing.T) {
	t.Parallel()
	r := newIssuer(t)
	old := r.issue("ci", `{"role":"admin"}`).Token
	successor := r.issue("ci", `{"role":"admin"}`).Token
	for text, value := range map[string]string{
		old: old, successor[:len(successor)-3]: successor, "TOKEN=" + successor: successor, apitoken.JoinPrefix + old: old,
	} {
		for _, response := range []*reply{r.delete(tokenPath+text, r.root...), r.put(revokedTokenPath+text, "", r.root...)} {
			response.refused(wire.CodeTokenNotFound)
			r.wantSecret(value, response.raw)
		}
	}
	hashOf := func(value string) string { return hex.EncodeToString(apitoken.ParseReference(value).Hash) }
	r.delete(tokenPath+"ci?hash="+hashOf(old), r.root...).refused(wire.CodeTokenNotFound)
	r.delete(tokenPath+"ci?hash=", r.root...).refused(wire.CodeInvalidParameter, "query.hash")
	r.delete(tokenPath+successor, "Authorization", mint(t, "bea", "default", "admin")).refused(wire.CodeTokenNotFound)
	if !r.accepts(successor) {
		t.Fatal("the successor was revoked")
	}
	r.delete(tokenPath+"ci?hash="+hashOf(successor), r.root...).is(200)
}

func TestSignedTokenIsRevokedByValue(t *testing.T) {
	t.Parallel()
	r := newIssuer(t)
	value := strings.TrimPrefix(mint(t, "ann", "*", "viewer"), "Bearer ")
	for _, garbled := range []string{"ECP_TOKEN=" + value, value + ",", value + value, value[:len(value)-44]} {
		response := r.put(revokedTokenPath+garbled, "", r.root...)
		response.refused(wire.CodeTokenNotFound)
		r.wantSecret(value, response.raw)
	}
	response := r.put(revokedTokenPath+value, "", r.root...)
	response.is(201)
	r.wantSecret(value, response.raw)
	if r.accepts(value) {
		t.Error("the token is still valid")
	}
}

// An older node stores a cluster-issued token's value or credential ID as that of a signed token.
func TestRevocationByAnOlderNodeCounts(t *testing.T) {
	t.Parallel()
	r := newIssuer(t)
	byValue, byID := r.issue("a", `{"role":"admin"}`).Token, r.issue("b", `{"role":"admin"}`).Token
	for _, credential := range []string{byValue, "token:b"} {
		revoke := &fsmpb.RevokeCertificate{Fingerprint: credential, Token: true}
		r.ledger.apply(&fsmpb.Command{Op: &fsmpb.Command_RevokeCertificate{RevokeCertificate: revoke}})
	}
	if r.accepts(byValue) || r.accepts(byID) {
		t.Error("a token that was reported as revoked is valid")
	}
	if !r.accepts(r.issue("a", `{"role":"admin"}`).Token) || !r.accepts(r.issue("b", `{"role":"admin"}`).Token) {
		t.Error("a successor is invalid")
	}
}

func TestReplacementInAnotherScopeHasANotice(t *testing.T) {
	t.Parallel()
	r := newIssuer(t)
	r.put("/api/v1/tenants/acme", "{}", r.root...).is(201)
	for _, step := range []struct{ grant, replaced string }{
		{`"role":"viewer","tenant":"acme"`, ""},
		{`"role":"admin","tenant":"acme"`, ""},
		{`"role":"admin","tenant":"acme","fleet":"edge"`, `of tenant "acme"`},
		{`"role":"admin","tenant":"acme"`, `of fleet "edge" in tenant "acme"`},
	} {
		response := r.put(bindingPath+"ci", `{"subject":"ci",`+step.grant+"}", r.root...)
		binding := decoded[wire.AccessWritten](response, response.status)
		for _, notice := range []string{r.issue("ci", "{"+step.grant+"}").Notice, binding.Notice} {
			if (notice == "") != (step.replaced == "") || !strings.Contains(notice, step.replaced) {
				t.Errorf("%s: the notice is %q, want %q", step.grant, notice, step.replaced)
			}
		}
	}
}

func TestRestoreListsTheGrantsOfDeletedTenants(t *testing.T) {
	t.Parallel()
	r := newIssuer(t)
	r.put("/api/v1/tenants/acme", "{}", r.root...).is(201)
	const admin = `{"role":"admin","tenant":"acme"}`
	kept, leaked := r.issue("kept", admin).Token, r.issue("leaked", admin).Token
	r.issue("reused", admin)
	r.issue("elsewhere", `{"role":"viewer","tenant":"default"}`)
	r.put(bindingPath+"web", `{"group":"web","role":"operator","tenant":"acme","fleet":"edge"}`, r.root...).is(201)
	backup := string(r.get(snapshotPath, r.root...).raw)
	headers := append([]string{"Content-Type", wire.MediaSnapshot}, r.root...)
	if got := decoded[wire.Restored](r.put(snapshotPath+"?dry_run=true", backup, headers...), 200); got.Grants != nil {
		t.Errorf("no tenant was deleted, but the dry run lists %+v", *got.Grants)
	}

	r.delete(tokenPath+"leaked", r.root...).is(200)
	r.delete("/api/v1/tenants/acme", r.root...).is(200)
	r.issue("reused", `{"role":"viewer"}`)
	want := []wire.RestoredGrant{
		{Kind: "token", Name: "kept", Role: "admin", Tenant: "acme"},
		{Kind: "token", Name: "leaked", Role: "admin", Tenant: "acme", Omitted: wire.OmittedRevoked},
		{Kind: "token", Name: "reused", Role: "admin", Tenant: "acme", Omitted: wire.OmittedNameTaken},
		{Kind: "binding", Name: "web", Holder: "web", Role: "operator", Tenant: "acme", Fleet: "edge"},
	}
	for _, query := range []string{"?dry_run=true", ""} {
		got := decoded[wire.Restored](r.put(snapshotPath+query, backup, headers...), 200)
		if got.Grants == nil || !slices.Equal(*got.Grants, want) {
			t.Errorf("%q lists %+v, want %+v", query, got.Grants, want)
		}
		if r.accepts(kept) == got.DryRun || r.accepts(leaked) {
			t.Errorf("%q: the kept token is valid: %t; the leaked one: %t", query, r.accepts(kept), r.accepts(leaked))
		}
	}
}

// A tenant that has come back has a new history, so the same backup replaces it again.
func TestRepeatedRestoreListsTheGrantsThatItEnds(t *testing.T) {
	t.Parallel()
	r := newIssuer(t)
	r.put("/api/v1/tenants/acme", "{}", r.root...).is(201)
	const admin = `{"role":"admin","tenant":"acme"}`
	r.issue("kept", admin)
	backup := string(r.get(snapshotPath, r.root...).raw)
	headers := append([]string{"Content-Type", wire.MediaSnapshot}, r.root...)
	r.delete("/api/v1/tenants/acme", r.root...).is(200)
	r.put(snapshotPath, backup, headers...).is(200)

	newer := r.issue("newer", admin).Token
	r.issue("elsewhere", `{"role":"viewer","tenant":"default"}`)
	r.put(bindingPath+"web", `{"group":"web","role":"viewer","tenant":"acme"}`, r.root...).is(201)
	want := []wire.RestoredGrant{
		{Kind: "token", Name: "kept", Role: "admin", Tenant: "acme"},
		{Kind: "token", Name: "newer", Role: "admin", Tenant: "acme", Omitted: wire.OmittedNewer},
		{Kind: "binding", Name: "web", Holder: "web", Role: "viewer", Tenant: "acme", Omitted: wire.OmittedNewer},
	}
	for _, query := range []string{"?dry_run=true", ""} {
		got := decoded[wire.Restored](r.put(snapshotPath+query, backup, headers...), 200)
		if got.Grants == nil || !slices.Equal(*got.Grants, want) {
			t.Errorf("%q lists %+v, want %+v", query, got.Grants, want)
		}
		if r.accepts(newer) != got.DryRun {
			t.Errorf("%q: the newer token is valid: %t", query, r.accepts(newer))
		}
	}
}
