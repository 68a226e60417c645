package api_test

import (
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

const secret = "a secret of the tests, 32 bytes!"

func withSecret(_ *rig, c *api.Config, _ *api.Deps) {
	c.Signed = api.Signed{Secrets: [][]byte{[]byte(secret)}}
}

// mint makes what a role may carry.
func mint(t testing.TB, subject, tenant, role string, claims ...func(*api.Claims)) string {
	t.Helper()
	c := api.Claims{Tenant: tenant, Role: role, RegisteredClaims: jwt.RegisteredClaims{
		Subject: subject, ExpiresAt: jwt.NewNumericDate(time.Now().Add(time.Hour)),
	}}
	for _, change := range claims {
		change(&c)
	}
	return sign(t, jwt.SigningMethodHS256, c, []byte(secret))
}

func sign(t testing.TB, method jwt.SigningMethod, c api.Claims, key any) string {
	t.Helper()
	signed, err := jwt.NewWithClaims(method, c).SignedString(key)
	if err != nil {
		t.Fatal(err)
	}
	return "Bearer " + signed
}

func TestTokens(t *testing.T) {
	t.Parallel()
	r := newRig(t, withSecret)
	const path = "/api/v1/tenants"
	good := mint(t, "ann", "*", "viewer")
	r.get(path, "Authorization", good).is(200)
	r.get(path, "Authorization", strings.Replace(good, "Bearer", "bearer", 1)).is(200)
	claims := api.Claims{Role: "admin", RegisteredClaims: jwt.RegisteredClaims{
		Subject: "eve", ExpiresAt: jwt.NewNumericDate(time.Now().Add(time.Hour)),
	}}
	for name, header := range map[string]string{
		"none":         "",
		"basic":        "Basic YTpi",
		"empty":        "Bearer ",
		"garbage":      "Bearer a.b.c",
		"tampered":     good[:len(good)-6] + "AAAAAA",
		"other key":    sign(t, jwt.SigningMethodHS256, claims, []byte("another secret of thirty-two byte")),
		"alg none":     sign(t, jwt.SigningMethodNone, claims, jwt.UnsafeAllowNoneSignatureType),
		"alg HS512":    sign(t, jwt.SigningMethodHS512, claims, []byte(secret)),
		"expired":      mint(t, "ann", "*", "viewer", func(c *api.Claims) { c.ExpiresAt = jwt.NewNumericDate(time.Now().Add(-time.Hour)) }),
		"no expiry":    mint(t, "ann", "*", "viewer", func(c *api.Claims) { c.ExpiresAt = nil }),
		"not yet":      mint(t, "ann", "*", "viewer", func(c *api.Claims) { c.NotBefore = jwt.NewNumericDate(time.Now().Add(time.Hour)) }),
		"other role":   mint(t, "ann", "*", "root"),
		"no subject":   mint(t, "", "*", "viewer"),
		"long subject": mint(t, strings.Repeat("x", 257), "*", "viewer"),
		"no tenant":    mint(t, "ann", "", "operator"),
		"role casing":  mint(t, "ann", "*", "Admin"),
		"lone fleet":   mint(t, "ann", "*", "viewer", func(c *api.Claims) { c.Fleet = "edge" }),
		"too long":     mint(t, "ann", "*", "viewer", func(c *api.Claims) { c.ExpiresAt = jwt.NewNumericDate(time.Now().AddDate(2, 0, 0)) }),
		"dots":         "Bearer " + strings.Repeat(".", 1000),
		"own, unknown": "Bearer ecp_ci_" + strings.Repeat("A", 43),
		"own, short":   "Bearer ecp_ci_A",
	} {
		t.Run(name, func(t *testing.T) {
			got := r.get(path, "Authorization", header)
			got.refused(wire.CodeUnauthenticated)
			if got.header.Get("WWW-Authenticate") == "" {
				t.Error("no WWW-Authenticate")
			}
		})
	}
}

// TestPermissions tries every route with every role: the table decides, and
// only /health, /ready and the console's files are open.
func TestPermissions(t *testing.T) {
	t.Parallel()
	r := newRig(t, withSecret)
	least := map[string]string{
		"getHealth": "", "getReady": "", "getConsole": "", "getConsoleFile": "",
		"getLogin": "", "startLogin": "", "redeemLogin": "", "logout": "", "getConsoleCallback": "",
		"putTenant": "admin", "patchTenant": "admin", "deleteTenant": "admin", "transferLeader": "admin", "removeNode": "admin", "drainNode": "admin", "undrainNode": "admin", "demoteNode": "admin", "undemoteNode": "admin",
		"getProfile": "admin", "getSnapshot": "admin", "putSnapshot": "admin", "streamClusterEvents": "admin", "openEventSocket": "admin",
		"putFleet": "operator", "patchFleet": "operator", "deleteFleet": "operator", "changeFleet": "operator", "rollbackFleet": "operator",
		"revertRevision": "operator", "probeSite": "operator",
		"pauseRollout": "operator", "resumeRollout": "operator", "promoteRollout": "operator", "abortRollout": "operator", "retryRollout": "operator",
		"putReadOnly": "admin", "finalizeCluster": "admin", "rewindTime": "admin", "getClusterKeys": "admin",
		"listBindings": "admin", "getBinding": "admin", "putBinding": "admin", "deleteBinding": "admin",
		"listTokens": "admin", "putToken": "admin", "revokeToken": "admin", "listRevocations": "admin", "listRevokedTokens": "admin", "revokeSignedToken": "admin", "revokeCertificate": "admin",
		"listTenantJoinTokens": "admin", "listJoinTokens": "admin", "putJoinToken": "admin", "revokeJoinToken": "admin", "removeAgent": "admin",
		"probeStatus": "operator", "drainAgent": "operator", "undrainAgent": "operator",
		"startUpgrade": "operator", "cancelUpgrade": "operator", "revertUpgrade": "operator",
		"auditTenant": "admin", "auditCluster": "admin",
		"putEndpoints": "operator", "deleteEndpoints": "operator", "deleteProxy": "operator", "retryProxy": "operator",
		"putSecret": "operator", "deleteSecret": "operator", "applyResources": "operator",
		"listIssuers": "operator", "getIssuer": "operator", "putIssuer": "operator", "deleteIssuer": "operator", "rotateIssuers": "operator",
		"putCertificate": "operator", "deleteCertificate": "operator", "renewCertificate": "operator",
		"putSource": "operator", "deleteSource": "operator", "releaseSource": "operator",
		"rollbackEndpoints": "operator", "rollbackSecret": "operator", "patchSite": "operator", "putSites": "operator", "deleteSite": "operator",
	}
	roles := []string{"", "viewer", "operator", "admin"}
	path := strings.NewReplacer("{tenant}", "default", "{fleet}", "edge", "{revision}", "1", "{type}", "cluster",
		"{name}", "x", "{service}", "x", "{secret}", "x", "{issuer}", "x", "{certificate}", "x", "{source}", "x", "{proxy}", "x", "{node}", "x", "{binding}", "x", "{token}", "x",
		"{credential}", "x", "{fingerprint}", strings.Repeat("a", 64))
	for _, route := range routeTable() {
		if route.Scope == 0 {
			t.Errorf("%s has no scope", route.Operation)
		}
		need, listed := least[route.Operation]
		if !listed {
			need = "viewer"
		}
		admitted := false
		for _, role := range roles {
			admitted = admitted || role == need
			header := ""
			if role != "" {
				header = mint(t, "ann", "*", role)
			}
			query := ""
			if route.Kind == rest.KindStream {
				query = "?follow=false"
			}
			got := r.send(route.Method, path.Replace(route.Pattern)+query, "", "Authorization", header)
			if barred := got.status == 401 || got.status == 403; barred == admitted {
				t.Errorf("%s as %q: status %d", route.Operation, role, got.status)
			}
		}
	}
}

// TestTenantBound: a token for one tenant sees and writes that one.
func TestTenantBound(t *testing.T) {
	t.Parallel()
	r := newRig(t, withSecret)
	root := mint(t, "root", "", "admin")
	for _, name := range []string{"acme", "umbra"} {
		r.put("/api/v1/tenants/"+name, "", "Authorization", root).is(201)
	}
	bound := mint(t, "ann", "acme", "admin")
	r.put("/api/v1/tenants/acme/fleets/a", "", "Authorization", bound).is(201)
	// It cannot tell whether other tenants exist.
	r.put("/api/v1/tenants/umbra/fleets/a", "", "Authorization", bound).refused(wire.CodeTenantNotFound)
	r.get("/api/v1/tenants/umbra", "Authorization", bound).refused(wire.CodeTenantNotFound)
	r.get("/api/v1/tenants/nope", "Authorization", bound).refused(wire.CodeTenantNotFound)
	r.put("/api/v1/tenants/acme", "", "Authorization", bound).refused(wire.CodeForbidden)
	r.post("/api/v1/cluster/leader", "", "Authorization", bound).refused(wire.CodeForbidden)
	list := decoded[wire.List[wire.Tenant]](r.get("/api/v1/tenants", "Authorization", bound), 200)
	if len(list.Items) != 1 || list.Items[0].Name != "acme" {
		t.Errorf("tenants: %+v", list)
	}
	events := decoded[wire.History](r.get("/api/v1/tenants/acme/history?kind=fleet_put", "Authorization", bound), 200)
	if len(events.Items) != 1 || events.Items[0].By != "ann" {
		t.Errorf("who did it: %+v", events)
	}
}

// TestAddressesAreForAdministrators of the cluster: not for strangers, and for no tenant.
func TestAddressesAreForAdministrators(t *testing.T) {
	t.Parallel()
	const fault = "failed to connect to user=ecp host=db.internal"
	r := newRig(t, withSecret, func(_ *rig, _ *api.Config, d *api.Deps) {
		d.Ready = func() []wire.Part { return []wire.Part{{Name: "archive", OK: true, Degraded: true, Reason: fault}} }
		d.Archive = &reports{err: errors.New(fault), status: wire.ArchiveStatus{State: "down", Reason: fault}}
	})
	r.node.archive = &fsmpb.ArchiveReport{Reason: fault, LastError: fault, LastErrorAt: 1e18}
	for name, c := range map[string]struct {
		token string
		sees  bool
	}{
		"a stranger": {"", false}, "a bad token": {"Bearer x", false}, "a viewer": {mint(t, "v", "*", "viewer"), false},
		"a viewer of a tenant": {mint(t, "v", "default", "viewer"), false}, "an admin of a tenant": {mint(t, "a", "default", "admin"), false},
		"an admin": {mint(t, "root", "*", "admin"), true},
	} {
		for _, path := range []string{"/ready", "/api/v1/cluster", "/api/v1/cluster/archive"} {
			if path != "/ready" && !strings.Contains(c.token, ".") {
				continue // nobody may ask without a token
			}
			got := r.get(path, "Authorization", c.token).is(200)
			for _, secret := range []string{fault, "h1:7000", "/backups"} {
				if said := strings.Contains(string(got.raw), secret); said && !c.sees {
					t.Errorf("%s reads %q at %s", name, secret, path)
				} else if !said && c.sees && secret == fault {
					t.Errorf("%s does not read %q at %s: %s", name, secret, path, got.raw)
				}
			}
		}
	}
}

// TestOwnAuthenticator: the seam for other kinds of identities.
func TestOwnAuthenticator(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(_ *rig, _ *api.Config, d *api.Deps) { d.Auth = byHeader{} })
	r.get("/api/v1/tenants", "X-User", "ann").is(200)
	r.put("/api/v1/tenants/default/fleets/a", "", "X-User", "ann").refused(wire.CodeForbidden)
}

type byHeader struct{}

func (byHeader) Authenticate(r *http.Request) (fsm.Principal, error) {
	return fsm.Principal{ID: r.Header.Get("X-User"), Grants: []*fsmpb.Grant{{Role: fsmpb.Grant_VIEWER}}}, nil
}
