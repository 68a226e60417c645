//go:build full

package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/miekg/dns"
	"github.com/vishvananda/netlink"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"

	"github.com/org/envoy-control-plane/deploy/local"
	"github.com/org/envoy-control-plane/deploy/namespace"
)

const (
	// hubIP is the test's address on the bridge, and the cluster IP of the API server.
	hubIP = "10.96.0.1"
	// podPrefix puts the Services (10.96.0.0/16) and the pods (10.97.0.0/16) on one link.
	podPrefix = "/15"
)

// network emulates the pod network, the cluster's DNS and kube-proxy, for TCP. Like the real ones,
// it learns of changes with a delay. It needs a network namespace of its own.
type network struct {
	bridge    *namespace.Bridge
	listening map[string]bool // only refresh uses it

	mu       sync.Mutex
	records  map[string][]string // IP addresses by DNS name
	backends map[string][]string // addresses of ready pods by Service address
}

func newNetwork() (*network, error) {
	bridge, err := namespace.NewBridge("br0", hubIP+podPrefix)
	return &network{bridge: bridge, listening: map[string]bool{}}, err
}

// run serves until ctx ends. The listeners close when the process exits.
func (n *network) run(ctx context.Context) error {
	packets, err := net.ListenPacket("udp", hubIP+":53")
	if err != nil {
		return err
	}
	go func() { _ = dns.ActivateAndServe(nil, packets, n) }()
	for ctx.Err() == nil {
		if err := n.refresh(ctx); err != nil && ctx.Err() == nil {
			fmt.Fprintln(os.Stderr, "the emulated network:", err) // a busy API server can time out
		}
		time.Sleep(500 * time.Millisecond)
	}
	return nil
}

func (n *network) refresh(ctx context.Context) error {
	var services corev1.ServiceList
	var slices discoveryv1.EndpointSliceList
	if err := errors.Join(
		server.do(ctx, request{method: http.MethodGet, path: "/api/v1/services"}, &services),
		server.do(ctx, request{method: http.MethodGet, path: "/apis/discovery.k8s.io/v1/endpointslices"}, &slices),
	); err != nil {
		return err
	}
	records := map[string][]string{}
	backends := map[string][]string{hubIP + ":443": {strings.TrimPrefix(server.URL, "https://")}}
	for _, s := range services.Items {
		name := s.Name + "." + s.Namespace + ".svc.cluster.local."
		var fronts []string
		if s.Spec.ClusterIP != corev1.ClusterIPNone {
			records[name], fronts = []string{s.Spec.ClusterIP}, []string{s.Spec.ClusterIP}
		}
		for _, ingress := range s.Status.LoadBalancer.Ingress {
			fronts = append(fronts, ingress.IP)
		}
		if err := claim(fronts); err != nil {
			return err
		}
		for _, slice := range slices.Items {
			if slice.Namespace != s.Namespace || slice.Labels[discoveryv1.LabelServiceName] != s.Name {
				continue
			}
			for _, e := range slice.Endpoints {
				if !*e.Conditions.Ready {
					continue
				}
				if fronts == nil && e.Hostname != nil {
					records[name], records[*e.Hostname+"."+name] = append(records[name], e.Addresses...), e.Addresses
				}
				addBackend(backends, fronts, s.Spec.Ports, e.Addresses[0], slice.Ports)
			}
		}
	}
	n.mu.Lock()
	n.records, n.backends = records, backends
	n.mu.Unlock()
	for front := range backends {
		if err := n.listen(front); err != nil {
			return fmt.Errorf("serve %s: %w", front, err)
		}
	}
	return nil
}

// claim makes IP addresses local, so that connections are refused until there is a ready pod.
func claim(addresses []string) error {
	lo, err := netlink.LinkByName("lo")
	if err != nil {
		return err
	}
	for _, ip := range addresses {
		err = errors.Join(err, netlink.AddrReplace(lo, &netlink.Addr{IPNet: netlink.NewIPNet(net.ParseIP(ip))}))
	}
	return err
}

// addBackend adds a pod to each port of a Service's IP addresses.
func addBackend(to map[string][]string, fronts []string, ports []corev1.ServicePort, pod string, targets []discoveryv1.EndpointPort) {
	for _, port := range ports {
		for _, target := range targets {
			if *target.Name != port.Name {
				continue
			}
			for _, ip := range fronts {
				front := net.JoinHostPort(ip, strconv.Itoa(int(port.Port)))
				to[front] = append(to[front], net.JoinHostPort(pod, strconv.Itoa(int(*target.Port))))
			}
		}
	}
}

// listen forwards the connections to a Service address, unless it already does.
func (n *network) listen(front string) error {
	if n.listening[front] {
		return nil
	}
	n.listening[front] = true
	listener, err := net.Listen("tcp", front)
	if err != nil {
		return err
	}
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go n.forward(conn, front)
		}
	}()
	return nil
}

// forward connects a client to one pod. Like kube-proxy, it does not try another.
func (n *network) forward(conn net.Conn, front string) {
	n.mu.Lock()
	backends := n.backends[front]
	n.mu.Unlock()
	if len(backends) > 0 {
		if backend, err := net.Dial("tcp", backends[rand.N(len(backends))]); err == nil {
			local.Pipe(conn, backend)
			return
		}
	}
	conn.Close()
}

// ServeDNS implements dns.Handler.
func (n *network) ServeDNS(w dns.ResponseWriter, query *dns.Msg) {
	question, response := query.Question[0], new(dns.Msg).SetReply(query)
	response.Authoritative = true
	n.mu.Lock()
	addresses, exists := n.records[dns.CanonicalName(question.Name)]
	n.mu.Unlock()
	if !exists {
		response.Rcode = dns.RcodeNameError
	}
	if question.Qtype == dns.TypeA {
		for _, ip := range addresses {
			header := dns.RR_Header{Name: question.Name, Rrtype: dns.TypeA, Class: dns.ClassINET, Ttl: 1}
			response.Answer = append(response.Answer, &dns.A{Hdr: header, A: net.ParseIP(ip)})
		}
	}
	_ = w.WriteMsg(response) // on an error, the client asks again
}
