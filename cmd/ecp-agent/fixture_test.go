//go:build linux

package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/cmd/ecp-agent/internal/agent"
	"github.com/org/envoy-control-plane/fsm/spiffe"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/pki"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// fakeNode serves the agent API without xDS, so that tests control its clock and its refusals.
// internal/test/e2e uses real nodes.
type fakeNode struct {
	token agentapi.Token
	ca    *pki.Authority

	mu sync.Mutex
	nodeState
}

type nodeState struct {
	cluster  agentapi.Cluster
	identity agentapi.Identity
	skew     time.Duration
	// certificateSkew shifts the validity of the node's own certificate. To a machine, that is the same
	// as its own clock being wrong in the other direction.
	certificateSkew time.Duration
	// refuse has the error for each route that fails.
	refuse map[string]agentapi.Code
	// dropJoins is the number of join responses to lose.
	dropJoins int
	calls     map[string]int
	lastSync  agentapi.SyncRequest
}

// opaqueListener hides the type of its connections. net/http would reject their ALPN protocol.
type opaqueListener struct{ net.Listener }

func (l opaqueListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	return struct{ net.Conn }{conn}, err
}

func newFakeNode(t *testing.T) *fakeNode {
	dir := t.TempDir()
	if err := pki.Init(dir, "test"); err != nil {
		t.Fatal(err)
	}
	n := &fakeNode{ca: must(pki.Open(dir, pki.Nodes))}
	bundle := must(os.ReadFile(filepath.Join(dir, "nodes.crt")))
	pair := must(n.ca.Issue(pki.Request{Who: spiffe.Name{Node: "cp-0"}, For: time.Hour}))
	listener := must(tls.Listen("tcp", "127.0.0.1:0", &tls.Config{
		NextProtos: []string{agentapi.ALPN},
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
			c := must(tls.X509KeyPair(slices.Concat(pair.Certificate, bundle), pair.Key))
			n.with(func(s *nodeState) {
				c.Leaf.NotBefore, c.Leaf.NotAfter = c.Leaf.NotBefore.Add(s.certificateSkew), c.Leaf.NotAfter.Add(s.certificateSkew)
			})
			c.Certificate[0] = must(x509.CreateCertificate(rand.Reader, c.Leaf, n.ca.Certificate(), c.Leaf.PublicKey, n.ca.Key()))
			return &c, nil
		},
	}))
	addresses := []string{listener.Addr().String()}
	n.token = agentapi.Token{
		Addresses: addresses, TrustDomain: "test", Pin: agentapi.KeyHash(n.ca.Certificate()),
		Secret: bytes.Repeat([]byte{7}, agentapi.SecretBytes),
	}
	n.cluster = agentapi.Cluster{TrustDomain: "test", Nodes: addresses, CA: string(bundle)}
	n.refuse, n.calls = map[string]agentapi.Code{}, map[string]int{}
	server := &http.Server{Handler: n}
	go func() { _ = server.Serve(opaqueListener{listener}) }()
	t.Cleanup(func() { _ = server.Close() })
	return n
}

// with gives f exclusive access to the node's state.
func (n *fakeNode) with(f func(*nodeState)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f(&n.nodeState)
}

func (n *fakeNode) count(path string) (calls int) {
	n.with(func(s *nodeState) { calls = s.calls[path] })
	return calls
}

func (n *fakeNode) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.calls[r.URL.Path]++
	now := time.Now().Add(n.skew)
	var response any = struct{}{}
	switch code := n.refuse[r.URL.Path]; {
	case code != "":
		refusal := &agentapi.Error{Code: code, Message: "refused"}
		w.WriteHeader(refusal.Status())
		response = refusal
	case r.URL.Path == agentapi.PathJoin:
		var request agentapi.JoinRequest
		_ = json.NewDecoder(r.Body).Decode(&request)
		n.identity = agentapi.Identity{Tenant: "default", Fleet: "edge", ID: request.ID, Enrolment: "first"}
		if n.dropJoins--; n.dropJoins >= 0 {
			panic(http.ErrAbortHandler)
		}
		response = agentapi.JoinResponse{Identity: n.identity, Cluster: n.cluster}
	case r.URL.Path == agentapi.PathSync:
		n.lastSync = agentapi.SyncRequest{}
		_ = json.NewDecoder(r.Body).Decode(&n.lastSync)
		response = agentapi.SyncResponse{Identity: n.identity, Cluster: n.cluster, Time: now}
	case r.URL.Path == agentapi.PathCertificate:
		var request agentapi.CertificateRequest
		_ = json.NewDecoder(r.Body).Decode(&request)
		template := &x509.Certificate{NotBefore: now, NotAfter: now.Add(30 * 24 * time.Hour)}
		key := must(x509.ParsePKIXPublicKey(request.PublicKey))
		der := must(x509.CreateCertificate(rand.Reader, template, n.ca.Certificate(), key, n.ca.Key()))
		response = agentapi.CertificateResponse{
			Certificate: string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})),
			NotAfter:    template.NotAfter, RenewAt: now.Add(10 * 24 * time.Hour), Identity: n.identity,
		}
	}
	_ = json.NewEncoder(w).Encode(response)
}

// machine runs the commands with --dir.
type machine struct {
	t *testing.T
	// envoy is a script that runs the real Envoy, and is cheaper to copy.
	dir, envoy string
	// output has everything that the commands printed.
	output syncBuffer
}

type syncBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (b *syncBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *syncBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}

func newMachine(t *testing.T) *machine {
	// The path is too long for a socket address, and needs quoting.
	m := &machine{t: t, dir: filepath.Join(t.TempDir(), strings.Repeat("long name ", 12)+"end")}
	m.envoy = m.file("envoy", fmt.Sprintf("#!/bin/sh\nexec '%s' --concurrency 1 \"$@\"\n", must(launch.FindEnvoy())))
	t.Cleanup(func() {
		run(context.WithoutCancel(t.Context()), []string{"stop", "--dir", m.dir, "--drain-time", "0"}, nil, &m.output, &m.output)
		if t.Failed() {
			t.Log(m.output.String())
		}
	})
	return m
}

// file writes an executable file outside the agent's directory.
func (m *machine) file(name, content string) string {
	path := filepath.Join(filepath.Dir(m.dir), name)
	if err := os.WriteFile(path, []byte(content), 0o700); err != nil {
		m.t.Fatal(err)
	}
	return path
}

// write replaces a file in the agent's directory.
func (m *machine) write(name, content string) {
	must(0, os.WriteFile(filepath.Join(m.dir, name), []byte(content), 0o600))
}

func (m *machine) data(name string) string { return filepath.Join(m.dir, "data", name) }

// expect runs a command, and checks its exit code and that its output has the given text.
func (m *machine) expect(code int, text string, args ...string) {
	m.t.Helper()
	var out bytes.Buffer
	got := run(m.t.Context(), append(args, "--dir", m.dir), strings.NewReader(""), &out, &out)
	_, _ = m.output.Write(out.Bytes())
	if got != code || !strings.Contains(out.String(), text) {
		m.t.Fatalf("%s: got exit code %d, want %d and %q:\n%s", args[0], got, code, text, &out)
	}
}

func (m *machine) joinArgs(token string, flags ...string) []string {
	return append([]string{"join", token, "--id", "edge-1", "--envoy", m.envoy}, flags...)
}

// runAgent starts the agent, and returns a function that ends it as a signal would.
func (m *machine) runAgent() (stop func()) {
	ctx, cancel := context.WithCancel(m.t.Context())
	var done sync.WaitGroup
	done.Go(func() {
		if code := run(ctx, []string{"run", "--dir", m.dir}, nil, &m.output, &m.output); code != 0 {
			m.t.Errorf("run exited with %d", code)
		}
	})
	m.t.Cleanup(done.Wait)
	return func() {
		cancel()
		done.Wait()
	}
}

// await waits until the agent and an Envoy run and the condition holds.
func (m *machine) await(what string, holds func(agent.Status) bool) (s agent.Status) {
	m.t.Helper()
	testkit.Eventually(m.t, what, func() error {
		var out, errOut bytes.Buffer
		code := run(m.t.Context(), []string{"status", "--dir", m.dir, "-o", "json"}, nil, &out, &errOut)
		s = agent.Status{}
		if code != 0 || json.Unmarshal(out.Bytes(), &s) != nil || !holds(s) {
			return errors.New(out.String() + errOut.String())
		}
		return nil
	})
	return s
}

func (m *machine) awaitEnvoy() agent.InstanceStatus {
	m.t.Helper()
	return *m.await("Envoy responds", func(s agent.Status) bool {
		return s.Facts.Envoy != nil && strings.HasSuffix(s.Facts.Envoy.State, "initializing")
	}).Active()
}
