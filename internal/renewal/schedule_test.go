package renewal_test

import (
	"testing"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/renewal"
)

// TestNextOrder: what the leader has planned counts, unless somebody has stored another certificate or deleted it.
func TestNextOrder(t *testing.T) {
	const day = int64(24 * time.Hour)
	index := uint64(0)
	apply := func(st *fsm.State, op *fsmpb.Command) *fsm.State {
		t.Helper()
		index++
		next, results, _ := st.Apply(index, &fsmpb.Entry{Stamp: int64(index), Commands: []*fsmpb.Command{op}})
		if results[0].GetCode() != "" {
			t.Fatal(results[0])
		}
		return next
	}
	st := apply(fsm.New(), &fsmpb.Command{Op: &fsmpb.Command_RaiseLevel{RaiseLevel: &fsmpb.RaiseLevel{Level: fsm.LevelCertificates}}})
	stored := apply(st, &fsmpb.Command{Op: &fsmpb.Command_PutSecret{PutSecret: &fsmpb.PutSecret{
		Tenant: "default", Name: "shop", Sealed: []byte("x"), KeyId: "k", Hash: []byte("0123456789abcdef"),
		Info: &fsmpb.SecretInfo{Kind: "tls_certificate", Certificates: []*fsmpb.Certificate{{NotBefore: 0, NotAfter: 90 * day}}},
	}}})
	secret, _ := stored.Secret("default", "shop")
	for name, c := range map[string]struct {
		st   *fsm.State
		p    *fsmpb.CertificateProgress
		want int64
	}{
		"new":                     {st, nil, 0},
		"planned":                 {stored, &fsmpb.CertificateProgress{Next: 70 * day, Version: secret.Version}, 70 * day},
		"stored by somebody else": {stored, &fsmpb.CertificateProgress{Next: 70 * day, Version: "other"}, 60 * day},
		"failing":                 {stored, &fsmpb.CertificateProgress{Next: 5 * day, Version: "other", Failures: 1}, 5 * day},
		"renewed by hand":         {stored, &fsmpb.CertificateProgress{Version: secret.Version}, 0},
	} {
		if got := renewal.NextOrder(c.st, &fsmpb.ManagedCertificate{Tenant: "default", Name: "shop", Progress: c.p}); got.UnixNano() != c.want {
			t.Errorf("%s: day %v", name, got.UnixNano()/day)
		}
	}
	if got := renewal.NextOrder(st, &fsmpb.ManagedCertificate{Tenant: "default", Name: "shop", Progress: &fsmpb.CertificateProgress{Next: 70 * day, Version: "v"}}); !got.IsZero() {
		t.Errorf("deleted: %v", got)
	}
}
