package apitoken_test

import (
	"bytes"
	"encoding/base64"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/apitoken"
)

func TestReferences(t *testing.T) {
	token := apitoken.New("ci_1")
	value := token.Text()
	const signed = "eyJhbGciOiJIUzI1NiJ9.e30.c2lnbmF0dXJl"
	signedID := apitoken.ParseReference(signed).ID
	if !strings.HasPrefix(signedID, "sha256:") {
		t.Errorf("the ID of a signed token is %q", signedID)
	}
	issued := apitoken.Reference{Form: apitoken.Issued, ID: "ci_1", Hash: token.Hash()}
	for text, want := range map[string]apitoken.Reference{
		value:                     issued,
		"\ufeff" + value + "\r\n": issued,
		`"bearer ` + value + `"`:  issued,
		"token:ci_1":              {Form: apitoken.Issued, ID: "ci_1"},
		"Bearer " + signed + "\n": {Form: apitoken.Signed, ID: signedID},
		"ecpjoin1.abc":            {Form: apitoken.Join, ID: "ecpjoin1.abc"},
		value[:20]:                {Form: apitoken.Garbled, ID: value[:20]},
		"ECP_TOKEN=" + value:      {Form: apitoken.Garbled, ID: "ECP_TOKEN=" + value},
		"ci_1":                    {Form: apitoken.Plain, ID: "ci_1"},
		"my_ecp_job":              {Form: apitoken.Plain, ID: "my_ecp_job"},
		" a jti with spaces ":     {Form: apitoken.Plain, ID: " a jti with spaces "},
	} {
		got := apitoken.ParseReference(text)
		if got.Form != want.Form || got.ID != want.ID || !bytes.Equal(got.Hash, want.Hash) {
			t.Errorf("%q: got %+v, want %+v", text, got, want)
		}
	}
}

func TestSignatureLength(t *testing.T) {
	for algorithm, size := range map[string]int{
		"HS256": 32, "ES256": 64, "ES384": 96, "ES512": 132, "EdDSA": 64, "RS256": 256, "PS384": 384, "RS512": 512,
	} {
		encode := base64.RawURLEncoding.EncodeToString
		value := encode([]byte(`{"alg":"`+algorithm+`"}`)) + ".e30." + encode(make([]byte, size))
		for text, want := range map[string]bool{value: false, value[:len(value)-1]: true, value + "A": true} {
			if got := apitoken.ParseReference(text); got.Form != apitoken.Signed || got.WrongLength != want {
				t.Errorf("%s with %d of %d characters: got %+v", algorithm, len(text), len(value), got)
			}
		}
	}
}

func TestJoinTokenWithinOtherText(t *testing.T) {
	for text, want := range map[string]apitoken.Form{
		"TOKEN=ecpjoin1." + strings.Repeat("A", 80): apitoken.Join,
		"my-ecpjoin1.job": apitoken.Plain,
	} {
		if got := apitoken.ParseReference(text).Form; got != want {
			t.Errorf("%q has the form %d, want %d", text, got, want)
		}
	}
}

func FuzzParse(f *testing.F) {
	secret := strings.Repeat("A", 42)
	for _, seed := range []string{"", "ecp_", "ecp_ci_" + secret + "B", "ecp_ci_" + secret + "\n", "token:ci", "eyJ.a.b"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if reference := apitoken.ParseReference(text); reference.Form == apitoken.Plain && apitoken.MayContainValue(text) {
			t.Errorf("%q may contain a secret, but would be shown", text)
		}
		value, ok := apitoken.Parse(text)
		if !ok {
			return
		}
		if again, ok := apitoken.Parse(value.Text()); !ok || again != value {
			t.Errorf("%q does not survive a round trip", text)
		}
	})
}
