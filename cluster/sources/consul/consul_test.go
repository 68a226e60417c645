package consul_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/cluster/sources/consul"
	"github.com/org/envoy-control-plane/cluster/sources/registrytest"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// fake is a Consul that answers what the test says. A query with the index of the last change waits for the next one.
type fake struct {
	*httptest.Server

	mu      sync.Mutex
	changed *sync.Cond
	index   int
	bodies  map[string]string // by service
	waiting int
	asked   []url.Values // queries about "web"
}

func newFake(t *testing.T, start func(*httptest.Server)) *fake {
	f := &fake{index: 100, bodies: map[string]string{}}
	f.changed = sync.NewCond(&f.mu)
	f.Server = httptest.NewUnstartedServer(f)
	f.EnableHTTP2 = true
	start(f.Server)
	t.Cleanup(func() {
		f.CloseClientConnections()
		f.Close()
	})
	return f
}

// authority returns the certificate, empty without TLS.
func (f *fake) authority() string {
	if f.Certificate() == nil {
		return ""
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: f.Certificate().Raw}))
}

func (f *fake) say(index int, service, body string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.index, f.bodies[service] = index, body
	f.changed.Broadcast()
}

func (f *fake) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	service := strings.TrimPrefix(r.URL.Path, "/v1/health/service/")
	defer context.AfterFunc(r.Context(), f.changed.Broadcast)()
	f.mu.Lock()
	defer f.mu.Unlock()
	if service == "web" {
		f.asked = append(f.asked, r.URL.Query())
	}
	for r.URL.Query().Get("index") == fmt.Sprint(f.index) && r.Context().Err() == nil {
		f.waiting++
		f.changed.Wait()
		f.waiting--
	}
	w.Header().Set("X-Consul-Index", fmt.Sprint(f.index))
	switch body := f.bodies[service]; body {
	case "forbidden":
		http.Error(w, "secret", http.StatusForbidden)
	case "redirect":
		http.Redirect(w, r, "/v1/health/service/web", http.StatusFound)
	case "filtered":
		w.Header().Set("X-Consul-Results-Filtered-By-ACLs", "true")
		_, _ = io.WriteString(w, "[]")
	default:
		_, _ = io.WriteString(w, body)
	}
}

func services(names ...string) (out []*fsmpb.SourceService) {
	for _, name := range names {
		out = append(out, &fsmpb.SourceService{Name: name})
	}
	return out
}

// instance returns one as Consul does, on a node with the address 10.0.0.1.
func instance(address string, checks ...string) string {
	all := []map[string]string{}
	for _, c := range checks {
		all = append(all, map[string]string{"Status": c})
	}
	text, _ := json.Marshal(map[string]any{
		"Node":    map[string]any{"Address": "10.0.0.1", "Meta": map[string]string{"zone": "a"}},
		"Service": map[string]any{"Address": address, "Port": 80, "Weights": map[string]int{"Passing": 10, "Warning": 1}},
		"Checks":  all,
	})
	return string(text)
}

// The pinned Consul predates the field Locality.
func TestLocality(t *testing.T) {
	t.Parallel()
	f := newFake(t, (*httptest.Server).Start)
	const node = `"Node": {"Meta": {"area": "west"}, "Locality": {"Region": "eu", "Zone": "eu-1"}}`
	f.say(100, "web", `[{`+node+`, "Service": {"Address": "10.0.0.1", "Port": 80, "Locality": null}},
		{`+node+`, "Service": {"Address": "10.0.0.2", "Port": 80, "Locality": {"Region": "us", "Zone": "us-1"}}}]`)
	found := registrytest.Follow(t, consul.Open, &fsmpb.SourceSpec{Address: f.URL, Services: []*fsmpb.SourceService{
		{Name: "web"},
		{Name: "located", Service: "web", Region: "consul.locality", Zone: "consul.locality"},
		{Name: "labelled", Service: "web", Region: "meta.area", Zone: "nomad.datacenter"},
	}}, nil)
	found.Until("web", "10.0.0.1:80, 10.0.0.2:80")
	found.Until("located", "10.0.0.1:80 region eu zone eu-1, 10.0.0.2:80 region us zone us-1")
	found.Until("labelled", "10.0.0.1:80 region west, 10.0.0.2:80 region west")
}

func TestInstances(t *testing.T) {
	t.Parallel()
	f := newFake(t, (*httptest.Server).Start)
	f.say(100, "web", "["+strings.Join([]string{
		instance(""), instance("10.0.0.2", "passing", "warning"), instance("10.0.0.3", "passing", "critical"), instance("localhost", "passing"),
	}, ",")+"]")
	web := &fsmpb.SourceService{Name: "web", Zone: "meta.zone"}
	own := &fsmpb.SourceService{Name: "own", Service: "web", Weight: 5, Port: "81", Zone: "b"}
	found := registrytest.Follow(t, consul.Open, &fsmpb.SourceSpec{Address: f.URL, Services: []*fsmpb.SourceService{web, own}}, nil)
	found.Until("web", "10.0.0.1:80 weight 10 zone a, 10.0.0.2:80 weight 1 zone a, 127.0.0.1:80 weight 10 zone a")
	found.Until("own", "10.0.0.1:81 weight 5 zone b, 10.0.0.2:81 weight 5 zone b, 127.0.0.1:81 weight 5 zone b")
	testkit.Until(t, "a query ends soon, so that the host name is looked up again", func() bool {
		f.mu.Lock()
		defer f.mu.Unlock()
		wait, _ := time.ParseDuration(f.asked[len(f.asked)-1].Get("wait"))
		return wait > 0 && wait <= 10*time.Second
	})
}

func TestScopeAndCredentials(t *testing.T) {
	t.Parallel()
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if q := r.URL.Query(); q.Get("dc") == "eu" && q.Get("ns") == "shop" && r.Header.Get("X-Consul-Token") == "t0" && r.TLS.ServerName == "example.com" {
			_, _ = io.WriteString(w, "["+instance("")+"]")
		}
	}))
	server.TLS = &tls.Config{ClientAuth: tls.RequireAnyClientCert, MinVersion: tls.VersionTLS12}
	server.StartTLS()
	t.Cleanup(server.Close)
	key, err := x509.MarshalPKCS8PrivateKey(server.TLS.Certificates[0].PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	cert := (&fake{Server: server}).authority()
	spec := &fsmpb.SourceSpec{Address: server.URL, Datacenter: "eu", Namespace: "shop", Services: services("web")}
	registrytest.Follow(t, consul.Open, spec, &fsmpb.Credential{
		Token: "t0", Ca: cert, ServerName: "example.com", Cert: cert, Key: string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})),
	}).Until("web", "10.0.0.1:80 weight 10")
}

// TestMovingIndex: an index that moves without a change does not flood Consul.
func TestMovingIndex(t *testing.T) {
	t.Parallel()
	f := newFake(t, (*httptest.Server).Start)
	// An empty body would fail the watch, and each new watch has its own rate limit.
	f.say(100, "web", "[]")
	began := time.Now()
	registrytest.Follow(t, consul.Open, &fsmpb.SourceSpec{Address: f.URL, Services: services("web")}, nil)
	testkit.Until(t, "it has asked four times", func() bool {
		f.say(int(time.Since(began)), "web", "[]")
		f.mu.Lock()
		defer f.mu.Unlock()
		return len(f.asked) >= 4
	})
	if took := time.Since(began); took < 1900*time.Millisecond {
		t.Errorf("it has asked four times in %s", took)
	}
}

// TestFailures: a service that fails does not stop the others, and no failure shows what a server says.
func TestFailures(t *testing.T) {
	t.Parallel()
	f := newFake(t, (*httptest.Server).Start)
	spec := &fsmpb.SourceSpec{Address: f.URL, Services: services("web", "forbidden", "filtered", "redirect", "text")}
	for _, s := range spec.Services[1:] {
		f.say(100, s.Name, s.Name)
	}
	f.say(100, "web", "["+instance("")+"]")
	found := registrytest.Follow(t, consul.Open, spec, nil)
	found.Until("web", "10.0.0.1:80 weight 10")
	for service, want := range map[string]string{
		"forbidden": "query Consul: the server returned 403 Forbidden",
		"filtered":  "query Consul: the token does not have permission to read all instances",
		"redirect":  "query Consul: the server returned 302 Found",
		"text":      "the response from Consul is not a list of instances",
	} {
		found.Until(service, want)
	}
	f.say(101, "web", "forbidden")
	if err := <-found.Failures; err == nil || err.Error() != "query Consul: the server returned 403 Forbidden" {
		t.Errorf("when all fail, it ends with %v", err)
	}
}

// TestLostIndex: a Consul that has lost its disk counts from the beginning, and would keep a query with an old index.
func TestLostIndex(t *testing.T) {
	t.Parallel()
	f := newFake(t, (*httptest.Server).Start)
	f.say(100, "web", "["+instance("")+"]")
	found := registrytest.Follow(t, consul.Open, &fsmpb.SourceSpec{Address: f.URL, Services: services("web")}, nil)
	found.Until("web", "10.0.0.1:80 weight 10")
	f.say(20, "web", "["+instance("10.0.0.2")+"]")
	found.Until("web", "10.0.0.2:80 weight 10")
	f.say(21, "web", "["+instance("10.0.0.3")+"]")
	found.Until("web", "10.0.0.3:80 weight 10")
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.asked[0].Has("index") || f.asked[1].Get("index") != "100" || f.asked[2].Has("index") {
		t.Errorf("the queries are %v", f.asked)
	}
}

// TestBrokenConnection: a Consul that has lost its disk would keep a query with an old index.
func TestBrokenConnection(t *testing.T) {
	t.Parallel()
	for name, start := range map[string]func(*httptest.Server){"http": (*httptest.Server).Start, "http2": (*httptest.Server).StartTLS} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFake(t, start)
			f.say(100, "web", "["+instance("")+"]")
			found := registrytest.Follow(t, consul.Open, &fsmpb.SourceSpec{Address: f.URL, Ca: f.authority(), Services: services("web")}, nil)
			found.Until("web", "10.0.0.1:80 weight 10")
			testkit.Until(t, "a query waits", func() bool {
				f.mu.Lock()
				defer f.mu.Unlock()
				f.bodies["web"] = "[" + instance("10.0.0.2") + "]"
				return f.waiting == 1
			})
			f.CloseClientConnections()
			found.Until("web", "10.0.0.2:80 weight 10")
		})
	}
}

// TestManyServices: a query waits for each service only with HTTP/2, because Consul resets connections beyond 200.
func TestManyServices(t *testing.T) {
	t.Parallel()
	plain, secure := newFake(t, (*httptest.Server).Start), newFake(t, (*httptest.Server).StartTLS)
	for f, waiting := range map[*fake]int{plain: 150, secure: 200} {
		spec := &fsmpb.SourceSpec{Address: f.URL, Ca: f.authority()}
		for i := range 200 {
			name := fmt.Sprint("s", i)
			f.say(100, name, "[]")
			spec.Services = append(spec.Services, services(name)...)
		}
		found := registrytest.Follow(t, consul.Open, spec, nil)
		testkit.Until(t, "each service has had an answer, and enough queries wait", func() bool {
			f.mu.Lock()
			defer f.mu.Unlock()
			if f.waiting > waiting {
				t.Fatalf("%d queries wait", f.waiting)
			}
			return found.Answered() == 200 && f.waiting == waiting && found.Late() == 200-waiting
		})
	}
}

func TestUnknownDatacenter(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/v1/health/service/other" {
			http.Error(w, "No path to datacenter", http.StatusInternalServerError)
			return
		}
		_, _ = io.WriteString(w, "[]")
	}))
	t.Cleanup(server.Close)
	found := registrytest.Follow(t, consul.Open, &fsmpb.SourceSpec{Address: server.URL, Services: services("other", "web")}, nil)
	found.Until("web", "query Consul: the server returned 500 Internal Server Error: the datacenter is unknown or unreachable")
}
