package dns

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"

	"github.com/org/envoy-control-plane/cluster/sources/internal/entries"
	"github.com/org/envoy-control-plane/cluster/sources/registry"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// responder fills in the response m to a query that arrived over "udp" or "tcp".
type responder func(network string, query, m *dns.Msg)

// inMemory returns a Resolver whose only server is a function, so that it works in simulated time.
func inMemory(respond responder) *Resolver {
	dial := func(_ context.Context, network, _ string) (net.Conn, error) {
		client, server := net.Pipe()
		go func() {
			conn := &dns.Conn{Conn: server}
			defer conn.Close()
			if query, err := conn.ReadMsg(); err == nil {
				m := new(dns.Msg).SetReply(query)
				respond(network, query, m)
				_ = conn.WriteMsg(m)
			}
		}()
		return client, nil
	}
	return &Resolver{servers: []string{"ns"}, dial: dial, asked: make(chan struct{}, maxAsked)}
}

func records(texts ...string) (out []dns.RR) {
	for _, text := range texts {
		record, err := dns.NewRR(text)
		if err != nil {
			panic(err)
		}
		out = append(out, record)
	}
	return out
}

func TestResponses(t *testing.T) {
	t.Parallel()
	const soa, ns = "test. 60 SOA ns.test. root.test. 1 1 1 1 1", "test. 60 NS ns.test."
	host, srv := &fsmpb.SourceService{Host: "web.test", Port: "80"}, &fsmpb.SourceService{Srv: "web.test"}
	for name, c := range map[string]struct {
		service *fsmpb.SourceService
		respond responder
		want    string
	}{
		"silently truncated": {host, func(network string, _, m *dns.Msg) {
			for i := range map[string]int{"udp": 45, "tcp": 100}[network] {
				m.Answer = append(m.Answer, records(fmt.Sprint("web.test. 60 A 10.0.0.", i))...)
			}
		}, "100 endpoints"},
		"no EDNS": {host, func(_ string, query, m *dns.Msg) {
			if m.Answer = records("web.test. 60 A 10.0.0.1"); query.IsEdns0() != nil {
				m.Answer, m.Rcode = nil, dns.RcodeFormatError
			}
		}, "1 endpoints"},
		"referral":   {host, func(_ string, _, m *dns.Msg) { m.Ns = records(ns) }, "ns returned a referral"},
		"no records": {host, func(_ string, _, m *dns.Msg) { m.Ns = records(ns, soa) }, "0 endpoints [] <nil>"},
		"alias into another zone": {host, func(_ string, query, m *dns.Msg) {
			if m.Answer = records("web.test. 60 CNAME lb.other."); query.Question[0].Name == "lb.other." {
				m.Answer = records("lb.other. 60 A 10.0.0.1")
			}
		}, "1 endpoints"},
		"alias loop":  {host, func(_ string, _, m *dns.Msg) { m.Answer = records("web.test. 60 CNAME web.test.") }, "aliases"},
		"unavailable": {srv, func(_ string, _, m *dns.Msg) { m.Answer = records("web.test. 60 SRV 0 0 0 .") }, "<nil> true"},
		"one target fails": {srv, func(_ string, query, m *dns.Msg) {
			switch query.Question[0].Name {
			case "web.test.":
				m.Answer = records("web.test. 60 SRV 0 0 80 good.test.", "web.test. 60 SRV 0 0 80 bad.test.")
			case "good.test.":
				m.Answer = records("good.test. 60 A 10.0.0.1")
			default:
				m.Rcode = dns.RcodeServerFailure
			}
		}, `1 endpoints [entry "bad.test." was skipped (look up bad.test.: ns returned SERVFAIL)] <nil>`},
	} {
		synctest.Test(t, func(t *testing.T) {
			a, _ := inMemory(c.respond).find(t.Context(), c.service, &entries.Resolver{})
			if got := fmt.Sprintln(len(a.Endpoints), "endpoints", a.Notes, a.Err, a.Unavailable); !strings.Contains(got, c.want) {
				t.Errorf("%s: got %s, want %s", name, got, c.want)
			}
		})
	}
}

// TestChangedRecord checks that quick repeat queries confirm a removal, instead of two more TTLs.
func TestChangedRecord(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var queries atomic.Int32
		r := inMemory(func(_ string, _, m *dns.Msg) {
			m.Answer = records(fmt.Sprint("web.test. 60 A 10.0.0.", min(queries.Add(1), 2)))
		})
		ctx, cancel := context.WithTimeout(t.Context(), 130*time.Second)
		defer cancel()
		began, got := time.Now(), ""
		r.follow(ctx, &fsmpb.SourceService{Host: "web.test", Port: "80"}, func(a registry.Answer) {
			got += fmt.Sprintf("%.0fs:%d ", time.Since(began).Seconds(), len(a.Endpoints))
		})
		if want := "0s:1 60s:2 61s:2 62s:1 122s:1 "; got != want {
			t.Errorf("the numbers of endpoints are %q, want %q", got, want)
		}
	})
}

// TestRotatingSubsets checks that a server that never returns all records is not queried every second.
func TestRotatingSubsets(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var queries atomic.Int32
		r := inMemory(func(_ string, _, m *dns.Msg) {
			m.Answer = records(fmt.Sprint("web.test. 60 A 10.0.0.", 1+queries.Add(1)%5))
		})
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
		defer cancel()
		r.follow(ctx, &fsmpb.SourceService{Host: "web.test", Port: "80"}, func(registry.Answer) {})
		if n := queries.Load(); n > 10*maxMissed {
			t.Errorf("%d queries in ten TTLs", n)
		}
	})
}

// cutConn drops the last bytes of each message that it reads.
type cutConn struct{ *net.UDPConn }

func (c cutConn) Read(b []byte) (int, error) {
	n, err := c.UDPConn.Read(b)
	return max(0, n-2), err
}

func TestResponseCutInsideARecord(t *testing.T) {
	t.Parallel()
	respond := func(_ string, _, m *dns.Msg) { m.Answer = records("web.test. 60 A 10.0.0.1") }
	udp, err := new(net.ListenConfig).ListenPacket(t.Context(), "udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer udp.Close()
	server := &dns.Server{PacketConn: udp, Handler: dns.HandlerFunc(func(w dns.ResponseWriter, query *dns.Msg) {
		m := new(dns.Msg).SetReply(query)
		respond("udp", query, m)
		_ = w.WriteMsg(m)
	})}
	go func() { _ = server.ActivateAndServe() }() // until udp is closed
	r := inMemory(respond)
	tcp := r.dial
	r.dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		if network == "tcp" {
			return tcp(ctx, network, address)
		}
		conn, err := net.DialUDP(network, nil, net.UDPAddrFromAddrPort(netip.MustParseAddrPort(udp.LocalAddr().String())))
		return cutConn{conn}, err
	}
	if found, _ := r.lookUp(t.Context(), "web.test"); len(found.Addresses) != 1 {
		t.Errorf("the result is %v", found)
	}
}
