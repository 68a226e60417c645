//go:build full

package certificates

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mholt/acmez/v3/acme"
	"github.com/miekg/dns"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/outbound"
	"github.com/org/envoy-control-plane/internal/test/local"
)

// The tests here use a real authority and real DNS servers. They call pass themselves, so they know when there is nothing to do.

// lone is a cluster of one node that always leads. It keeps secrets in clear text.
type lone struct {
	t     *testing.T
	mu    sync.Mutex
	state *fsm.State
}

func (l *lone) State() *fsm.State {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.state
}

func (l *lone) Propose(ctx context.Context, c *fsmpb.Command) (*fsmpb.Result, error) {
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	next, results, _ := l.state.Apply(l.state.Index()+1, &fsmpb.Entry{Stamp: time.Now().UnixNano(), Commands: []*fsmpb.Command{c}})
	l.state = next
	return results[0], nil
}

// do applies a user's command.
func (l *lone) do(c *fsmpb.Command) {
	l.t.Helper()
	if r, err := l.Propose(l.t.Context(), c); err != nil || r.GetCode() != "" {
		l.t.Errorf("%v: %v, %v", c, r, err)
	}
}

func (l *lone) WhileLeading(ctx context.Context, do func(context.Context, uint64) error) error {
	return do(ctx, 1)
}

func (l *lone) Gather(context.Context, *fsmpb.Query) ([]*fsmpb.Answer, map[string]error) {
	return nil, nil
}

func (l *lone) Seal(_, name string, plain []byte) ([]byte, string) {
	return append([]byte(name), plain...), "k"
}

func (l *lone) Open(_, name, _ string, sealed []byte) ([]byte, error) {
	plain, ok := strings.CutPrefix(string(sealed), name)
	if !ok {
		return nil, fmt.Errorf("%q is sealed under another name", sealed)
	}
	return []byte(plain), nil
}

func secretOf(_ context.Context, tenant, name string, chain, _ []byte) (*fsmpb.PutSecret, error) {
	leaf, err := parse(chain)
	if err != nil {
		return nil, err
	}
	hash := sha256.Sum256(chain)
	return &fsmpb.PutSecret{Tenant: tenant, Name: name, Sealed: append([]byte(name+"\n"), chain...), KeyId: "k", Hash: hash[:], Info: &fsmpb.SecretInfo{
		Kind: "tls_certificate", Certificates: []*fsmpb.Certificate{{
			Subject: leaf.Subject.String(), Issuer: leaf.Issuer.String(),
			DnsNames: leaf.DNSNames, Serial: leaf.SerialNumber.String(), NotBefore: leaf.NotBefore.UnixNano(), NotAfter: leaf.NotAfter.UnixNano(),
		}},
	}}, nil
}

func parse(chain []byte) (*x509.Certificate, error) {
	block, _ := pem.Decode(chain)
	return x509.ParseCertificate(block.Bytes)
}

// start returns a leader with an issuer that writes its proofs into the DNS, and a certificate that it wants.
func start(t *testing.T, authority *local.Pebble, proof *fsmpb.DNSProof, spec *fsmpb.CertificateSpec) (*Renewer, *lone) {
	t.Helper()
	l := &lone{t: t, state: fsm.New()}
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	plain, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		t.Fatal(err)
	}
	ca, err := os.ReadFile(authority.CA)
	if err != nil {
		t.Fatal(err)
	}
	account, key := l.Seal("default", fsm.SealedAccount, plain)
	spec.Issuer = "test"
	for _, c := range []*fsmpb.Command{
		{Op: &fsmpb.Command_RaiseLevel{RaiseLevel: &fsmpb.RaiseLevel{Level: fsm.SupportedLevel}}},
		{Op: &fsmpb.Command_PutAccount{PutAccount: &fsmpb.PutAccount{Tenant: "default", Thumbprint: "t", Sealed: account, KeyId: key}}},
		{Op: &fsmpb.Command_PutIssuer{PutIssuer: &fsmpb.PutIssuer{Tenant: "default", Name: "test", Spec: &fsmpb.IssuerSpec{
			Directory: authority.Directory, Ca: string(ca), Dns: proof,
		}}}},
		{Op: &fsmpb.Command_PutCertificate{PutCertificate: &fsmpb.PutCertificate{Tenant: "default", Name: "shop", Spec: spec}}},
	} {
		l.do(c)
	}
	return lead(l, authority, "127.0.0.0/8"), l
}

// lead makes a leader that goes on with what is in the state.
func lead(l *lone, authority *local.Pebble, network string) *Renewer {
	networks, err := outbound.ParseNetworks([]string{network})
	if err != nil {
		l.t.Fatal(err)
	}
	return New(Options{
		Cluster: l, Keys: l, Secret: secretOf, Directories: []string{authority.Directory}, Log: slog.New(slog.DiscardHandler),
		Guard: outbound.New(networks, func(netip.AddrPort) bool { return false }),
	})
}

// look does all that is to be done now.
func look(ctx context.Context, r *Renewer) {
	var working sync.WaitGroup
	r.pass(ctx, &working)
	working.Wait()
}

func (l *lone) progress() *fsmpb.CertificateProgress {
	c, _ := l.State().Certificate("default", "shop")
	return c.GetProgress()
}

// renew is what "ecpctl certificates renew" does.
func (l *lone) renew() {
	l.t.Helper()
	c, _ := l.State().Certificate("default", "shop")
	l.do(&fsmpb.Command{Op: &fsmpb.Command_PutCertificate{PutCertificate: &fsmpb.PutCertificate{
		Tenant: "default", Name: "shop", Spec: c.Spec, Renew: true,
	}}})
}

// issued returns the certificate that is stored.
func (l *lone) issued() *x509.Certificate {
	l.t.Helper()
	secret, ok := l.State().Secret("default", "shop")
	if !ok {
		l.t.Fatalf("there is no certificate: %s", l.progress().GetDetail())
	}
	leaf, err := parse(secret.GetSealed())
	if err != nil {
		l.t.Fatal(err)
	}
	return leaf
}

// webhook writes into the DNS server of a Pebble.
type webhook struct {
	*httptest.Server

	authority *local.Pebble
	// records are those that are there.
	records map[string]bool
	// presented is called after each new record.
	presented func()
}

func startWebhook(t *testing.T, authority *local.Pebble) *webhook {
	w := &webhook{authority: authority, records: map[string]bool{}, presented: func() {}}
	w.Server = httptest.NewServer(http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			t.Error(err)
		}
		r.Body = io.NopCloser(bytes.NewReader(body))
		authority.ServeHTTP(out, r)
		if r.URL.Path == "/cleanup" {
			delete(w.records, string(body))
		} else {
			w.records[string(body)] = true
			w.presented()
		}
	}))
	t.Cleanup(w.Close)
	return w
}

// proof is how an issuer uses the webhook.
func (w *webhook) proof() *fsmpb.DNSProof {
	return &fsmpb.DNSProof{
		Url: w.URL, User: local.WebhookUser, Sealed: []byte(fsm.SealedDNS("test") + local.WebhookPassword), KeyId: "k", Resolver: w.authority.DNS,
	}
}

func startPebble(t *testing.T, dnsServer string) *local.Pebble {
	t.Helper()
	authority, err := local.StartPebble(t.Context(), local.PebbleOptions{Dir: t.TempDir(), Answers: 1, DNS: dnsServer})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(authority.Kill)
	return authority
}

// dieWith ends a leader when its first record is there, and returns its order.
func (l *lone) dieWith(w *webhook, r *Renewer) (order string) {
	l.t.Helper()
	ctx, die := context.WithCancel(l.t.Context())
	w.presented = die
	look(ctx, r)
	if order = l.progress().GetOrder(); order == "" || len(w.records) != 1 {
		l.t.Fatalf("the leader leaves %+v and the records %v", l.progress(), w.records)
	}
	return order
}

// TestLeaderDiesBeforeTheProof: the next leader goes on with the same order, and leaves no record behind.
func TestLeaderDiesBeforeTheProof(t *testing.T) {
	t.Parallel()
	authority := startPebble(t, "")
	w := startWebhook(t, authority)
	r, l := start(t, authority, w.proof(), &fsmpb.CertificateSpec{Names: []string{"example.com", "*.example.com"}})
	order := l.dieWith(w, r)
	w.presented = func() {
		if now := l.progress().GetOrder(); now != order {
			t.Errorf("the next leader works on %s, not %s", now, order)
		}
	}
	look(t.Context(), lead(l, authority, "127.0.0.1"))
	if names := l.issued().DNSNames; !slices.Contains(names, "*.example.com") || !slices.Contains(names, "example.com") {
		t.Errorf("the certificate is for %v", names)
	}
	if len(w.records) != 0 {
		t.Errorf("records are left: %v", w.records)
	}
}

// TestOrderFailsWithoutLeader: the next leader removes the records of an order that has failed meanwhile.
func TestOrderFailsWithoutLeader(t *testing.T) {
	t.Parallel()
	authority, elsewhere := startPebble(t, ""), startPebble(t, "")
	w := startWebhook(t, elsewhere) // the authority asks another DNS server
	r, l := start(t, authority, w.proof(), &fsmpb.CertificateSpec{Names: []string{"example.com"}})
	order := l.dieWith(w, r)
	l.fail(r)
	w.presented = func() {}
	look(t.Context(), lead(l, authority, "127.0.0.1"))
	if got := l.progress(); got.GetOrder() == order || len(w.records) != 0 {
		t.Errorf("the state says %v, and records are left: %v", got, w.records)
	}
}

// fail has the authority look for the proof of the order under way, which it does not find.
func (l *lone) fail(r *Renewer) {
	l.t.Helper()
	c, _ := l.State().Certificate("default", "shop")
	issuer, _ := l.State().Issuer("default", "test")
	client, err := clientOf(issuer.Spec)
	if err != nil {
		l.t.Fatal(err)
	}
	j := &job{Renewer: r, inputs: inputsOf(l.State(), c), client: client}
	if j.account, err = j.login(l.t.Context(), client, issuer, j.key); err != nil {
		l.t.Fatal(err)
	}
	order, err := client.GetOrder(l.t.Context(), j.account, acme.Order{Location: c.Progress.Order})
	if err != nil {
		l.t.Fatal(err)
	}
	names, err := j.authorizationsOf(l.t.Context(), order)
	if err != nil {
		l.t.Fatal(err)
	}
	proof, _ := challengeOf(names[0], acme.ChallengeTypeDNS01)
	if _, err := client.InitiateChallenge(l.t.Context(), j.account, proof); err != nil {
		l.t.Fatal(err)
	}
	if _, err := client.PollAuthorization(l.t.Context(), j.account, names[0]); err == nil {
		l.t.Fatal("the authority has found a proof")
	}
}

// TestFailedProof: the state has the authority's words, and no record is left.
func TestFailedProof(t *testing.T) {
	t.Parallel()
	authority, elsewhere := startPebble(t, ""), startPebble(t, "")
	w, written := startWebhook(t, elsewhere), 0 // the authority asks another DNS server
	w.presented = func() { written++ }
	r, l := start(t, authority, w.proof(), &fsmpb.CertificateSpec{Names: []string{"example.com"}})
	look(t.Context(), r)
	l.wantReason(fsmpb.CertificateProgress_DNS)
	if got := l.progress(); written != 1 || len(w.records) != 0 || !strings.Contains(got.GetDetail(), "TXT") {
		t.Errorf("%d records were written, left are %v, the state says %v", written, w.records, got)
	}
}

// TestClosedAccount: whoever has the key of an account that was replaced gets nothing with it.
func TestClosedAccount(t *testing.T) {
	t.Parallel()
	authority := startPebble(t, "")
	r, l := start(t, authority, startWebhook(t, authority).proof(), &fsmpb.CertificateSpec{Names: []string{"example.com"}})
	issuer, _ := l.State().Issuer("default", "test")
	account, _ := l.State().Account("default")
	if err := r.CloseAccount(t.Context(), issuer.Spec, account); err != nil {
		t.Errorf("an account that the authority does not know: %v", err)
	}
	look(t.Context(), r)
	l.issued()
	if err := r.CloseAccount(t.Context(), issuer.Spec, account); err != nil {
		t.Error(err)
	}
	l.renew()
	look(t.Context(), r)
	l.wantReason(fsmpb.CertificateProgress_REFUSED)
	if got := l.progress().GetDetail(); !strings.Contains(got, "deactivated") {
		t.Errorf("the next order with the old key: %q", got)
	}
}

// TestSixDays: short certificates are renewed with a day left or more, and no earlier than after half of their life.
func TestSixDays(t *testing.T) {
	t.Parallel()
	authority := startPebble(t, "")
	r, l := start(t, authority, startWebhook(t, authority).proof(), &fsmpb.CertificateSpec{Names: []string{"example.com"}, Profile: "shortlived"})
	look(t.Context(), r)
	for range 3 {
		// The authority's clock stands still. So ours begins anew with each certificate.
		old, age := l.issued(), time.Duration(0)
		r.Now = func() time.Time { return old.NotBefore.Add(age) }
		clear(r.askAt)
		life := old.NotAfter.Sub(old.NotBefore)
		for ; l.issued().Equal(old); age += time.Hour {
			if age > life-23*time.Hour { // a day, and the hour between two looks
				t.Fatalf("after %v of %v there is no new certificate: %v", age, life, l.progress())
			}
			look(t.Context(), r)
		}
		if age < life/2 {
			t.Fatalf("a certificate of %v was renewed after %v", life, age)
		}
	}
}

// TestRestoredCertificate: a backup may bring back a certificate that the authority wants replaced since. It is asked at once.
func TestRestoredCertificate(t *testing.T) {
	t.Parallel()
	authority := startPebble(t, "")
	r, l := start(t, authority, startWebhook(t, authority).proof(), &fsmpb.CertificateSpec{Names: []string{"example.com"}})
	look(t.Context(), r)
	backup, old := l.State(), l.issued()
	l.renew()
	look(t.Context(), r)
	wantRenewed(t, authority, l, old)
	newest := l.issued()
	look(t.Context(), r)
	if !l.issued().Equal(newest) {
		t.Fatal("a certificate is renewed because of another one")
	}
	l.mu.Lock()
	l.state = backup
	l.mu.Unlock()
	r.Applied(backup, []*fsmpb.Event{{Data: &fsmpb.Event_StateRestored{}}})
	look(t.Context(), r) // asks
	look(t.Context(), r) // orders
	if now := l.issued(); now.Equal(old) || now.Equal(newest) {
		t.Errorf("the certificate that the backup has brought back stays: %v", l.progress())
	}
}

// wantRenewed has the authority say that a certificate must be replaced at once.
func wantRenewed(t *testing.T, authority *local.Pebble, l *lone, leaf *x509.Certificate) {
	t.Helper()
	issuer, _ := l.State().Issuer("default", "test")
	client, err := clientOf(issuer.Spec)
	if err != nil {
		t.Fatal(err)
	}
	now := time.Now().UTC()
	body, err := json.Marshal(map[string]string{
		"certificate": string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: leaf.Raw})),
		"ariResponse": fmt.Sprintf(`{"suggestedWindow": {"start": %q, "end": %q}}`, now.Add(-time.Hour).Format(time.RFC3339), now.Add(-time.Minute).Format(time.RFC3339)),
	})
	if err != nil {
		t.Fatal(err)
	}
	resp, err := client.HTTPClient.Post(authority.Management+"/set-renewal-info/", "application/json", bytes.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	if _ = resp.Body.Close(); resp.StatusCode != http.StatusOK {
		t.Fatal(resp.Status)
	}
}

// namedConf lets BIND know all there is, so it asks nobody. One name of the first zone leads into the second one.
const namedConf = `options {
	directory "DIR"; pid-file none; session-keyfile none; listen-on port PORT { 127.0.0.1; }; listen-on-v6 { none; };
	recursion yes; allow-recursion { 127.0.0.1; }; dnssec-validation no; notify no; empty-zones-enable no;
};
controls { };
key "Acme" { algorithm hmac-sha256; secret "c2VjcmV0IG9mIHRoZSB0ZXN0"; };
zone "." { type primary; file "root"; };
zone "example.net" { type primary; file "example.net"; allow-update { key "Acme"; }; };
zone "wild.test" { type primary; file "wild.test"; allow-update { key "Acme"; }; };
`

const zoneFile = `$TTL 60
@ SOA ns.example.net. admin.example.net. 1 60 60 60 60
@ NS ns.example.net.
ns.example.net. A 127.0.0.1
`

// wildZone has a wildcard CNAME to a name that cannot be updated, and explicit CNAMEs beside it.
const wildZone = `$TTL 60
@ SOA ns.example.net. admin.example.net. 1 60 60 60 60
@ NS ns.example.net.
* CNAME lb.cloud.test.
_acme-challenge.delegated CNAME delegated.example.net.
*.same CNAME same.example.net.
_acme-challenge.same CNAME same.example.net.
`

// startNamed starts BIND, and returns its address.
func startNamed(t *testing.T) string {
	t.Helper()
	named, err := local.FindDebian(t.Context(), "named", "bind9")
	if err != nil {
		t.Fatal(err)
	}
	ports, err := launch.FreePorts(1)
	if err != nil {
		t.Fatal(err)
	}
	dir, address := t.TempDir(), launch.Loopback(ports[0])
	for name, text := range map[string]string{
		"named.conf":  strings.NewReplacer("DIR", dir, "PORT", fmt.Sprint(ports[0])).Replace(namedConf),
		"root":        zoneFile + "_acme-challenge.www.example.com. CNAME www.example.net.\n*.locked.test. CNAME locked.example.net.\n",
		"example.net": zoneFile,
		"wild.test":   wildZone,
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	p, err := local.StartProgram(t.Context(), local.ProgramOptions{
		Path: named, Dir: dir, Args: []string{"-g", "-n", "1", "-c", filepath.Join(dir, "named.conf")},
		Ready: func(context.Context) bool { return servesZones(address, ".", "example.net.", "wild.test.") },
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Kill)
	return address
}

// servesZones reports whether a server has loaded its zones. BIND listens before it has loaded them.
func servesZones(server string, zones ...string) bool {
	for _, zone := range zones {
		query := new(dns.Msg).SetQuestion(zone, dns.TypeSOA)
		query.RecursionDesired = false
		if response, err := dns.Exchange(query, server); err != nil || len(response.Answer) == 0 {
			return false
		}
	}
	return true
}

// txt returns the TXT records of a name, or the error of asking for them.
func txt(server, name string) (found []string) {
	answer, err := dns.Exchange(new(dns.Msg).SetQuestion(name, dns.TypeTXT), server)
	if err != nil {
		return []string{err.Error()}
	}
	for _, rr := range answer.Answer {
		found = append(found, rr.String())
	}
	return found
}

// TestUpdatesOfAZone: names are proved by updates of a DNS server, also where a CNAME leads to its zone.
func TestUpdatesOfAZone(t *testing.T) {
	t.Parallel()
	server := startNamed(t)
	authority := startPebble(t, server)
	proof := func(name, secret string) *fsmpb.DNSProof {
		return &fsmpb.DNSProof{Server: server, Key: name, Algorithm: "hmac-sha256", Sealed: []byte(fsm.SealedDNS("test") + secret), KeyId: "k", Resolver: server}
	}
	names := []string{"example.net", "*.example.net", "www.example.com"}
	r, l := start(t, authority, proof("Acme", "c2VjcmV0IG9mIHRoZSB0ZXN0"), &fsmpb.CertificateSpec{Names: names})
	look(t.Context(), r)
	if got := l.issued().DNSNames; len(got) != len(names) {
		t.Errorf("the certificate is for %v", got)
	}
	for _, name := range []string{"_acme-challenge.example.net.", "www.example.net."} {
		if left := txt(server, name); left != nil {
			t.Errorf("%s still has %v", name, left)
		}
	}
	for detail, p := range map[string]*fsmpb.DNSProof{
		"does not accept the TSIG key Acme":  proof("Acme", "d3Jvbmc="),
		"does not accept the TSIG key other": proof("other", "c2VjcmV0IG9mIHRoZSB0ZXN0"),
	} {
		r, l := start(t, authority, p, &fsmpb.CertificateSpec{Names: names})
		look(t.Context(), r)
		if got := l.progress().GetDetail(); !strings.Contains(got, detail) {
			t.Errorf("the state says %q, not %q", got, detail)
		}
	}
	_, l = start(t, authority, proof("Acme", "c2VjcmV0IG9mIHRoZSB0ZXN0"), &fsmpb.CertificateSpec{Names: names})
	look(t.Context(), lead(l, authority, "10.0.0.0/8"))
	if got := l.progress().GetDetail(); !strings.Contains(got, "--source-networks") {
		t.Errorf("the state says %q of a server that is not allowed", got)
	}
}

func (l *lone) wantReason(want fsmpb.CertificateProgress_Reason) {
	l.t.Helper()
	if p := l.progress(); p.GetReason() != want {
		l.t.Errorf("the reason for %q is %v, want %v", p.GetDetail(), p.GetReason(), want)
	}
}
