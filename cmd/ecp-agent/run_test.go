//go:build linux

package main

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/cmd/ecp-agent/internal/agent"
	"github.com/org/envoy-control-plane/cmd/ecp-agent/internal/envoy"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

func TestSupervision(t *testing.T) {
	t.Parallel()
	node, m := newFakeNode(t), newMachine(t)
	merge := m.file("merge.yaml", "\ufeffnode:\r\n  metadata: {team: shop}\r\nadmin:\r\n  ignore_global_conn_limit: true\r\n")
	m.expect(0, "Joined", m.joinArgs(node.token.Encode(), "--merge", merge, "--label", "stage=canary")...)
	stop := m.runAgent()
	first := m.awaitEnvoy()
	m.expect(1, "already running", "run")
	info := string(must(envoy.Admin(first.AdminSocket).Get(t.Context(), "/server_info")))
	for _, want := range []string{`"team": "shop"`, `"stage": "canary"`, `"instance": "` + first.ID} {
		if !strings.Contains(info, want) {
			t.Errorf("Envoy's node lacks %s", want)
		}
	}

	t.Log("The next agent adopts Envoy, even if the state file is corrupt.")
	for _, corrupt := range []bool{false, true} {
		stop()
		m.expect(1, "the agent is not running", "status")
		if corrupt {
			must(0, os.WriteFile(m.data("private/state.json"), []byte(`{"instances": [`), 0o600))
		}
		stop = m.runAgent()
		if s := m.await("adoption", func(agent.Status) bool { return true }); len(s.Instances) != 1 || s.Active().PID != first.PID {
			t.Fatalf("got %+v, want only PID %d", s.Instances, first.PID)
		}
	}
	m.await("the lost settings are rebuilt", func(s agent.Status) bool { return s.Active().Version == first.Version })

	t.Log("After a crash, Envoy restarts from the copy and the stored settings.")
	m.file("envoy", "#!/bin/sh\necho 'envoy  version: 0/9.9.9/Clean'")
	m.file("merge.yaml", "admin: [")
	must(0, syscall.Kill(first.PID, syscall.SIGSEGV))
	s := m.await("a restart", func(s agent.Status) bool { return s.Active().PID != first.PID })
	if exit := s.Facts.LastExit; exit == nil || exit.Signal != "SIGSEGV" || exit.Instance != first.ID || len(exit.Log) == 0 {
		t.Errorf("got the exit %+v, want SIGSEGV with log lines", exit)
	}
	second := m.awaitEnvoy()
	testkit.Until(t, "the node has the crash", func() (reported bool) {
		node.with(func(s *nodeState) { reported = s.lastSync.Instance == second.ID && s.lastSync.Facts.Crashes == 1 })
		return reported
	})

	t.Log("The node's clock decides on renewal, and new nodes reach Envoy.")
	stop()
	before := string(must(os.ReadFile(m.data("tls/certificate.yaml"))))
	node.with(func(s *nodeState) {
		s.skew = 40 * 24 * time.Hour
		s.cluster.Nodes = []string{strings.Replace(s.cluster.Nodes[0], "127.0.0.1", "localhost", 1), newFakeNode(t).token.Addresses[0]}
	})
	stop = m.runAgent()
	m.await("renewal", func(s agent.Status) bool { return time.Until(s.Facts.CertificateExpiry) > 60*24*time.Hour })
	if before == string(must(os.ReadFile(m.data("tls/certificate.yaml")))) {
		t.Error("the SDS file did not change")
	}
	testkit.Until(t, "Envoy knows the new node", func() (known bool) {
		var added string
		node.with(func(s *nodeState) { added = s.cluster.Nodes[1] })
		must(0, envoy.Admin(second.AdminSocket).Hosts(t.Context(), func(_, address, _ string) { known = known || address == added }))
		return known
	})
	m.await("the installed version", func(s agent.Status) bool { return s.Facts.InstalledEnvoyVersion == "9.9.9" })

	t.Log("Removal does not stop Envoy, but stop does.")
	stop()
	node.with(func(s *nodeState) { s.refuse[agentapi.PathSync] = agentapi.CodeNotEnrolled })
	m.runAgent()
	s = m.await("the removal", func(s agent.Status) bool {
		return slices.ContainsFunc(s.Facts.Problems, func(p string) bool { return strings.Contains(p, "was removed") })
	})
	if s.Active().PID != second.PID {
		t.Error("Envoy was replaced")
	}
	m.expect(0, "Stopped Envoy", "stop")
	testkit.Until(t, "Envoy is gone", func() bool { return errors.Is(syscall.Kill(second.PID, 0), syscall.ESRCH) })
	if left := must(filepath.Glob(m.data("instances/*"))); len(left) != 0 {
		t.Errorf("stop kept %v", left)
	}
}
