package site

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
)

func TestProtectedAuthURLGetsAWarning(t *testing.T) {
	const signIn = `"auth_url":"http://auth/","auth_signin":`
	for fields, want := range map[string]bool{
		`"auth_url":"https://a.test/verify"`:     true,
		`"auth_url":"http://a.test:4180/verify"`: false,
		signIn + `"/start"`:                      true,
		signIn + `"https://A.test/start"`:        true,
		signIn + `"https://login.a.test/start"`:  false,
	} {
		f := newFleet(t)
		f.patch("{" + fields + "}")
		if strings.Contains(fmt.Sprint(f.result.Notices), "nobody can sign in") != want {
			t.Errorf("%s: the notices are %v", fields, f.result.Notices)
		}
	}
}

func TestAuthURL(t *testing.T) {
	const (
		envoy  = `"forward_auth":"http://auth:80/check"`
		nginx  = `"auth_url":"https://auth.test/verify?a=b","auth_signin":"/start"`
		header = `"forward_auth_header":["X-User"]`
	)
	f := newFleet(t)
	refuses := func(fields, path string) {
		t.Helper()
		if e, _ := errors.AsType[*Error](f.try("{"+fields+"}", true)); e == nil || e.Path != path {
			t.Errorf("%s gives %+v", fields, e)
		}
	}
	wantStored := func(want map[string][]byte) {
		t.Helper()
		if !maps.EqualFunc(f.stored, want, slices.Equal) {
			t.Errorf("the documents are\n%s\nwant\n%s", f.stored, want)
		}
	}
	open := maps.Clone(f.stored)
	f.patch("{" + envoy + "," + header + "}")
	withEnvoy := maps.Clone(f.stored)
	refuses(nginx, "auth_url")
	refuses(`"auth_signin":"/start"`, "auth_signin")
	f.patch("{"+nginx+"}", "forward_auth")
	f.patch(`{}`, "forward_auth", "allow")
	f.hasSpec(plainSpec + "," + header + "," + nginx + "}")
	f.has(securityID, `"name":"ecp.internal/settings"`, "!headersToExtAuth", `!"path"`)
	f.has(backendID+"-auth", `"sni":"auth.test"`)
	refuses(envoy, "forward_auth")
	f.patch(`{}`, "auth_signin")
	f.has(securityID, "verify", "!signIn")
	f.patch("{"+envoy+"}", "auth_url")
	wantStored(withEnvoy)
	f.patch("{"+nginx+"}", "forward_auth")
	f.patch(`{}`, "auth_url")
	wantStored(open)

	for _, spec := range []wire.SiteSpec{
		{AuthURL: "auth:4180"},
		{AuthURL: "http://auth:99999/"},
		{AuthURL: "http://ann:secret@auth/"},
		{AuthURL: "http://auth/?a b"},
		{AuthURL: "http://auth/", ForwardAuth: "http://auth/"},
		{AuthSignin: "//login.test/"},
		{AuthSignin: "/start?rd=$escaped_request_uri"},
	} {
		if errs := Normalize(&wire.SitePatch{SiteSpec: spec}); len(errs) != 1 {
			t.Errorf("%+v gives %v", spec, errs)
		}
	}
}
