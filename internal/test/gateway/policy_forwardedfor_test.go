//go:build full

package gateway

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/test/testkit"
)

const (
	// loadBalancer is the trusted peer. Every address rule below admits it, as it does the visitor
	// 192.0.2.7, but not the visitor 203.0.113.5.
	loadBalancer = "127.0.0.9"
	trustedCIDRs = "clientIPDetection: {xForwardedFor: {trustedCIDRs: [127.0.0.9/32, 10.0.0.0/8, 'fd00::/8']}}"
	// withRealIP makes a listener tell backends which address it has detected.
	withRealIP = "\nmetadata: {annotations: {ecp.internal/settings: '{\"nginxHeaders\": true}'}}"
)

// addressRuleHosts returns a route for each consumer of the client's address, besides that for all other hosts.
func addressRuleHosts() string {
	return routeWith("SecurityPolicy", "allow", `authorization: {rules: [{action: Allow, principal: {clientCIDRs: [
  127.0.0.0/8, 10.0.0.0/8, "fd00::/8", 192.0.2.0/24, "2001:db8:1::/48"]}}]}`) +
		routeWith("SecurityPolicy", "deny", `authorization: {defaultAction: Allow, rules: [{action: Deny, principal: {clientCIDRs: [
  203.0.113.0/24, "2001:db8:bad::/48"]}}]}`) +
		routeWith(trafficKind, "limit", `rateLimit: {local: {rules: [{limit: {requests: 1000, unit: Second},
  clientSelectors: [{sourceCIDR: {type: Distinct, value: 0.0.0.0/0}}]}]}}`) +
		routeWith(trafficKind, "total", "rateLimit: {local: {rules: [{limit: {requests: 1000, unit: Second}}]}}") +
		routeWith("SecurityPolicy", "login", "extAuth: {http: {path: /check, backendRefs: [{name: b, port: 80}]}}")
}

// forwardedBy returns the load balancer's request to HOST.test, with some lines of a header.
func forwardedBy(port int, host, want, name string, lines ...string) call {
	c := call{url: fmt.Sprintf("http://%s.test:%d/", host, port), from: loadBalancer, want: want}
	for _, line := range lines {
		c.header = append(c.header, name+": "+line)
	}
	return c
}

// readable returns requests whose header names a welcome visitor and an unwelcome one, in place of <v4> or <v6>.
func readable(port int, name string, lines ...string) (calls []call) {
	with := func(host, want, v4, v6 string) call {
		text := strings.NewReplacer("<v4>", v4, "<v6>", v6).Replace(strings.Join(lines, "\n"))
		return forwardedBy(port, host, want, name, strings.Split(text, "\n")...)
	}
	for _, host := range []string{"allow", "deny"} {
		calls = append(calls, with(host, "a", "192.0.2.7", "2001:db8:1::7"), with(host, "403", "203.0.113.5", "2001:db8:bad::5"))
	}
	return calls
}

// unreadable returns requests that fail only where an address rule applies.
func unreadable(port int, name string, lines ...string) (calls []call) {
	for _, host := range []string{"allow", "deny"} {
		calls = append(calls, forwardedBy(port, host, "403", name, lines...))
	}
	for _, host := range []string{"limit", "login", "total", "open"} {
		calls = append(calls, forwardedBy(port, host, "a", name, lines...))
	}
	return calls
}

func (policies) ForwardedAddress() []scenario {
	const xff, custom = "X-Forwarded-For", "Client-Ip"
	many := strings.Repeat("10.0.0.1, ", 20)
	common := func(port int, name string) []call {
		return slices.Concat(
			readable(port, name, "<v4>:51234"), readable(port, name, "[<v6>]:51234"), readable(port, name, "<v6>"),
			readable(port, name, "::ffff:<v4>"), readable(port, name, "[::ffff:<v4>]:1"),
			unreadable(port, name, "unknown"), unreadable(port, name, "\xff"), unreadable(port, name, "::ffff:cb00:7105"),
			// A missing header is not unreadable.
			[]call{forwardedBy(port, "allow", "a", name), forwardedBy(port, "limit", "a", name), forwardedBy(port, "login", "a", name)},
		)
	}
	lists := func(port int) []call {
		return slices.Concat(common(port, xff),
			readable(port, xff, many+"<v4>"), readable(port, xff, many, "<v4>:1"), readable(port, xff, "\xff, unknown,"+many+"[<v6>]:1"),
			readable(port, xff, strings.Repeat("1", 10_000)+":1, <v4>:1"), unreadable(port, xff, "192.0.2.7", "unknown"),
		)
	}
	untrusted := forwardedBy(81, "allow", "a", xff, "unknown")
	untrusted.from = "127.0.0.8"
	unchanged := forwardedBy(81, "allow", "a", xff, "unknown, 192.0.2.7")
	unchanged.sawHeader = headers{xff + ": unknown, 192.0.2.7," + loadBalancer}
	return []scenario{{
		name: "sources",
		documents: clientPorts("HTTP", `ecp.internal/trusted-hops: "1"`, trustedCIDRs, "",
			"clientIPDetection: {xForwardedFor: {numTrustedHops: 2}}",
			`clientIPDetection: {customHeader: {name: "`+custom+`"}}`,
			"clientIPDetection: {xForwardedFor: {numTrustedHops: 0}}",
			"clientIPDetection: {customHeader: {name: X-Forwarded-For}}",
			"clientIPDetection: {customHeader: {name: Real-Ip, failClosed: true}}",
		) + addressRuleHosts(),
		await: []call{unchanged},
		calls: slices.Concat(
			lists(81), readable(81, xff, strings.Repeat(many, 20)+"<v4>:1, 10.0.0.1:2", "[fd00::1]:3"),
			unreadable(81, xff, "192.0.2.7, "+many+"10.0.0.1"), unreadable(81, xff, "192.0.2.7,,10.0.0.1"), []call{untrusted},
			lists(82),
			readable(83, xff, "10.0.0.1:1, <v4>:2, 10.0.0.1:3"), readable(83, xff, "<v4>, unknown"), unreadable(83, xff, "192.0.2.7"),
			common(84, custom), unreadable(84, custom, "192.0.2.7", "203.0.113.5"), unreadable(84, custom, "192.0.2.7, 10.0.0.1"),
			[]call{forwardedBy(85, "allow", "a", xff, "unknown")},
			common(86, xff),
			readable(87, "Real-Ip", "<v4>:1"),
		),
	}, {
		name:      "every address is trusted",
		documents: clientPorts("HTTP", "", "clientIPDetection: {xForwardedFor: {trustedCIDRs: [0.0.0.0/0]}}") + addressRuleHosts(),
		await:     []call{forwardedBy(81, "allow", "403", xff, "unknown, 203.0.113.5")},
		calls: []call{
			forwardedBy(81, "limit", "a", xff, "unknown, 203.0.113.5"), forwardedBy(81, "login", "a", xff, "unknown, 203.0.113.5"),
		},
	}, {
		name:       "a header name that needs quoting",
		kubernetes: true, // Envoy Gateway's CRD would refuse the name
		documents:  clientPorts("HTTP", "", `clientIPDetection: {customHeader: {name: "Real'Ip%"}}`) + services("a", "b") + addressRuleHosts(),
		await:      readable(81, "Real'Ip%", "<v4>:1"),
	}, {
		name: "the annotation alone",
		documents: `--- Gateway edge
metadata: {annotations: {ecp.internal/trusted-hops: "1"}}
listeners: [{name: http, port: 80, protocol: HTTP}]
--- HTTPRoute all
rules: [{to: a}]` + addressRuleHosts(),
		await: readable(80, xff, "<v4>:1"),
		calls: unreadable(80, xff, "unknown"),
	}, {
		name: "public paths, error pages and late headers",
		documents: clientPorts("HTTP", "", trustedCIDRs+withRealIP+"\nheaders: {lateResponseHeaders: {set: [{name: Late, value: x}]}}") + `
--- HTTPRoute app
hostnames: [app.test]
rules: [{to: a}, {name: open, matches: [{path: {value: /open}}], to: a}]
--- SecurityPolicy app
target: app
extAuth: {http: {path: /check, backendRefs: [{name: b, port: 80}]}}
authorization: {rules: [{action: Allow, principal: {clientCIDRs: [127.0.0.0/8]}}]}
--- BackendTrafficPolicy app
target: app
responseOverride: [{match: {statusCodes: [{type: Value, value: 403}]}, response: {body: {type: Inline, inline: sorry}}}]
--- SecurityPolicy open
` + skipLogin + "target: app#open",
		await: []call{{
			url: "http://app.test:81/open", from: loadBalancer, header: headers{xff + ": unknown"},
			want: "403", gotHeader: headers{"Late: x"}, gotBody: "sorry",
		}},
	}, {
		name:      "random headers are read as nginx reads them",
		documents: clientPorts("HTTP", "", trustedCIDRs+withRealIP) + addressRuleHosts(),
		await:     []call{forwardedBy(81, "allow", "a", xff)},
		then:      compareForwardedAddresses, thenOnOldest: true,
	}}
}

// TestIntermediateEnvoys repeats the scenarios that rely on details of Envoy for the versions that
// TestPolicies omits.
func TestIntermediateEnvoys(t *testing.T) {
	all := strings.Fields(output(t, "python3", "../../tools/fetch_envoy.py", "--all"))
	for i, envoy := range all[1 : len(all)-1] {
		t.Run(filepath.Base(filepath.Dir(envoy)), func(t *testing.T) {
			f := startEdgeProxy(t, fmt.Sprint("intermediate-", i), envoy)
			runOn(t, f.name, f.envoy, slices.Concat(policies{}.ForwardedAddress(), policies{}.UpgradeBypass()))
		})
	}
}

// compareForwardedAddresses checks that the visitor whom nginx finds is the one whom rules and backends
// see, and that a request is refused if nginx cannot read far enough to find one.
func compareForwardedAddresses(t *testing.T, f *fleet) {
	const xff, start = "X-Forwarded-For", "198.18.0.1"
	nginx := startNginx(t, []string{`set_real_ip_from 127.0.0.9; set_real_ip_from 10.0.0.0/8; set_real_ip_from fd00::/8;
		real_ip_header X-Forwarded-For; real_ip_recursive on; location / { return 200 $remote_addr; }`}, backends["a"].address)
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(loadBalancer)}}
	transport := &http.Transport{DialContext: dialer.DialContext}
	defer transport.CloseIdleConnections()
	ask := func(lines []string) string {
		request := must(http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+nginx, nil))
		request.Host, request.Header[xff] = "h0.test", lines
		response, err := transport.RoundTrip(request)
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		return netip.MustParseAddr(string(must(io.ReadAll(response.Body)))).Unmap().String()
	}
	r := rand.New(rand.NewPCG(testkit.Seed(t), 0))
	for range 100 * testkit.Scale(t) {
		lines := randomForwardedFor(r)
		visitor, want := ask(lines), "a"
		trusted := visitor == loadBalancer || strings.HasPrefix(visitor, "10.") || strings.HasPrefix(visitor, "fd00:")
		// At an entry that it cannot read, nginx settles for the last trusted one, and never reaches the start.
		stuck := trusted && ask(append([]string{start}, lines...)) != start
		if stuck || strings.HasPrefix(visitor, "203.") || strings.HasPrefix(visitor, "2001:db8:bad:") {
			want = "403"
		}
		open := forwardedBy(81, "open", "a", xff, lines...)
		if !stuck {
			open.sawHeader = headers{"X-Real-IP: " + visitor}
		}
		f.check(t, open, forwardedBy(81, pick(r, "allow", "deny"), want, xff, lines...))
	}
}

// randomForwardedFor returns the lines of a header: what a visitor has sent, and what up to four proxies have added.
func randomForwardedFor(r *rand.Rand) (lines []string) {
	address := func(prefixes ...string) string { return fmt.Sprint(pick(r, prefixes...), 1+r.IntN(200)) }
	spell := func(address string) string {
		if strings.Contains(address, ":") {
			return fmt.Sprintf(pick(r, "%s", "[%s]:443"), pick(r, address, strings.ToUpper(address)))
		}
		return fmt.Sprintf(pick(r, "%s", "%s", "%s:51234", "%s:1", "::ffff:%s", "[::FFFF:%s]:80"), address)
	}
	proxy := func() string { return address("10.0.0.", "fd00::") }
	visitor := func() string { return spell(address("192.0.2.", "203.0.113.", "2001:db8:1::", "2001:db8:bad::")) }
	garbage := func() string {
		return pick(r, "unknown", "_hidden", "10.0.0", "10.0.0.1.1", "10.0.0.256", "10.0.0.1:x", "10.0.0.1:1:1", "10.0.0.1/8", "[fd00::1",
			"fd00::1]:1", "[::ffff:10.0.0.1", "1[0].0.0.1", "fd00:::1", `"10.0.0.1"`, "x,,x", "for=10.0.0.1", "\xff10.0.0.1", "é",
			strings.Repeat("x", 200))
	}
	var entries []string
	for range pick(r, 0, 0, 1, 3, 16+r.IntN(6), 25, 90) {
		entries = append(entries, pick(r, proxy, visitor, visitor, garbage)())
	}
	entries = append(entries, pick(r, visitor(), visitor(), visitor(), spell(proxy()), garbage()))
	for range r.IntN(4) {
		entries = append(entries, spell(proxy()))
	}
	text := entries[0]
	for _, entry := range entries[1:] {
		text += pick(r, ", ", ", ", ",", " , ", "\n") + entry
	}
	return strings.Split(text, "\n")
}
