//go:build full

package controller

import (
	"bufio"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// application has the Ingresses that a popular application's manual or Helm chart prescribes, and the
// requests that its users depend on.
type application struct {
	name      string
	ingresses []applicationIngress
	visits    []visit
}

// applicationIngress has one host, with a certificate. Its annotations have no prefix, and each of its
// paths has the form "TYPE PATH SERVICE".
type applicationIngress struct {
	name, host  string
	annotations map[string]string
	paths       []string
}

// visit is an HTTPS request of the form "METHOD HOST/PATH", and the result of [scenario.visit] for it.
type visit struct {
	request string
	headers []string
	want    string
}

// nextcloudSnippet serves the discovery of calendars and contacts, and hides the installation's files.
const nextcloudSnippet = `server_tokens off;
proxy_hide_header X-Powered-By;
rewrite ^/.well-known/webfinger /index.php/.well-known/webfinger last;
rewrite ^/.well-known/host-meta /public.php?service=host-meta last;
rewrite ^/.well-known/host-meta.json /public.php?service=host-meta-json;
location = /.well-known/caldav { return 301 $scheme://$host/remote.php/dav; }
location = /robots.txt { allow all; log_not_found off; access_log off; }
location ~ ^/(?:config|lib|data)/ { deny all; }
location ~ ^/(?:occ|console) { deny all; }`

func nextcloud() application {
	annotations := map[string]string{
		"server-snippet": nextcloudSnippet, "proxy-body-size": "4G", "affinity": "cookie",
		"enable-cors": "true", "cors-allow-headers": "X-Forwarded-For",
	}
	return application{"Nextcloud", []applicationIngress{{"nextcloud", "cloud.test", annotations, []string{"Prefix / web"}}}, []visit{
		{request: "GET cloud.test/login", want: "200 web /login"},
		{request: "PROPFIND cloud.test/remote.php/dav/files/ann/a%20b;c", want: "200 web /remote.php/dav/files/ann/a%20b;c"},
		{request: "GET cloud.test/.well-known/webfinger?resource=ann", want: "200 web /index.php/.well-known/webfinger?resource=ann"},
		{request: "GET cloud.test/.well-known/host-meta", want: "200 web /public.php?service=host-meta"},
		{request: "PROPFIND cloud.test/.well-known/caldav", want: "301 https://cloud.test/remote.php/dav"},
		{request: "GET cloud.test/config/config.php", want: "403"},
		{request: "GET cloud.test/occ", want: "403"},
	}}
}

func rancher() application {
	annotations := map[string]string{"proxy-connect-timeout": "30", "proxy-read-timeout": "1800", "proxy-send-timeout": "1800"}
	return application{"Rancher", []applicationIngress{{"rancher", "rancher.test", annotations, []string{"ImplementationSpecific / web"}}}, []visit{
		{request: "GET rancher.test/dashboard/", want: "200 web /dashboard/"},
		{request: "GET rancher.test/v3/connect", headers: upgradeTo("websocket"), want: "101 web /v3/connect"},
		{request: "POST rancher.test/k8s/clusters/c/exec", headers: upgradeTo("SPDY/3.1"), want: "101 web /k8s/clusters/c/exec"},
	}}
}

func gitLab() application {
	web := map[string]string{"proxy-body-size": "512m", "proxy-read-timeout": "600", "proxy-connect-timeout": "15", "service-upstream": "true"}
	registry := map[string]string{"proxy-body-size": "0", "proxy-read-timeout": "900", "proxy-request-buffering": "off", "proxy-buffering": "off"}
	agents := map[string]string{"proxy-buffering": "off", "custom-http-errors": ""}
	return application{"GitLab", []applicationIngress{
		{"gitlab", "gitlab.test", web, []string{"Prefix / web"}},
		{"registry", "registry.test", registry, []string{"Prefix / other"}},
		{"kas", "kas.test", agents, []string{"Prefix /k8s-proxy/ other", "Prefix / web"}},
	}, []visit{
		{request: "GET gitlab.test/api/v4/projects/group%2Fproject", want: "200 web /api/v4/projects/group%2Fproject"},
		{request: "PATCH registry.test/v2/group/image/blobs/uploads/1", want: "200 other /v2/group/image/blobs/uploads/1"},
		{request: "GET kas.test/", headers: upgradeTo("websocket"), want: "101 web /"},
		{request: "POST kas.test/k8s-proxy/api/exec", headers: upgradeTo("SPDY/3.1"), want: "101 other /k8s-proxy/api/exec"},
	}}
}

func jenkins() application {
	return application{"Jenkins", []applicationIngress{
		{"jenkins", "jenkins.test", nil, []string{"ImplementationSpecific /jenkins web"}},
		{"hooks", "hooks.test", nil, []string{"ImplementationSpecific /github-webhook web"}},
	}, []visit{
		{request: "GET jenkins.test/jenkins/job/feature%2Fx/", want: "200 web /jenkins/job/feature%2Fx/"},
		{request: "GET jenkins.test/jenkins/test/https%3A%2F%2Fjenkins.test%2F/", want: "200 web /jenkins/test/https%3A%2F%2Fjenkins.test%2F/"},
		{request: "GET jenkins.test/jenkins/wsagents/", headers: upgradeTo("websocket"), want: "101 web /jenkins/wsagents/"},
		{request: "POST hooks.test/github-webhook/", want: "200 web /github-webhook/"},
		{request: "GET hooks.test/github-webhook-admin", want: "404"},
	}}
}

func keycloak() application {
	annotations := map[string]string{"proxy-buffer-size": "128k", "affinity": "cookie", "session-cookie-name": "route"}
	paths := []string{"Prefix /realms/ web", "Prefix /resources/ web"}
	largeCookie := "Cookie: KEYCLOAK_IDENTITY=" + strings.Repeat("a", 7000)
	return application{"Keycloak", []applicationIngress{{"keycloak", "id.test", annotations, paths}}, []visit{
		{request: "GET id.test/realms/shop/account", headers: []string{largeCookie}, want: "200 web /realms/shop/account"},
		{request: "GET id.test/admin/", want: "404"},
		{request: "GET id.test/realms/../admin/", want: "404"},
	}}
}

// authentik protects an application with an outpost, which has its own path on that host.
func authentik(outpost string) application {
	const start = "https://wiki.test/outpost.goauthentik.io/start"
	annotations := map[string]string{
		"auth-url":              "http://" + outpost + "/outpost.goauthentik.io/auth/nginx",
		"auth-signin":           start + "?rd=$scheme://$http_host$escaped_request_uri",
		"auth-response-headers": "Set-Cookie,X-authentik-username,X-authentik-groups",
		"auth-snippet":          "proxy_set_header X-Forwarded-Host $http_host;",
	}
	return application{"authentik", []applicationIngress{
		{"wiki", "wiki.test", annotations, []string{"Prefix / web"}},
		{"outpost", "wiki.test", nil, []string{"Prefix /outpost.goauthentik.io other"}},
	}, []visit{
		{request: "GET wiki.test/page", headers: []string{"X-Authentik-Username: root"}, want: "302 " + start + "?rd=https://wiki.test%2Fpage"},
		{request: "GET wiki.test/outpost.goauthentik.io/start", want: "200 other /outpost.goauthentik.io/start"},
		{request: "GET wiki.test/page", headers: []string{"Cookie: session=ann", "X-Authentik-Username: root"}, want: "200 web /page ann"},
	}}
}

func upgradeTo(protocol string) []string {
	return []string{"Connection: Upgrade", "Upgrade: " + protocol}
}

// applicationHandler describes each request in a response header, accepts every upgrade, and admits the
// user ann as an outpost of authentik would.
func applicationHandler(name string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Seen", strings.TrimSpace(name+" "+r.RequestURI+" "+r.Header.Get("X-Authentik-Username")))
		isCheck := strings.HasSuffix(r.URL.Path, "/auth/nginx")
		switch {
		case isCheck && r.Header.Get("Cookie") == "session=ann" && r.Header.Get("X-Original-Url") == "https://wiki.test/page":
			w.Header().Set("X-Authentik-Username", "ann")
		case isCheck:
			w.WriteHeader(http.StatusUnauthorized)
		case r.Header.Get("Upgrade") != "":
			w.Header().Set("Connection", "Upgrade")
			w.Header().Set("Upgrade", r.Header.Get("Upgrade"))
			w.WriteHeader(http.StatusSwitchingProtocols)
		}
	})
}

func (s *scenario) applyApplicationIngress(in applicationIngress) {
	s.Helper()
	certificate, key := selfSignedFor(in.host, in.host, must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader)))
	s.opaque(in.host, map[string]string{"tls.crt": certificate, "tls.key": key})
	annotations := map[string]string{}
	for name, text := range in.annotations {
		annotations[nginx+name] = text
	}
	var paths []string
	for _, path := range in.paths {
		words := strings.Fields(path)
		paths = append(paths, fmt.Sprintf("{pathType: %s, path: %q, backend: {service: {name: %s, port: {name: http}}}}", words[0], words[1], words[2]))
	}
	s.apply("Ingress/"+in.name, fmt.Sprintf(
		"metadata: {annotations: %s}, spec: {ingressClassName: $NS, tls: [{hosts: [%s], secretName: %[2]s}], rules: [{host: %[2]s, http: {paths: [%s]}}]}",
		must(json.Marshal(annotations)), in.host, strings.Join(paths, ", ")))
}

// visit returns the status of a request, followed by its Location or by what the backend has seen.
func (s *scenario) visit(v visit) string {
	method, target, _ := strings.Cut(v.request, " ")
	host, path, _ := strings.Cut(target, "/")
	dialer := tls.Dialer{Config: &tls.Config{ServerName: host, InsecureSkipVerify: true}}
	conn, err := dialer.DialContext(s.Context(), "tcp", launch.Loopback(s.spare[0]))
	if err != nil {
		return describe(err)
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(testkit.Patience))
	lines := append([]string{method + " /" + path + " HTTP/1.1", "Host: " + host}, v.headers...)
	if _, err := io.WriteString(conn, strings.Join(lines, "\r\n")+"\r\n\r\n"); err != nil {
		return describe(err)
	}
	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return describe(err)
	}
	defer response.Body.Close()
	if location := response.Header.Get("Location"); location != "" {
		return fmt.Sprint(response.StatusCode, " ", location)
	}
	return strings.TrimSpace(fmt.Sprint(response.StatusCode, " ", response.Header.Get("Seen")))
}

func TestIngressesOfPopularApplications(t *testing.T) {
	s := newIngressScenario(t)
	var outpost *pod
	for _, name := range []string{"web", "other"} {
		outpost = s.backend(name)
		s.ok(nil, outpost.Stop(t.Context()))
		outpost.Upstream = must(launch.StartUpstream(net.JoinHostPort(outpost.ip, strconv.Itoa(podPort)), applicationHandler(name)))
	}
	applications := []application{nextcloud(), rancher(), gitLab(), jenkins(), keycloak(), authentik(outpost.Addr)}
	for _, a := range applications {
		for _, in := range a.ingresses {
			s.applyApplicationIngress(in)
		}
	}
	s.runIngresses("--external-hosts", outpost.ip+"/32")
	for _, a := range applications {
		for _, v := range a.visits {
			s.await(a.name+": "+v.request, v.want, func() string { return s.visit(v) })
		}
		for _, in := range a.ingresses {
			var stored struct{ Status struct{ Verdict string } }
			text := must(s.api.GetDocument(t.Context(), s.fleet, "Ingress/"+s.name+"/"+in.name, 0))
			if s.ok(nil, json.Unmarshal(text, &stored)); stored.Status.Verdict != "ready" {
				t.Errorf("%s is not ready: %s", a.name, text)
			}
		}
	}
}
