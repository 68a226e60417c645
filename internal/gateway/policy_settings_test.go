package gateway

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

func TestSettingsAreStrict(t *testing.T) {
	for text, want := range map[string]string{
		``: "JSON object", `null`: "JSON object", `extAuth: {}`: "JSON object", `{} {}`: "after top-level value",
		`{"extauth": {}}`:                       `unknown field "extauth"`,
		`{"extAuth": {"url": "a", "url": "b"}}`: `duplicate field "extAuth.url"`,
		`{"extAuth": {"url": 1}}`:               "string",
		`{"extAuth": null}`:                     "null",
		strings.Repeat("{", maxSettingsBytes+1): "limit",
	} {
		if err := parseSettings(text, &policyapi.SecuritySettings{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.50s gives %v, want %q", text, err, want)
		}
	}
}

// FuzzSettings checks that accepted settings survive encoding, and that their URLs fit into headers.
func FuzzSettings(f *testing.F) {
	f.Add(`{"extAuth": {"url": "https://[::1]:8/a%2F?b=%", "signIn": "/start?rd=/"}}`)
	f.Add(`{"extAuth": {"url": "http://a/?\r\n", "signIn": "/\\b"}}`)
	f.Fuzz(func(t *testing.T, text string) {
		var settings, again policyapi.SecuritySettings
		if parseSettings(text, &settings) != nil || settings.ExtAuth == nil {
			return
		}
		encoded, _ := json.Marshal(settings)
		if err := parseSettings(string(encoded), &again); len(encoded) <= maxSettingsBytes && !reflect.DeepEqual(settings, again) {
			t.Errorf("%s changes when it is read again: %v", encoded, err)
		}
		var sent string
		if u, err := policyapi.ParseAuthURL(settings.ExtAuth.URL); err == nil {
			sent = u.Host + u.RequestURI()
		}
		if _, err := policyapi.ParseSignIn(settings.ExtAuth.SignIn); err == nil {
			sent += settings.ExtAuth.SignIn
		}
		if strings.ContainsFunc(sent, func(r rune) bool { return r <= ' ' || r > '~' || r == '\\' || r == '#' }) {
			t.Errorf("%q was accepted", sent)
		}
	})
}
