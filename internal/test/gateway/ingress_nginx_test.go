//go:build full

package gateway

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/short"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// nginxCase is an Ingress with one path. The test writes it for both proxies.
type nginxCase struct {
	path, pathType, backend string
	// access is empty, "addresses", "password" or "url".
	access  string
	regex   bool
	rewrite string
	// snippet is a server-snippet.
	snippet string
}

// insider is the address that allow lists admit.
const insider = "127.0.0.9"

var (
	literalPaths = strings.Fields("/ /a /a/ /ab /a/b /a/b/ /A /@me /a/@me /a,b /a.b /b/c/d")
	regexPaths   = strings.Fields(`/a(/|$)(.*) /a/(.+)/b /[ab]/([^/]+)/b /(.*)\.css$ /a.b /a/b$ /(a|@me)/b /a/.*3$ /b/\W /a/([a-z@,]{2,3})$`)
	pathSegments = strings.Fields("a a a b b ab A c d @me a,b a.b a@b x.css a%20b 3 ,")
)

func pick[T any](r *rand.Rand, items ...T) T { return items[r.IntN(len(items))] }

// randomHost returns the Ingresses of a host, oldest first.
func randomHost(r *rand.Rand) (cases []nginxCase) {
	mayUseRegex := r.IntN(2) == 0
	for range 1 + r.IntN(6) {
		c := nginxCase{
			path: pick(r, literalPaths...), pathType: pick(r, "Prefix", "Prefix", "Exact", "ImplementationSpecific"),
			backend: pick(r, "a", "b", "c"), access: pick(r, "", "", "", "addresses", "password", "url"),
		}
		if mayUseRegex && r.IntN(2) == 0 {
			c.path, c.pathType, c.rewrite = pick(r, regexPaths...), "ImplementationSpecific", pick(r, "", "/new/$1", "/$2")
			c.regex = c.rewrite == ""
		}
		cases = append(cases, c)
	}
	// Envoy would deny more than nginx if a snippet had letters, or matched an exact path.
	cases[0].snippet = pick(r, "", "", "", `location ~ /[,3]$ { deny all; }`, "location ~ ^/@.*/ { return 403; }")
	return cases
}

func (c nginxCase) annotations(authorizer string) string {
	text := fmt.Sprintf("use-regex: %t\n", c.regex)
	if c.snippet != "" {
		text += "server-snippet: " + c.snippet + "\n"
	}
	if c.rewrite != "" {
		text += "rewrite-target: " + c.rewrite + "\n"
	}
	return text + map[string]string{
		"addresses": "whitelist-source-range: " + insider, "password": "auth-type: basic\nauth-secret: ingress-nginx-users",
		"url": "auth-url: http://" + authorizer + "/",
	}[c.access]
}

// nginxLocations returns the locations of a host, arranged as ingress-nginx arranges them. It does
// not use the converter.
func nginxLocations(all []nginxCase) string {
	var cases []nginxCase
	has := func(path string, exact bool) bool {
		return slices.ContainsFunc(cases, func(c nginxCase) bool { return c.path == path && (c.pathType == "Exact") == exact })
	}
	for _, c := range all {
		if !has(c.path, c.pathType == "Exact") {
			cases = append(cases, c)
		}
	}
	declared := slices.Clone(cases)
	if fallback := all[0]; !has("/", false) {
		fallback.path, fallback.pathType, fallback.backend = "/", "Prefix", ""
		cases = append(cases, fallback)
	}
	regex := slices.ContainsFunc(cases, func(c nginxCase) bool { return c.regex || c.rewrite != "" })
	if regex {
		slices.SortStableFunc(cases, func(a, b nginxCase) int { return cmp.Or(len(b.path)-len(a.path), cmp.Compare(b.path, a.path)) })
	}
	var text strings.Builder
	text.WriteString(all[0].snippet + "\n")
	written := map[string]bool{}
	for _, c := range cases {
		write := func(modifier, path string) {
			if regex {
				modifier, path = "~*", "^"+path
			}
			if !written[modifier+path] {
				written[modifier+path] = true
				fmt.Fprintf(&text, "  location %s \"%s\" { %s }\n", modifier, path, c.directives())
			}
		}
		inProtected := nearestPrefix(declared, c).access != ""
		// This is a deliberate difference: ingress-nginx treats every ImplementationSpecific path as a Prefix.
		matchesLongerNames := c.pathType == "ImplementationSpecific" && c.access != "" && (regex || !inProtected)
		switch {
		case c.pathType == "Exact":
			write("=", c.path)
		case c.regex || c.rewrite != "" || c.path == "/" || matchesLongerNames:
			write("", c.path)
		default:
			if write("", strings.TrimSuffix(c.path, "/")+"/"); !has(c.path, true) && !strings.HasSuffix(c.path, "/") {
				write("=", c.path)
			}
		}
	}
	return text.String()
}

// nearestPrefix returns the longest shorter path that covers a path, or the zero value.
func nearestPrefix(declared []nginxCase, c nginxCase) (nearest nginxCase) {
	for _, outer := range declared {
		rest, found := strings.CutPrefix(c.path, outer.path)
		if !found || rest == "" || outer.pathType == "Exact" {
			continue
		}
		isWide := outer.pathType == "ImplementationSpecific" && outer.access != ""
		covers := isWide || rest[0] == '/' || strings.HasSuffix(outer.path, "/")
		if covers && len(outer.path) > len(nearest.path) {
			nearest = outer
		}
	}
	return nearest
}

func (c nginxCase) directives() string {
	text := map[string]string{
		"addresses": "allow " + insider + "; deny all; ", "password": "auth_basic x; auth_basic_user_file users; ", "url": "auth_request /_auth; ",
	}[c.access]
	if c.backend == "" {
		return text + "try_files /missing =404;"
	}
	if c.rewrite != "" {
		text += fmt.Sprintf(`rewrite "(?i)%s" %s break; `, c.path, c.rewrite)
	}
	return text + "proxy_pass http://" + backends[c.backend].address + ";"
}

func startNginx(t *testing.T, servers []string, authorizer string) (address string) {
	t.Helper()
	dir := t.TempDir()
	address = launch.Loopback(must(launch.FreePorts(1))[0])
	config := "daemon off; master_process off; pid pid; error_log stderr crit; events {}\nhttp { access_log off;\n"
	for _, kind := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
		config += kind + "_temp_path temp;\n"
	}
	config += "server { listen " + address + " default_server; location /healthz { return 200; } location / { return 404; } }\n"
	for i, locations := range servers {
		config += fmt.Sprintf("server { listen %s; server_name h%d.test;\n  location = /_auth { internal; proxy_pass http://%s; }\n%s}\n", address, i, authorizer, locations)
	}
	for name, text := range map[string]string{"nginx.conf": config + "}\n", "users": nginxPasswords} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	nginx, err := local.FindDebian(t.Context(), "nginx", "libnginx-mod-stream")
	if err != nil {
		t.Fatal(err)
	}
	p, err := local.StartProgram(t.Context(), local.ProgramOptions{
		Path: nginx, Dir: dir, Args: []string{"-p", dir, "-c", filepath.Join(dir, "nginx.conf")}, Ready: local.Answers("http://" + address + "/healthz"),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		_ = p.Stop(ctx) // kills it when the time is up
	})
	return address
}

// reply is what a proxy does with a request. uri is that of the backend or of the redirect.
type reply struct {
	status       int
	backend, uri string
}

// sendVerbatim sends a path that net/http might escape. An authorized request passes every check.
func sendVerbatim(t *testing.T, address, host, path string, authorized bool) reply {
	t.Helper()
	var dialer net.Dialer
	var credentials string
	if authorized {
		dialer.LocalAddr, credentials = &net.TCPAddr{IP: net.ParseIP(insider)}, "Authorization: Basic YW5uOnNlY3JldA==\r\nX-Status: 200\r\n"
	}
	conn := must(dialer.DialContext(t.Context(), "tcp", address))
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(testkit.Patience))
	fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: %s\r\nConnection: close\r\n%s\r\n", path, host, credentials)
	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		t.Fatalf("%s%s: %v", host, path, err)
	}
	defer response.Body.Close()
	if location, err := response.Location(); err == nil {
		return reply{status: response.StatusCode, uri: location.RequestURI()}
	}
	return reply{response.StatusCode, seenIn(response.Header).Backend, seenIn(response.Header).URI}
}

func randomPath(r *rand.Rand, cases []nginxCase) string {
	path := ""
	if declared := pick(r, cases...).path; slices.Contains(literalPaths[1:], declared) && r.IntN(2) == 0 {
		path = strings.TrimSuffix(declared, "/") + pick(r, "", "", "x")
	}
	for range r.IntN(4) {
		path += "/" + pick(r, pathSegments...)
	}
	if path == "" || r.IntN(5) == 0 {
		path += "/"
	}
	return path
}

// respell changes a path in ways that a proxy or a backend may undo.
func respell(r *rand.Rand, path string) string {
	for range 1 + r.IntN(2) {
		i := r.IntN(len(path))
		with := pick(r, fmt.Sprintf("%%%02x", path[i]), fmt.Sprintf("%%%02X", path[i]), strings.ToUpper(path[i:i+1]),
			path[i:i+1]+pick(r, ";x", "%0A", "%23", "%3F", "%25", "%", "%zz", "%40", "%C3%A9", "#", "."))
		if path[i] == '/' {
			with = pick(r, "//", "/./", "/x/../", "/x/%2e%2E/", "/%2F", "/x/..%2f", "/;x/", "/x/..;/", `/x\..\`, "/%5C")
			if i > 0 && r.IntN(3) == 0 {
				with = pick(r, "%2F", `\`, ";x/")
			}
		}
		path = path[:i] + with + path[i+1:]
	}
	return path
}

// TestIngressAgainstNginx sends the same requests to Debian's nginx and to Envoy, for random Ingresses.
func TestIngressAgainstNginx(t *testing.T) {
	short.Soak(t)
	const hosts = 60
	r := rand.New(rand.NewPCG(testkit.Seed(t), 0))
	f := startEdgeProxy(t, "ingress-nginx", "")
	authorizer := f.serve(t, "nginx-auth", http.HandlerFunc(urlAuthorizer))
	objects := []object{ingress("ready", "", "ready.test Prefix / a")}
	cases, servers := make([][]nginxCase, hosts), make([]string, hosts)
	for i := range hosts {
		cases[i] = randomHost(r)
		servers[i] = nginxLocations(cases[i])
		for j, c := range cases[i] {
			objects = append(objects, ingress(fmt.Sprintf("h%d-%d", i, j), c.annotations(authorizer), fmt.Sprintf("h%d.test %s %s %s", i, c.pathType, c.path, c.backend)))
		}
	}
	nginx := startNginx(t, servers, authorizer)
	// Converted documents order their regular expressions in another way.
	for _, convert := range []bool{false, true} {
		t.Run(fmt.Sprintf("convert=%t", convert), func(t *testing.T) {
			f := newFleet(t, f.name, f.envoy)
			f.migrate(t, convert, "", objects...)
			f.eventually(t, call{url: "http://ready.test/", want: "a"})
			f.compareWithNginx(t, r, nginx, cases, servers)
		})
	}
}

// compareWithNginx sends random requests to each host. servers has nginx's configuration for each.
func (f *fleet) compareWithNginx(t *testing.T, r *rand.Rand, nginx string, cases [][]nginxCase, servers []string) {
	t.Helper()
	const requests = 50
	statuses, deniedSpellings := map[int]int{}, 0
	for i := range cases {
		host := fmt.Sprintf("h%d.test", i)
		both := func(path string, authorized bool) (old, now reply) {
			return sendVerbatim(t, nginx, host, path, authorized), sendVerbatim(t, f.address(80), host, path, authorized)
		}
		for range requests {
			path, authorized := randomPath(r, cases[i]), r.IntN(2) == 0
			old, now := both(path+pick(r, "", "?q=1"), authorized)
			if statuses[old.status]++; old != now {
				t.Fatalf("%s%s (authorized: %t): nginx gives %v, and Envoy %v\n%v\n%s", host, path, authorized, old, now, cases[i], servers[i])
			}
			path = respell(r, path)
			if old, now = both(path, false); old.status != http.StatusUnauthorized && old.status != http.StatusForbidden {
				continue
			}
			deniedSpellings++
			// Envoy resolves dot segments in its own way, and forwards the resolved path. That is harmless
			// only if nginx admits that path too.
			if now.backend != "" && sendVerbatim(t, nginx, host, resolveLikeEnvoy(path), false).backend != now.backend {
				t.Fatalf("%s%s: nginx denies it, but Envoy gives %v\n%v\n%s", host, path, now, cases[i], servers[i])
			}
		}
	}
	t.Logf("ordinary requests by status: %v; spellings that nginx denies: %d", statuses, deniedSpellings)
	if len(statuses) < 4 || deniedSpellings < len(cases) {
		t.Error("the requests are too uniform")
	}
}

// resolveLikeEnvoy removes dot segments. A backslash separates segments, and an escaped slash does not.
func resolveLikeEnvoy(path string) string {
	path = strings.NewReplacer(`\`, "/", "%2e", ".", "%2E", ".").Replace(path)
	var segments []string
	for segment := range strings.SplitSeq(path[1:], "/") {
		if segment == ".." || strings.HasPrefix(segment, "..;") {
			segments = segments[:max(0, len(segments)-1)]
		} else if segment != "." && !strings.HasPrefix(segment, ".;") {
			segments = append(segments, segment)
		}
	}
	return "/" + strings.Join(segments, "/")
}

// TestIngressComparison checks --old and --new with both real proxies.
func TestIngressComparison(t *testing.T) {
	f := startEdgeProxy(t, "ingress-comparison", "")
	cases := []nginxCase{{path: "/", pathType: "Prefix", backend: "a"}, {path: "/a/", pathType: "Prefix", backend: "b", access: "addresses"}}
	nginx := startNginx(t, []string{"absolute_redirect off;\n" + nginxLocations(cases)}, "127.0.0.1:1")
	input := f.migrate(t, false, "", ingress("web", "", "h0.test Prefix / a"), ingress("admin", cases[1].annotations(""), "h0.test Prefix /a/ b"))
	f.eventually(t, call{url: "http://h0.test/", want: "a"})
	report := output(t, filepath.Join(bin, "envoy-control-plane"), "ingress", "check", "-f", input, "--old", "http://"+nginx, "--new", "http://"+f.address(80))
	if !strings.Contains(report, "The proxies agree on all requests (12).") {
		t.Error(report)
	}
}
