//go:build full

package certificates

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mholt/acmez/v3/acme"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

func specOf(names ...string) *fsmpb.CertificateSpec {
	return &fsmpb.CertificateSpec{Names: names, Issuer: "test"}
}

func (l *lone) putCertificate(name string, spec *fsmpb.CertificateSpec) {
	l.do(&fsmpb.Command{Op: &fsmpb.Command_PutCertificate{PutCertificate: &fsmpb.PutCertificate{Tenant: "default", Name: name, Spec: spec}}})
}

// putIssuer puts a modified copy of the issuer "test".
func (l *lone) putIssuer(name string, change func(*fsmpb.IssuerSpec)) {
	issuer, _ := l.State().Issuer("default", "test")
	spec := proto.CloneOf(issuer.Spec)
	change(spec)
	l.do(&fsmpb.Command{Op: &fsmpb.Command_PutIssuer{PutIssuer: &fsmpb.PutIssuer{Tenant: "default", Name: name, Spec: spec}}})
}

// lookWhenDue advances the leader's clock to the next attempt and makes it.
func (l *lone) lookWhenDue(r *Renewer) {
	next := time.Unix(0, l.progress().GetNext())
	r.Now = func() time.Time { return next }
	look(l.t.Context(), r)
	r.Now = time.Now
}

// TestStepCA: after a failed validation, step-ca leaves the order pending.
func TestStepCA(t *testing.T) {
	t.Parallel()
	records, elsewhere := startPebble(t, ""), startPebble(t, "") // only their DNS servers are used
	step, err := local.StartStepCA(t.Context(), local.StepCAOptions{Dir: t.TempDir(), DNS: records.DNS, Answers: 1})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(step.Kill)
	r, l := start(t, &local.Pebble{Directory: step.Directory, CA: step.CA}, startWebhook(t, elsewhere).proof(), specOf("example.com"))
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	look(ctx, r)
	l.wantReason(fsmpb.CertificateProgress_DNS)
	if p := l.progress(); p.GetOrder() != "" || !strings.HasPrefix(p.GetDetail(), "example.com: There was a problem with a DNS query") {
		t.Fatalf("after a failed validation: %v", p)
	}
	l.putIssuer("test", func(s *fsmpb.IssuerSpec) { s.Dns = startWebhook(t, records).proof() })
	look(ctx, r) // without a backoff
	first := l.issued()

	// An outage that ends shortly before the 15-minute certificate expires.
	l.putIssuer("test", func(s *fsmpb.IssuerSpec) { s.Dns.Sealed = nil })
	for time.Unix(0, l.progress().GetNext()).Before(first.NotAfter.Add(-time.Minute)) {
		l.lookWhenDue(r)
	}
	if p := l.progress(); p.GetFailures() < 4 || !time.Unix(0, p.GetNext()).Before(first.NotAfter) {
		t.Errorf("the certificate expires at %d, and the schedule is %v", first.NotAfter.UnixNano(), p)
	}
}

// TestDecisionsDuringAnOrder: an order never undoes what a user does while it runs.
func TestDecisionsDuringAnOrder(t *testing.T) {
	t.Parallel()
	authority := startPebble(t, "")
	w := startWebhook(t, authority)
	r, l := start(t, authority, w.proof(), specOf("example.com"))
	look(t.Context(), r)
	secret, _ := l.State().Secret("default", "shop")
	own, err := secretOf(t.Context(), "default", "shop", secret.GetSealed(), nil)
	if err != nil {
		t.Fatal(err)
	}
	own.Fleets = []string{"a"}
	putOwn := &fsmpb.Command{Op: &fsmpb.Command_PutSecret{PutSecret: own}}
	remove := &fsmpb.Command{Op: &fsmpb.Command_DeleteCertificate{DeleteCertificate: &fsmpb.DeleteCertificate{Tenant: "default", Name: "shop"}}}
	for _, decisions := range [][]*fsmpb.Command{{remove, putOwn}, {putOwn}} {
		r, l := start(t, authority, w.proof(), specOf("example.com"))
		w.presented = func() {
			for _, c := range decisions {
				l.do(c)
			}
		}
		look(t.Context(), r)
		w.presented = func() {}
		look(t.Context(), r)
		if now, _ := l.State().Secret("default", "shop"); !bytes.Equal(now.GetHash(), own.Hash) || len(w.records) > 0 {
			t.Errorf("%d decisions: the secret was replaced, or records are left: %v", len(decisions), w.records)
		}
		if len(decisions) > 1 {
			continue
		}
		l.lookWhenDue(r)
		if now, _ := l.State().Secret("default", "shop"); bytes.Equal(now.GetHash(), own.Hash) || !slices.Equal(now.GetFleets(), own.Fleets) {
			t.Errorf("after the renewal, the secret is for %v: %v", now.GetFleets(), l.progress())
		}
	}
}

// TestSlowOrdersBlockNothing: orders that wait for DNS, or for an unresponsive CA, do not delay a
// good one. Deleting a certificate ends its attempt.
func TestSlowOrdersBlockNothing(t *testing.T) {
	t.Parallel()
	authority := startPebble(t, "")
	silent := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))
	t.Cleanup(silent.Close)
	webhook := httptest.NewServer(authority)
	t.Cleanup(webhook.Close)
	proof := startWebhook(t, authority).proof()
	proof.Url = webhook.URL
	r, l := start(t, authority, proof, specOf("example.com"))
	r.Directories = append(r.Directories, silent.URL)
	l.putIssuer("waits", func(s *fsmpb.IssuerSpec) {
		s.Dns.WaitMs, s.Dns.Sealed = time.Hour.Milliseconds(), []byte(fsm.SealedDNS("waits")+local.WebhookPassword)
	})
	l.putIssuer("silent", func(s *fsmpb.IssuerSpec) { s.Directory, s.Dns.Sealed = silent.URL, nil })
	slow := []string{"silent", "waits", "waits", "waits"}
	for i, issuer := range slow {
		l.putCertificate(fmt.Sprint(i), &fsmpb.CertificateSpec{Names: []string{fmt.Sprintf("%d.example.com", i)}, Issuer: issuer})
	}
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = r.Run(ctx) })
	defer running.Wait()
	defer cancel()
	testkit.Eventually(t, "the good certificate", func() error {
		if _, ok := l.State().Secret("default", "shop"); !ok {
			return fmt.Errorf("%v", l.progress())
		}
		return nil
	})
	for i := range slow {
		l.do(&fsmpb.Command{Op: &fsmpb.Command_DeleteCertificate{DeleteCertificate: &fsmpb.DeleteCertificate{Tenant: "default", Name: fmt.Sprint(i)}}})
	}
	r.Applied(nil, nil)
	testkit.Eventually(t, "the records are removed", func() error {
		if left := txt(authority.DNS, "_acme-challenge.1.example.com."); left != nil {
			return errors.New(left[0])
		}
		return nil
	})
}

// gateway is a proxy in front of Pebble that can reject new orders.
type gateway struct {
	local.Pebble

	// status, if it is not 0, is the response to new orders.
	status atomic.Int32

	mu       sync.Mutex
	replaces []string // of each new order
	// refuse, if it is set, can return a problem in place of Pebble's response. order is nil for other requests.
	refuse func(path string, order *acme.Order) *acme.Problem
}

func startGateway(t *testing.T, authority *local.Pebble) *gateway {
	t.Helper()
	target, err := url.Parse(strings.TrimSuffix(authority.Directory, "/dir"))
	ca, unread := os.ReadFile(authority.CA)
	c, invalid := clientOf(&fsmpb.IssuerSpec{Ca: string(ca)})
	if err := errors.Join(err, unread, invalid); err != nil {
		t.Fatal(err)
	}
	g, proxy := &gateway{}, httputil.NewSingleHostReverseProxy(target)
	proxy.Transport = c.HTTPClient.Transport
	s := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		g.mu.Lock()
		defer g.mu.Unlock()
		respond := func(order *acme.Order) {
			var p *acme.Problem
			if g.refuse != nil {
				p = g.refuse(r.URL.Path, order)
			}
			if p == nil {
				proxy.ServeHTTP(w, r)
			} else {
				writeProblem(w, *p)
			}
		}
		if r.URL.Path != "/order-plz" {
			respond(nil)
			return
		}
		body, _ := io.ReadAll(r.Body)
		var signed struct{ Payload string }
		var order acme.Order
		_ = json.Unmarshal(body, &signed)
		payload, _ := base64.RawURLEncoding.DecodeString(signed.Payload)
		if err := json.Unmarshal(payload, &order); err != nil {
			t.Error(err)
		}
		g.replaces = append(g.replaces, order.Replaces)
		status := int(g.status.Load())
		if status == 0 {
			r.Body = io.NopCloser(bytes.NewReader(body))
			respond(&order)
			return
		}
		writeProblem(w, acme.Problem{Status: status, Type: acme.ProblemTypeRateLimited, Detail: "come back later"})
	}))
	t.Cleanup(s.Close)
	g.Directory, g.CA = s.URL+"/dir", filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(g.CA, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	return g
}

func writeProblem(w http.ResponseWriter, p acme.Problem) {
	w.Header().Set("Content-Type", "application/problem+json")
	if p.Type == acme.ProblemTypeRateLimited {
		w.Header().Set("Retry-After", "7200")
	}
	w.WriteHeader(p.Status)
	_ = json.NewEncoder(w).Encode(p)
}

// orders returns the replaces field of each order since the last call.
func (g *gateway) orders() []string {
	g.mu.Lock()
	defer g.mu.Unlock()
	all := g.replaces
	g.replaces = nil
	return all
}

// TestThrottledRenewal: the leader waits as long as the CA says, and the order remains a renewal.
func TestThrottledRenewal(t *testing.T) {
	t.Parallel()
	authority := startPebble(t, "")
	g := startGateway(t, authority)
	r, l := start(t, &g.Pebble, startWebhook(t, authority).proof(), specOf("example.com"))
	look(t.Context(), r)
	first, id := l.issued(), l.progress().GetAuthorityId()
	l.putCertificate("shop", &fsmpb.CertificateSpec{Names: []string{"example.com"}, Issuer: "test", Fleets: []string{"a"}})
	g.orders()
	for _, status := range []int32{http.StatusTooManyRequests, http.StatusServiceUnavailable} {
		g.status.Store(status)
		l.renew()
		earliest := time.Now().Add(2 * time.Hour)
		look(t.Context(), r)
		if p, orders := l.progress(), g.orders(); p.GetNext() < earliest.UnixNano() || p.GetDetail() != "come back later" || !slices.Equal(orders, []string{id}) {
			t.Errorf("status %d: orders %q, then %v", status, orders, p)
		}
	}
	g.status.Store(0)
	l.do(&fsmpb.Command{Op: &fsmpb.Command_SetReadOnly{SetReadOnly: &fsmpb.SetReadOnly{ReadOnly: true}}})
	if l.lookWhenDue(r); g.orders() != nil {
		t.Error("a read-only cluster has placed an order")
	}
	l.do(&fsmpb.Command{Op: &fsmpb.Command_SetReadOnly{SetReadOnly: &fsmpb.SetReadOnly{}}})
	l.lookWhenDue(r)
	if orders := g.orders(); l.issued().Equal(first) || slices.Contains(orders, "") {
		t.Errorf("orders %q, then %v", orders, l.progress())
	}
	l.putCertificate("shop", specOf("example.org")) // the CA would reject this as a renewal
	if look(t.Context(), r); l.issued().DNSNames[0] != "example.org" {
		t.Errorf("other names: %v", l.progress())
	}
}

// TestWildcardCNAME: the record goes into the user's zone, unless only the CNAME's target can work.
func TestWildcardCNAME(t *testing.T) {
	t.Parallel()
	server := startNamed(t)
	authority := startPebble(t, server)
	for zone, names := range map[string][]string{
		"":            {"wild.test", "shop.wild.test", "*.shop.wild.test", "delegated.wild.test", "same.wild.test", "www.locked.test"},
		"wild.test":   {"wild.test", "www.wild.test"},
		"example.net": {"api.locked.test"},
	} {
		r, l := start(t, authority, &fsmpb.DNSProof{
			Server: server, Key: "Acme", Algorithm: "hmac-sha256", Zone: zone, Resolver: server,
			Sealed: []byte(fsm.SealedDNS("test") + "c2VjcmV0IG9mIHRoZSB0ZXN0"), KeyId: "k",
		}, specOf(names...))
		look(t.Context(), r)
		l.issued()
		for _, name := range names {
			if left := txt(server, "_acme-challenge."+name+"."); strings.Contains(strings.Join(left, ""), "TXT") {
				t.Errorf("%s still has %v", name, left)
			}
		}
	}
}
