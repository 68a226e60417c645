//go:build full

package e2e

import (
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

const rawDNSCluster = `
"@type": type.googleapis.com/envoy.config.cluster.v3.Cluster
name: raw
type: LOGICAL_DNS
load_assignment:
  cluster_name: raw
  endpoints: [{lb_endpoints: [{endpoint: {address: {socket_address: {address: raw.test, port_value: 8000}}}}]}]
`

// TestSilentDNS starts proxies while their name server drops every query. Each has a generated and
// a raw DNS cluster, and a site that needs neither.
func TestSilentDNS(t *testing.T) {
	t.Parallel()
	m := newShopMachine(t)
	if m == nil {
		return
	}
	const silent, working = "127.0.0.10", "127.0.0.20"
	serveDNS(t, silent, func(dns.ResponseWriter, *dns.Msg) {})
	serveDNS(t, working, func(w dns.ResponseWriter, query *dns.Msg) {
		reply := new(dns.Msg).SetReply(query)
		if q := query.Question[0]; q.Qtype == dns.TypeA {
			header := dns.RR_Header{Name: q.Name, Rrtype: q.Qtype, Class: q.Qclass}
			reply.Answer = []dns.RR{&dns.A{Hdr: header, A: net.IPv4(127, 0, 0, 1)}}
		}
		_ = w.WriteMsg(reply)
	})
	conf := filepath.Join(t.TempDir(), "resolv.conf")
	useNameServer := func(address string) {
		if err := os.WriteFile(conf, []byte("nameserver "+address+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	useNameServer(silent)
	if err := syscall.Mount(conf, "/etc/resolv.conf", "", syscall.MS_BIND, ""); err != nil {
		t.Fatal(err)
	}
	backend := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "ok") })
	if _, err := launch.StartUpstream("127.0.0.1:8000", backend); err != nil {
		t.Fatal(err)
	}
	ports := map[string]int{"edge": 8001, "newest": 8002, "oldest": 8003}
	for fleet, port := range ports {
		m.ecpctl(rawDNSCluster, "apply", "--fleet", fleet, "-f", "-")
		for host, target := range map[string]string{"named.test": "backend.test:8000", "other.test": "127.0.0.1:8000"} {
			m.ecpctl("", "expose", host, target, "--fleet", fleet, "--no-tls", "--http-port", strconv.Itoa(port))
		}
	}
	startEnvoy := func(fleet, envoy string, flags ...string) {
		dir := t.TempDir()
		args := []string{"bootstrap", fleet, "--fleet", fleet, "--pki", m.nodeDir, "--out", dir}
		m.ecpctl("", append(args, flags...)...)
		text := readText(t, filepath.Join(dir, "bootstrap.yaml"))
		e, err := launch.StartEnvoy(t.Context(), launch.EnvoyOptions{Bin: envoy, Bootstrap: []byte(text), Dir: t.TempDir()})
		if err != nil {
			t.Fatal(err)
		}
		stopEnvoy(t, e, fleet)
	}
	await := func(fleet, host string) {
		testkit.Eventually(t, fleet+" serves "+host, func() error { return hostSays(ports[fleet], host, "ok") })
	}

	// The limit allows for one start on a busy machine. With Envoy's defaults, the queries alone
	// take 80 to 150 s.
	wantPromptStart := func(start time.Time, fleets ...string) {
		for _, fleet := range fleets {
			await(fleet, "other.test")
		}
		if took := time.Since(start); took > time.Minute {
			t.Errorf("the name server delayed the other site of %v by %s", fleets, took)
		}
	}
	startEnvoy("newest", m.newest)
	start := time.Now()
	startEnvoy("oldest", m.oldest, "--envoy-version", "1.36")
	wantPromptStart(start, "newest", "oldest")
	start = time.Now()
	m.join(m.newest)
	wantPromptStart(start, "edge")

	useNameServer(working)
	await("edge", "named.test")
	await("newest", "named.test")
}

func serveDNS(t *testing.T, host string, handler dns.HandlerFunc) {
	conn, err := net.ListenPacket("udp", host+":53")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	go func() { _ = dns.ActivateAndServe(nil, conn, handler) }()
}
