//go:build full

package gateway

import (
	"bufio"
	"crypto/rand"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

func bodyLimit(size string) string {
	return `metadata: {annotations: {ecp.internal/settings: '{"bodyLimit": ` + size + "}'}}\n"
}

// lacks reports whether the fleet's Envoy is older than a version. It checks that new documents get a
// notice in that case, and only then.
func (f *fleet) lacks(t *testing.T, version, documents, notice string) bool {
	t.Helper()
	_, build, _ := strings.Cut(f.admin(t, "/server_info"), `"version": "`)
	older := envoyfile.OlderThan(strings.Split(build, "/")[1], version)
	testkit.Until(t, "only an older proxy causes the notice", func() bool { // its record is replicated later
		notices := must(api.Change(t.Context(), f.name, f.update(documents), client.ChangeOptions{DryRun: true})).Notices
		return slices.ContainsFunc(notices, func(n wire.FieldError) bool { return strings.Contains(n.Detail, notice) }) == older
	})
	return older
}

// startUpload sends the headers of a request, and returns its connection and Test-Id.
func (f *fleet) startUpload(t *testing.T, host, header string) (net.Conn, string) {
	id := rand.Text()
	preamble := fmt.Sprintf("POST / HTTP/1.1\r\nHost: %s.test\r\nTest-Id: %s\r\n%s\r\n\r\n", host, id, header)
	conn := must(f.dial(t.Context(), call{url: "http://x.test/", preamble: preamble}))
	t.Cleanup(func() { _ = conn.Close() })
	_ = conn.SetDeadline(time.Now().Add(testkit.Patience))
	return conn, id
}

// finalStatus skips 100 Continue.
func finalStatus(t *testing.T, conn net.Conn) int {
	t.Helper()
	for reader := bufio.NewReader(conn); ; {
		response, err := http.ReadResponse(reader, nil)
		if err != nil {
			t.Fatal(err)
		}
		if response.Body.Close(); response.StatusCode != http.StatusContinue {
			return response.StatusCode
		}
	}
}

func (policies) BodyLimit() []scenario {
	const chunked = "Transfer-Encoding: chunked"
	post := func(host string, size int, want string, header ...string) call {
		return call{url: "http://" + host + ".test/", method: "POST", body: size, header: header, want: want}
	}
	calls := []call{
		post("none", 2000, "a", chunked), post("small", 1024, "a", "Expect: 100-continue"), post("huge", 3_000_000, "a", chunked),
		post("small", 1025, "413", chunked, "Upgrade: websocket"),
		post("small", 1024, "a", "Test-Fail: 503 2"), post("small", 1024, "a", chunked, "Test-Fail: 503 2"), // attempts do not add up
		post("login", 2_000_001, "401", "Authorization: wrong"),
		{url: "http://small.test/", method: "POST", body: 1025, header: headers{chunked}, want: "413", gotBody: "too much"},
	}
	for host, limit := range map[string]int{"small": 1024, "h2": 1000, "raw": 1000, "login": 2_000_000} {
		for _, c := range []call{post(host, limit, "a"), post(host, limit+1, "413"), post(host, limit, "a", chunked), post(host, limit+1, "413", chunked)} {
			calls = append(calls, c)
			c.http2 = true
			calls = append(calls, c)
		}
	}
	return []scenario{{
		name: "streaming", thenOnOldest: true,
		setup: func(t *testing.T, f *fleet) {
			f.serve(t, "upload-auth", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				time.Sleep(50 * time.Millisecond) // the body arrives meanwhile
				if r.Header.Get("Authorization") != "" {
					w.WriteHeader(http.StatusUnauthorized)
				}
			}))
		},
		documents: httpGateway + trafficTo("a", "none", "") + trafficTo("a", "huge", bodyLimit(`"10G"`)) +
			trafficTo("a", "small", bodyLimit(`"1Ki"`)+"retry: {}\n"+
				"responseOverride: [{match: {statusCodes: [{value: 413}]}, response: {body: {inline: too much}}}]") +
			trafficTo("a", "h2", bodyLimit("1000")+"useClientProtocol: true") + trafficTo("a", "tiny", bodyLimit("15")+"useClientProtocol: true") +
			withBoth("login", "extAuth: {http: {path: /check, backendRefs: [{name: upload-auth, port: 80}]}}", bodyLimit(`"2M"`)) +
			strings.Replace(trafficTo("a", "raw", bodyLimit("1000")), "to: a", "backendRefs: [{group: ecp.internal, kind: Cluster, name: uploads}]", 1) + `
--- raw
"@type": type.googleapis.com/envoy.config.cluster.v3.Cluster
name: uploads
load_assignment: ` + string(assignment("uploads", []string{backends["a"].address})),
		await: []call{post("login", 1, "a")},
		calls: calls,
		refused: []refusal{
			{trafficTo("a", "bad", bodyLimit("0")), "must be a size"},
			{trafficTo("a", "bad", bodyLimit(`""`)), "must be a size"},
			{trafficTo("a", "bad", bodyLimit(`"1MB"`)), "must be a size"},
			{trafficTo("a", "bad", bodyLimit("1")+"requestBuffer: {limit: 1}"), "remove one"},
		},
		then: func(t *testing.T, f *fleet) {
			for _, header := range []string{"10000000001", "10000000001\r\nExpect: 100-continue", "9223372036854775807", "18446744073709551615"} {
				conn, id := f.startUpload(t, "huge", "Content-Length: "+header)
				if got := finalStatus(t, conn); got != http.StatusRequestEntityTooLarge || backends["a"].received(id) > 0 {
					t.Errorf("the length %q gets %d", header, got)
				}
			}
			// The backend gets these requests before their bodies.
			streamed := [][2]string{{"huge", "Content-Length: 10000000000"}, {"login", "Content-Length: 2000000"}}
			if !f.lacks(t, "1.40", trafficTo("a", "new", bodyLimit("1")), "buffers request bodies") {
				streamed = append(streamed, [2]string{"huge", chunked}, [2]string{"login", chunked})
				f.check(t, call{url: "grpc://h2.test/Echo/Chat", want: "a"}, call{url: "grpc://tiny.test/Echo/Chat", want: "Internal"})
			}
			for _, upload := range streamed {
				_, id := f.startUpload(t, upload[0], upload[1])
				awaitRequest(t, "a", id)
			}

			socket, r := f.dialWebSocket(t.Context(), call{url: "ws://tiny.test/"})
			for i := 0; i < 5 && r.err == nil; i++ {
				r.err = pingPong(t.Context(), socket)
			}
			if r.err != nil {
				t.Fatalf("a WebSocket that exceeds the limit: %v", r.err)
			}
			_ = socket.Close(websocket.StatusNormalClosure, "")
			f.logged(t, "h2.test", wire.CauseBodyLimit, trafficKind+"/default/h2")

			f.configured(t, "dynamic_active_clusters", "streamed-size") // an unknown type must not break the dump
			listeners := fmt.Sprint(f.generated(t, "listener"))
			conn, id := f.startUpload(t, "huge", "Content-Length: 4")
			awaitRequest(t, "a", id)
			f.change(t, f.update(trafficTo("a", "huge", bodyLimit("3"))))
			f.eventually(t, post("huge", 4, "413", chunked))
			must(io.WriteString(conn, "body"))
			if finalStatus(t, conn) != http.StatusOK || fmt.Sprint(f.generated(t, "listener")) != listeners {
				t.Error("a new limit ends an upload, or drains a listener")
			}
		},
	}}
}
