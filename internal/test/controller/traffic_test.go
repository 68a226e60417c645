//go:build full

package controller

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/short"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

const podPort = 8080

var pods atomic.Int64

// pod is a backend that responds with its name. It outlasts the test, whose traffic ends during cleanup.
type pod struct {
	*launch.Upstream
	ip string
}

func startPod(name string, port int) *pod {
	n := pods.Add(1)
	p := &pod{ip: fmt.Sprintf("10.244.%d.%d", 1+n/200, 1+n%200)}
	p.Upstream = must(launch.StartUpstream(net.JoinHostPort(p.ip, strconv.Itoa(port)), launch.UpstreamHandler(name)))
	return p
}

// endpoint returns the pod's entry in an EndpointSlice.
func (p *pod) endpoint(conditions string) string {
	return fmt.Sprintf("{addresses: [%s], conditions: {%s}}", p.ip, conditions)
}

const (
	ready       = "ready: true"
	starting    = "ready: false, serving: false"
	terminating = "ready: false, serving: true, terminating: true"
)

// backend creates a Service with one pod. The name may have a namespace, which the pod's name lacks.
func (s *scenario) backend(name string) *pod {
	p := startPod(name[strings.LastIndex(name, "/")+1:], podPort)
	s.slice(name, p.endpoint(ready))
	s.apply("Service/"+name, "spec: {ports: [{name: http, port: 80, targetPort: 8080}]}")
	return p
}

func (s *scenario) slice(service string, endpoints ...string) {
	s.Helper()
	s.apply("EndpointSlice/"+service, fmt.Sprintf(
		"metadata: {labels: {kubernetes.io/service-name: %s}}, addressType: IPv4, ports: [{name: http, port: %d}], endpoints: [%s]",
		service[strings.LastIndex(service, "/")+1:], podPort, strings.Join(endpoints, ", ")))
}

// closed is the result of a request to a port without a listener.
const closed = "closed"

// request returns the name of the pod that has responded for a route, the status code and body, or an error.
// It uses a new connection, so that the client never hides a failure by retrying.
func request(port int, route string) string {
	r := must(http.NewRequest(http.MethodGet, "http://"+launch.Loopback(port), http.NoBody))
	r.Host, r.Close = route+".test", true
	response, err := (&http.Client{Timeout: testkit.Patience}).Do(r)
	if err != nil {
		return describe(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		return describe(err)
	}
	if response.StatusCode != http.StatusOK {
		return strings.TrimSpace(fmt.Sprintf("%d %s", response.StatusCode, body))
	}
	return response.Header.Get("X-Upstream")
}

func describe(err error) string {
	if strings.Contains(err.Error(), "connection refused") {
		return closed
	}
	return err.Error()
}

func (s *scenario) wantResponse(route, want string) {
	s.Helper()
	s.await("the response for "+route, want, func() string { return request(s.port, route) })
}

// addRoute creates a route and waits until it is served and accepted. That shows that the controller
// has dealt with the routes before it.
func (s *scenario) addRoute(name string) {
	s.Helper()
	s.route(name, to("a"))
	s.wantResponse(name, "a")
	s.wantCondition("HTTPRoute/"+name, "Accepted=True")
}

// wantCertificate waits until the first spare port presents a certificate with a common name.
func (s *scenario) wantCertificate(want string) {
	s.Helper()
	s.await("the certificate", want, func() string {
		dialer := &net.Dialer{Timeout: 10 * time.Second}
		conn, err := tls.DialWithDialer(dialer, "tcp", launch.Loopback(s.spare[0]), &tls.Config{ServerName: "steady.test", InsecureSkipVerify: true})
		if err != nil {
			return describe(err)
		}
		defer conn.Close()
		return conn.ConnectionState().PeerCertificates[0].Subject.CommonName
	})
}

// traffic requests a route until stop is called or the test ends, and fails the test unless the name
// of each responding pod starts with a prefix.
func (s *scenario) traffic(route, prefix string) (stop func()) {
	done, results := make(chan struct{}), map[string]int{}
	var sending sync.WaitGroup
	sending.Go(func() {
		for last := false; !last; {
			select {
			case <-done:
				last = true
			case <-time.After(20 * time.Millisecond):
			}
			results[request(s.port, route)]++
		}
	})
	stop = sync.OnceFunc(func() {
		close(done)
		sending.Wait()
		for result := range results {
			if !strings.HasPrefix(result, prefix) {
				s.Errorf("requests for %s have failed: %v", route, results)
				break
			}
		}
	})
	s.Cleanup(stop)
	return stop
}

func TestRollingUpdateFailsNoRequest(t *testing.T) {
	s := running(t)
	old := []*pod{startPod("a-0", podPort), startPod("a-1", podPort)}
	s.slice("a", old[0].endpoint(ready), old[1].endpoint(ready))
	s.wantResponse("steady", "a-1")
	revision := s.state().Revision
	s.traffic("steady", "a-")
	hasHost := func(p *pod) bool {
		return strings.Contains((&replica{url: "http://" + s.envoy.Admin}).read("/clusters"), "::"+p.Addr+"::")
	}
	replacements := short.Tiers{Full: 4, Soak: 16}
	for i := range int(replacements.Count(t)) {
		leaving, staying, name := old[0], old[1], fmt.Sprint("a-", i+2)
		// A pod that is not ready would answer with the wrong name.
		s.slice("a", leaving.endpoint(ready), staying.endpoint(ready), startPod("not ready", podPort).endpoint(starting))
		joining := startPod(name, podPort)
		s.slice("a", leaving.endpoint(terminating), staying.endpoint(ready), joining.endpoint(ready))
		s.wantResponse("steady", name)
		// The grace period of a real pod covers this.
		testkit.Until(t, "the proxy has dropped the pod", func() bool { return hasHost(joining) && !hasHost(leaving) })
		s.ok(nil, leaving.Stop(t.Context()))
		old = []*pod{staying, joining}
	}

	// If no pod is ready, one that is terminating still gets the requests.
	s.slice("a", startPod("a-last", podPort).endpoint(terminating), startPod("not ready", podPort).endpoint(starting))
	s.wantResponse("steady", "a-last")
	if now := s.state().Revision; now != revision {
		t.Errorf("endpoints have moved the fleet from revision %d to %d", revision, now)
	}
}
