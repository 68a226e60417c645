//go:build full

package gateway

import (
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// TestSiteLimits checks the limits of "ecpctl expose" on every supported Envoy, because versions differ
// in how they count requests and bodies.
func TestSiteLimits(t *testing.T) {
	for _, path := range strings.Fields(output(t, "python3", "../../tools/fetch_envoy.py", "--all")) {
		version := filepath.Base(filepath.Dir(path))
		t.Run(version, func(t *testing.T) {
			proxy := startEdgeProxy(t, "site-limits-"+strings.ReplaceAll(version, ".", "-"), path)
			gateway := httpGateway + "\nallowedListeners: {namespaces: {from: Same}}\n"
			runOn(t, proxy.name, proxy.envoy, []scenario{
				{name: "chunked uploads", documents: gateway, then: testChunkedUploads},
				{name: "password challenge", documents: gateway, then: testPasswordChallenge},
			})
		})
	}
}

// passwordFile returns an htpasswd file in which ann has the password "one". format is a flag of htpasswd.
func passwordFile(t *testing.T, format string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "htpasswd")
	if err := os.WriteFile(path, []byte(htpasswd(t, "ann", "one", format)), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func testChunkedUploads(t *testing.T, f *fleet) {
	const chunked = "Transfer-Encoding: chunked"
	upload := func(host string, size int, want string, header ...string) call {
		return call{url: "http://" + host + ".test/", method: "POST", body: size, header: append(header, chunked), want: want}
	}
	// withLength expects the backend to get a Content-Length, or none for "".
	withLength := func(c call, length string) call {
		c.sawHeader = headers{"Content-Length: " + length}
		return c
	}
	overHTTP2 := func(c call) call {
		c.http2 = true
		return c
	}
	login := f.serve(t, "login", http.HandlerFunc(httpAuthorizer))
	for host, options := range map[string]string{
		"small":    "--max-body 1MB",
		"largest":  "--max-body 16MiB",
		"large":    "--max-body 16777217",
		"password": "--max-body 1MB --basic-auth " + passwordFile(t, "-s"),
		"server":   "--max-body 1MB --auth-url http://" + login,
	} {
		f.siteEditor(t, host+".test")("a --no-tls " + options)
	}
	f.change(t, f.update(trafficTo("a", "own", bodyLimit(`"1M"`))))
	logins := map[string]headers{"small": nil, "password": basicLogin("ann", "one"), "server": {"X-Token: ann"}}
	for host, header := range logins {
		f.eventually(t, upload(host, 1, "a", header...))
		f.check(t,
			withLength(upload(host, 5, "a", header...), "5"),
			withLength(upload(host, 1_000_000, "a", header...), "1000000"),
			upload(host, 1_000_001, "413", header...),
			overHTTP2(upload(host, 1_000_001, "413", header...)),
		)
	}
	f.check(t,
		withLength(upload("small", 5, "a", "Expect: 100-continue"), "5"),
		withLength(upload("largest", 16<<20, "a"), "16777216"),
		upload("password", 5, "401"),
		call{url: "ws://small.test/", want: "a"},
	)

	// The backend gets this request before its body.
	_, id := f.startUpload(t, "small", "Content-Length: 1000000")
	awaitRequest(t, "a", id)
	if f.lacks(t, "1.40", trafficTo("a", "new", bodyLimit("1")), "buffers request bodies") {
		return
	}
	// A buffer would have added the length.
	f.check(t,
		withLength(upload("large", 5, "a"), ""),
		withLength(upload("own", 5, "a"), ""),
		withLength(overHTTP2(upload("small", 5, "a")), ""),
	)
}

func testPasswordChallenge(t *testing.T, f *fleet) {
	const limit = 4
	right := basicLogin("ann", "one")
	get := func(url, client string, header headers, want string) call {
		return call{url: "http://" + url, from: client, header: header, want: want}
	}
	// exhaust repeats a call as often as the limit allows, and then once more.
	exhaust := func(c call) []call {
		refused := c
		refused.want = "429"
		return append(slices.Repeat([]call{c}, limit), refused)
	}

	// Envoy's filter checks SHA-1 hashes, and a script checks apr1.
	for host, format := range map[string]string{"sha.test": "-s", "apr1.test": "-m"} {
		f.siteEditor(t, host)("a --no-tls --rate-limit 4/h --public /open --basic-auth " + passwordFile(t, format))
		f.eventually(t, get(host, "127.0.0.9", right, "a"))

		// A client that waits for the challenge sends each request twice.
		challenged := []call{get(host, "127.0.0.2", nil, "401"), get(host, "127.0.0.2", right, "a")}
		f.check(t, slices.Repeat(challenged, limit)...)
		f.check(t, get(host, "127.0.0.2", right, "429"))

		f.check(t, exhaust(get(host, "127.0.0.3", basicLogin("ann", "two"), "401"))...)
		f.check(t, get(host, "127.0.0.3", right, "429"))
		f.check(t, exhaust(get(host, "127.0.0.4", headers{"Authorization: Bearer x"}, "401"))...)
		f.check(t, exhaust(get(host+"/open", "127.0.0.5", nil, "a"))...)
	}

	// An authorization server checks other credentials, which a client could guess.
	expose := f.siteEditor(t, "sha.test")
	expose("--auth-url http://" + f.serve(t, "login", http.HandlerFunc(httpAuthorizer)))
	f.eventually(t, get("sha.test", "127.0.0.9", nil, "429"))
	f.check(t, exhaust(get("sha.test", "127.0.0.7", nil, "302"))...)

	expose("--without auth-url,basic-auth,public")
	f.eventually(t, get("sha.test", "127.0.0.9", nil, "a"))
	f.check(t, exhaust(get("sha.test", "127.0.0.8", nil, "a"))...)
}
