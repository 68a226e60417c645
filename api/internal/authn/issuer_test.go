package authn

import "testing"

func TestSameIssuer(t *testing.T) {
	for issuers, want := range map[[2]string]bool{
		{"https://id.invalid", "https://id.invalid/"}:                    true,
		{"https://accounts.google.com/", "accounts.google.com"}:          true,
		{"https://id.invalid", "id.invalid"}:                             false,
		{"https://accounts.google.com", "accounts.google.com.invalid"}:   false,
		{"https://accounts.google.com", "https://accounts.google.com/a"}: false,
	} {
		if SameIssuer(issuers[0], issuers[1]) != want || SameIssuer(issuers[1], issuers[0]) != want {
			t.Errorf("%q: want %t", issuers, want)
		}
	}
}
