package dns

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"

	"github.com/miekg/dns"

	"github.com/org/envoy-control-plane/cluster/sources/registry"
	"github.com/org/envoy-control-plane/cluster/sources/registrytest"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/outbound"
)

// serve starts a DNS server that knows some records, and answers other questions with a code.
func serve(t *testing.T, otherwise int, records ...string) (address string) {
	t.Helper()
	zone := map[dns.Question][]dns.RR{}
	for _, text := range records {
		record, err := dns.NewRR(text)
		if err != nil {
			t.Fatal(err)
		}
		q := dns.Question{Name: record.Header().Name, Qtype: record.Header().Rrtype, Qclass: dns.ClassINET}
		zone[q] = append(zone[q], record)
	}
	answer := func(w dns.ResponseWriter, question *dns.Msg) {
		m := new(dns.Msg).SetReply(question)
		m.Answer = zone[question.Question[0]]
		switch {
		case len(m.Answer) == 0:
			m.Rcode = otherwise
		case w.RemoteAddr().Network() == "udp":
			m.Truncate(dns.MinMsgSize)
		}
		_ = w.WriteMsg(m)
	}
	ports, err := launch.FreePorts(1) // free for UDP too
	if err != nil {
		t.Fatal(err)
	}
	tcp, err := net.Listen("tcp", launch.Loopback(ports[0]))
	if err != nil {
		t.Fatal(err)
	}
	udp, err := net.ListenPacket("udp", tcp.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range []*dns.Server{{Listener: tcp}, {PacketConn: udp}} {
		s.Handler = dns.HandlerFunc(answer)
		var started sync.WaitGroup
		started.Add(1)
		s.NotifyStartedFunc = started.Done
		go func() { _ = s.ActivateAndServe() }()
		started.Wait()
		t.Cleanup(func() { _ = s.Shutdown() })
	}
	return tcp.Addr().String()
}

func TestNames(t *testing.T) {
	t.Parallel()
	records := []string{
		"ldap.test. 60 A 10.0.0.2", "ldap.test. 60 A 10.0.0.1", "ldap.test. 60 AAAA fd00::1", "six.test. 0 AAAA fd00::1",
		"_http._tcp.test. 60 SRV 10 5 81 ldap.test.", "_http._tcp.test. 60 SRV 700 0 82 six.test.", "_http._tcp.test. 60 SRV 10 5 83 none.test.",
		"_http._tcp.test. 60 SRV 800 9 81 ldap.test.",
	}
	var many []string
	for i := 100; i < 200; i++ { // more than a packet of UDP has room for
		records = append(records, fmt.Sprint("many.test. 60 A 10.0.1.", i))
		many = append(many, fmt.Sprintf("10.0.1.%d:80", i))
	}
	broken := serve(t, dns.RcodeServerFailure)
	spec := &fsmpb.SourceSpec{Servers: []string{broken, serve(t, dns.RcodeNameError, records...)}, Priority: 1, Services: []*fsmpb.SourceService{
		{Name: "ldap", Host: "ldap.test", Port: "636"},
		{Name: "six", Host: "six.test", Port: "80"},
		{Name: "many", Host: "many.test", Port: "80"},
		{Name: "srv", Srv: "_http._tcp.test", Priority: new(uint32)},
		{Name: "missing", Host: "missing.test", Port: "80"},
	}}
	found := registrytest.Follow(t, Open, spec, nil)
	found.Until("ldap", "10.0.0.1:636 priority 1, 10.0.0.2:636 priority 1")
	found.Until("six", "[fd00::1]:80 priority 1")
	found.Until("many", strings.Join(many, " priority 1, ")+" priority 1")
	found.Until("srv", "10.0.0.1:81 weight 5, 10.0.0.2:81 weight 5, [fd00::1]:82 priority 1")
	found.Until("missing", "")

	want := fmt.Sprintf("look up ldap.test: %s returned SERVFAIL", broken)
	spec = &fsmpb.SourceSpec{Servers: []string{broken}, Services: spec.Services[:1]}
	if err := <-registrytest.Follow(t, Open, spec, nil).Failures; err == nil || err.Error() != want {
		t.Errorf("it fails with %v, want %s", err, want)
	}
}

// TestForbiddenServer: a source cannot have the nodes ask any server.
func TestForbiddenServer(t *testing.T) {
	t.Parallel()
	spec := &fsmpb.SourceSpec{Servers: []string{serve(t, dns.RcodeNameError)}, Services: []*fsmpb.SourceService{{Name: "ldap", Host: "ldap.test", Port: "636"}}}
	r, err := Open(registry.Target{Spec: spec, Guard: outbound.New(nil, nil)})
	if err != nil {
		t.Fatal(err)
	}
	err = r.Follow(t.Context(), func(...registry.Answer) {})
	if !errors.Is(err, outbound.ErrOff) {
		t.Errorf("it fails with %v", err)
	}
}

// TestPartialAnswers: an address stays until it was missing in three answers.
func TestPartialAnswers(t *testing.T) {
	t.Parallel()
	known := memory{}
	for i, step := range []struct{ answer, want string }{
		{"1 2", "1 2"}, {"3 4", "1 2 3 4"}, {"1 2", "1 2 3 4"}, {"1", "1 2 3 4"}, {"1", "1 2"}, {"1", "1"}, {"", "1"}, {"", "1"}, {"", ""},
	} {
		var found []registry.Endpoint
		for _, n := range strings.Fields(step.answer) {
			found = append(found, registry.Endpoint{Address: netip.MustParseAddrPort("10.0.0." + n + ":80")})
		}
		var got []string
		for _, e := range known.add(found) {
			got = append(got, strings.TrimPrefix(e.Address.Addr().String(), "10.0.0."))
		}
		if strings.Join(got, " ") != step.want {
			t.Errorf("after answer %d there are %q, want %q", i+1, got, step.want)
		}
	}
}

func TestLameServer(t *testing.T) {
	t.Parallel()
	lame, broken := serve(t, dns.RcodeSuccess), serve(t, dns.RcodeServerFailure)
	good := serve(t, dns.RcodeSuccess, "web.test. 60 A 10.0.0.1", "six.test. 60 AAAA fd00::1")
	services := []*fsmpb.SourceService{{Name: "web", Host: "web.test", Port: "80"}, {Name: "six", Host: "six.test", Port: "80"}}
	found := registrytest.Follow(t, Open, &fsmpb.SourceSpec{Servers: []string{lame, good}, Services: services}, nil)
	found.Until("web", "10.0.0.1:80")
	found.Until("six", "[fd00::1]:80")

	// While the server that knows the name fails, the service is not empty.
	found = registrytest.Follow(t, Open, &fsmpb.SourceSpec{Servers: []string{lame, broken}, Services: services}, nil)
	if err := <-found.Failures; err == nil || !strings.Contains(err.Error(), "SERVFAIL") {
		t.Errorf("it fails with %v", err)
	}
}

func TestWeightsOfTargets(t *testing.T) {
	t.Parallel()
	server := serve(t, dns.RcodeNameError,
		"one.test. 60 A 10.0.0.1", "other.test. 60 A 10.0.0.4", "two.test. 60 A 10.0.0.2", "two.test. 60 A 10.0.0.3",
		"equal.test. 60 SRV 0 20 80 one.test.", "equal.test. 60 SRV 0 20 80 two.test.", "equal.test. 60 SRV 1 7 80 other.test.",
		"zero.test. 60 SRV 0 0 80 one.test.", "zero.test. 60 SRV 0 0 80 two.test.",
		"high.test. 60 SRV 0 65535 80 one.test.", "high.test. 60 SRV 0 65535 80 two.test.",
		"alike.test. 60 SRV 0 3 80 two.test.", "alike.test. 60 SRV 0 1 81 two.test.", "alike.test. 60 SRV 0 9 0 one.test.")
	found := registrytest.Follow(t, Open, &fsmpb.SourceSpec{Servers: []string{server}, Services: []*fsmpb.SourceService{
		{Name: "equal", Srv: "equal.test"},
		{Name: "zero", Srv: "zero.test"},
		{Name: "high", Srv: "high.test"},
		{Name: "alike", Srv: "alike.test"},
		{Name: "configured", Srv: "equal.test", Weight: 4},
	}}, nil)
	found.Until("equal", "10.0.0.1:80 weight 30, 10.0.0.2:80 weight 15, 10.0.0.3:80 weight 15, 10.0.0.4:80 weight 7 priority 1")
	found.Until("zero", "10.0.0.1:80 weight 2, 10.0.0.2:80, 10.0.0.3:80")
	found.Until("high", "10.0.0.1:80 weight 65535, 10.0.0.2:80 weight 32768, 10.0.0.3:80 weight 32768")
	found.Until("alike", "10.0.0.2:80 weight 3, 10.0.0.2:81 weight 1, 10.0.0.3:80 weight 3, 10.0.0.3:81 weight 1")
	found.Until("configured", "10.0.0.1:80 weight 4, 10.0.0.2:80 weight 4, 10.0.0.3:80 weight 4, 10.0.0.4:80 weight 4 priority 1")
}

func TestRecordsHaveNoLabels(t *testing.T) {
	t.Parallel()
	server := serve(t, dns.RcodeSuccess, "a.test. 60 A 10.0.0.1", "_http._tcp.test. 60 SRV 0 0 80 a.test.")
	spec := &fsmpb.SourceSpec{Servers: []string{server}, Region: "eu", Zone: "meta.rack", Services: []*fsmpb.SourceService{
		{Name: "host", Host: "a.test", Port: "80"}, {Name: "srv", Srv: "_http._tcp.test"},
	}}
	found := registrytest.Follow(t, Open, spec, nil)
	found.Until("host", "10.0.0.1:80 region eu")
	found.Until("srv", "10.0.0.1:80 region eu")
}
