//go:build linux

package main

import (
	"bytes"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/cmd/ecp-agent/internal/config"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
)

func TestJoinAfterFailedAttempts(t *testing.T) {
	node, m := newFakeNode(t), newMachine(t)
	token := node.token.Encode()
	foreign := node.token
	foreign.Pin = bytes.Repeat([]byte{1}, len(foreign.Pin))
	fixedAdmin := m.file("admin.yaml", "admin: {address: {socketAddress: {address: 127.0.0.1, portValue: 9901}}}")
	unknownField := m.file("typo.yaml", "admin: {no_such_field: 1}")

	m.expect(1, "truncated", m.joinArgs(token[:len(token)-20])...)
	m.expect(1, "the token is empty", m.joinArgs("-")...)
	m.expect(2, "REDACTED", token)
	m.expect(1, "Install Envoy", m.joinArgs(token, "--envoy", m.envoy+"-missing")...)
	m.expect(1, "not an Envoy version", m.joinArgs(token, "--envoy", m.file("other", "#!/bin/sh\necho 1.0"))...)
	m.expect(2, "the agent manages", m.joinArgs(token, "--envoy-arg=--config-path=x")...)
	m.expect(1, "--no-such-option", m.joinArgs(token, "--envoy-arg=--no-such-option")...)
	m.expect(1, "admin.address", m.joinArgs(token, "--merge", fixedAdmin)...)
	m.expect(1, "no_such_field", m.joinArgs(token, "--merge", unknownField)...)
	m.expect(1, "another cluster", m.joinArgs(foreign.Encode())...)
	if n := node.count(agentapi.PathJoin); n != 0 {
		t.Fatalf("the token was sent %d times before the machine was ready", n)
	}
	key := must(os.ReadFile(m.data("private/identity.key")))

	for _, code := range []agentapi.Code{agentapi.CodeTokenExpired, agentapi.CodeTokenUsed} {
		node.with(func(s *nodeState) { s.refuse[agentapi.PathJoin] = code })
		m.expect(1, string(code), m.joinArgs(token, "--zone", "abandoned")...)
	}
	m.expect(1, "has not joined", "status")

	node.with(func(s *nodeState) { s.refuse[agentapi.PathJoin], s.dropJoins = "", 1 })
	m.expect(0, "Next, start the agent: ecp-agent run --dir '", m.joinArgs(token, "--label", "a=b")...)
	if !bytes.Equal(key, must(os.ReadFile(m.data("private/identity.key")))) {
		t.Error("the identity key changed between attempts")
	}

	// The same command still succeeds after its token has expired, but another expired token does not.
	node.with(func(s *nodeState) { s.refuse[agentapi.PathJoin] = agentapi.CodeTokenExpired })
	m.expect(0, "already joined", m.joinArgs(token, "--region", "eu")...)
	other := node.token
	other.Secret = bytes.Repeat([]byte{8}, agentapi.SecretBytes)
	m.expect(1, "token_expired", m.joinArgs(other.Encode())...)
	if c := must(config.Load(m.dir)); c.Zone != "" || c.Region != "eu" || len(c.Labels) != 1 {
		t.Errorf("saved %+v; want the flags of the two successful commands", c)
	}
	m.expect(1, "another cluster", m.joinArgs(foreign.Encode())...)
	m.expect(1, "already joined as edge-1", m.joinArgs(token, "--id", "edge-2")...)
	m.expect(2, "--data-dir cannot change", m.joinArgs(token, "--data-dir", t.TempDir())...)
	node.with(func(s *nodeState) { s.refuse[agentapi.PathSync] = agentapi.CodeNotEnrolled })
	m.expect(1, "token_expired", m.joinArgs(token)...)

	if out := m.output.String(); strings.Contains(out, token[len("ecpjoin1."):][:60]) || strings.Contains(out, "PRIVATE KEY") {
		t.Error("the output contains a token or a key")
	}
}

func TestLeaveWithoutTheCluster(t *testing.T) {
	node, m := newFakeNode(t), newMachine(t)
	m.expect(0, "Joined", m.joinArgs(node.token.Encode())...)
	node.with(func(s *nodeState) { s.refuse[agentapi.PathLeave] = agentapi.CodeRefused })
	m.expect(0, "agents remove edge-1", "leave")
	if left := must(os.ReadDir(m.dir)); len(left) != 0 {
		t.Errorf("leave kept %v", left)
	}
	m.expect(0, "nothing was changed", "leave")
}

func TestPastedTokens(t *testing.T) {
	node, m := newFakeNode(t), newMachine(t)
	token := node.token.Encode()
	// As in join $(cat wrapped.txt). The token is random, and its second line must not look like a flag.
	m.expect(2, "quote it", m.joinArgs(token[:80], strings.TrimLeft(token[80:], "-"))...)

	// A terminal sends no end of file after the pasted lines.
	terminal, keyboard := io.Pipe()
	defer keyboard.Close()
	go func() { _, _ = io.WriteString(keyboard, token[:80]+"\r\n"+token[80:]+"\r\n") }()
	defer time.AfterFunc(time.Minute, func() { terminal.Close() }).Stop()
	if code := run(t.Context(), m.joinArgs("-", "--dir", m.dir), terminal, &m.output, &m.output); code != 0 {
		t.Errorf("join - exited with %d", code)
	}
}

// The agent changes the modes of its subdirectories, and leave deletes them.
func TestJoinRefusesADirectoryInUse(t *testing.T) {
	node, m, opt := newFakeNode(t), newMachine(t), t.TempDir()
	must(0, os.Mkdir(filepath.Join(opt, "lost+found"), 0o700))
	must(0, os.Mkdir(filepath.Join(opt, "bin"), 0o700))
	must(0, os.WriteFile(filepath.Join(opt, "bin", "tool"), nil, 0o600))
	m.expect(1, "already contains bin", m.joinArgs(node.token.Encode(), "--data-dir", opt)...)
	must(0, os.Remove(filepath.Join(opt, "bin", "tool")))
	m.expect(0, "Joined", m.joinArgs(node.token.Encode(), "--data-dir", opt)...)
}

func TestClonedMachine(t *testing.T) {
	node, m := newFakeNode(t), newMachine(t)
	join := m.joinArgs(node.token.Encode())
	m.expect(0, "Joined", join...)
	joinedOn := func(machine map[string]string) {
		var enrolment map[string]any
		must(0, json.Unmarshal(must(os.ReadFile(m.data("private/enrolment.json"))), &enrolment))
		enrolment["machine"] = machine
		m.write("data/private/enrolment.json", string(must(json.Marshal(enrolment))))
	}
	// Some systems get a new machine ID at every boot.
	joinedOn(map[string]string{"hostname": must(os.Hostname()), "id": "other"})
	m.expect(0, "already joined", join...)

	joinedOn(map[string]string{"hostname": "template", "id": "other"})
	m.expect(1, "is a clone of template", join...)
	m.expect(1, "is a clone of template", "status")
	m.expect(0, "Erased the keys", "leave")
	if node.count(agentapi.PathLeave) != 0 {
		t.Error("the clone removed the original machine from the cluster")
	}
	m.expect(0, "Joined", join...)
}

// A clone may differ from its original in only one respect, as does a machine that was renamed.
func TestLeaveOnPossibleClone(t *testing.T) {
	for name, c := range map[string]struct {
		changed    string
		joinsAgain bool
		removals   int
	}{
		"hostname":                 {changed: "hostname"},
		"machine ID":               {changed: "id"},
		"hardware":                 {changed: "hardware"},
		"hostname, then a join":    {changed: "hostname", joinsAgain: true},
		"nothing":                  {removals: 1},
		"nothing, and then a join": {joinsAgain: true, removals: 1},
	} {
		t.Run(name, func(t *testing.T) {
			node, m := newFakeNode(t), newMachine(t)
			join := m.joinArgs(node.token.Encode())
			m.expect(0, "Joined", join...)
			if c.changed != "" {
				var enrolment map[string]any
				must(0, json.Unmarshal(must(os.ReadFile(m.data("private/enrolment.json"))), &enrolment))
				enrolment["machine"].(map[string]any)[c.changed] = "other"
				m.write("data/private/enrolment.json", string(must(json.Marshal(enrolment))))
			}
			if c.joinsAgain {
				m.expect(0, "already joined", join...)
				m.expect(0, "already joined", join...)
			}
			m.expect(0, "Erased the keys", "leave")
			if n := node.count(agentapi.PathLeave); n != c.removals {
				t.Errorf("leave sent %d removals, want %d", n, c.removals)
			}
			if advises := strings.Contains(m.output.String(), "agents remove edge-1"); advises != (c.removals == 0) {
				t.Errorf("after %d removals, the output is:\n%s", c.removals, m.output.String())
			}
		})
	}
}

func TestRepeatedJoinKeepsComments(t *testing.T) {
	node, m := newFakeNode(t), newMachine(t)
	m.expect(0, "Wrote", m.joinArgs(node.token.Encode())...)
	path := config.Path(m.dir)
	edited := string(must(os.ReadFile(path))) + "zone: a # rack 7\n"
	m.write("config.yaml", edited)
	m.expect(0, "already joined", m.joinArgs(node.token.Encode())...)
	if got := string(must(os.ReadFile(path))); got != edited {
		t.Errorf("the file was rewritten:\n%s", got)
	}
}
