package api_test

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/api/wire"
)

type claims = jwt.MapClaims

// newUserInfoRig returns a node whose provider has UserInfo, and in which the group ops has a role.
func newUserInfoRig(t *testing.T, options ...option) (*rig, *fakeProvider) {
	t.Helper()
	r, p := newLoginRig(t, map[string]any{"userinfo_endpoint": "~/userinfo"}, append([]option{
		func(_ *rig, c *api.Config, _ *api.Deps) { c.Signed.Login.Claims.Name = "email" },
	}, options...)...)
	r.put("/api/v1/bindings/ops", `{"group": "ops", "role": "viewer"}`, "Authorization", mint(t, "root", "*", "admin")).is(201)
	return r, p
}

// refresh returns the node's response if the provider has this ID token and UserInfo.
func (p *fakeProvider) refresh(r *rig, idToken string, userInfo any) wire.LoginTokens {
	p.responds(200, map[string]any{"access_token": "access", "expires_in": 600, "id_token": idToken})
	p.mu.Lock()
	p.userInfo = userInfo
	p.mu.Unlock()
	return decoded[wire.LoginTokens](r.redeem(wire.LoginGrant{Issuer: p.url, RefreshToken: "r"}), 200)
}

func (r *rig) whoHas(token string) wire.Whoami {
	return decoded[wire.Whoami](r.get("/api/v1/whoami", "Authorization", "Bearer "+token), 200)
}

func TestSessionToken(t *testing.T) {
	t.Parallel()
	r, p := newUserInfoRig(t)
	info := claims{
		"sub": "ann", "groups": []string{"ops"}, "email": "ann@example.com", "email_verified": true,
		"role": "admin", "tenant": "*", "exp": time.Now().Add(99 * time.Hour).Unix(),
	}
	var got wire.LoginTokens
	for name, c := range map[string]struct {
		idToken  string
		userInfo any
		life     int64
	}{
		"a thin ID token":        {p.sign(claims{"role": "admin"}), info, 900},
		"a short-lived ID token": {p.sign(claims{"exp": time.Now().Add(5 * time.Minute).Unix()}), info, 300},
		"an empty list":          {p.sign(claims{"groups": []string{}, "email_verified": true}), info, 900},
		"signed UserInfo":        {p.sign(nil), p.sign(info), 900},
		"no ID token":            {"", info, 600},
	} {
		got = p.refresh(r, c.idToken, c.userInfo)
		who := r.whoHas(got.Token)
		if who.Subject != "ann" || who.Name != "ann@example.com" || !who.EmailVerified || !slices.Equal(who.Roles, []string{"viewer"}) ||
			got.ExpiresIn > c.life || time.Until(*who.Expires) > time.Duration(c.life+30)*time.Second {
			t.Errorf("%s: got %+v for %d seconds", name, who, got.ExpiresIn)
		}
	}

	// Only the provider can extend a session.
	p.responds(400, map[string]any{"error": "invalid_grant"})
	r.redeem(wire.LoginGrant{Issuer: p.url, RefreshToken: got.Token}).refused(wire.CodeLoginFailed)
	// A node with another provider, or none, rejects the token.
	other, _ := newLoginRig(t, nil)
	for _, node := range []*rig{other, newRig(t, withSecret)} {
		node.get("/api/v1/whoami", "Authorization", "Bearer "+got.Token).refused(wire.CodeUnauthenticated)
	}
	// Earlier releases read it as any other signed token.
	var old api.Claims
	if _, err := jwt.ParseWithClaims(got.Token, &old, func(*jwt.Token) (any, error) { return []byte(secret), nil }); err != nil ||
		old.Subject != "ann" || old.Role != "" || !slices.Equal(old.Groups, []string{"ops"}) {
		t.Errorf("got %+v, %v", old, err)
	}
}

func TestIDTokenStaysTheBearer(t *testing.T) {
	t.Parallel()
	r, p := newUserInfoRig(t)
	info, root := claims{"sub": "ann", "groups": []string{"ops"}}, mint(t, "root", "*", "admin")
	r.put("/api/v1/bindings/ann", `{"subject": "ann", "role": "viewer"}`, "Authorization", root).is(201)
	for name, c := range map[string]struct {
		id       claims
		userInfo any
		warning  string
	}{
		"it is complete":        {claims{"groups": []string{"dev"}, "email_verified": true}, 403, ""},
		"it has groups":         {claims{"groups": []string{"dev"}}, info, ""},
		"UserInfo adds nothing": {nil, claims{"sub": "ann"}, ""},
		"another address":       {claims{"email": "a@x"}, claims{"sub": "ann", "email": "b@x", "email_verified": true}, ""},
		"an unverified address": {
			claims{"email": "a@x", "email_verified": false}, claims{"sub": "ann", "email": "a@x", "email_verified": true}, "",
		},
		"another subject": {nil, claims{"sub": "bob", "groups": []string{"ops"}}, "another user"},
		"no subject":      {nil, claims{"groups": []string{"ops"}}, "another user"},
		"null":            {nil, "null", "another user"},
		"a web page":      {nil, "<html>", "neither JSON"},
		"a bad signature": {nil, p.sign(info) + "AA", "neither JSON"},
		"a rejection":     {nil, 403, "status 403"},
		"an outage":       {nil, 503, "unavailable"},
	} {
		idToken := p.sign(c.id)
		got := p.refresh(r, idToken, c.userInfo)
		if got.Token != idToken || (got.Warning == "") != (c.warning == "") || !strings.Contains(got.Warning, c.warning) ||
			(got.ExpiresIn <= 60) != (name == "an outage") {
			t.Errorf("%s: got %+v", name, got)
		}
	}
	for _, secrets := range [][][]byte{nil, {[]byte("guessable")}} {
		r, p = newLoginRig(t, map[string]any{"userinfo_endpoint": "~/userinfo"},
			func(_ *rig, c *api.Config, _ *api.Deps) { c.Signed.Secrets = secrets })
		if got := p.refresh(r, p.sign(nil), info); got.Token != "" || !strings.Contains(got.Reason, "--jwt-secret-file") {
			t.Errorf("with the secrets %q: got %+v", secrets, got)
		}
	}
}

// TestSessionTokenEmail checks that an address and its mark come from the same source.
func TestSessionTokenEmail(t *testing.T) {
	t.Parallel()
	r, p := newUserInfoRig(t)
	type identity struct {
		name, email, group string
		verified           bool
	}
	for name, c := range map[string]struct {
		id, userInfo claims
		want         identity
	}{
		"only the mark is missing": {
			claims{"email": "a@x", "groups": "dev"}, claims{"email": "a@x", "email_verified": true}, identity{"a@x", "a@x", "dev", true},
		},
		"the ID token's mark has no address": {claims{"email_verified": true}, claims{"email": "b@x"}, identity{"b@x", "b@x", "ops", false}},
		"UserInfo's mark has no address":     {claims{"email": "a@x"}, claims{"email_verified": true}, identity{"a@x", "a@x", "ops", false}},
		"the addresses differ": {
			claims{"email": "a@x"}, claims{"email": "b@x", "email_verified": true}, identity{"a@x", "a@x", "ops", false},
		},
		"the ID token says unverified": {
			claims{"email": "a@x", "email_verified": false},
			claims{"email": "a@x", "groups": []string{"a@x", "ops"}},
			identity{"", "a@x", "ops", false},
		},
	} {
		info := claims{"sub": "ann", "groups": "ops"}
		maps.Copy(info, c.userInfo)
		who := r.whoHas(p.refresh(r, p.sign(c.id), info).Token)
		if got := (identity{who.Name, who.Email, strings.Join(who.Groups, ","), who.EmailVerified}); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

func TestSessionTokenDuringKeyRotation(t *testing.T) {
	t.Parallel()
	r, p := newUserInfoRig(t)
	token, next := p.refresh(r, p.sign(nil), claims{"sub": "ann", "groups": "ops"}).Token, strings.Repeat("n", 32)
	for secrets, status := range map[string]int{secret + "\n" + next: 200, next + "\n" + secret: 200, next: 401} {
		node, _ := newLoginRig(t, nil, func(_ *rig, c *api.Config, _ *api.Deps) {
			c.Signed.Secrets, c.Signed.Login.Issuer = bytes.Split([]byte(secrets), []byte("\n")), p.url
		})
		node.get("/api/v1/whoami", "Authorization", "Bearer "+token).is(status)
	}
}

func TestSessionTokenHasTheIDTokensRole(t *testing.T) {
	t.Parallel()
	r, p := newUserInfoRig(t, func(_ *rig, c *api.Config, _ *api.Deps) { c.Signed.Login.Claims.Role = "role" })
	info := claims{"sub": "ann", "groups": []string{"dev"}, "role": "admin"}
	for _, id := range []claims{nil, {"role": "viewer", "tenant": "*"}, {"role": "operator", "tenant": "default", "fleet": "edge"}} {
		got, want := r.whoHas(p.refresh(r, p.sign(id), info).Token), r.whoHas(p.sign(id))
		if len(got.Groups) != 1 || !slices.Equal(got.Grants, want.Grants) {
			t.Errorf("got %+v, want %+v", got, want.Grants)
		}
	}
	if got := p.refresh(r, "", info); got.Token != "" || !strings.Contains(got.Reason, "role claim") {
		t.Errorf("without an ID token: got %+v", got)
	}
}

func TestRefreshWithUnusableUserInfo(t *testing.T) {
	t.Parallel()
	r, p := newUserInfoRig(t)
	for reason, userInfo := range map[string]any{
		"no groups": claims{"sub": "ann"}, "sub claim": claims{"groups": "ops"}, "unavailable": 503,
		"API tokens": claims{"sub": "token:ci", "groups": "ops"},
	} {
		if got := p.refresh(r, "", userInfo); got.Token != "" || got.RefreshToken != "r" || !strings.Contains(got.Reason, reason) {
			t.Errorf("%s: got %+v", reason, got)
		}
	}
	for _, status := range []int{401, 503} { // the ID token alone has no role
		if got := p.refresh(r, p.sign(nil), status); got.Token != "" || got.RefreshToken != "r" || !strings.Contains(got.Reason, "UserInfo") {
			t.Errorf("%d: got %+v", status, got)
		}
	}
}

func TestSessionTokenWithEmailAsGroup(t *testing.T) {
	t.Parallel()
	r, p := newLoginRig(t, map[string]any{"userinfo_endpoint": "~/userinfo"},
		func(_ *rig, c *api.Config, _ *api.Deps) { c.Signed.Login.Claims.Groups = "email" })
	for _, idToken := range []string{"", p.sign(nil), p.sign(claims{"email_verified": false})} {
		if who := r.whoHas(p.refresh(r, idToken, claims{"sub": "ann", "email": "a@x"}).Token); len(who.Groups) > 0 {
			t.Errorf("an address without a mark is a group: %+v", who)
		}
	}
	if who := r.whoHas(p.refresh(r, "", claims{"sub": "ann", "email": "a@x", "email_verified": true}).Token); len(who.Groups) != 1 {
		t.Errorf("a verified address is no group: %+v", who)
	}
}

func TestLoginWithManyGroups(t *testing.T) {
	t.Parallel()
	r, p := newUserInfoRig(t)
	groups := []string{"ops"}
	for i := range 2000 {
		groups = append(groups, fmt.Sprintf("%036d", i))
	}
	if who := r.whoHas(p.refresh(r, p.sign(nil), claims{"sub": "ann", "groups": groups}).Token); len(who.Grants) != 1 ||
		len(who.Groups) != 1 || !strings.Contains(who.Warning, "only those with a binding") {
		t.Errorf("in UserInfo: got %+v", who)
	}
	if got := p.refresh(r, p.sign(claims{"groups": groups}), nil); got.Token != "" || !strings.Contains(got.Reason, "too large") {
		t.Errorf("in the ID token: got %q", got.Reason)
	}
	for _, overage := range []claims{{"_claim_names": claims{"groups": "src1"}}, {"hasgroups": true}} {
		if who := r.whoHas(p.sign(overage)); !strings.Contains(who.Warning, "overage") {
			t.Errorf("%v: got %+v", overage, who)
		}
	}
}
