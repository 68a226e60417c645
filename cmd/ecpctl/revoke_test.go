package main

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/pki"
)

// TestRevokeByProxy revokes the certificate of a proxy that is connected, or was.
func TestRevokeByProxy(t *testing.T) {
	t.Parallel()
	s, l := startAPI(t, "")
	batch := uint64(0)
	report := func(r *fsmpb.ProxyReport) {
		t.Helper()
		batch++
		r.Tenant = "default"
		if _, err := l.Propose(t.Context(), &fsmpb.Command{Op: &fsmpb.Command_ReportProxies{ReportProxies: &fsmpb.ReportProxies{
			Node: "cp-0", NodeStart: 1, Batch: batch, Reports: []*fsmpb.ProxyReport{r},
		}}}); err != nil {
			t.Fatal(err)
		}
	}
	connect := func(proxy string, stream uint64, certificate string) {
		t.Helper()
		report(&fsmpb.ProxyReport{Id: proxy, Stream: stream, Report: &fsmpb.ProxyReport_Connected_{
			Connected: &fsmpb.ProxyReport_Connected{Fleet: "edge", Peer: "10.0.0.9:1", Protocol: "delta", Certificate: certificate},
		}})
	}
	sha := func(digits string) string { return strings.Repeat(digits, 32) }
	revoked := func(want ...string) {
		t.Helper()
		out := ecpctl(t, s, "", "certificates", "revoked").exits(cli.ExitDone).prints(want...).out
		if rows := strings.Count(out, "\n") - 1; rows != len(want) {
			t.Errorf("%d certificates are revoked, want %d:\n%s", rows, len(want), out)
		}
	}
	connect("edge-1", 1, sha("a1"))
	connect("edge-1", 2, sha("a2")) // renewed, and the old stream has not ended yet
	connect("edge-2", 3, sha("b1"))
	connect("edge-3", 4, sha("c1"))
	connect("edge-4", 5, sha("c1"))
	connect("plain", 6, "")

	ecpctl(t, s, "", "certificates", "revoke", "--proxy", "edge-1", "-m", "stolen").exits(cli.ExitDone).prints(sha("a1"), sha("a2"), "of proxy edge-1 is revoked")
	revoked(sha("a1"), sha("a2"))
	ecpctl(t, s, "", "certificates", "revoke", "--proxy", "edge-3").exits(cli.ExitFailed).complains("nothing was revoked: 1 proxy", "edge-4", "--force")
	ecpctl(t, s, "", "certificates", "revoke", "--proxy", "plain").exits(cli.ExitFailed).complains("without a certificate", "specify the certificate file")
	ecpctl(t, s, "", "certificates", "revoke", "--proxy", "nobody").exits(cli.ExitFailed).complains("proxy_not_found")
	revoked(sha("a1"), sha("a2"))
	ecpctl(t, s, "", "certificates", "revoke", "--proxy", "edge-3", "--force").exits(cli.ExitDone)

	for stream, proxy := range map[uint64]string{3: "edge-2", 6: "plain"} {
		report(&fsmpb.ProxyReport{Id: proxy, Stream: stream, Report: &fsmpb.ProxyReport_Disconnected_{Disconnected: &fsmpb.ProxyReport_Disconnected{}}})
	}
	ecpctl(t, s, "", "proxies", "edge-2").exits(cli.ExitDone).prints("disconnected")
	ecpctl(t, s, "", "certificates", "revoke", "--proxy", "edge-2").exits(cli.ExitDone).prints(sha("b1"))
	ecpctl(t, s, "", "certificates", "revoke", "--proxy", "plain").exits(cli.ExitFailed).complains("is not connected", "certificate.yaml")
	revoked(sha("a1"), sha("a2"), sha("b1"), sha("c1"))

	ecpctl(t, s, "", "certificates", "revoke").exits(cli.ExitUsage).complains("either --proxy")
	ecpctl(t, s, "", "certificates", "revoke", "--proxy", "edge-1", sha("a1")).exits(cli.ExitUsage).complains("either --proxy")
	ecpctl(t, s, "", "certificates", "revoke", "edge-7").exits(cli.ExitUsage).complains("--proxy")
}

// TestRevokeWhatBootstrapWrites: the folder of a proxy has the certificate to revoke.
func TestRevokeWhatBootstrapWrites(t *testing.T) {
	t.Parallel()
	s, _ := startAPI(t, "")
	dir := t.TempDir()
	if err := pki.Init(dir, "ecp.internal"); err != nil {
		t.Fatal(err)
	}
	out := filepath.Join(dir, "edge-7")
	ecpctl(t, s, "", "bootstrap", "edge-7", "--fleet", "edge", "--pki", dir, "--out", out).exits(cli.ExitDone)
	ecpctl(t, s, "", "certificates", "revoke", filepath.Join(out, "certificate.yaml"), "-m", "stolen").exits(cli.ExitDone).prints("is revoked")
	ecpctl(t, s, "", "certificates", "revoked").exits(cli.ExitDone).prints("stolen").complains("certificates expiries")
	ecpctl(t, s, "", "certificates", "revoke", filepath.Join(out, "authority.yaml")).exits(cli.ExitUsage).complains("contains no certificate")
}
