package fsm_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

func TestCertificateEventsNameTheirFleets(t *testing.T) {
	const (
		failed = `certificate_failed {"detail":"NXDOMAIN","name":"shop","reason":"dns"}`
		issued = `certificate_issued {"name":"shop","names":["shop.example"],"not_after":"2001-09-09T01:46:40Z"}`
	)
	for name, tc := range map[string]struct {
		level      uint32
		restricted []string
		used       bool
		want       []string
	}{
		"restricted": {fsm.LevelSiteVersions, []string{"a", "b"}, false, []string{"a " + failed, "b " + failed, "a " + issued, "b " + issued}},
		"used":       {fsm.LevelSiteVersions, nil, true, []string{"edge " + failed, "edge " + issued}},
		"unused":     {fsm.LevelSiteVersions, nil, false, []string{" " + failed, " " + issued}},
		"old level":  {fsm.LevelSiteVersions - 1, []string{"a"}, false, []string{` certificate_failed {"detail":"NXDOMAIN","name":"shop"}`}},
	} {
		t.Run(name, func(t *testing.T) {
			m := founded(t, tc.level)
			m.ok(putIssuer("default", "ca", "https://ca.example"))
			index := m.ok(shopFor(tc.restricted...)).Index
			if tc.used {
				m.ok(putFleet("default", "edge"))
				m.ok(naming("web", "shop"))
			}
			failure := recordCertificate("default", "shop", index, &fsmpb.CertificateProgress{
				Failures: 1, Detail: "NXDOMAIN", Reason: fsmpb.CertificateProgress_DNS,
			})
			success := recordCertificate("default", "shop", index, &fsmpb.CertificateProgress{Next: 1})
			secret := putSecret("shop", "issued").GetPutSecret()
			secret.Info = &fsmpb.SecretInfo{Certificates: []*fsmpb.Certificate{{NotAfter: 1e18}}}
			success.GetRecordCertificate().Secret = secret
			rescheduled := recordCertificate("default", "shop", index, &fsmpb.CertificateProgress{Next: 2})

			var got []string
			for _, c := range []*fsmpb.Command{failure, failure, success, rescheduled} {
				m.ok(c)
				for _, ev := range m.events {
					data, err := fsm.EventData(ev)
					if err != nil {
						t.Fatal(err)
					}
					if ev.GetSecretPut() == nil {
						got = append(got, fmt.Sprintf("%s %s %s", ev.Fleet, fsm.EventKind(ev), data))
					}
				}
			}
			if !slices.Equal(got, tc.want) {
				t.Errorf("got %q, want %q", got, tc.want)
			}
		})
	}
}
