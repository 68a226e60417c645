package site

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
)

func TestOnlyNewlyGivenClaimsGetAccountSettings(t *testing.T) {
	const marker, setting = `"provider":"ecp.internal/settings"`, `{\"accounts\":{\"provider\":\"expose\"}}`
	for _, item := range []string{"email=@a.test", "https://a.test/roles=admin", "email_verified=true", "level=3"} {
		f := newFleet(t)
		f.patch(withOIDC + `,"oidc_allow":["groups=ops"]}`)
		f.has(securityID, "!settings")
		// Earlier releases wrote such a claim without the settings.
		claim, value, _ := strings.Cut(item, "=")
		f.edit(securityID, `"name":"groups"`, fmt.Sprintf(`"name":%q`, claim))
		f.edit(securityID, `"values":["ops"]`, fmt.Sprintf(`"values":[%q]`, value))
		f.patch(withOIDC + `,"allow":["10.0.0.0/8"]}`)
		f.has(securityID, "!settings")

		f.patch(`{"oidc_allow":["` + item + `"]}`)
		f.has(securityID, marker, setting, "10.0.0.0/8")
		f.patch(withOIDC+"}", "allow")
		f.has(securityID, marker, setting)
		f.hasSpec(plainSpec + `,"oidc_issuer":"https://id.test","oidc_client_id":"wiki","oidc_allow":["` + item + `"]}`)
		f.patch(`{}`, "oidc_allow")
		f.has(securityID, "oidc", "!settings")
	}
	for _, item := range []string{"email=@", "email=@*.a.test", "email=@.a.test", "email=@a.test,@b.test", "email=*@a.test"} {
		if Normalize(&wire.SitePatch{SiteSpec: wire.SiteSpec{OIDCAllow: []string{item}}}) == nil {
			t.Errorf("%s is accepted", item)
		}
	}
}

func TestEmailVerifiedIsAFurtherCondition(t *testing.T) {
	const verified = `{"name":"email_verified","valueType":"String","values":["true"]}`
	const alone = `"claims":[` + verified
	f := newFleet(t)
	f.patch(withOIDC + `,"oidc_allow":["email_verified=true"]}`)
	f.has(securityID, alone, "!StringArray")

	const items = `"oidc_allow":["email=ann@a.test","email_verified=true","groups=ops"]}`
	f.patch("{" + items)
	f.has(securityID, `["ann@a.test"]},`+verified, `["ops"]},`+verified, "!"+alone, `!["ann@a.test"]}]`, `!["ops"]}]`)
	f.hasSpec(plainSpec + `,"oidc_issuer":"https://id.test","oidc_client_id":"wiki",` + items)
}

func TestGroupsScopeFollowsTheProvider(t *testing.T) {
	const scope = `"profile","groups"`
	unlisted := strings.NewReplacer("id.test", "other.test", `"jwks_uri"`, `"no_groups_scope":true,"jwks_uri"`).Replace(withOIDC)
	f := newFleet(t)
	f.patch(unlisted + `,"oidc_allow":["groups=ops"]}`)
	f.has(securityID, "!"+scope)
	f.patch(`{"oidc_allow":["groups=dev"]}`) // without discovery
	f.has(securityID, "!"+scope)
	f.patch(withOIDC + "}")
	f.has(securityID, scope)
	f.patch(unlisted + "}")
	f.has(securityID, "!"+scope)
	f.edit(securityID, `"profile"`, scope)
	f.patch(unlisted + `,"oidc_allow":["groups=ops"]}`)
	f.has(securityID, scope)
}

func TestEveryAccountMustBeNamed(t *testing.T) {
	const everybody = `,"oidc_allow":["*"]}`
	f := newFleet(t)
	refuses := func(body, field string, reset ...string) {
		t.Helper()
		if e, _ := errors.AsType[*Error](f.try(body, true, reset...)); e == nil || e.Code != wire.CodeInvalid || e.Path != field {
			t.Fatalf("%s gives %+v", body, e)
		}
	}
	refuses(withOIDC+"}", "oidc_allow")
	refuses(withOIDC+"}", "oidc_allow", "oidc_allow")
	refuses(`{"oidc_allow":["*"]}`, "oidc_issuer")
	f.patch(withOIDC + everybody)
	f.has(securityID, "!jwt", "!authorization", "!*")
	const spec = plainSpec + `,"oidc_issuer":"https://id.test","oidc_client_id":"wiki"` + everybody
	f.hasSpec(spec)

	f.patch(withOIDC + `,"allow":["10.0.0.0/8"]}`)
	refuses(strings.ReplaceAll(withOIDC, "id.test", "other.test")+"}", "oidc_allow")
	f.patch(withOIDC + `,"oidc_allow":["email=@a.test"]}`)
	f.patch(`{"oidc_allow":["*"]}`)
	f.has(securityID, "10.0.0.0/8", "!jwt", "!settings")
	f.patch(`{}`, "allow")
	f.hasSpec(spec)

	if Normalize(&wire.SitePatch{SiteSpec: wire.SiteSpec{OIDCAllow: []string{"*", "sub=ann"}}}) == nil {
		t.Error("* is accepted beside a claim")
	}
}

func TestEveryAccountInASet(t *testing.T) {
	const oidc, everybody = `"oidc_issuer":"https://id.test","oidc_client_id":"app","oidc_client_secret":"s"`, `"oidc_allow":["*"]`
	other := strings.Replace(oidc, "id.test", "other.test", 1)
	f := newSetFleet(t, entryJSON("a.test", oidc, everybody))
	f.apply(setJSON(entryJSON("a.test", oidc, `"compress":true`)))
	for _, entry := range []string{entryJSON("a.test", other), entryJSON("b.test", oidc)} {
		if refusal := f.try(setJSON(entry)); !strings.Contains(refusal, "sites[0].oidc_allow") {
			t.Errorf("%s gives %q", entry, refusal)
		}
	}
	f.apply(setJSON(entryJSON("a.test", other, everybody)))
}
