package node

import (
	"crypto/x509"
	"testing"
	"time"
)

func TestExpiringCertificates(t *testing.T) {
	const day = 24 * time.Hour
	now := time.Date(2030, 1, 10, 0, 0, 0, 0, time.UTC)
	cert := func(lifetime, left time.Duration) *x509.Certificate {
		return &x509.Certificate{NotBefore: now.Add(left - lifetime), NotAfter: now.Add(left)}
	}
	fresh, yearly := cert(6*day, 6*day), cert(365*day, 200*day)
	for name, c := range map[string]struct {
		http, peer *x509.Certificate
		want       string
	}{
		"fresh for six days":       {fresh, yearly, ""},
		"a third is left":          {cert(6*day, 2*day), yearly, ""},
		"less than a fifth":        {cert(6*day, day), yearly, "its http certificate expires at 2030-01-11 00:00 UTC"},
		"expired":                  {cert(6*day, -day), yearly, "its http certificate expired at 2030-01-09 00:00 UTC"},
		"more than a week is left": {fresh, cert(365*day, 8*day), ""},
		"behind a short-lived one": {cert(6*day, 3*day), cert(365*day, 5*day), "its peer certificate expires at 2030-01-15 00:00 UTC"},
		"no expiry":                {fresh, &x509.Certificate{NotBefore: now, NotAfter: time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC)}, ""},
	} {
		got := ""
		for _, f := range expiringCertificates(map[string]*x509.Certificate{"http": c.http, "peer": c.peer}, now) {
			got += f.Cause
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
