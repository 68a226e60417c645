package main

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

func TestBackupAndRestore(t *testing.T) {
	t.Parallel()
	server, node := startAPI(t, "")
	dir := t.TempDir()
	file := filepath.Join(dir, "a.snapshot")
	ecpctl(t, server, "", "create", "tenant", "kept").exits(cli.ExitDone)
	b := decode[client.Backup](ecpctl(t, server, "", "backup", file, "--verify", "-o", "json").exits(cli.ExitDone))
	if info, err := os.Stat(file); err != nil || info.Size() != b.Bytes || b.Cluster == "" || b.Index == 0 || len(b.SHA256) != 64 {
		t.Errorf("%+v, %v", b, err)
	}
	ecpctl(t, server, "", "backup", file).exits(cli.ExitFailed).complains("--force")
	ecpctl(t, server, "", "backup", file, "--force").exits(cli.ExitDone).prints("SHA-256", "cluster "+b.Cluster)
	ecpctl(t, server, "", "create", "tenant", "undone").exits(cli.ExitDone)

	ecpctl(t, server, "", "restore", file).exits(cli.ExitUsage)
	ecpctl(t, server, "", "restore", file, "--dry-run").exits(cli.ExitDone).prints("nothing was changed")
	ecpctl(t, server, "", "--tenant", "undone", "get", "fleets").exits(cli.ExitDone)
	done := decode[wire.Restored](ecpctl(t, server, "", "restore", file, "--yes", "-o", "json").exits(cli.ExitDone))
	if done.Epoch == b.Epoch || done.From.Epoch != b.Epoch {
		t.Errorf("%+v", done)
	}
	ecpctl(t, server, "", "--tenant", "kept", "get", "fleets").exits(cli.ExitDone)
	ecpctl(t, server, "", "--tenant", "undone", "get", "fleets").exits(cli.ExitFailed).complains("tenant_not_found")

	unsigned, err := os.Create(file)
	if err == nil {
		err = errors.Join(node.State().WriteSnapshot(unsigned), unsigned.Close())
	}
	if err != nil {
		t.Fatal(err)
	}
	raw, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	// The node that verifies a backup may have other keys than the one that made it.
	ecpctl(t, withSnapshot(t, server, raw), "", "backup", file, "--force", "--verify").exits(cli.ExitDone)
	ecpctl(t, server, "", "restore", file, "--yes").exits(cli.ExitFailed).complains("unsigned_snapshot", "; use --force to restore it anyway")
	ecpctl(t, server, "", "restore", file, "--yes", "--force").exits(cli.ExitDone)

	if err := os.WriteFile(file, []byte("nothing of the kind"), 0o600); err != nil {
		t.Fatal(err)
	}
	ecpctl(t, server, "", "restore", file, "--yes").exits(cli.ExitFailed).complains("invalid_snapshot")
	ecpctl(t, server, "", "restore", filepath.Join(dir, "none"), "--yes").exits(cli.ExitFailed)
	left, err := os.ReadDir(dir)
	if err != nil || len(left) != 1 {
		t.Errorf("files left: %v, %v", left, err)
	}
}

// withSnapshot returns the URL of a proxy for server that replaces downloads with a snapshot.
func withSnapshot(t *testing.T, server string, snapshot []byte) string {
	t.Helper()
	target, err := url.Parse(server)
	if err != nil {
		t.Fatal(err)
	}
	proxy := httputil.NewSingleHostReverseProxy(target)
	proxy.ModifyResponse = func(r *http.Response) error {
		if r.Request.Method != http.MethodGet {
			return nil
		}
		sum, original := sha256.Sum256(snapshot), r.Body
		r.Header.Set(wire.HeaderDigest, "sha-256=:"+base64.StdEncoding.EncodeToString(sum[:])+":")
		r.Header.Del("Content-Length")
		r.Body = io.NopCloser(bytes.NewReader(snapshot))
		return original.Close()
	}
	s := httptest.NewServer(proxy)
	t.Cleanup(s.Close)
	return s.URL
}

func TestRestoreAdvisesResume(t *testing.T) {
	t.Parallel()
	s := newCanned(t)
	s.on("PUT /cluster/snapshot", 200, wire.Restored{Paused: &[]wire.PausedFleet{{Tenant: "acme", Fleet: "edge", Revision: 2, Stable: 1}}})
	s.on("GET /tenants/acme/fleets/edge", 200, wire.Fleet{Tenant: "acme", Name: "edge", State: wire.RolloutPaused, NeedsRetranslation: true})
	for _, line := range []string{"restore main.go --dry-run", "restore main.go --yes", "--tenant acme get fleets edge"} {
		r := ecpctl(t, s.url, "", strings.Fields(line)...).exits(cli.ExitDone).prints("ecpctl --tenant acme rollout resume --fleet edge")
		if strings.Contains(r.out, "retranslate") {
			t.Errorf("%s prints %s", line, r.out)
		}
	}
}

func TestRestoreNamesTheServedRevision(t *testing.T) {
	t.Parallel()
	for want, fleet := range map[string]wire.PausedFleet{
		"get revision 1 until":                 {Revision: 3, Stable: 1},
		"get revision 2 until":                 {Revision: 3, Stable: 1, Served: 2},
		"because it has new access rules":      {Revision: 3, Stable: 1, Served: 3},
		"revision 1, which lacks newer access": {Revision: 3, Stable: 1, LosesAccessRules: true},
	} {
		s := newCanned(t)
		s.on("PUT /cluster/snapshot", 200, wire.Restored{Paused: &[]wire.PausedFleet{fleet}})
		ecpctl(t, s.url, "", "restore", "main.go", "--yes").exits(cli.ExitDone).prints(want)
	}
}

func TestBackupWithoutAQuorum(t *testing.T) {
	t.Parallel()
	s := newCanned(t)
	s.onFunc("GET /cluster/snapshot", func(w http.ResponseWriter, r *http.Request, _ []byte) {
		if r.URL.Query().Get("consistency") == "strong" {
			reply(w, http.StatusServiceUnavailable, wire.Problem{Code: wire.CodeNoLeader})
			return
		}
		sum := sha256.Sum256([]byte("local"))
		w.Header().Set(wire.HeaderDigest, "sha-256=:"+base64.StdEncoding.EncodeToString(sum[:])+":")
		_, _ = io.WriteString(w, "local")
	})
	file := filepath.Join(t.TempDir(), "a.snapshot")
	ecpctl(t, s.url, "", "backup", file, "--timeout", "1ms", "--strong").exits(cli.ExitFailed).complains("no_leader")
	if left, err := os.ReadDir(filepath.Dir(file)); err != nil || len(left) > 0 {
		t.Errorf("--strong has left %v, %v", left, err)
	}
	r := ecpctl(t, s.url, "", "backup", file, "--timeout", "1ms", "-o", "json").exits(cli.ExitUnconfirmed)
	r.complains("may lack acknowledged writes", "no_leader")
	if saved, err := os.ReadFile(file); string(saved) != "local" || !decode[client.Backup](r).Stale {
		t.Errorf("saved %q, %v, and printed %s", saved, err, r.out)
	}
}
