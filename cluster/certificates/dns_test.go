package certificates

import (
	"context"
	"errors"
	"net"
	"testing"

	"github.com/miekg/dns"
)

func TestResolverWithOneProtocol(t *testing.T) {
	t.Parallel()
	const name, target = "_acme-challenge.example.com.", "proof.example.net."
	handler := dns.HandlerFunc(func(w dns.ResponseWriter, question *dns.Msg) {
		answer := new(dns.Msg).SetReply(question)
		header := dns.RR_Header{Name: name, Rrtype: dns.TypeCNAME, Class: dns.ClassINET}
		answer.Answer = []dns.RR{&dns.CNAME{Hdr: header, Target: target}}
		_ = w.WriteMsg(answer)
	})
	udp, err := new(net.ListenConfig).ListenPacket(t.Context(), "udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer udp.Close()
	tcp, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer tcp.Close()
	go func() { _ = dns.ActivateAndServe(nil, udp, handler) }()
	go func() { _ = dns.ActivateAndServe(tcp, nil, handler) }()

	for _, server := range []net.Addr{udp.LocalAddr(), tcp.Addr()} {
		dial := func(ctx context.Context, network, address string) (net.Conn, error) {
			if network != server.Network() {
				return nil, errors.New("connection refused")
			}
			return new(net.Dialer).DialContext(ctx, network, address)
		}
		if alias, err := aliasOf(t.Context(), dial, []string{server.String()}, name); alias != target {
			t.Errorf("over %s: %q, %v", server.Network(), alias, err)
		}
	}
}
