package authn

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/org/envoy-control-plane/fsm"
)

// A session token replaces an ID token if the user's groups or verified email address are only in the
// provider's UserInfo response.
//
// It is an HS256 token in the format of api.Claims, so every node that has the JWT secret grants it
// the same roles, even one that predates session tokens. The node writes every claim itself, and
// copies none by a name that the provider chooses. No route exchanges a session token for another:
// each one takes a fresh response from the provider's token endpoint. Like the ID token that it
// replaces, it ends when the provider withdraws the key that signed that ID token.
const (
	// sessionType is the typ header of a session token.
	sessionType = "ecp-session+jwt"
	// minSessionSecret is the size of a secret that can sign session tokens. Anyone who can sign in
	// gets one, and could use it to guess a shorter secret offline.
	minSessionSecret = 32
	// maxSessionGroupBytes keeps a session token below the 8 KB header limit of common proxies. Above
	// it, the token has only the groups that bindings name.
	maxSessionGroupBytes = 4 << 10
)

var errNoSessionKey = fmt.Errorf("the nodes cannot sign a session token; "+
	"an administrator must give them a --jwt-secret-file with at least %d bytes", minSessionSecret)

// NeedsUserInfo reports whether a verified token is from single sign-on, and lacks the groups or does
// not say whether the email address is verified.
func (a *Authenticator) NeedsUserInfo(token string) bool {
	claims := jwt.MapClaims{}
	_, _, err := jwt.NewParser().ParseUnverified(token, claims)
	_, marked := claims["email_verified"]
	return err == nil && a.isLogin(claims) && (!marked || len(a.cfg.Login.Claims.groups(claims)) == 0)
}

func (n ClaimNames) hasGroups(all jwt.MapClaims) bool {
	return lookup(all, cmp.Or(n.Groups, "groups")) != nil
}

// userInfoGroups is like groups, but an address counts only if it is marked as verified. A missing mark
// is not enough, because the provider may put it only in ID tokens.
func (n ClaimNames) userInfoGroups(info jwt.MapClaims) []string {
	email := emailOf(info)
	return slices.DeleteFunc(n.groups(info), func(g string) bool {
		if fsm.SameEmail(g, email.Address) {
			return !email.Verified
		}
		return strings.HasSuffix(n.Groups, "email")
	})
}

// HasRole reports whether a token is valid and grants any role.
func (a *Authenticator) HasRole(token string) bool {
	principal, err := a.Authenticate(&http.Request{Header: http.Header{"Authorization": {"Bearer " + token}}})
	return err == nil && len(principal.Grants) > 0
}

// Session returns a session token for an ID token and the UserInfo response that belongs to it, or ""
// if that adds nothing. UserInfo supplies only the groups, the name and the email address, and never
// overrides the ID token.
func (a *Authenticator) Session(idToken string, info jwt.MapClaims, expires time.Time) (string, error) {
	v, err := a.verify(idToken)
	if err != nil {
		return "", err
	}
	id := jwt.MapClaims{}
	if _, _, err := jwt.NewParser().ParseUnverified(idToken, id); err != nil {
		return "", err
	}
	if asString(info["sub"]) != v.principal.ID {
		return "", errors.New("it describes another user than the ID token")
	}
	if markedUnverified(id, "email") {
		info = maps.Clone(info)
		info["email_verified"] = false
	}
	names, adds := a.cfg.Login.Claims, false
	if len(v.groups) == 0 {
		v.groups = names.userInfoGroups(info)
		adds = len(v.groups) > 0
	}
	if email := emailOf(info); !v.email.Verified && cmp.Or(v.email.Address, email.Address) == email.Address {
		v.email, adds = email, adds || email.Verified
	}
	if !adds {
		return "", nil
	}
	v.principal.Name = cmp.Or(v.principal.Name, names.trusted(info).displayName(info))
	return a.signSession(v, expires)
}

// RefreshedSession returns a session token for the UserInfo response of a refresh that returned no ID
// token. It fails if the user might lose a role that only the ID token conveys.
func (a *Authenticator) RefreshedSession(info jwt.MapClaims, expires time.Time) (string, error) {
	names := a.cfg.Login.Claims
	switch {
	case names.Role != "":
		return "", errors.New("the role claim is read only from ID tokens")
	case !names.hasGroups(info) && len(a.boundGroups()) > 0:
		return "", errors.New("it has no groups")
	}
	claims := jwt.MapClaims{}
	maps.Copy(claims, info)
	claims["exp"] = float64(expires.Unix())
	principal, err := principalOf(claims)
	if err != nil {
		return "", err
	}
	principal.Name = names.trusted(claims).displayName(claims)
	if _, _, err := names.parseLoginClaims(claims); err != nil { // checks the subject
		return "", err
	}
	return a.signSession(&verified{principal: principal, groups: names.userInfoGroups(claims), email: emailOf(claims)}, expires)
}

// boundGroups returns the groups that have a binding.
func (a *Authenticator) boundGroups() map[string]bool {
	bound := map[string]bool{}
	for b := range a.state().Access().Bindings("") {
		if b.Group != "" {
			bound[b.Group] = true
		}
	}
	return bound
}

func (a *Authenticator) signSession(v *verified, expires time.Time) (string, error) {
	if len(a.cfg.Secrets) == 0 || len(a.cfg.Secrets[0]) < minSessionSecret {
		return "", errNoSessionKey
	}
	claims := jwt.MapClaims{
		"iss": a.cfg.Issuer, "aud": a.cfg.Audience, "sub": v.principal.ID, "exp": expires.Unix(),
		"name": v.principal.Name, "email": v.email.Address, "groups": v.groups,
		"idp": a.cfg.Login.Issuer, "azp": a.cfg.Login.Audience,
	}
	if v.key != nil && v.key.fingerprint != "" {
		claims[keyClaim] = v.key.claim()
	}
	if v.email.Verified {
		claims["email_verified"] = true
	}
	if len(strings.Join(v.groups, `","`)) > maxSessionGroupBytes {
		bound := a.boundGroups()
		claims["groups"] = slices.DeleteFunc(v.groups, func(g string) bool { return !bound[g] })
		claims["bound_groups_only"] = true
	}
	for _, g := range v.claimed {
		claims["role"], claims["tenant"], claims["fleet"] = RoleName(g.Role), cmp.Or(g.Tenant, AnyTenant), g.Fleet
	}
	maps.DeleteFunc(claims, func(_ string, value any) bool { return value == "" })
	token := jwt.NewWithClaims(jwt.SigningMethodHS256, claims)
	token.Header["typ"] = sessionType
	return token.SignedString(a.cfg.Secrets[0])
}

// checkSession rejects a session token once its provider or client is no longer configured.
func (a *Authenticator) checkSession(claims jwt.MapClaims) error {
	l := a.cfg.Login
	if l.Keys == nil || !SameIssuer(asString(claims["idp"]), l.Issuer) || claims["azp"] != l.Audience {
		return errors.New("it is from a single sign-on provider or client that this node does not use")
	}
	return nil
}

// groupsWarning says why a token lacks some of the user's groups, or returns "".
func (n ClaimNames) groupsWarning(all jwt.MapClaims) string {
	name := cmp.Or(n.Groups, "groups")
	switch {
	case all["bound_groups_only"] == true:
		return "You are in so many groups that your token has only those with a binding. " +
			"A binding for another group applies when you sign in again, or when the token is refreshed."
	case n.hasGroups(all):
		return ""
	case lookup(all, "_claim_names."+name) != nil || name == "groups" && isTrue(all["hasgroups"]):
		return "The identity provider left your groups out of your token, as Entra ID does for users in more than 200 " +
			"groups (group overage). An administrator can limit the claim to the groups that are assigned to the " +
			"application, or use app roles and map groups=roles."
	}
	return ""
}
