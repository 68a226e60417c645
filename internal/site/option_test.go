package site

import (
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
)

const (
	securityID = "SecurityPolicy/default/a.test"
	trafficID  = "BackendTrafficPolicy/default/a.test"
	backendID  = "Backend/default/a.test"
	plainSpec  = `{"targets":["10.0.0.5:80"],"tls":{"mode":"secret","secret":"cert"},"http_port":80,"https_port":443`
	withOIDC   = `{"oidc_issuer":"https://id.test","oidc_client_id":"wiki","oidc_client_secret":"hunter2",
		"oidc_providers":{"https://id.test":{"jwks_uri":"https://id.test/keys"}}`
)

func TestRedirectThatForwardsLosesItsExemption(t *testing.T) {
	f := newFleet(t)
	f.patch(`{"allow":["10.0.0.0/8"]}`)
	f.has(securityID+"-redirect", "Policy")
	f.edit(redirectID, `"rules":[`, `"rules":[{"backendRefs":[{"name":"health","port":80}]},`)
	f.patch(`{"allow":["10.1.0.0/16"]}`)
	f.has(securityID+"-redirect", "!Policy")
}

func TestForceCannotResolveAConflictOfPolicies(t *testing.T) {
	f := newFleet(t)
	mine := func(kind, section string) {
		f.stored[kind+"/default/mine"] = []byte(`{"kind":"` + kind + `","metadata":{"namespace":"default","name":"mine"},` +
			`"spec":{"targetRefs":[{"kind":"ListenerSet","name":"a.test","sectionName":"` + section + `"}]}}`)
	}
	mine(security, "")
	mine(traffic, httpsListener)
	for _, body := range []string{`{"allow":["10.0.0.0/8"]}`, `{"compress":true}`} {
		for _, force := range []bool{false, true} {
			e, _ := errors.AsType[*Error](f.try(body, force))
			if e == nil || e.Code != wire.CodeInvalid || !strings.Contains(e.Detail, "ecpctl delete document") {
				t.Errorf("%s with force %v gives %+v", body, force, e)
			}
		}
	}
	mine(traffic, "")
	f.refuses(`{"compress":true}`, "compress")
}

func TestOptionsAreKeptUntilRemoved(t *testing.T) {
	f := newFleet(t)
	original := maps.Clone(f.stored)
	want := plainSpec
	for _, fields := range []string{
		`"allow":["10.0.0.0/8","::1/128"]`, `"forward_auth":"https://auth.test:443/check/"`, `"forward_auth_header":["X-User"]`,
		`"rate_limit":"999999999/m"`, `"health_check":"/healthz"`, `"sticky":true`, `"compress":true`, `"max_body":"10KB"`,
	} {
		f.patch("{" + fields + "}")
		want += "," + fields
		f.hasSpec(want + "}")
	}
	f.has(backendID+"-auth", `"sni":"auth.test"`, `"ecp.internal/expose-policy":"a.test"`, `!"ecp.internal/expose"`)
	f.has(securityID, `!sectionName`, `!"ecp.internal/expose"`)
	f.has(securityID+"-redirect", `"name":"a.test-redirect"}]}`)
	f.patch(`{"tls":{"mode":"none"}}`)
	f.has(trafficID, "!sectionName")
	f.has(securityID+"-redirect", "!Policy")
	f.patch(`{"targets":["10.0.0.5:80"],"tls":{"secret":"cert"}}`)
	f.hasSpec(want + "}")
	f.has(trafficID, `"sectionName":"https"`)

	p, err := (&Change{Host: "a.test"}).Plan(f.stored)
	if err != nil || len(p.Delete) != len(f.stored) {
		t.Errorf("removing the site gives %v and %v", p, err)
	}
	f.patch(`{}`, OptionFields()...)
	if !maps.EqualFunc(f.stored, original, slices.Equal) {
		t.Errorf("the documents are\n%s\nwant\n%s", f.stored, original)
	}
}

func TestEditsToPoliciesSurvive(t *testing.T) {
	f := newFleet(t)
	const (
		deny  = `{"action":"Deny","principal":{"clientCIDRs":["10.6.6.6/32"]}}`
		total = `{"limit":{"requests":7,"unit":"Day"}}`
	)
	f.patch(`{"allow":["10.1.2.3/8"],"forward_auth":"http://10.0.0.9:4180/check","rate_limit":"1/s","health_check":"/a"}`)
	f.edit(securityID, `"rules":[`, `"rules":[`+deny+`,`)
	f.edit(securityID, `"extAuth":{`, `"cors":{},"extAuth":{"timeout":"1s",`)
	f.edit(trafficID, `"rules":[`, `"rules":[`+total+`,`)
	f.edit(trafficID, `"active":{`, `"active":{"interval":"1s",`)
	f.edit(trafficID, `"spec":{`, `"spec":{"loadBalancer":{"type":"Random"},`)
	f.patch(`{"allow":["192.0.2.1"],"forward_auth":"http://auth/check","rate_limit":"2/h","health_check":"/b"}`, "sticky")
	f.has(securityID, `"rules":[`+deny+`,{`, `"timeout":"1s"`, "192.0.2.1/32", "!10.0.0.0", `"defaultAction":"Deny"`)
	f.has(trafficID, total, `"interval":"1s"`, "Random", "!Second")
	f.refuses(`{"sticky":true}`, "sticky")
	f.patch(`{}`, OptionFields()...)
	f.has(securityID, `"rules":[`+deny+`]`, `"cors"`, `"defaultAction":"Allow"`, "!extAuth")
	f.has(trafficID, `"rules":[`+total+`]`, "!healthCheck")

	f.edit(securityID, `"spec":{`, `"spec":{"basicAuth":{"users":{"name":"staff"}},`)
	f.refuses(`{"basic_auth_user":["ann"]}`, "basic_auth_user")
	f.stored["SecurityPolicy/default/mine"] = []byte(`{"kind":"SecurityPolicy","metadata":{"namespace":"default","name":"mine"},` +
		`"spec":{"targetRefs":[{"kind":"ListenerSet","name":"a.test","sectionName":"https"}]}}`)
	f.refuses(`{"allow":["10.0.0.0/8"]}`, "allow")
	f.patch(`{"tls":{"mode":"none"}}`)
	f.edit("SecurityPolicy/default/mine", `"https"`, `"http"`)
	f.refuses(`{"tls":{"secret":"cert"}}`, "tls")
}

func TestNewForwardAuthNeedsAPath(t *testing.T) {
	f := newFleet(t)
	refuses := func(url string) {
		t.Helper()
		e, _ := errors.AsType[*Error](f.try(`{"forward_auth":"`+url+`"}`, true))
		if e == nil || e.Code != wire.CodeInvalid || e.Path != "forward_auth" || !strings.Contains(e.Detail, "--auth-url") {
			t.Errorf("%s gives %+v", url, e)
		}
	}
	for _, path := range []string{"", "/", "//", "/.", "/a/.."} {
		refuses("http://auth" + path)
	}
	f.patch(`{"forward_auth":"http://auth/check"}`)
	refuses("http://auth")

	f.edit(securityID, `,"path":"/check"`, "") // as earlier releases have stored it
	f.patch(`{"forward_auth":"http://auth/","forward_auth_header":["X-User"]}`)
	f.hasSpec(plainSpec + `,"forward_auth":"http://auth:80","forward_auth_header":["X-User"]}`)
	refuses("http://other")
}

func TestRateLimitCountsLoginsAndNetworks(t *testing.T) {
	f := newFleet(t)
	f.patch(`{"rate_limit":"5/m","compress":true}`)
	f.has(trafficID, `{\"rateLimit\":{\"beforeLogin\":true,\"ipv6Prefix\":64}}`)
	f.edit(trafficID, ":64", ":56")
	f.patch(`{"rate_limit":"6/m"}`)
	f.has(trafficID, ":56")
	f.patch(`{}`, "rate_limit")
	f.has(trafficID, "compress", "!settings")
}

func TestOIDCWithoutTLSGetsAWarning(t *testing.T) {
	f := newFleet(t)
	for _, step := range []struct {
		patch string
		want  bool
	}{
		{`{"tls":{"mode":"none"}}`, false},
		{withOIDC + `,"oidc_allow":["*"]}`, true},
		{`{"compress":true}`, false},
		{`{"tls":{"secret":"cert"}}`, false},
		{`{"oidc_issuer":"https://id.test"}`, false},
		{`{"tls":{"mode":"none"}}`, true},
	} {
		f.patch(step.patch)
		if notices, _ := json.Marshal(f.result.Notices); strings.Contains(string(notices), "only over HTTPS") != step.want {
			t.Errorf("%s: the notices are %s", step.patch, notices)
		}
	}
}

func TestClaimsAndNetworksAreBothRequired(t *testing.T) {
	f := newFleet(t)
	f.patch(withOIDC + `,"oidc_allow":["*"],"allow":["10.0.0.0/8"]}`)
	wantRules := func(n int, fields ...string) {
		t.Helper()
		var policy object
		_ = json.Unmarshal(f.stored[securityID], &policy) // no rules are an error below
		rules := ownRules(get[object](policy, "spec"))
		if len(rules) != n || slices.ContainsFunc(rules, func(r object) bool {
			return !slices.Equal(slices.Sorted(maps.Keys(get[object](r, "principal"))), fields)
		}) {
			t.Fatalf("the rules are %v, want %d with %v", rules, n, fields)
		}
	}
	f.patch(withOIDC + `,"oidc_allow":["groups=a=b","email=ann@a.test"]}`)
	wantRules(4, "clientCIDRs", "jwt")
	f.patch(`{"oidc_client_id":"other"}`, "allow")
	wantRules(4, "jwt")
	f.hasSpec(plainSpec + `,"oidc_issuer":"https://id.test","oidc_client_id":"other","oidc_allow":["email=ann@a.test","groups=a=b"]}`)
	f.has(securityID, `"audiences":["other"]`, "https://id.test/keys", `"profile","groups"]`, "!hunter2")
	f.patch(`{"allow":["10.0.0.0/8"]}`)
	wantRules(4, "clientCIDRs", "jwt")
	for body, field := range map[string]string{
		`{"basic_auth_user":["ann"]}`:                                                      "basic_auth_user",
		`{"oidc_issuer":"https://new.test","oidc_client_id":"x"}`:                          "oidc_client_secret",
		`{"oidc_issuer":"https://new.test","oidc_client_id":"x","oidc_client_secret":"y"}`: "oidc_providers",
		`{"backend_insecure":true}`:                                                        "backend_insecure",
		`{"forward_auth_header":["X-User"]}`:                                               "forward_auth",
	} {
		if e, _ := errors.AsType[*Error](f.try(body, true)); e == nil || e.Code != wire.CodeInvalid || e.Path != field {
			t.Errorf("%s gives %+v", body, e)
		}
	}
	f.patch(`{"basic_auth_user":["ann"]}`, "oidc_issuer")
	wantRules(1, "clientCIDRs")
	f.has(securityID, "basicAuth", "!oidc", "!jwt")
}

func TestTargetsWithTLS(t *testing.T) {
	f := newFleet(t)
	original := maps.Clone(f.stored)
	f.patch(`{"targets":["HTTPS://App.test"],"backend_ca":"-----BEGIN CERTIFICATE-----"}`)
	f.has(backendID, `"sni":"app.test"`, "ConfigMap", "!System")
	f.has(routeID, `[{"group":"gateway.envoyproxy.io","kind":"Backend","name":"a.test"}]`)
	f.has(serviceID, "!Service")
	f.patch(`{"targets":["https://[::1]:8443"]}`, "backend_insecure")
	f.hasSpec(strings.Replace(plainSpec, "10.0.0.5:80", "https://[::1]:8443", 1) + `,"backend_ca":"-----BEGIN CERTIFICATE-----"}`)
	f.patch(`{"backend_insecure":true}`)
	f.has(backendID, `"tls":{"insecureSkipVerify":true}`)
	f.patch(`{}`, "backend_insecure")
	f.has(backendID, `"tls":{"wellKnownCACertificates":"System"}`)
	f.patch(`{"targets":["10.0.0.5:80"]}`)
	if !maps.EqualFunc(f.stored, original, slices.Equal) {
		t.Errorf("the documents are\n%s\nwant\n%s", f.stored, original)
	}
}

func TestLineEndingsOfBackendCAAreNoChange(t *testing.T) {
	const lf, crlf = `-----BEGIN CERTIFICATE-----\nAAAA\n`, `-----BEGIN CERTIFICATE-----\r\nAAAA\r\n`
	for first, second := range map[string]string{lf: crlf, crlf: lf} {
		f := newFleet(t)
		f.patch(`{"targets":["https://app.test"],"backend_ca":"` + first + `"}`)
		original := maps.Clone(f.stored)
		f.patch(`{"backend_ca":"` + second + `"}`)
		if !maps.EqualFunc(f.stored, original, slices.Equal) {
			t.Errorf("%s has replaced %s", second, first)
		}
		f.patch(`{"backend_ca":"` + second + `BBBB"}`)
		if maps.EqualFunc(f.stored, original, slices.Equal) {
			t.Error("another CA was not stored")
		}
	}
}

// FuzzOptions checks that the spec of an accepted patch can be sent again, and changes nothing.
func FuzzOptions(f *testing.F) {
	f.Add("::ffff:10.0.0.1", "HTTP://[::1]/a%20b", "5/h", "10 mib", "/a?b")
	f.Fuzz(func(t *testing.T, network, url, rate, size, path string) {
		patch := &wire.SitePatch{SiteSpec: wire.SiteSpec{Allow: []string{network}, ForwardAuth: url, RateLimit: rate, MaxBody: size, HealthCheck: path}}
		if Normalize(patch) != nil {
			return
		}
		x := newFleet(t)
		body, _ := json.Marshal(patch)
		if e, _ := errors.AsType[*Error](x.try(string(body), false)); e != nil && strings.Contains(e.Detail, "has no path") {
			return
		}
		x.patch(string(body))
		before := maps.Clone(x.stored)
		body, _ = json.Marshal(x.result.Spec)
		if x.patch(string(body)); !maps.EqualFunc(x.stored, before, slices.Equal) {
			t.Errorf("%s changes\n%s\nto\n%s", body, before, x.stored)
		}
	})
}
