package agentserver

import (
	"bytes"
	"crypto/ed25519"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
)

func TestOneUseAdmitsOneMachine(t *testing.T) {
	n := startNode(t)
	secret := n.token("edge", 1)
	var (
		admitted atomic.Int32
		racing   sync.WaitGroup
	)
	for i := range 8 {
		racing.Go(func() {
			c, request := n.client(newKey()), agentapi.JoinRequest{Secret: secret, DefaultID: fmt.Sprint("edge-", i)}
			first, err := c.Join(t.Context(), request)
			if err != nil {
				wantCode(t, err, agentapi.CodeTokenUsed)
				return
			}
			admitted.Add(1)
			if again := must(c.Join(t.Context(), request)); again.Identity != first.Identity {
				t.Errorf("a retry returns %+v, not %+v", again.Identity, first.Identity)
			}
		})
	}
	if racing.Wait(); admitted.Load() != 1 {
		t.Errorf("%d machines joined", admitted.Load())
	}
}

func TestRejectedJoinsAreAuditedAndNotWritten(t *testing.T) {
	n := startNode(t)
	used, valid := n.token("edge", 1), n.token("edge", 1)
	expired := n.token("edge", 1, func(k *fsmpb.PutJoinToken) { k.TtlMs = 1 })
	must(n.client(newKey()).Join(t.Context(), agentapi.JoinRequest{Secret: used, ID: "edge-1"}))
	time.Sleep(time.Millisecond)
	for code, secret := range map[agentapi.Code][]byte{
		agentapi.CodeTokenUsed: used, agentapi.CodeTokenExpired: expired, agentapi.CodeIDTaken: valid,
		agentapi.CodeTokenUnknown: []byte("not a secret of this cluster"),
	} {
		wantCode(t, second(n.client(newKey()).Join(t.Context(), agentapi.JoinRequest{Secret: secret, ID: "edge-1"})), code)
		log := n.logged()
		audited := regexp.MustCompile(`(?m)^audit .*Address:127\.0\.0\.1 .*\(` + string(code) + `\)`)
		if !audited.MatchString(log) {
			t.Errorf("%s is not audited: %s", code, log)
		}
		if strings.Contains(log, string(secret)) || strings.Contains(log, base64.StdEncoding.EncodeToString(secret)) {
			t.Errorf("the secret was logged: %s", log)
		}
	}
	n.wantCounts(1, 0)
}

func TestLaggingNodeRejectsNothing(t *testing.T) {
	n := startNode(t)
	before, c := n.State(), n.client(newKey())
	secret := n.token("edge", 1, func(k *fsmpb.PutJoinToken) { k.Xds = []string{n.address, n.address} })
	n.locked(func() { n.lagging = before })
	joined := must(c.Join(t.Context(), agentapi.JoinRequest{Secret: secret, ID: "edge-1"}))
	if !slices.Equal(joined.Cluster.Nodes, []string{n.address, n.address}) {
		t.Errorf("the token's addresses became %v", joined.Cluster.Nodes)
	}
	n.locked(func() { n.lagging, n.noQuorum = before, true })
	wantCode(t, second(c.Sync(t.Context(), agentapi.SyncRequest{})), agentapi.CodeUnavailable)
	n.locked(func() { n.noQuorum = false })
	must(c.Sync(t.Context(), agentapi.SyncRequest{}))
}

func TestLaggingNodeDoesNotReturnARemovedEnrolment(t *testing.T) {
	n := startNode(t)
	c, request := n.client(newKey()), agentapi.JoinRequest{Secret: n.token("edge", 2), ID: "edge-1"}
	removed := must(c.Join(t.Context(), request)).Identity
	before := n.State()
	n.remove("edge-1")
	n.locked(func() { n.lagging = before })
	if must(c.Join(t.Context(), request)).Identity == removed {
		t.Error("the machine was told that it had joined, but it is not enrolled")
	}
}

func TestCertificatesNameOnlyTheCaller(t *testing.T) {
	n := startNode(t)
	key, envoyKey := newKey(), newKey()
	c := n.client(key)
	joined := must(c.Join(t.Context(), agentapi.JoinRequest{Secret: n.token("edge", 1), ID: "edge-1"}))
	n.locked(func() { n.noQuorum = true })
	issued := must(c.Certificate(t.Context(), envoyKey.Public()))
	block, _ := pem.Decode([]byte(issued.Certificate))
	cert := must(x509.ParseCertificate(block.Bytes))
	if fmt.Sprint(cert.URIs) != "[spiffe://here/tenant/default/fleet/edge/proxy/edge-1]" || cert.IsCA ||
		!slices.Equal(cert.ExtKeyUsage, []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}) ||
		agentapi.EnrolmentOf(cert) != joined.Identity.Enrolment || !envoyKey.PublicKey.Equal(cert.PublicKey) ||
		cert.CheckSignatureFrom(n.cas.Current().Proxies.Certificate()) != nil ||
		cert.NotAfter.Sub(issued.RenewAt) != 20*24*time.Hour {
		t.Errorf("issued %s", issued.Certificate)
	}
	wantCode(t, second(c.Certificate(t.Context(), key.Public())), agentapi.CodeInvalid)
	wantCode(t, second(c.Certificate(t.Context(), make(ed25519.PublicKey, ed25519.PublicKeySize))), agentapi.CodeInvalid)
}

func TestOnlyEnrolledKeysAreServed(t *testing.T) {
	n := startNode(t)
	removed, left := n.enrol("edge", "edge-1"), n.enrol("edge", "edge-2")
	must(removed.Sync(t.Context(), agentapi.SyncRequest{}))
	n.remove("edge-1")
	wantCode(t, left.Leave(t.Context()), "")
	for _, c := range []*agentapi.Client{removed, left, n.client(newKey())} {
		wantCode(t, second(c.Sync(t.Context(), agentapi.SyncRequest{})), agentapi.CodeNotEnrolled)
		wantCode(t, second(c.Certificate(t.Context(), newKey().Public())), agentapi.CodeNotEnrolled)
		_, _, err := c.Snapshot(t.Context())
		wantCode(t, err, agentapi.CodeNotEnrolled)
		wantCode(t, c.Leave(t.Context()), "")
	}
	if n.server.forgetRemoved(); len(n.server.Answer(nil).Agents) > 0 {
		t.Error("the report of a removed agent is kept")
	}
}

func TestJoinNode(t *testing.T) {
	n := startNode(t)
	key := newKey()
	hash := sha256.Sum256(must(x509.MarshalPKIXPublicKey(key.Public())))
	got := must(n.client(key).JoinNode(t.Context(), agentapi.JoinNodeRequest{Secret: []byte("invited")}))
	if !bytes.Equal(got.Files["key hash"], hash[:]) {
		t.Error("the hook did not get the client's key")
	}
	wantCode(t, second(n.client(key).JoinNode(t.Context(), agentapi.JoinNodeRequest{Secret: []byte("used")})),
		agentapi.CodeTokenUsed)
	if !strings.Contains(n.logged(), "What:POST "+agentapi.PathJoinNode) {
		t.Errorf("not audited: %s", n.logged())
	}
}
