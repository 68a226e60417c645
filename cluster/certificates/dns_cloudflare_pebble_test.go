//go:build full

package certificates

import (
	"bytes"
	"context"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/outbound"
)

// serveDNS serves the mock's records like a resolver, and returns its address.
func (m *mockCloudflare) serveDNS(cnames map[string]string) string {
	m.t.Helper()
	handler := dns.HandlerFunc(func(w dns.ResponseWriter, query *dns.Msg) {
		reply := new(dns.Msg).SetReply(query)
		name := query.Question[0].Name
		if target, ok := cnames[name]; ok {
			header := dns.RR_Header{Name: name, Rrtype: dns.TypeCNAME, Class: dns.ClassINET}
			reply.Answer = append(reply.Answer, &dns.CNAME{Hdr: header, Target: target})
			name = target
		}
		m.mu.Lock()
		defer m.mu.Unlock()
		for zone, records := range m.records {
			for _, r := range records {
				if query.Question[0].Qtype == dns.TypeTXT && r.Name+"." == name && dns.IsSubDomain(zone, r.Name) {
					header := dns.RR_Header{Name: name, Rrtype: dns.TypeTXT, Class: dns.ClassINET}
					reply.Answer = append(reply.Answer, &dns.TXT{Hdr: header, Txt: []string{strings.Trim(r.Content, `"`)}})
				}
			}
		}
		_ = w.WriteMsg(reply)
	})
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		m.t.Fatal(err)
	}
	go func() { _ = dns.ActivateAndServe(listener, nil, handler) }()
	m.t.Cleanup(func() { listener.Close() })
	return listener.Addr().String()
}

func cloudflareProof(resolver string) *fsmpb.DNSProof {
	return &fsmpb.DNSProof{Cloudflare: true, Sealed: []byte(fsm.SealedDNS("test") + mockToken), KeyId: "k", Resolver: resolver}
}

// TestCloudflareOrder: a CA validates a wildcard, its apex and a delegated name, although the first
// leader dies, and the next one meets a server that echoes the token, and a rate limit.
func TestCloudflareOrder(t *testing.T) {
	t.Parallel()
	m := newMockCloudflare(t, "example.com", "example.net")
	resolver := m.serveDNS(map[string]string{"_acme-challenge.www.example.org.": "www.acme.example.net."})
	authority := startPebble(t, resolver)
	names := []string{"*.example.com", "example.com", "www.example.org"}
	_, l := start(t, authority, cloudflareProof(resolver), specOf(names...))
	var log bytes.Buffer
	leader := func() *Renewer {
		r := lead(l, authority, "127.0.0.1")
		r.cloudflareTransport = m
		r.Log = slog.New(slog.NewTextHandler(&log, nil))
		return r
	}
	records := func() []string { return slices.Concat(m.contents("example.com"), m.contents("example.net")) }

	ctx, die := context.WithCancel(t.Context())
	defer die()
	m.intercept = func(_ http.ResponseWriter, r *http.Request) bool {
		if r.Method == http.MethodPost {
			die()
		}
		return false
	}
	look(ctx, leader())
	order := l.progress().GetOrder()
	if order == "" || len(records()) != 1 {
		t.Fatalf("the leader leaves %v and the records %v", l.progress(), records())
	}

	next := leader()
	m.intercept = failing("", 403, 9109, "Invalid access token "+mockToken)
	look(t.Context(), next)
	for _, text := range []string{l.progress().GetDetail(), log.String()} {
		if !strings.Contains(text, "Invalid access token") || strings.Contains(text, mockToken) {
			t.Errorf("want the error without the token: %s", text)
		}
	}

	m.intercept = responding(429, "<html>", "Retry-After", "1800")
	earliest := time.Unix(0, l.progress().GetNext()).Add(30 * time.Minute)
	l.lookWhenDue(next)
	if p := l.progress(); p.GetNext() != earliest.UnixNano() || p.GetOrder() != order {
		t.Errorf("after a rate limit, the state says %v; want the same order at %v", p, earliest)
	}

	m.intercept = nil
	l.lookWhenDue(next)
	if got := slices.Sorted(slices.Values(l.issued().DNSNames)); !slices.Equal(got, names) {
		t.Errorf("the certificate is for %v", got)
	}
	if left := records(); len(left) > 0 {
		t.Errorf("records are left: %v", left)
	}
}

// TestCloudflareAndSourceNetworks: only a resolver of the tenant's choice needs --source-networks.
func TestCloudflareAndSourceNetworks(t *testing.T) {
	t.Parallel()
	guard := outbound.New(nil, func(netip.AddrPort) bool { return false })
	j := &job{Renewer: New(Options{Keys: &lone{}, Guard: guard}), inputs: inputs{of: &fsmpb.ManagedCertificate{}}}
	for resolver, refused := range map[string]bool{"": false, launch.Loopback(1): true} {
		_, err := j.zoneOf(&fsmpb.Issuer{Name: "test", Spec: &fsmpb.IssuerSpec{Dns: cloudflareProof(resolver)}})
		if (err != nil) != refused {
			t.Errorf("with the resolver %q: %v", resolver, err)
		}
	}
}
