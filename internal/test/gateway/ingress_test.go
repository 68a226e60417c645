//go:build full

package gateway

import (
	"encoding/json"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
)

// ingress returns an Ingress. annotations are lines of the form "name: value", without their prefix. A
// rule is "HOST TYPE PATH SERVICE", where the host "_" is none, "tls HOST SECRET" or "default SERVICE".
func ingress(name, annotations string, rules ...string) object {
	metadata, notes, spec := object{"name": name}, object{}, object{}
	if namespace, name, ok := strings.Cut(name, "/"); ok {
		metadata = object{"namespace": namespace, "name": name}
	}
	for line := range strings.Lines(annotations) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), ": ")
		notes["nginx.ingress.kubernetes.io/"+key] = value
	}
	metadata["annotations"] = notes
	backend := func(name string) object { return object{"service": object{"name": name, "port": object{"number": 80}}} }
	var hosts []object
	for _, rule := range rules {
		switch words := strings.Fields(rule); words[0] {
		case "tls":
			spec["tls"] = []object{{"hosts": words[1:2], "secretName": words[2]}}
		case "default":
			spec["defaultBackend"] = backend(words[1])
		default:
			path := object{"pathType": words[1], "path": words[2], "backend": backend(words[3])}
			hosts = append(hosts, object{"host": strings.TrimPrefix(words[0], "_"), "http": object{"paths": []object{path}}})
		}
	}
	spec["rules"] = hosts
	return object{"apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": metadata, "spec": spec}
}

func nginxConfigMap(data object) object {
	metadata := object{"name": "controller", "labels": object{"app.kubernetes.io/name": "ingress-nginx"}}
	return object{"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data}
}

// nginxPasswords has the user ann with the password "secret".
const nginxPasswords = "ann:$apr1$saltsalt$LrttParrLPdxvgutaSXWJ0\n"

// passwordSecret returns a Secret for ingress-nginx. ecpctl restricts it to one fleet.
func passwordSecret(name string) object {
	return object{"apiVersion": "v1", "kind": "Secret", "metadata": object{"name": name}, "stringData": object{"auth": nginxPasswords}}
}

// caSecret returns a Secret for auth-tls-secret.
func caSecret(name string) object {
	return object{"apiVersion": "v1", "kind": "Secret", "metadata": object{"name": name}, "stringData": object{"ca.crt": certs[name].pem}}
}

// migrate applies objects, of which the first is the oldest, with the commands of the guide: either directly,
// or after converting them. It returns the name of the input file. annotations are those of the Gateway, in YAML.
func (f *fleet) migrate(t *testing.T, convert bool, annotations string, objects ...object) string {
	t.Helper()
	gateway, _ := parse(`--- Gateway edge
metadata: {annotations: {ecp.internal/ingress-classes: _, `+annotations+`}}
allowedListeners: {namespaces: {from: All}}
listeners:
- {name: http, port: 80, protocol: HTTP, allowedRoutes: {namespaces: {from: All}}}
- {name: https, port: 443, protocol: HTTPS, allowedRoutes: {namespaces: {from: All}}, tls: {certificateRefs: [{name: site}]}}`, f.ip)
	for i, o := range objects {
		o["metadata"].(object)["creationTimestamp"] = time.Unix(int64(i+1), 0).UTC()
	}
	dir := t.TempDir()
	write := func(name string, text []byte) string {
		if err := os.WriteFile(filepath.Join(dir, name), text, 0o600); err != nil {
			t.Fatal(err)
		}
		return filepath.Join(dir, name)
	}
	list := func(name string, items []object) string {
		return write(name, must(json.Marshal(object{"kind": "List", "items": items})))
	}
	input, served := list("input.json", append(gateway, objects...)), list("gateway.json", gateway)
	converted := func(args ...string) string {
		args = append([]string{"ingress", "convert", "-f", input, "--service", "none"}, args...) // a fleet has no load balancer
		return write("converted.yaml", []byte(output(t, filepath.Join(bin, "envoy-control-plane"), args...)))
	}
	if convert {
		served = converted()
		objects = slices.DeleteFunc(slices.Clone(objects), func(o object) bool { return o["kind"] == "Ingress" || o["kind"] == "Secret" })
	} else if objects[0]["kind"] == "ConfigMap" {
		served = converted("--gateway-only")
	}
	output(t, filepath.Join(bin, "ecpctl"), "apply", "-f", served, "-f", list("objects.json", append(objects, passwordSecret(f.name+"-users"))),
		"--server", cluster.URLs()[0], "--fleet", f.name, "--prune", "--force", "--strategy", "now")
	f.awaitRevision(t, must(api.GetFleet(t.Context(), f.name)).Revision)
	return input
}

// documentsIn returns the objects in the notation of [parse].
func documentsIn(text string) []object {
	documents, _ := parse(text, "")
	return documents
}

func TestIngress(t *testing.T) {
	proxy := startEdgeProxy(t, "ingress", "")
	authorizer := proxy.serve(t, "nginx-auth", http.HandlerFunc(urlAuthorizer))
	if _, err := api.PutEndpoints(t.Context(), "team/auth", assignment("team/auth", []string{authorizer})); err != nil {
		t.Fatal(err)
	}
	const inside, password = "127.0.0.9", "Authorization: Basic YW5uOnNlY3JldA=="
	admitted := headers{"X-Status: 200"}
	for _, s := range []struct {
		name, gateway string
		objects       []object
		calls         []call
		// convert repeats the scenario with the output of "ingress convert".
		convert bool
	}{{
		name: "plain", convert: true,
		objects: []object{ingress("app", "", "x.test Prefix / a")},
		calls: []call{
			{url: "http://x.test/a%2Fb//c?d", want: "a", saw: seen{URI: "/a%2Fb//c?d"}, gotHeader: headers{"Strict-Transport-Security"}},
			{url: "https://x.test/", want: "a", serverCert: "site", gotHeader: headers{"Strict-Transport-Security: max-age=31536000; includeSubDomains"}},
			{url: "ws://x.test/", want: "a"},
			{url: "http://y.test/", want: "404"},
			{
				url: "https://x.test/", want: "a", from: inside,
				header: headers{
					"X-Forwarded-For: 192.0.2.1", "X-Forwarded-Host: y", "X-Forwarded-Port: 1", "X-Forwarded-Proto: y", "X-Scheme: y",
					"X-Real-IP: 192.0.2.1", "Proxy: y", "X-Auth-Request-Redirect: /", "Ssl-Client-Verify: SUCCESS", "Remote_User: root",
					"Ssl.Client.Verify: SUCCESS", "X.Real.IP: 192.0.2.1", "App.Version: 1",
				},
				sawHeader: headers{
					"X-Forwarded-For: " + inside, "X-Forwarded-Host: x.test", "X-Forwarded-Port: 443", "X-Forwarded-Proto: https", "X-Scheme: https",
					"X-Real-IP: " + inside, "Proxy", "X-Auth-Request-Redirect", "Ssl-Client-Verify", "Remote_User",
					"Ssl.Client.Verify", "X.Real.IP", "App.Version: 1",
				},
			},
		},
	}, {
		name: "hosts",
		objects: []object{
			ingress("app", "server-alias: alias.test, y.test\nfrom-to-www-redirect: true", "x.test Prefix /app a"),
			ingress("backup", "", "y.test Exact /app a", "default c"), ingress("team/late", "", "y.test Exact /app a", "y.test Prefix /team a"),
			ingress("wild", "", "*.w.test Prefix / b"), ingress("one", "", "one.w.test Prefix /only a"), ingress("unknown", "", "default c"),
		},
		calls: []call{
			{url: "http://x.test/app/x", want: "a"},
			{url: "http://x.test/other", want: "404"},
			{url: "http://alias.test/app", want: "a"},
			redirect("http://www.x.test/p?q", "308", "http://x.test/p?q"),
			{url: "http://y.test/app", want: "a"},
			{url: "http://y.test/app/", want: "c"},
			{url: "http://y.test/team", want: "b"},
			{url: "http://A.w.test/", host: "A.w.test:80", want: "b"},
			{url: "http://a.b.w.test/", want: "c"},
			{url: "http://one.w.test/", want: "404"},
			{url: "https://z.test/", want: "c"},
		},
	}, {
		name: "an escaped parent segment does not leave a path", convert: true,
		objects: []object{
			ingress("app", "", "x.test Prefix /api a", "x.test Prefix / b", "y.test Prefix /api a", "z.test Prefix /api a"),
			ingress("page", "rewrite-target: /index.html", "z.test Prefix / b"),
			ingress("api", "denylist-source-range: "+inside+"\nforce-ssl-redirect: true", "mixed.test Prefix /api a"), ingress("public", "", "mixed.test Prefix / a"),
			ingress("one", "denylist-source-range: "+inside, "same.test Prefix /api a"), ingress("two", "denylist-source-range: "+inside, "same.test Prefix / b"),
			ingress("unknown", "denylist-source-range: "+inside, "_ Prefix /other c"),
		},
		calls: []call{
			{url: "http://x.test/api/..%2Fadmin", want: "400"},
			{url: "http://x.test/api/a%2Fb//c", want: "a"},
			{url: "http://y.test/api/..%2Fadmin", want: "400"},
			{url: "http://y.test/api/a%2Fb//c", want: "a"},
			{url: "http://z.test/api/..%2Fadmin", want: "400"},
			{url: "http://z.test/api/a%2Fb//c", want: "a"},
			{url: "http://same.test/api/a%2Fb//c", want: "a"},
			{url: "http://same.test//api", from: inside, want: "403"},
			{url: "http://mixed.test//api", want: "400"},
			{url: "http://mixed.test/%2Fapi", want: "400"},
			{url: "http://mixed.test/api;a", want: "400"},
			{url: "http://mixed.test/job/a%2Fb//c;d", want: "a", saw: seen{URI: "/job/a%2Fb//c;d"}},
		},
	}, {
		name: "a rewrite creates no dot segment", convert: true,
		objects: []object{ingress("pub", "rewrite-target: /public/$1", "x.test ImplementationSpecific /pub(.*) a")},
		calls: append(gets("x.test", "400", "/pub../admin", "/PUB..", "/pub..%2fadmin"),
			rewrite("/pub/v1..v2/.a", "/public//v1..v2/.a"), rewrite("/pub..a", "/public/..a")),
	}, {
		name:    "a path without a host",
		objects: []object{ingress("app", "app-root: /api", "_ Prefix /api a")},
		calls:   []call{{url: "http://z.test/api", want: "a"}, {url: "http://z.test/api/..%2Fadmin", want: "400"}, {url: "http://z.test/x", want: "404"}},
	}, {
		name: "certificates", convert: true,
		objects: []object{
			ingress("app", "auth-type: basic\nauth-secret: ingress-users", "second.test Prefix / a", "tls second.test second"),
			ingress("solver", "whitelist-source-range: 0.0.0.0/0,::/0", "second.test ImplementationSpecific /.well-known/acme-challenge/token b"),
			ingress("both", "ssl-redirect: false", "second.test Prefix /both c"), ingress("forced", "force-ssl-redirect: true", "x.test Prefix /a a"),
			ingress("team/wild", "", "*.w.test Prefix / a", "tls *.w.test site"), ingress("one", "", "one.w.test Prefix / a"),
		},
		calls: []call{
			{url: "https://second.test/", header: headers{password}, want: "a", serverCert: "second"},
			{url: "http://second.test/x?y", header: headers{"X-Forwarded-Proto: https"}, want: "308", gotHeader: headers{"Location: https://second.test/x?y"}},
			{url: "http://second.test/.well-known/acme-challenge/token", want: "b"},
			{url: "http://second.test/.well-known/acme-challenge/other", want: "308"},
			{url: "https://second.test/.well-known/acme-challenge/other", want: "401"},
			{url: "http://second.test/both", want: "c"},
			{url: "https://192.0.2.1/", host: "second.test", header: headers{password}, want: "a", serverCert: "site"}, // without SNI
			{url: "https://x.test/", host: "second.test", want: "401"},
			{url: "https://x.test/", host: "two.w.test", want: "b"},
			{url: "https://two.w.test/", host: "second.test", want: "421"},
			{url: "http://x.test/a", want: "308"},
			{url: "http://x.test/b", want: "308"},
			{url: "https://x.test/a", want: "a", serverCert: "site"},
			{url: "https://two.w.test/", want: "b", serverCert: "second"},
			{url: "https://one.w.test/", want: "a", serverCert: "second"},
			{url: "http://one.w.test/", want: "308"},
		},
	}, {
		name: "client certificates", convert: true, gateway: `ecp.internal/trusted-hops: "1"`,
		objects: []object{
			caSecret("ca"), ingress("team/wild", "", "*.test Prefix / a", "tls *.test site"),
			ingress("app", "auth-tls-secret: default/ca\nauth-tls-pass-certificate-to-upstream: true\nserver-alias: alias.test", "x.test Prefix / a", "tls x.test second"),
			ingress("more", "ssl-redirect: false", "x.test Prefix /more c"), ingress("solver", "", "x.test Exact /.well-known/acme-challenge/token c"),
			ingress("optional", "auth-tls-secret: ca\nauth-tls-verify-client: optional", "y.test Prefix / a", "tls y.test second"),
		},
		calls: []call{
			{
				url: "https://x.test/", cert: "client", want: "a", header: headers{"Ssl-Client-Subject-Dn: CN=root"},
				gotHeader: headers{"Strict-Transport-Security: max-age=31536000; includeSubDomains"},
				sawHeader: headers{
					"Ssl-Client-Verify: SUCCESS", "Ssl-Client-Subject-Dn: CN=client", "Ssl-Client-Issuer-Dn: CN=ca",
					"Ssl-Client-Cert: " + strings.ReplaceAll(url.QueryEscape(certs["client"].pem), "+", "%20"),
				},
			},
			{url: "https://x.test/", want: "refused"},
			{url: "https://x.test/more", cert: "other-client", want: "refused"},
			{url: "https://alias.test/", want: "refused"},
			{url: "https://alias.test/more", cert: "client", want: "c"},
			{url: "http://x.test/more", header: headers{"X-Forwarded-Proto: https"}, want: "308"},
			{url: "http://alias.test/", header: headers{"X-Forwarded-Proto: https"}, want: "308"},
			{url: "http://x.test/.well-known/acme-challenge/token", want: "c"},
			{url: "https://w.test/", host: "x.test", want: "421"},
			{url: "https://unknown.example/", host: "X.test.:443", want: "421"},
			{url: "https://unknown.example/", host: "alias.test", want: "421"},
			{url: "https://y.test/", host: "x.test", want: "421"},
			{url: "https://y.test/", want: "a", header: headers{"Ssl-Client-Verify: SUCCESS"}, sawHeader: headers{"Ssl-Client-Verify: NONE", "Ssl-Client-Subject-Dn"}},
			{url: "https://y.test/", cert: "client", want: "a", sawHeader: headers{"Ssl-Client-Verify: SUCCESS", "Ssl-Client-Cert"}},
			{url: "https://y.test/", cert: "other-client", want: "refused"},
		},
	}, {
		name: "passthrough", convert: true,
		objects: []object{
			ingress("app", "ssl-passthrough: true\nssl-redirect: false\nbackend-protocol: HTTPS\ndenylist-source-range: "+inside, "x.test Prefix / tls-a"),
			ingress("path", "ssl-redirect: false", "x.test Prefix /b b"), ingress("redirected", "ssl-passthrough: true", "y.test Prefix / tls-b", "tls y.test second"),
			ingress("team/wild", "", "*.test Prefix / a", "tls *.test site"),
		},
		calls: []call{
			{url: "https://x.test/b", cert: "client", want: "tls-a", serverCert: "backend", saw: seen{SNI: "x.test", Client: "client"}},
			{url: "https://x.test/", from: inside, want: "refused"},
			{url: "http://x.test/", want: "tls-a"},
			{url: "http://x.test/b", want: "b"},
			{url: "https://y.test/", want: "tls-b", serverCert: "backend"},
			{url: "http://y.test/", want: "308"},
			{url: "https://w.test/", host: "x.test", want: "421"},
			{url: "https://unknown.example/", host: "x.test", want: "421"},
		},
	}, {
		name: "rewrites and redirects",
		objects: []object{
			ingress("api", "rewrite-target: /v1 %/$2$3\nx-forwarded-prefix: /api\nupstream-vhost: inner.test", "x.test ImplementationSpecific /api(/|$)(.*) a"),
			ingress("web", "app-root: /home", "x.test Prefix / b", "x.test Exact /exact c"),
			ingress("moved", "permanent-redirect: https://new.test$request_uri\npermanent-redirect-code: 308", "old.test Prefix / a"),
			ingress("away", "temporal-redirect: http://new.test:81/p?q=1", "old.test Prefix /away a"),
			ingress("url", "rewrite-target: https://new.test/", "url.test Prefix / a"),
		},
		calls: []call{
			{url: "http://x.test/API/a%20b?c", want: "a", saw: seen{URI: "/v1%20%25/a%20b?c", Host: "inner.test"}, sawHeader: headers{"X-Forwarded-Prefix: /api"}},
			{url: "http://x.test/apix", want: "b"},
			{url: "http://x.test/EXACTLY", want: "c"},
			redirect("http://x.test/", "302", "http://x.test/home"),
			redirect("http://old.test/a?b", "308", "https://new.test/a?b"), redirect("http://old.test/away/x", "302", "http://new.test:81/p?q=1"),
			redirect("http://url.test/x", "302", "https://new.test/"),
		},
	}, {
		name: "access control",
		objects: []object{
			ingress("web", "", "x.test Prefix / a"),
			ingress("admin", "whitelist-source-range: 127.0.0.8/29\ndenylist-source-range: 127.0.0.10", "x.test Prefix /@me b"),
			ingress("wiki", "auth-type: basic\nauth-secret: default/ingress-users\nauth-realm: 100% \"staff\"", "x.test Prefix /wiki c"),
			ingress("hidden", `server-snippet: location /metrics { deny all; } location ~* \.(env|git)$ { return 404; }`, "y.test Prefix /metrics/x a", "y.test Prefix / a"),
		},
		calls: []call{
			{url: "http://x.test/@me", from: inside, want: "b"},
			{url: "http://x.test/@me", from: "127.0.0.10", want: "403"},
			{url: "http://x.test/%40me/x", want: "403"},
			{url: "http://x.test//@me", want: "400"},
			{url: "http://x.test/@mex", want: "a"},
			{url: "http://x.test/wiki", want: "401", gotHeader: headers{`WWW-Authenticate: Basic realm="100% \"staff\""`}},
			{url: "http://x.test/wiki", header: headers{password}, want: "c", sawHeader: headers{"Authorization"}},
			{url: "http://y.test/metrics/x", want: "403"},
			{url: "http://y.test/a/.env", want: "404"},
			{url: "http://y.test/a", want: "a"},
		},
	}, {
		name: "forward authentication", convert: true,
		objects: []object{
			ingress("app", "auth-url: http://"+authorizer+"/check\nauth-response-headers: Remote-User\nauth-signin: https://login.test/?rd=$request_uri\n"+
				"auth-snippet: proxy_set_header X-Forwarded-Host $http_host;", "x.test Prefix / a"),
			ingress("own", "auth-url: https://$host/oauth2/auth\nauth-signin: $scheme://$host/oauth2/start?rd=$escaped_request_uri", "y.test Prefix / a"),
			ingress("team/auth", "", "y.test Prefix /oauth2 auth"),
			ingress("variables", "auth-url: http://"+authorizer+"/check?m=$request_method&a=%25$remote_addr&u=$scheme://$host$request_uri\n"+
				"auth-request-redirect: https://$host/home", "z.test Prefix / a"),
		},
		calls: []call{
			redirect("http://x.test/p", "302", "https://login.test/?rd=/p"),
			{url: "http://x.test/", header: append(headers{"X-Name: ann", "Remote-User: root"}, admitted...), want: "a", sawHeader: headers{"Remote-User: ann"}},
			{
				url: "http://x.test/p?%25REQ(a)%25", header: headers{"X-Status: 403", "X-Auth-Request-Redirect: /x"}, want: "403",
				gotHeader: headers{"Saw-X-Forwarded-Host: x.test", "Saw-X-Auth-Request-Redirect: /p?%25REQ(a)%25"},
			},
			{
				url: "https://z.test/p?q", method: "PUT", header: headers{"X-Status: 403"}, from: inside, want: "403",
				gotHeader: headers{"X-Checked: GET " + authorizer + "/check?m=PUT&a=%25" + inside + "&u=https://z.test/p?q", "Saw-X-Auth-Request-Redirect: https://z.test/home"},
			},
			redirect("https://y.test/p", "302", "https://y.test/oauth2/start?rd=%2Fp"),
			{url: "https://y.test/", header: admitted, want: "a"},
			{url: "https://y.test/", header: headers{"X-Status: 403"}, want: "403", gotHeader: headers{"X-Checked: GET y.test/oauth2/auth"}},
		},
	}, {
		name: "defaults from the ConfigMap",
		objects: []object{
			nginxConfigMap(object{
				"whitelist-source-range": "127.0.0.1", "global-auth-url": "http://" + authorizer + "/", "hsts": false, "enable-underscores-in-headers": true,
			}),
			ingress("app", "", "x.test Prefix / a"), ingress("open", "enable-global-auth: false\nallowlist-source-range: "+inside, "y.test Prefix / b"),
		},
		calls: []call{
			{url: "https://x.test/", header: append(headers{"A_b: c"}, admitted...), want: "a", sawHeader: headers{"A_b: c"}, gotHeader: headers{"Strict-Transport-Security"}},
			{url: "http://x.test/", want: "401"},
			{url: "http://x.test/", from: inside, header: admitted, want: "403"},
			{url: "http://y.test/", from: inside, want: "b"},
			{url: "http://y.test/", want: "403"},
		},
	}, {
		name: "behind a load balancer", convert: true,
		objects: []object{
			nginxConfigMap(object{"use-forwarded-headers": true, "proxy-real-ip-cidr": inside}),
			ingress("app", "force-ssl-redirect: true\nwhitelist-source-range: 192.0.2.1", "x.test Prefix / a"),
			ingress("next", "canary: true\ncanary-by-header: Next", "x.test Prefix / b"),
		},
		calls: []call{
			{
				url: "http://x.test/", from: inside, want: "a",
				header: headers{"X-Forwarded-For: 192.0.2.9, 192.0.2.1", "X-Forwarded-Proto: https", "X-Forwarded-Port: 8443", "X-Real-IP: 192.0.2.9"},
				sawHeader: headers{
					"X-Real-IP: 192.0.2.1", "X-Forwarded-For: 192.0.2.1", "X-Forwarded-Host: x.test", "X-Forwarded-Port: 8443", "X-Scheme: https",
				},
			},
			{url: "http://x.test/", from: inside, header: headers{"X-Forwarded-For: 192.0.2.1", "X-Forwarded-Proto: http", "Next: always"}, want: "308"},
			{url: "http://x.test/", want: "308"},
			{url: "https://x.test/", header: headers{"X-Forwarded-For: 192.0.2.1"}, want: "403"},
			{url: "https://x.test/", from: inside, header: headers{"X-Forwarded-For: 192.0.2.1, 192.0.2.2"}, want: "403"},
			{
				url: "https://x.test/", from: inside, header: headers{"X-Forwarded-For: " + strings.Repeat("192.0.2.9, ", 20) + "192.0.2.1:51234"},
				want: "a", sawHeader: headers{"X-Real-IP: 192.0.2.1"},
			},
		},
	}, {
		name:    "settings of the Gateway",
		gateway: `ecp.internal/trusted-hops: "1", nginx.ingress.kubernetes.io/whitelist-source-range: 127.0.0.0/8`,
		objects: []object{ingress("app", "force-ssl-redirect: true", "x.test Prefix / a")},
		calls: []call{
			{url: "http://x.test/", header: headers{"X-Forwarded-For: " + inside, "X-Forwarded-Proto: https"}, want: "a", sawHeader: headers{"X-Real-IP: " + inside}},
			{url: "http://x.test/", header: headers{"X-Forwarded-For: 192.0.2.1", "X-Forwarded-Proto: https"}, want: "403"},
		},
	}, {
		name: "real IP without trust in the scheme",
		objects: []object{
			nginxConfigMap(object{"enable-real-ip": true}), ingress("app", "force-ssl-redirect: true\nwhitelist-source-range: 192.0.2.1", "x.test Prefix / a"),
		},
		calls: []call{
			{url: "https://x.test/", header: headers{"X-Forwarded-For: 192.0.2.1", "X-Forwarded-Proto: http"}, want: "a", sawHeader: headers{"X-Forwarded-Proto: https"}},
			{url: "http://x.test/", header: headers{"X-Forwarded-For: 192.0.2.1", "X-Forwarded-Proto: https"}, want: "308"},
		},
	}, {
		name:    "PROXY protocol",
		objects: []object{nginxConfigMap(object{"use-proxy-protocol": true}), ingress("app", "whitelist-source-range: 192.0.2.7", "x.test Prefix / a")},
		calls: []call{
			{url: "https://x.test/", preamble: "PROXY TCP4 192.0.2.7 192.0.2.1 40000 80\r\n", want: "a", sawHeader: headers{"X-Real-IP: 192.0.2.7"}},
			{url: "http://x.test/", preamble: "PROXY TCP4 192.0.2.8 192.0.2.1 40000 80\r\n", want: "403"},
		},
	}, {
		name: "canaries",
		objects: []object{
			ingress("app", "denylist-source-range: "+inside, "x.test Prefix / a", "y.test Prefix / a", "z.test Prefix / a"),
			ingress("x", "canary: true\ncanary-by-header: Next\ncanary-by-cookie: next\ncanary-weight: 30", "x.test Prefix / b"),
			ingress("y", "canary: true\ncanary-by-header: Next\ncanary-by-header-pattern: ^v[23]", "y.test Prefix / b"),
			ingress("z", "canary: true\ncanary-by-header: Next\ncanary-by-header-value: yes", "z.test Prefix / b"),
		},
		calls: []call{
			{url: "http://x.test/", header: headers{"Next: always", "Cookie: next=never"}, want: "b"},
			{url: "http://x.test/", header: headers{"Next: never", "Cookie: next=always"}, shares: map[string]int{"a": 100}},
			{url: "http://x.test/", header: headers{"Cookie: a=b; next=always"}, shares: map[string]int{"b": 100}},
			{url: "http://x.test/", shares: map[string]int{"a": 70, "b": 30}},
			{url: "http://x.test/", header: headers{"Next: always"}, from: inside, want: "403"},
			{url: "http://y.test/", header: headers{"Next: v2.1"}, want: "b"},
			{url: "http://y.test/", header: headers{"Next: xv2"}, want: "a"},
			{url: "http://z.test/", header: headers{"Next: yes"}, want: "b"},
			{url: "http://z.test/", header: headers{"Next: always"}, want: "a"},
		},
	}, {
		name: "backend protocols", convert: true,
		objects: append(documentsIn(caBundles+`
--- Service tls-a
ports: [{port: 80, appProtocol: https}]
--- Service b
ports: [{port: 80, appProtocol: kubernetes.io/h2c}]
--- BackendTLSPolicy b
targetRefs: [{group: "", kind: Service, name: tls-b}]
validation: {hostname: backend.test, caCertificateRefs: [{group: "", kind: ConfigMap, name: other-ca}]}`),
			ingress("tls", "backend-protocol: HTTPS", "tls.test Prefix / tls-a", "tls.test Prefix /verified tls-b"),
			ingress("rpc", "backend-protocol: GRPC", "rpc.test Prefix / a"), ingress("rpcs", "backend-protocol: GRPCS", "rpcs.test Prefix / tls-a"),
			ingress("plain", "", "x.test Prefix / a", "x.test Prefix /b b"),
		),
		calls: []call{
			{url: "https://tls.test/", http2: true, want: "tls-a", saw: seen{Proto: "HTTP/1.1", SNI: "none"}},
			{url: "http://tls.test/verified", want: "503"},
			{url: "grpcs://rpc.test/a.B/C", want: "a"},
			{url: "http://rpc.test/", want: "a", saw: seen{Proto: "HTTP/2.0"}},
			{url: "grpcs://rpcs.test/a.B/C", want: "tls-a"},
			{url: "http://x.test/", want: "a", saw: seen{Proto: "HTTP/1.1"}},
			{url: "http://x.test/b", want: "b", saw: seen{Proto: "HTTP/1.1"}},
		},
	}, {
		name: "traffic", convert: true,
		objects: []object{
			ingress("upload", "proxy-body-size: 1k\nproxy-connect-timeout: 600", "x.test Prefix / a"), ingress("slow", "proxy-read-timeout: 1\nproxy-send-timeout: 1", "slow.test Prefix / a"),
			ingress("limited", "limit-rpm: 1\nlimit-burst-multiplier: 2", "limited.test Prefix / a"), ingress("burst", "limit-rps: 7", "burst.test Prefix / a"),
			ingress("cors", "enable-cors: true", "cors.test Prefix / a"),
			ingress("origin", "enable-cors: true\ncors-allow-origin: https://*.o.test, https://p.test", "origin.test Prefix / a"),
			ingress("sticky", "affinity: cookie\nsession-cookie-name: route\nsession-cookie-max-age: 172800\nsession-cookie-samesite: None", "sticky.test Prefix / a"),
			ingress("hash", "upstream-hash-by: $remote_addr", "hash.test Prefix / a"),
			ingress("headers", `configuration-snippet: more_set_headers "X-A: 100%REQ(b)%" 'Server:'; add_header X-B b always; `+
				`proxy_set_header X-User ""; proxy_set_header X-C "c d"; proxy_set_header Upgrade $http_upgrade; `+
				`proxy_hide_header X-A; more_clear_headers X-B X-D; proxy_hide_header X-E;`, "headers.test Prefix / a"),
		},
		calls: []call{
			{url: "http://x.test/", method: "POST", body: 1024, want: "a"},
			{url: "http://x.test/", method: "POST", body: 1025, want: "413"},
			{url: "http://slow.test/", header: headers{"Test-Hang: 1"}, want: "504"},
			{url: "http://burst.test/", want: "a", gotHeader: headers{"X-RateLimit-Limit: 35"}},
			{url: "http://limited.test/", want: "a"},
			{url: "http://limited.test/", want: "a"},
			{url: "http://limited.test/", want: "429"},
			{url: "http://limited.test/", from: inside, want: "a"},
			{
				url: "http://cors.test/", header: headers{"Origin: https://o.test", "Test-Respond: Access-Control-Allow-Credentials: true"},
				want: "a", gotHeader: headers{"Access-Control-Allow-Origin: *", "Access-Control-Allow-Credentials"},
			},
			{
				url: "https://cors.test/", method: "OPTIONS", header: headers{"Origin: https://o.test", "Access-Control-Request-Method: PUT"},
				want: "200", gotHeader: headers{"Access-Control-Allow-Origin: *", "Access-Control-Allow-Credentials"},
			},
			{url: "http://origin.test/", header: headers{"Origin: https://a.o.test"}, want: "a", gotHeader: headers{"Access-Control-Allow-Credentials: true"}},
			{url: "http://origin.test/", header: headers{"Origin: https://q.test"}, want: "a", gotHeader: headers{"Access-Control-Allow-Origin"}},
			{url: "http://sticky.test/", header: headers{"Cookie: route=1"}, want: "a", gotHeader: headers{"Set-Cookie"}},
			{url: "http://hash.test/", want: "a"},
			{
				url: "http://headers.test/", header: headers{"X-User: root", "Test-Respond: Server: app"}, want: "a",
				sawHeader: headers{"X-User", "X-C: c d"}, gotHeader: headers{"X-A: 100%REQ(b)%", "X-B: b", "Server"},
			},
			{
				url: "http://headers.test/", header: headers{"Test-Respond: X-B: app", "Test-Respond: X-D: app", "Test-Respond: X-E: app"}, want: "a",
				gotHeader: headers{"X-B: b", "X-D", "X-E"},
			},
		},
	}} {
		run := func(t *testing.T, convert bool) {
			t.Helper()
			f := newFleet(t, proxy.name, proxy.envoy)
			f.migrate(t, convert, s.gateway, s.objects...)
			f.eventually(t, s.calls[0])
			f.check(t, s.calls...)
			if first := s.calls[0]; backends[first.want] != nil {
				if got := must(api.Explain(t.Context(), f.name, wire.ExplainRequest{URL: first.url})); got.Outcome == wire.ExplainUnknown {
					t.Errorf("explain %s: %+v", first.url, got)
				}
			}
			if s.name == "certificates" { // the listener without a hostname serves this host too, but is not how clients reach it
				routes := string(must(json.Marshal(must(api.RouteMap(t.Context(), f.name, client.RouteMapQuery{})))))
				if n := strings.Count(routes, `"hostnames":["second.test"]`); n != 2 {
					t.Errorf("the route map has second.test %d times, want once for each port", n)
				}
			}
			if s.name == "client certificates" && !convert {
				f.change(t, f.update("--- ClientTrafficPolicy own\nhttp3: {}\nheaders: {lateResponseHeaders: {set: [{name: Own, value: kept}]}}"))
				f.eventually(t, call{url: "https://x.test/", cert: "client", want: "a", gotHeader: headers{"Own: kept", "Alt-Svc"}})
				f.check(t, call{url: "https://x.test/", want: "refused"})
				quic := f.overQUIC(t, 443)
				for url, want := range map[string]string{"https://w.test/": "b", "https://x.test/": "421"} {
					if got := quic(call{url: url}); got != want {
						t.Errorf("%s over HTTP/3: got %s, want %s", url, got, want)
					}
				}
			}
			if s.name != "traffic" {
				return
			}
			cookie, err := http.ParseSetCookie(f.send(t.Context(), call{url: "http://sticky.test/"}).header.Get("Set-Cookie"))
			if err != nil || cookie.Name != "route" || cookie.MaxAge != 172800 || !cookie.Secure || cookie.SameSite != http.SameSiteNoneMode {
				t.Errorf("the session cookie is %v: %v", cookie, err)
			}
			f.configured(t, "dynamic_route_configs", `"source_ip": true`)
			f.configured(t, "dynamic_active_clusters", `"connect_timeout": "600s"`)
		}
		t.Run(s.name, func(t *testing.T) { run(t, false) })
		if s.convert {
			t.Run(s.name+", converted", func(t *testing.T) { run(t, true) })
		}
	}
}
