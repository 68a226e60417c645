//go:build full

package gateway

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// snippetPath is an Ingress with one path of the type Prefix.
type snippetPath struct {
	path, backend string
	// private means that only [insider] is admitted.
	private bool
	// snippet is a configuration-snippet, and target a rewrite-target.
	snippet, target string
}

// snippetHost is a host that the test writes for both proxies. Its longest path comes first.
type snippetHost struct {
	serverSnippet string
	paths         []snippetPath
	// requests must get the same responses from both. denied must not reach a backend for a stranger.
	requests, denied string
}

// cloudSnippet has the forms that Nextcloud's chart documents.
const cloudSnippet = `server_tokens off; proxy_hide_header X-Powered-By;
rewrite ^/.well-known/webfinger /index.php/.well-known/webfinger last;
rewrite ^/.well-known/host-meta /public.php?service=host-meta last;
rewrite ^/.well-known/host-meta.json /public.php?service=host-meta-json;
location = /.well-known/carddav { return 301 $scheme://$host/remote.php/dav; }
location = /robots.txt { allow all; log_not_found off; access_log off; }
location ~ ^/(?:build|tests|config|lib|3rdparty|templates|data)/ { deny all; }
location ~ ^/(?:autotest|occ|issue|indie|db_|console) { deny all; }`

var snippetHosts = []snippetHost{{
	serverSnippet: cloudSnippet,
	paths:         []snippetPath{{path: "/", backend: "a"}},
	requests: `/ /.well-known/webfinger?resource=acct:a%40b /.well-known/webfingers/x /xwell-known/webfinger /.well-known/WEBFINGER
		/.well-known/host-meta /.well-known/host-meta.json?z=1&a /.well-known/carddav /.well-known/carddav?q /.well-known/carddav/
		/robots.txt /config/config.php /config /Config/x /occ /db_x /apps/config/x /remote.php/dav/a;b.txt /remote.php/a%2Fb//c`,
	denied: `//config/x /%63onfig/x /config%2Fx /%2Fconfig/x /config;x/y /x/..%2Fconfig/x /x/../occ`,
}, {
	// A rewrite takes the backend and the protection of its target, and a redirect precedes both.
	serverSnippet: `rewrite ^/in/(.*)$ /admin/in/$1 last; rewrite ^/admin/help$ /help? last; rewrite ^/pub(.*) /open/$1 last;
		rewrite ^/leak /secret/x; rewrite ^/admin/old/(.*) https://new.test/a/$1?b=c permanent; location /secret { deny all; }`,
	paths: []snippetPath{
		{path: "/admin", backend: "b", private: true, snippet: `rewrite ^(/admin)$ $1/ redirect; rewrite ^/admin/out$ /out?a=b? last;`},
		{path: "/open", backend: "c"},
		{path: "/", backend: "a", snippet: `rewrite ^/door$ /admin/door last;`},
	},
	requests: `/in/x?q /in/ /in /admin/help?q /admin/helps /pub/x /pubx /leak /admin/old/x /admin/old/x?q /admin /admin?q /admin/
		/admin/out?q /door /doors`,
	denied: `/pub../admin/x /pub..%2Fadmin/x /pub/..%2f..%2fadmin/x /pub%2e%2e/secret /pub..;/admin/x /%69n/x /in/%0Ax //admin/x
		/pub..%5Cadmin/x`,
}, {
	paths: []snippetPath{
		{path: "/gone", backend: "a", snippet: `return 410;`},
		{path: "/text", backend: "a", private: true, snippet: `default_type text/plain; add_header X-Powered-By us; return 200 'a\n%b';`},
		{path: "/move", backend: "a", private: true, snippet: `return 308 https://new.test:8443/v2$request_uri;`},
		{path: "/api", backend: "b", private: true, snippet: `rewrite (?i)/api/(.*) /$1 break;`},
		{path: "/", backend: "a", snippet: `rewrite ^/old/(.*)$ /new/$1 break; rewrite ^/go/(.*) /$1? redirect;
			rewrite ^/all https://new.test$request_uri? permanent; rewrite \.htm$ /page break; rewrite ^/(.*)/$ /$1 permanent;`},
	},
	requests: `/gone /gone/x /text /move/a%20b?q /api /api/x?q /api/x/api/y /x/api/y /old/a%20b?q /OLD/x /go/x?q /all/x?q /a.htm
		/a.html /dir/?q /`,
	denied: `//gone /gone;x`,
}, {
	// The snippet precedes rewrite-target.
	paths: []snippetPath{
		{path: "/app(/|$)(.*)", backend: "a", target: "/$2", snippet: `rewrite ^(/app)$ $1/ redirect; rewrite ^/app/raw /raw/x break;`},
		{path: "/docs/(.*)", backend: "a", private: true, target: "https://docs.test/v1/$1"},
		{path: "/", backend: "b"},
	},
	requests: `/app /app?q /APP /app/ /app/x /app/raw/y /docs/a/b?q /DOCS/a /docs`,
}, {
	serverSnippet: `location = /a.txt { return 200 'text'; } location ~ \.txt$ { deny all; } location /b { return 302 /c?d; }
		location ~* ^/foo(.*) { return 308 /bar$1$is_args$args; } location ~ ^/b/c$ { return 204; }
		location /r/ { rewrite ^/r/(\d+)$ https://new.test/$1 redirect; } location /no { return 403 'no'; }`,
	paths:    []snippetPath{{path: "/b/c", backend: "b"}, {path: "/", backend: "a"}},
	requests: `/a.txt /b.txt /b.TXT /b?q /bx /b/c /b/c/d /FOO/x?q /foo /r/12 /r/x /no/x /`,
	denied:   `//no //b`,
}, {
	serverSnippet: `rewrite ^/keep$ /kept last; return 301 https://new.test$request_uri;`,
	paths:         []snippetPath{{path: "/", backend: "a", private: true}},
	requests:      `/ /a/b?q /keep`,
}}

func (h snippetHost) ingresses(host string) (objects []object) {
	for i, p := range h.paths {
		o := ingress(fmt.Sprintf("%s-%d", host, i), "", fmt.Sprintf("%s.test Prefix %s %s", host, p.path, p.backend))
		annotate := func(name, value string) {
			if value != "" {
				o["metadata"].(object)["annotations"].(object)["nginx.ingress.kubernetes.io/"+name] = value
			}
		}
		annotate("configuration-snippet", p.snippet)
		annotate("rewrite-target", p.target)
		if i == 0 {
			annotate("server-snippet", h.serverSnippet)
		}
		if p.private {
			annotate("whitelist-source-range", insider)
		}
		objects = append(objects, o)
	}
	return objects
}

// nginxServer returns the directives in the order of ingress-nginx's template.
func (h snippetHost) nginxServer() string {
	text := "port_in_redirect off; default_type text/html; types { text/plain txt; } root missing;\n" + h.serverSnippet + "\n"
	isRegex := slices.ContainsFunc(h.paths, func(p snippetPath) bool { return p.target != "" })
	for _, p := range h.paths {
		body := p.snippet
		if p.private {
			body = "allow " + insider + "; deny all; " + body
		}
		if p.target != "" {
			body += fmt.Sprintf(` rewrite "(?i)%s" %s break;`, p.path, p.target)
		}
		body = " { " + body + " proxy_pass http://" + backends[p.backend].address + "; }\n"
		switch {
		case isRegex:
			text += `location ~* "^` + p.path + `"` + body
		case p.path == "/":
			text += "location /" + body
		default:
			text += "location " + p.path + "/" + body + "location = " + p.path + body
		}
	}
	return text
}

// snippetReply is what a proxy does with a request. Only a response with 200 from the proxy itself has a body.
type snippetReply struct {
	status                                               int
	backend, uri, location, poweredBy, contentType, body string
}

func askVerbatim(t *testing.T, address, host, path, from string) snippetReply {
	t.Helper()
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}
	conn := must(dialer.DialContext(t.Context(), "tcp", address))
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(testkit.Patience))
	fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: %s\r\nConnection: close\r\n\r\n", path, host)
	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		t.Fatalf("%s%s: %v", host, path, err)
	}
	defer response.Body.Close()
	header := response.Header
	r := snippetReply{
		status: response.StatusCode, backend: seenIn(header).Backend, uri: seenIn(header).URI,
		location: header.Get("Location"), poweredBy: header.Get("X-Powered-By"),
	}
	if r.status == http.StatusOK && r.backend == "" {
		r.contentType, r.body = header.Get("Content-Type"), string(must(io.ReadAll(response.Body)))
	}
	return r
}

// TestSnippetsAgainstNginx sends the same requests to Debian's nginx and to Envoy.
func TestSnippetsAgainstNginx(t *testing.T) {
	proxy := startEdgeProxy(t, "ingress-snippets", "")
	objects := []object{ingress("secure", "force-ssl-redirect: true\nconfiguration-snippet: rewrite ^/a$ /b redirect; "+
		"rewrite ^/c$ /d break;\nserver-snippet: rewrite ^/e$ /f last;", "secure.test Prefix / a")}
	var servers []string
	for i, h := range snippetHosts {
		objects = append(objects, h.ingresses(fmt.Sprint("h", i))...)
		servers = append(servers, h.nginxServer())
	}
	nginx := startNginx(t, servers, "127.0.0.1:1")
	for _, convert := range []bool{false, true} {
		t.Run(fmt.Sprintf("convert=%t", convert), func(t *testing.T) {
			f := newFleet(t, proxy.name, proxy.envoy)
			f.migrate(t, convert, "", objects...)
			// A response precedes the redirect to HTTPS, and a rewrite follows it.
			f.eventually(t, redirect("http://secure.test/a", "302", "http://secure.test/b"))
			f.eventually(t, redirect("http://secure.test/c", "308", "https://secure.test/c"))
			f.eventually(t, redirect("http://secure.test/e", "308", "https://secure.test/e"))
			f.eventually(t, call{url: "https://secure.test/e", want: "a", saw: seen{URI: "/f"}})
			f.eventually(t, call{url: "http://h0.test/.well-known/host-meta", want: "a", saw: seen{URI: "/public.php?service=host-meta"}})
			for i, h := range snippetHosts {
				f.compareSnippets(t, nginx, fmt.Sprintf("h%d.test", i), h)
			}
			// A captured text changes neither the host nor another header.
			for path, want := range map[string]string{
				"/go//evil.test": "http://h2.test//evil.test", "/go/%0d%0aA:b": "http://h2.test/%0d%0aA:b", "/go/a%3Fb": "http://h2.test/a%3Fb",
			} {
				if got := askVerbatim(t, f.address(80), "h2.test", path, insider); !strings.EqualFold(got.location, want) {
					t.Errorf("%s: got %+v, want a redirect to %s", path, got, want)
				}
			}
		})
	}
}

func (f *fleet) compareSnippets(t *testing.T, nginx, host string, h snippetHost) {
	t.Helper()
	const stranger = "127.0.0.1"
	for path := range strings.FieldsSeq(h.requests) {
		for _, from := range []string{stranger, insider} {
			old, now := askVerbatim(t, nginx, host, path, from), askVerbatim(t, f.address(80), host, path, from)
			if old != now {
				t.Errorf("%s%s from %s:\nnginx: %+v\nEnvoy: %+v", host, path, from, old, now)
			}
		}
	}
	for path := range strings.FieldsSeq(h.denied) {
		if got := askVerbatim(t, f.address(80), host, path, stranger); got.backend != "" {
			t.Errorf("%s%s reaches a backend: %+v", host, path, got)
		}
	}
}
