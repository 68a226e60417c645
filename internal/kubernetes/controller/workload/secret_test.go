package workload

import (
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/org/envoy-control-plane/internal/pki"
)

func openCAs(t *testing.T, dir string) *pki.CAs {
	t.Helper()
	check(t, pki.Init(dir, pki.DefaultTrustDomain))
	directory, err := pki.OpenDirectory(dir, pki.DefaultTrustDomain)
	check(t, err)
	return directory.Current()
}

func TestRenewAt(t *testing.T) {
	cas, other := openCAs(t, t.TempDir()), openCAs(t, t.TempDir())
	before := time.Now().Truncate(time.Second)
	secret, err := Secret(example(), cas)
	check(t, err)
	if issued := RenewAt(secret, example(), cas).Add(-10 * 24 * time.Hour); issued.Before(before) || issued.After(time.Now()) {
		t.Errorf("the renewal is ten days after %s, but the certificate is from %s", issued, before)
	}
	if !RenewAt(nil, example(), cas).IsZero() {
		t.Error("a missing Secret is not due")
	}

	second, err := Secret(example(), cas)
	check(t, err)
	changes := map[string]func(*corev1.Secret, *Input, *pki.CAs){
		"another fleet":        func(_ *corev1.Secret, in *Input, _ *pki.CAs) { in.Fleet = "shop.other" },
		"another Gateway":      func(_ *corev1.Secret, in *Input, _ *pki.CAs) { in.UID = "successor" },
		"another tenant":       func(_ *corev1.Secret, in *Input, _ *pki.CAs) { in.Tenant = "other" },
		"another enrolment CA": func(_ *corev1.Secret, _ *Input, c *pki.CAs) { c.Proxies = other.Proxies },
		"a second node CA": func(_ *corev1.Secret, _ *Input, c *pki.CAs) {
			c.NodeBundle = slices.Concat(c.NodeBundle, other.NodeBundle)
		},
		"another key": func(s *corev1.Secret, _ *Input, _ *pki.CAs) { s.Data["tls.key"] = second.Data["tls.key"] },
	}
	for name := range secret.Data {
		changes["no "+name] = func(s *corev1.Secret, _ *Input, _ *pki.CAs) { delete(s.Data, name) }
		changes["a corrupt "+name] = func(s *corev1.Secret, _ *Input, _ *pki.CAs) { s.Data[name] = s.Data[name][:100] }
	}
	for name, change := range changes {
		s, in, c := secret.DeepCopy(), example(), *cas
		change(s, &in, &c)
		if at := RenewAt(s, in, &c); !at.IsZero() {
			t.Errorf("with %s, the Secret is kept until %s", name, at)
		}
	}
}
