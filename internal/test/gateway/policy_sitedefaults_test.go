//go:build full

package gateway

import (
	"compress/gzip"
	"context"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

const gatewayForSites = httpGateway + `
allowedListeners: {namespaces: {from: Same}}
metadata: {labels: {ecp.internal/pass-through: "true"}}`

func (policies) SiteDefaults() []scenario {
	return []scenario{
		{name: "retries", documents: gatewayForSites, then: testSiteRetries, thenOnOldest: true},
		{name: "forms of retries", documents: gatewayForSites, then: testRetryForms, thenOnOldest: true},
		{name: "gRPC retries", documents: gatewayForSites, then: testGRPCRetryHeader, thenOnOldest: true},
		{name: "compressed stream", documents: gatewayForSites, then: testCompressedStream, thenOnOldest: true},
		{name: "spellings", documents: gatewayForSites, then: testSiteSpellings, thenOnOldest: true},
		{name: "repeated length", documents: gatewayForSites, then: testRepeatedLength},
		{name: "backend algorithms", documents: gatewayForSites, then: testBackendAlgorithms, thenOnOldest: true},
	}
}

// closedOnce returns a request whose first attempt gets no response. Its own retry header must have no effect.
func closedOnce(method, url, want string) call {
	return call{
		method: method, url: url, header: headers{"Test-Fail: 0 1", "X-Envoy-Retry-On: reset"},
		want: want, sawHeader: headers{"X-Envoy-Retry-On"},
	}
}

func testSiteRetries(t *testing.T, f *fleet) {
	expose := f.siteEditor(t, "x.test")
	defer expose("--delete")
	expose(backends["a"].address + " --no-tls")
	f.eventually(t, call{url: "http://x.test/", want: "a"})
	calls := []call{
		closedOnce("GET", "http://x.test/", "a"), closedOnce("HEAD", "http://x.test/", "a"),
		closedOnce("POST", "http://x.test/", "503"), closedOnce("DELETE", "http://x.test/", "503"),
		{url: "http://x.test/", header: headers{"Test-Fail: 503 1", "X-Envoy-Retry-On: 5xx"}, want: "503"},
		{url: "http://x.test/", header: headers{"Test-Fail: 0 3", "X-Envoy-Max-Retries: 9"}, want: "503"},
		{url: "ws://x.test/", want: "a"},
	}
	f.check(t, calls...)

	expose("--path /half=half-down")
	f.change(t, f.update(httpGateway+`
allowedListeners: {namespaces: {from: Same}}
metadata: {annotations: {ecp.internal/trusted-proxies: 127.0.0.0/8}}
--- HTTPRoute own
parentRefs: [{kind: ListenerSet, name: x.test}]
hostnames: [x.test]
rules: [{matches: [{path: {value: /own}}], to: b}]`))
	defer f.change(t, wire.ChangeSet{DeleteDocuments: []string{"HTTPRoute/default/own", "BackendTrafficPolicy/default/own"}})
	f.eventually(t, call{url: "http://x.test/own", want: "b"})
	upload := call{method: "POST", url: "http://x.test/half", body: 10, want: "a"}
	f.check(t, append(calls, upload, upload, closedOnce("GET", "http://x.test/own", "503"))...)

	f.change(t, f.update("\n--- BackendTrafficPolicy own\ntarget: x.test\nretry: {retryOn: {triggers: [connect-failure]}}"))
	f.eventually(t, closedOnce("GET", "http://x.test/", "503"))
}

// A site with one address retries by a policy, but by a header once its host has a foreign route.
func testRetryForms(t *testing.T, f *fleet) {
	const url = "http://x.test/"
	expose := f.siteEditor(t, "x.test")
	defer expose("--delete")
	expose(backends["a"].address + " --no-tls")
	f.eventually(t, call{url: url, want: "a"})
	calls := []call{
		closedOnce("GET", url, "a"), closedOnce("HEAD", url, "a"),
		closedOnce("POST", url, "503"), closedOnce("PUT", url, "503"), closedOnce("OPTIONS", url, "503"),
		{url: url, header: headers{"Test-Fail: 0 2", "X-Envoy-Max-Retries: 9"}, want: "503"},
		{url: url, header: headers{"Test-Fail: 503 1", "X-Envoy-Retry-On: 5xx"}, want: "503"},
		{method: "POST", url: url, body: 2 << 20, want: "a"},
	}
	f.check(t, calls...)

	f.change(t, f.update(httpGateway+`
allowedListeners: {namespaces: {from: Same}}
metadata: {annotations: {ecp.internal/trusted-proxies: 127.0.0.0/8}}`))
	f.eventually(t, call{url: url, header: headers{"X-Forwarded-For: 10.0.0.1"}, want: "a", sawHeader: headers{"X-Real-Ip: 10.0.0.1"}})
	f.check(t, calls...)

	expose("--request-header x-envoy-retry-on:")
	f.eventually(t, closedOnce("GET", url, "503"))
	expose("--delete")
	expose(backends["a"].address + " --no-tls")

	host, port, _ := strings.Cut(backends["b"].address, ":")
	f.change(t, f.update(`
--- Backend own
endpoints: [{ip: {address: `+host+`, port: `+port+`}}]
--- HTTPRoute own
parentRefs: [{kind: ListenerSet, name: x.test}]
hostnames: [x.test]
rules: [{matches: [{path: {value: /own}}], backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: own}]}]`))
	defer f.change(t, wire.ChangeSet{DeleteDocuments: []string{"HTTPRoute/default/own", "Backend/default/own"}})
	f.eventually(t, call{url: url + "own", want: "b"})
	f.check(t, append(calls, closedOnce("GET", url+"own", "503"))...)
}

// gRPC calls are POST requests, which a retry policy for GET and HEAD would exclude from all retries.
func testGRPCRetryHeader(t *testing.T, f *fleet) {
	const url = "http://x.test/"
	var attempts atomic.Int64
	address := f.serve(t, "unavailable", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodPost {
			return
		}
		status := "0"
		if attempts.Add(1) == 1 {
			status = "14" // UNAVAILABLE
		}
		w.Header().Set("Grpc-Status", status)
	}))
	expose := f.siteEditor(t, "x.test")
	defer expose("--delete")
	const options = " --no-tls --request-header x-envoy-retry-grpc-on:unavailable"
	expose(address + options)
	f.eventually(t, call{url: url, want: "200"})
	f.check(t, call{method: "POST", url: url, want: "200", gotHeader: headers{"Grpc-Status: 0"}})

	expose(backends["a"].address + options)
	f.eventually(t, call{url: url, want: "a"})
	f.check(t, closedOnce("GET", url, "a"), closedOnce("POST", url, "503"))
}

func TestIngressRetriesReads(t *testing.T) {
	proxy := startEdgeProxy(t, "ingress-retries", "")
	f := newFleet(t, proxy.name, proxy.envoy)
	f.migrate(t, false, "", ingress("app", "", "x.test Prefix / a"), ingress("once", "proxy-next-upstream: off", "x.test Prefix /once b"))
	f.eventually(t, call{url: "http://x.test/", want: "a"}, call{url: "http://x.test/once", want: "b"})
	f.check(t, closedOnce("GET", "http://x.test/", "a"), closedOnce("POST", "http://x.test/", "503"),
		closedOnce("GET", "http://x.test/once", "503"))

	f.migrate(t, false, "", nginxConfigMap(object{"proxy-next-upstream": "off"}), ingress("app", "", "x.test Prefix / b"))
	f.eventually(t, call{url: "http://x.test/", want: "b"})
	f.check(t, closedOnce("GET", "http://x.test/", "503"))
}

func testCompressedStream(t *testing.T, f *fleet) {
	line := strings.Repeat("x", 100)
	address := f.serve(t, "stream", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, line)
		if r.URL.Path == "/endless" && http.NewResponseController(w).Flush() == nil {
			<-r.Context().Done()
		}
	}))
	expose := f.siteEditor(t, "x.test")
	defer expose("--delete")
	expose(address + " --no-tls --compress")
	c := call{url: "http://x.test/", header: headers{"Accept-Encoding: zstd"}, want: "200", gotHeader: headers{"Content-Encoding: zstd"}}
	f.eventually(t, c)

	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	request := must(http.NewRequestWithContext(ctx, http.MethodGet, c.url+"endless", nil))
	request.Header.Set("Accept-Encoding", "gzip, deflate, br, zstd")
	response, err := f.transport(c).RoundTrip(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if got := response.Header.Get("Content-Encoding"); got != "gzip" {
		t.Fatalf("a browser gets the encoding %q", got)
	}
	text, err := gzip.NewReader(response.Body)
	if err == nil {
		_, err = io.ReadFull(text, make([]byte, len(line)))
	}
	if err != nil {
		t.Errorf("the start of the stream did not arrive: %v", err)
	}
}

func testSiteSpellings(t *testing.T, f *fleet) {
	expose := f.siteEditor(t, "x.test")
	defer expose("--delete")
	expose(backends["a"].address + " --no-tls --path /api=b --path /METRICS=c --path /metrics/open=c " +
		"--respond /metrics=404 --respond /api/SKUs=403 --respond /ping=200 --request-header X-Role:guest " +
		"--request-header X-User-Id: --request-header X_Forwarded_Proto:https --request-header X_Team:")
	f.eventually(t, call{url: "http://x.test/api", want: "b"})
	f.check(t, slices.Concat(
		gets("x.test", "404", "/metrics", "/metrics/Open"),
		gets("x.test", "400", "/Metrics", "/Metrics/", "/%4detrics?a", "//Metrics", "/Metrics;a", "/Metrics%2Fa", "/api/skus", "/API/SKUs"),
		gets("x.test", "c", "/METRICS", "/METRICS/a", "/metrics/open"),
		gets("x.test", "a", "/Metricsx", "/a/Metrics", "/API", "/Ping"),
	)...)
	f.check(t, call{
		url: "http://x.test/api", want: "b",
		header:    headers{"X-Role: a", "X_Role: a", "X.Role: a", "X~Role: a", "X_User.Id: a", "X_Other: a", "X-Team: a"},
		sawHeader: headers{"X-Role: guest", "X_Role", "X.Role", "X~Role", "X_User.Id", "X_Other: a", "X-Team: a", "X-Forwarded-Proto: http"},
	})

	f.change(t, f.update(httpGateway+`
allowedListeners: {namespaces: {from: Same}}
metadata: {annotations: {ecp.internal/allow: repeated-slashes}}`))
	f.eventually(t, call{url: "http://x.test//Metrics", want: "a"})
	f.check(t, gets("x.test", "400", "/Metrics", "/Metrics;a/b")...)
}
