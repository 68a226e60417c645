package api_test

import (
	"bytes"
	"crypto/ed25519"
	"encoding/json"
	"log/slog"
	"strings"
	"testing"

	"github.com/golang-jwt/jwt/v5"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/api/wire"
)

const kim = "kim@example.com"

// newProviderRig returns a node that reads groups from the given claim, and a function that
// describes the bearer of a token with the given claims.
func newProviderRig(t *testing.T, groups string, options ...option) (*rig, func(jwt.MapClaims) wire.Whoami) {
	t.Helper()
	other := &fakeProvider{t: t, url: "https://ci.invalid", key: ed25519.NewKeyFromSeed(bytes.Repeat([]byte("c"), ed25519.SeedSize))}
	r, login := newLoginRig(t, nil, append(options, func(_ *rig, c *api.Config, _ *api.Deps) {
		c.Signed.Login.Claims.Groups = groups
		c.Signed.Provider = api.Provider{
			Issuer: other.url, Claims: api.ClaimNames{Groups: groups},
			Keys: func(*jwt.Token) (any, error) { return other.key.Public(), nil },
		}
	})...)
	return r, func(claims jwt.MapClaims) wire.Whoami {
		t.Helper()
		who := decoded[wire.Whoami](r.get("/api/v1/whoami", "Authorization", "Bearer "+login.sign(claims)), 200)
		same := decoded[wire.Whoami](r.get("/api/v1/whoami", "Authorization", "Bearer "+other.sign(claims)), 200)
		if len(who.Grants) != len(same.Grants) {
			t.Errorf("%v: single sign-on grants %v, the JWKS provider %v", claims, who.Grants, same.Grants)
		}
		return who
	}
}

func TestEmailBindings(t *testing.T) {
	t.Parallel()
	r, whoami := newProviderRig(t, "")
	root := mint(t, "root", "", "admin")
	r.put(bindingPath+"kim", `{"email":"Kim@example.com","role":"admin"}`, "Authorization", root).is(201)
	r.put(bindingPath+"sub", `{"subject":"sub@example.com","role":"admin"}`, "Authorization", root).is(201)
	if b := decoded[wire.Binding](r.get(bindingPath+"kim", "Authorization", root), 200); b.Email != "Kim@example.com" || b.Subject != "" {
		t.Errorf("got %+v", b)
	}
	verified := func(email any) jwt.MapClaims { return jwt.MapClaims{"email": email, "email_verified": true} }
	for name, c := range map[string]struct {
		claims jwt.MapClaims
		grants int
	}{
		"verified":                {verified(kim), 1},
		"verified, as a string":   {jwt.MapClaims{"email": kim, "email_verified": "true"}, 1},
		"upper case":              {verified("KIM@EXAMPLE.COM"), 1},
		"unverified":              {jwt.MapClaims{"email": kim, "email_verified": false}, 0},
		"unverified, as a string": {jwt.MapClaims{"email": kim, "email_verified": "false"}, 0},
		"a number as the mark":    {jwt.MapClaims{"email": kim, "email_verified": 1}, 0},
		"a list as the mark":      {jwt.MapClaims{"email": kim, "email_verified": []bool{true}}, 0},
		"no mark":                 {jwt.MapClaims{"email": kim}, 0},
		"the Kelvin sign":         {verified("\u212aim@example.com"), 0},
		"a dotted capital I":      {verified("k\u0130m@example.com"), 0},
		"a Cyrillic letter":       {verified("kim@ex\u0430mple.com"), 0},
		"a trailing space":        {verified(kim + " "), 0},
		"a subaddress":            {verified("kim+x@example.com"), 0},
		"a list of addresses":     {verified([]string{kim}), 0},
		"the address as subject":  {jwt.MapClaims{"sub": kim, "email_verified": true}, 0},
		"the address as group":    {jwt.MapClaims{"groups": []string{kim}, "email_verified": true}, 0},
		"a subject's binding":     {verified("sub@example.com"), 0},
	} {
		if who := whoami(c.claims); len(who.Grants) != c.grants {
			t.Errorf("%s: got %+v", name, who)
		}
	}
	if who := decoded[wire.Whoami](r.get("/api/v1/whoami", "Authorization", mint(t, kim, "", "")), 200); len(who.Grants) > 0 {
		t.Errorf("a token that is signed for the address as subject: got %+v", who)
	}
	if who := whoami(jwt.MapClaims{"email": kim}); who.Email != kim || who.EmailVerified {
		t.Errorf("got %+v", who)
	}
	r.delete(bindingPath+"kim", "Authorization", root).is(200)
	if who := whoami(verified(kim)); len(who.Grants) > 0 || !who.EmailVerified {
		t.Errorf("after the deletion: got %+v", who)
	}
}

func TestInvalidEmailBindings(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	for _, email := range []string{
		"kim", "kim@", "@example.com", "*@example.com", "kim@*.example.com", "Kim <kim@example.com>", "mailto:" + kim,
		kim + ",ann@example.com", " " + kim, kim + "\r", "kim\u200b@example.com", "\ufeff" + kim,
	} {
		body, _ := json.Marshal(wire.BindingPut{Email: email, Role: "viewer"})
		r.put(bindingPath+"x", string(body)).refused(wire.CodeInvalid, "email")
	}
	r.put(bindingPath+"x", `{"email":"`+kim+`","group":"ops","role":"viewer"}`).refused(wire.CodeInvalid, "subject")
	r.put(bindingPath+"x", `{"email":"o'néil+ops@example.com","role":"viewer"}`).is(201)
}

func TestEmailAsGroup(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ claim, mark string }{
		{"email", "email_verified"},
		{"preferred_username", "email_verified"},
		{"https://example.com/email", "https://example.com/email_verified"},
	} {
		var log bytes.Buffer // only handlers write, and they run in the test's goroutine
		r, whoami := newProviderRig(t, c.claim, withoutNetwork, func(_ *rig, _ *api.Config, d *api.Deps) {
			d.Log = slog.New(slog.NewTextHandler(&log, nil))
		})
		r.put(bindingPath+"kim", `{"group":"`+kim+`","role":"admin"}`, "Authorization", mint(t, "root", "", "admin")).is(201)
		for mark, grants := range map[any]int{true: 1, "true": 1, false: 0, "false": 0, "False": 0, 0: 0, nil: 0} {
			if who := whoami(jwt.MapClaims{"email": kim, c.claim: kim, c.mark: mark}); len(who.Grants) != grants {
				t.Errorf("%s with the mark %#v: got %+v", c.claim, mark, who)
			}
		}
		const warning = "no email_verified claim"
		if strings.Contains(log.String(), warning) {
			t.Errorf("%s: a warning despite the mark: %s", c.claim, &log)
		}
		if who := whoami(jwt.MapClaims{c.claim: kim}); len(who.Grants) != 1 {
			t.Errorf("%s without a mark: got %+v", c.claim, who)
		}
		if warned := strings.Count(log.String(), warning) == 1; warned != strings.HasSuffix(c.claim, "email") {
			t.Errorf("%s without a mark: the log has %s", c.claim, &log)
		}
	}
}

func TestCustomEmailClaimWithTheStandardMark(t *testing.T) {
	t.Parallel()
	const claim = "https://example.com/email"
	var log bytes.Buffer
	r, whoami := newProviderRig(t, claim, withoutNetwork, func(_ *rig, _ *api.Config, d *api.Deps) {
		d.Log = slog.New(slog.NewTextHandler(&log, nil))
	})
	r.put(bindingPath+"kim", `{"group":"`+kim+`","role":"admin"}`, "Authorization", mint(t, "root", "", "admin")).is(201)
	for mark, grants := range map[bool]int{true: 1, false: 0} {
		if who := whoami(jwt.MapClaims{claim: kim, "email_verified": mark}); len(who.Grants) != grants {
			t.Errorf("with the mark %t: got %+v", mark, who)
		}
	}
	whoami(jwt.MapClaims{claim: kim, "email": "ann@example.com", "email_verified": true})
	if !strings.Contains(log.String(), "no email_verified claim") {
		t.Errorf("the mark of another address suppressed the warning: %s", &log)
	}
}
