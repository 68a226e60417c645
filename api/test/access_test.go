package api_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/api/wire"
)

const bindingPath, tokenPath = "/api/v1/bindings/", "/api/v1/tokens/"

// TestFleetBound: rights that end at a fleet.
func TestFleetBound(t *testing.T) {
	t.Parallel()
	r := newRig(t, withSecret, withEnvoy, withSealer)
	root := mint(t, "root", "", "admin")
	for _, fleet := range []string{"edge", "mesh"} {
		r.put("/api/v1/tenants/default/fleets/"+fleet, "", "Authorization", root).is(201)
	}
	ann := mint(t, "ann", "default", "operator", func(c *api.Claims) { c.Fleet = "edge" })
	const tenant = "/api/v1/tenants/default"
	r.put(tenant+"/fleets/edge", `{"labels":{"a":"b"}}`, "Authorization", ann).is(200)
	r.get(tenant+"/fleets/mesh", "Authorization", ann).refused(wire.CodeFleetNotFound)
	r.get(tenant+"/fleets/none", "Authorization", ann).refused(wire.CodeFleetNotFound)
	r.delete(tenant+"/fleets/mesh", "Authorization", ann).refused(wire.CodeFleetNotFound)
	web := tenant + "/endpoints/web"
	r.put(web, "{}", "Authorization", ann).refused(wire.CodeForbidden) // nobody uses it yet
	use := `{"upsert":[{"@type":"type.googleapis.com/envoy.config.cluster.v3.Cluster","name":"web","type":"EDS","eds_cluster_config":{"eds_config":{"ads":{}}}}]}`
	r.post(tenant+"/fleets/edge/changes", use, "Authorization", ann).is(201)
	r.put(web, "{}", "Authorization", ann).is(201)
	r.put(web, `{"policy":{"overprovisioning_factor":150}}`, "Authorization", ann).is(200)
	r.post(web+"/rollback", "", "Authorization", ann).is(200)
	r.post(tenant+"/fleets/mesh/changes", use, "Authorization", root).is(201)
	r.put(web, "{}", "Authorization", ann).refused(wire.CodeForbidden)
	r.post(web+"/rollback", "", "Authorization", ann).refused(wire.CodeForbidden)
	r.delete(web+"?force=true", "Authorization", ann).refused(wire.CodeForbidden)
	r.get(tenant+"/history", "Authorization", ann).refused(wire.CodeForbidden)
	r.get(tenant+"/history?fleet=edge", "Authorization", ann).is(200)
	r.get(tenant+"/history?fleet=mesh", "Authorization", ann).refused(wire.CodeFleetNotFound)
	r.get(tenant+"/events?fleet=mesh&follow=false", "Authorization", ann).refused(wire.CodeFleetNotFound)
	if list := decoded[wire.List[wire.Fleet]](r.get(tenant+"/fleets", "Authorization", ann), 200); len(list.Items) != 1 || list.Items[0].Name != "edge" {
		t.Errorf("fleets: %+v", list)
	}

	// Secrets that it writes are for its fleet. It neither sees nor replaces those of others.
	r.put(secretsPath+"/own", password, "Authorization", ann).is(201)
	r.put(secretsPath+"/mesh?fleets=mesh", password, "Authorization", root).is(201)
	r.put(secretsPath+"/shared", password, "Authorization", root).is(201)
	if own := decoded[wire.Secret](r.get(secretsPath+"/own", "Authorization", root), 200); len(own.Fleets) != 1 || own.Fleets[0] != "edge" {
		t.Errorf("the secret: %+v", own)
	}
	if list := decoded[wire.List[wire.Secret]](r.get(secretsPath, "Authorization", ann), 200); len(list.Items) != 2 {
		t.Errorf("secrets: %+v", list)
	}
	r.put(secretsPath+"/own?fleets=mesh", password, "Authorization", ann).refused(wire.CodeFleetNotFound)
	r.get(secretsPath+"/mesh", "Authorization", ann).refused(wire.CodeSecretNotFound)
	for _, name := range []string{"/mesh", "/shared"} {
		r.put(secretsPath+name, password, "Authorization", ann).refused(wire.CodeSecretTaken)
		r.delete(secretsPath+name, "Authorization", ann).refused(wire.CodeSecretNotFound)
	}
	r.delete(secretsPath+"/own", "Authorization", ann).is(200)
}

func TestFleetOperatorGetsOnlyListedSecrets(t *testing.T) {
	t.Parallel()
	r := newRig(t, withSecret, withEnvoy, withSealer)
	root := []string{"Authorization", mint(t, "root", "", "admin")}
	ann := []string{"Authorization", mint(t, "ann", "default", "operator", func(c *api.Claims) { c.Fleet = "edge" })}
	certificate := tlsSecret(selfSigned(t, x509.Certificate{DNSNames: []string{"shop.test"}}))
	expose := func(host, secret, query string, who []string) *reply {
		body := `{"targets":["10.0.0.1:80"],"tls":{"secret":"` + secret + `"}}`
		return r.send(http.MethodPatch, fleetPath+"/sites/"+host+query, body, who...)
	}
	r.put(fleetPath, "{}", root...).is(201)
	r.put(secretsPath+"/shared", certificate, root...).is(201)
	r.put(secretsPath+"/listed?fleets=edge,production", certificate, root...).is(201)

	expose("shop.test", "shared", "?dry_run=true", ann).refused(wire.CodeForbidden)
	expose("shop.test", "shared", "?force=true", ann).refused(wire.CodeForbidden)
	expose("shop.test", "listed", "", ann).is(200)

	early := `{"@type":"type.googleapis.com/envoy.config.cluster.v3.Cluster","name":"early","transport_socket":{"name":"tls","typed_config":{` +
		`"@type":"type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext","common_tls_context":{` +
		`"tls_certificate_sds_secret_configs":[{"name":"later","sds_config":{"ads":{}}}]}}}}`
	r.post(changePath, `{"upsert":[`+early+`]}`, ann...).is(201)
	r.put(secretsPath+"/later", certificate, root...).refused(wire.CodeInUse)
	r.put(secretsPath+"/later?fleets=production", certificate, root...).is(201)
}

// TestBindings: a token without a role has those of its subject and groups, and loses them at once.
func TestBindings(t *testing.T) {
	t.Parallel()
	r := newRig(t, withSecret).withBindings()
	root := mint(t, "root", "", "admin")
	ann := mint(t, "ann", "", "", func(c *api.Claims) { c.Groups = []string{"ops"} })
	if who := decoded[wire.Whoami](r.get("/api/v1/whoami", "Authorization", ann), 200); who.Subject != "ann" || who.Tenant != "" || len(who.Roles) != 0 {
		t.Errorf("whoami: %+v", who)
	}
	r.get("/api/v1/tenants", "Authorization", ann).refused(wire.CodeForbidden)
	r.get(fleetPath, "Authorization", ann).refused(wire.CodeTenantNotFound)

	r.put(bindingPath+"ann", `{"subject":"ann","role":"viewer","tenant":"default"}`, "Authorization", root).is(201)
	r.put(bindingPath+"ops", `{"group":"ops","role":"operator","tenant":"default","fleet":"edge"}`, "Authorization", root).is(201)
	who := decoded[wire.Whoami](r.get("/api/v1/whoami", "Authorization", ann), 200)
	if who.Tenant != "default" || len(who.Roles) != 2 || len(who.Grants) != 2 {
		t.Errorf("whoami: %+v", who)
	}
	r.put(fleetPath, "", "Authorization", ann).is(201)
	r.put("/api/v1/tenants/default/fleets/mesh", "", "Authorization", ann).refused(wire.CodeForbidden)
	r.delete(bindingPath+"ops", "Authorization", root).is(200)
	r.delete(fleetPath, "Authorization", ann).refused(wire.CodeForbidden)

	for body, paths := range map[string]string{
		`{"role":"viewer"}`:                             "subject",
		`{"subject":"a","group":"b","role":"viewer"}`:   "subject",
		`{"subject":"a","role":"root"}`:                 "role",
		`{"subject":"a"}`:                               "role",
		`{"subject":"a","role":"viewer","tenant":"No"}`: "tenant",
	} {
		if got := r.put(bindingPath+"x", body, "Authorization", root); got.status != 400 || !strings.Contains(string(got.raw), `"`+paths+`"`) {
			t.Errorf("%s: %d %s", body, got.status, got.raw)
		}
	}
	r.put(bindingPath+"x", `{"subject":"a","role":"viewer","tenant":"none"}`, "Authorization", root).refused(wire.CodeTenantNotFound)
	r.put(bindingPath+"x", `{"subject":"a","role":"viewer","fleet":"edge"}`, "Authorization", root).refused(wire.CodeInvalid)
}

// withBindings makes another tenant, so that there is something not to see.
func (r *rig) withBindings() *rig {
	r.t.Helper()
	r.put("/api/v1/tenants/acme", "", "Authorization", mint(r.t, "root", "", "admin")).is(201)
	return r
}

// TestRightsAreGivenFromAbove: an administrator of a tenant gives what it has, and no more.
func TestRightsAreGivenFromAbove(t *testing.T) {
	t.Parallel()
	r := newRig(t, withSecret).withBindings()
	root, acme := mint(t, "root", "", "admin"), mint(t, "bea", "acme", "admin")
	r.put(bindingPath+"root", `{"subject":"root","role":"admin"}`, "Authorization", root).is(201)
	for _, body := range []string{
		`{"subject":"bea","role":"admin"}`, `{"subject":"bea","role":"viewer"}`, `{"subject":"bea","role":"viewer","tenant":"default"}`,
	} {
		r.put(bindingPath+"bea", body, "Authorization", acme).refused(wire.CodeForbidden)
		r.put(tokenPath+"bea", strings.Replace(body, `"subject":"bea",`, "", 1), "Authorization", acme).refused(wire.CodeForbidden)
	}
	r.put(bindingPath+"root", `{"subject":"eve","role":"viewer","tenant":"acme"}`, "Authorization", acme).refused(wire.CodeForbidden)
	r.get(bindingPath+"root", "Authorization", acme).refused(wire.CodeBindingNotFound)
	r.delete(bindingPath+"root", "Authorization", acme).refused(wire.CodeBindingNotFound)
	r.put(bindingPath+"cy", `{"subject":"cy","role":"admin","tenant":"acme","fleet":"a"}`, "Authorization", acme).is(201)
	if list := decoded[wire.List[wire.Binding]](r.get("/api/v1/bindings", "Authorization", acme), 200); len(list.Items) != 1 || list.Items[0].Name != "cy" {
		t.Errorf("bindings: %+v", list)
	}
	// The next owner of the name inherits nobody.
	r.delete("/api/v1/tenants/acme", "Authorization", root).is(200)
	r.get(bindingPath+"cy", "Authorization", root).refused(wire.CodeBindingNotFound)
}

// TestOwnTokens: the cluster makes tokens, and ends them.
func TestOwnTokens(t *testing.T) {
	t.Parallel()
	r := newRig(t, withSecret)
	root := mint(t, "root", "", "admin")
	made := decoded[wire.TokenMade](r.put(tokenPath+"ci_1", `{"role":"operator","tenant":"default","fleet":"edge"}`, "Authorization", root, "Idempotency-Key", "k"), 201)
	ci := "Bearer " + made.Token
	r.put(fleetPath, "", "Authorization", ci).is(201)
	if f := decoded[wire.History](r.get("/api/v1/tenants/default/history?fleet=edge", "Authorization", ci), 200); f.Items[0].By != "token:ci_1" {
		t.Errorf("written by %q", f.Items[0].By)
	}
	r.get("/api/v1/tenants/default/fleets/mesh", "Authorization", ci).refused(wire.CodeFleetNotFound)
	// A binding of somebody with the token's name gives it nothing.
	r.put(bindingPath+"x", `{"subject":"token:ci_1","role":"admin"}`, "Authorization", root).is(201)
	r.get("/api/v1/bindings", "Authorization", ci).refused(wire.CodeForbidden)

	other := decoded[wire.TokenMade](r.put(tokenPath+"ci_1", `{"role":"viewer","tenant":"default"}`, "Authorization", root, "Idempotency-Key", "k"), 200)
	r.get("/api/v1/tenants", "Authorization", ci).refused(wire.CodeUnauthenticated)
	r.get("/api/v1/tenants", "Authorization", "Bearer "+other.Token).is(200)
	r.put(tokenPath+"past", `{"role":"viewer","expires":"2020-01-01T00:00:00Z"}`, "Authorization", root).refused(wire.CodeInvalid, "expires")
	list := r.get("/api/v1/tokens", "Authorization", root)
	if l := decoded[wire.List[wire.Token]](list, 200); len(l.Items) != 1 || strings.Contains(string(list.raw), other.Token) {
		t.Errorf("tokens: %s", list.raw)
	}

	s := r.events("", "Authorization", "Bearer "+other.Token)
	r.delete(tokenPath+"ci_1", "Authorization", root).is(200)
	r.put("/api/v1/tenants/default/fleets/wakes", "", "Authorization", root).is(201) // it must not hear of this
	if _, err := s.next(); err == nil || !strings.Contains(err.Error(), "unauthenticated") {
		t.Errorf("the stream of a revoked token: %v", err)
	}
	r.delete(tokenPath+"ci_1", "Authorization", root).refused(wire.CodeTokenNotFound)
	r.get("/api/v1/tenants", "Authorization", "Bearer "+other.Token).refused(wire.CodeUnauthenticated)
}

// TestSignedTokensAreRevoked: by what the audit calls them. Nobody else's token ends.
func TestSignedTokensAreRevoked(t *testing.T) {
	t.Parallel()
	// An idle stream notices a revocation at its next ping.
	r := newRig(t, withSecret, func(_ *rig, c *api.Config, _ *api.Deps) { c.EventPing = 20 * time.Millisecond })
	root := mint(t, "root", "", "admin")
	named := mint(t, "bob", "*", "viewer", func(c *api.Claims) { c.ID = "bob's first" })
	leaked, other := mint(t, "ann", "*", "viewer"), mint(t, "ann", "*", "operator")
	stream := r.events("", "Authorization", leaked)
	sum := sha256.Sum256([]byte(strings.TrimPrefix(leaked, "Bearer ")))
	credential := wire.SignedToken + hex.EncodeToString(sum[:8])
	const path = "/api/v1/revoked-tokens"
	r.put(path+"/"+credential, `{"message":"was in a log"}`, "Authorization", other).refused(wire.CodeForbidden)
	r.get("/api/v1/tenants", "Authorization", leaked).is(200)
	r.put(path+"/"+credential, `{"message":"was in a log"}`, "Authorization", root).is(201)
	r.put(path+"/"+credential, "", "Authorization", root).is(200)
	r.put(path+"/"+url.PathEscape("bob's first"), "", "Authorization", root).is(201)
	for _, token := range []string{leaked, named} {
		r.get("/api/v1/tenants", "Authorization", token).refused(wire.CodeUnauthenticated)
	}
	r.get("/api/v1/tenants", "Authorization", other).is(200)
	if _, err := stream.next(); err == nil || !strings.Contains(err.Error(), "revoked") {
		t.Errorf("the stream of a revoked token: %v", err)
	}
	list := decoded[wire.List[wire.Revocation]](r.get(path, "Authorization", root), 200).Items
	if len(list) != 2 || list[1].Message != "was in a log" || time.Until(*list[1].NotAfter) < 366*24*time.Hour {
		t.Errorf("%+v", list)
	}
	if certificates := decoded[wire.List[wire.Revocation]](r.get("/api/v1/revoked-certificates", "Authorization", root), 200).Items; len(certificates) > 0 {
		t.Errorf("tokens are among the certificates: %+v", certificates)
	}
}

// TestIdentityProvider: tokens that somebody else signs, and attacks on the choice of the algorithm.
func TestIdentityProvider(t *testing.T) {
	t.Parallel()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	public, err := x509.MarshalPKIXPublicKey(key.Public())
	if err != nil {
		t.Fatal(err)
	}
	r := newRig(t, func(_ *rig, c *api.Config, _ *api.Deps) {
		c.Signed = api.Signed{
			Secrets: [][]byte{[]byte("an older secret of 32 characters"), []byte(secret)}, Issuer: "https://id.example", Audience: "ecp",
			Provider: api.Provider{Issuer: "https://id.example", Audience: "ecp", Keys: func(*jwt.Token) (any, error) { return key.Public(), nil }},
		}
	})
	claims := api.Claims{Role: "viewer", Tenant: "default", RegisteredClaims: jwt.RegisteredClaims{
		Subject: "ann", Issuer: "https://id.example", Audience: jwt.ClaimStrings{"ecp", "other"}, ExpiresAt: jwt.NewNumericDate(time.Now().Add(time.Hour)),
	}}
	with := func(change func(*api.Claims)) api.Claims { c := claims; change(&c); return c }
	const path = "/api/v1/tenants"
	for name, good := range map[string]string{
		"their key": sign(t, jwt.SigningMethodES256, claims, key), "our secret": sign(t, jwt.SigningMethodHS256, claims, []byte(secret)),
		"the older secret": sign(t, jwt.SigningMethodHS256, claims, []byte("an older secret of 32 characters")),
	} {
		t.Log(name)
		r.get(path, "Authorization", good).is(200)
	}
	critical := jwt.NewWithClaims(jwt.SigningMethodES256, claims)
	critical.Header["crit"] = []string{"unheard-of"}
	signed, err := critical.SignedString(key)
	if err != nil {
		t.Fatal(err)
	}
	for name, bad := range map[string]string{
		"public key as a secret": sign(t, jwt.SigningMethodHS256, claims, public),
		"HS512":                  sign(t, jwt.SigningMethodHS512, claims, []byte(secret)),
		"no signature":           sign(t, jwt.SigningMethodNone, claims, jwt.UnsafeAllowNoneSignatureType),
		"other issuer":           sign(t, jwt.SigningMethodES256, with(func(c *api.Claims) { c.Issuer = "https://evil.example" }), key),
		"other audience":         sign(t, jwt.SigningMethodES256, with(func(c *api.Claims) { c.Audience = jwt.ClaimStrings{"other"} }), key),
		"unknown critical":       "Bearer " + signed,
	} {
		if got := r.get(path, "Authorization", bad); got.status != 401 {
			t.Errorf("%s: %d", name, got.status)
		}
	}
}

// TestOneCallerIsLimited, and others are not.
func TestOneCallerIsLimited(t *testing.T) {
	t.Parallel()
	r := newRig(t, withSecret, func(_ *rig, c *api.Config, _ *api.Deps) { c.CallerRate = 1 })
	busy := mint(t, "busy", "*", "viewer")
	limited := false
	for range 100 { // more than the test can take seconds for
		got := r.get("/api/v1/tenants", "Authorization", busy)
		if limited = limited || got.status == 429; limited {
			got.refused(wire.CodeTooManyRequests)
			if got.header.Get("Retry-After") == "" {
				t.Error("no Retry-After")
			}
			break
		}
	}
	if !limited {
		t.Error("a hundred requests at once were all answered")
	}
	r.get("/api/v1/tenants", "Authorization", mint(t, "ann", "*", "viewer")).is(200)
}

// TestRefusalsStayOutOfTheLog: otherwise a stranger could fill it.
func TestRefusalsStayOutOfTheLog(t *testing.T) {
	t.Parallel()
	r := newRig(t, withSecret)
	viewer, before := mint(t, "eve", "*", "viewer"), r.ledger.state().Index()
	for range 100 {
		r.put(fleetPath, "").refused(wire.CodeUnauthenticated)
		r.put(fleetPath, "", "Authorization", viewer).refused(wire.CodeForbidden)
	}
	if now := r.ledger.state().Index(); now != before {
		t.Errorf("the log grew from %d to %d", before, now)
	}
}

// refusals is an archive that keeps refusals.
type refusals struct {
	reports
	mu  sync.Mutex
	got []wire.AuditEntry
}

func (a *refusals) Refused(e wire.AuditEntry) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.got = append(a.got, e)
}

// TestWhereARequestComesFrom: only proxies that are configured may say it.
func TestWhereARequestComesFrom(t *testing.T) {
	t.Parallel()
	archive := &refusals{}
	r := newRig(t, withSecret, func(_ *rig, c *api.Config, d *api.Deps) {
		d.Archive, c.TrustedProxies = archive, []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8"), netip.MustParsePrefix("10.0.0.0/8")}
	})
	for _, forwarded := range []string{"", "192.0.2.9", "6.6.6.6, 192.0.2.9, 10.1.1.1", "192.0.2.9, junk", "192.0.2.9:4711", "[2001:db8::9]:4711, 10.1.1.1:80", "2001:db8::9"} {
		r.get("/api/v1/tenants", "X-Forwarded-For", forwarded).refused(wire.CodeUnauthenticated)
	}
	for i, want := range []string{"127.0.0.1", "192.0.2.9", "192.0.2.9", "127.0.0.1", "192.0.2.9", "2001:db8::9", "2001:db8::9"} {
		if got := archive.got[i]; got.Address != want || got.What != "listTenants" || got.Outcome != wire.OutcomeRefused || got.RequestID == "" {
			t.Errorf("refusal %d: %+v, want the address %s", i, got, want)
		}
	}
	root := mint(t, "root", "", "admin", func(c *api.Claims) { c.ID = "card 7" })
	r.put(fleetPath, "", "Authorization", root, "X-Forwarded-For", "192.0.2.9", "X-Request-Id", "r1").is(201)
	last := r.ledger.state().Seq()
	for ev := range r.ledger.state().Events(last - 1) {
		if o := ev.Origin; o.GetAddress() != "192.0.2.9" || o.GetRequestId() != "r1" || o.GetCredential() != "card 7" {
			t.Errorf("the origin of the write: %v", o)
		}
	}
	r.get("/api/v1/tenants/default/audit", "Authorization", root).is(200)
	r.get("/api/v1/cluster/audit?outcome=lost", "Authorization", root).refused(wire.CodeInvalidParameter)
}

// TestCertificatesAreRevoked by their fingerprint.
func TestCertificatesAreRevoked(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	digest := strings.Repeat("ab", 32)
	r.put("/api/v1/revoked-certificates/"+digest, `{"message":"stolen"}`).is(201)
	r.put("/api/v1/revoked-certificates/"+digest, "").is(200)
	r.put("/api/v1/revoked-certificates/AB", "").refused(wire.CodeInvalidName)
	if list := decoded[wire.List[wire.Revocation]](r.get("/api/v1/revoked-certificates"), 200); len(list.Items) != 1 || list.Items[0].Message != "stolen" {
		t.Errorf("revoked: %+v", list)
	}
	if !r.ledger.state().Access().Revoked(digest) {
		t.Error("the state does not have it")
	}
}
