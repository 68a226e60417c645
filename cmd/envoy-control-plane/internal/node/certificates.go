package node

import (
	"crypto/x509"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/diagnosis"
)

// expiringCertificates returns one finding for all certificates that should have been renewed. Each
// is judged by its own lifetime, so the first to expire need not be among them.
func expiringCertificates(byUse map[string]*x509.Certificate, now time.Time) []diagnosis.Finding {
	var causes []string
	for _, use := range slices.Sorted(maps.Keys(byUse)) {
		cert := byUse[use]
		// Some CAs issue certificates until the year 9999, which overflows a time in nanoseconds.
		if cert.NotAfter.After(now.AddDate(1, 0, 0)) {
			continue
		}
		if !fsm.ExpiresSoon(&fsmpb.Certificate{NotBefore: cert.NotBefore.UnixNano(), NotAfter: cert.NotAfter.UnixNano()}, now) {
			continue
		}
		verb := "expires"
		if !cert.NotAfter.After(now) {
			verb = "expired"
		}
		causes = append(causes, fmt.Sprintf("its %s certificate %s at %s", use, verb, cert.NotAfter.UTC().Format("2006-01-02 15:04 UTC")))
	}
	if len(causes) == 0 {
		return nil
	}
	return []diagnosis.Finding{{Code: diagnosis.CertificateExpires, Cause: strings.Join(causes, "; ")}}
}
