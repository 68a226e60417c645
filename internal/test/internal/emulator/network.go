//go:build linux

package emulator

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync"

	"github.com/miekg/dns"
	"github.com/vishvananda/netlink"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"

	"github.com/org/envoy-control-plane/internal/test/namespace"
)

// All addresses are on one link, 10.96.0.0/14: cluster IPs in 10.96.0.0/16, load balancers in
// 10.97.0.0/16, and pods in 10.98.0.0/16. No address is used twice.
const (
	linkPrefix = "/14"
	// hostIP belongs to the calling process and the nodes, and is the API server's cluster IP.
	hostIP = "10.96.0.1"
	// serviceRange has the cluster IPs and the load balancers. The calling process owns all of it, so
	// connections to a port without endpoints are refused.
	serviceRange = "10.96.0.0/15"
)

// network emulates the pod network, the cluster's DNS and kube-proxy.
type network struct {
	bridge    *namespace.Bridge
	apiServer string
	pods      int                 // only addPod uses it
	proxies   map[frontend]*proxy // only sync uses it

	mu      sync.Mutex
	records map[string][]string // IP addresses by DNS name
}

func startNetwork(apiServerURL string) (*network, error) {
	bridge, err := namespace.NewBridge("pods", hostIP+linkPrefix)
	if err != nil {
		return nil, err
	}
	lo, linkErr := netlink.LinkByName("lo")
	services, rangeErr := netlink.ParseAddr(serviceRange)
	if err := errors.Join(linkErr, rangeErr); err != nil {
		return nil, err
	}
	if err := netlink.AddrAdd(lo, services); err != nil {
		return nil, fmt.Errorf("claim the addresses of Services: %w", err)
	}
	packets, err := new(net.ListenConfig).ListenPacket(context.Background(), "udp", hostIP+":53")
	if err != nil {
		return nil, err
	}
	n := &network{bridge: bridge, apiServer: strings.TrimPrefix(apiServerURL, "https://"), proxies: map[frontend]*proxy{}}
	go func() { _ = dns.ActivateAndServe(nil, packets, n) }() // until the process exits
	return n, nil
}

// addPod creates the network namespace of a pod, and returns it with its address.
func (n *network) addPod() (*namespace.Host, string, error) {
	n.pods++
	high, low := byte(n.pods>>8), byte(n.pods)
	ip := net.IPv4(10, 98, high, low).String()
	host, err := n.bridge.Add(fmt.Sprint("pod", n.pods), ip+linkPrefix, net.HardwareAddr{2, 0, 0, 0, high, low})
	return host, ip, err
}

// sync updates the DNS records and the proxies.
func (n *network) sync(services []*corev1.Service, all []*discoveryv1.EndpointSlice) error {
	byService := map[string][]*discoveryv1.EndpointSlice{}
	for _, slice := range all {
		if slice.AddressType == discoveryv1.AddressTypeIPv4 {
			name := dnsName(slice.Namespace, slice.Labels[discoveryv1.LabelServiceName])
			byService[name] = append(byService[name], slice)
		}
	}
	records := map[string][]string{}
	routes := map[frontend][]string{{"tcp", hostIP + ":443"}: {n.apiServer}}
	for _, s := range services {
		name := dnsName(s.Namespace, s.Name)
		switch s.Spec.ClusterIP {
		case "": // an ExternalName
		case corev1.ClusterIPNone:
			addPodRecords(records, name, byService[name])
		default:
			records[name] = []string{s.Spec.ClusterIP}
			addRoutes(routes, s, byService[name])
		}
	}
	n.mu.Lock()
	n.records = records
	n.mu.Unlock()
	return n.route(routes)
}

func dnsName(namespace, service string) string {
	return service + "." + namespace + ".svc.cluster.local."
}

// addPodRecords adds the records of a headless Service.
func addPodRecords(records map[string][]string, name string, slices []*discoveryv1.EndpointSlice) {
	for _, slice := range slices {
		for _, e := range slice.Endpoints {
			if !isReady(e) {
				continue
			}
			records[name] = append(records[name], e.Addresses...)
			if e.Hostname != nil {
				records[*e.Hostname+"."+name] = e.Addresses
			}
		}
	}
}

// addRoutes adds the backends of each port of a Service, at its cluster IP and its load balancer.
func addRoutes(routes map[frontend][]string, s *corev1.Service, slices []*discoveryv1.EndpointSlice) {
	ips := []string{s.Spec.ClusterIP}
	for _, ingress := range s.Status.LoadBalancer.Ingress {
		ips = append(ips, ingress.IP)
	}
	for _, port := range s.Spec.Ports {
		if to := backends(port.Name, slices); len(to) > 0 {
			for _, ip := range ips {
				routes[frontend{strings.ToLower(string(port.Protocol)), hostPort(ip, port.Port)}] = to
			}
		}
	}
}

// backends returns the ready endpoints of a port or, if there are none, those that still serve while
// they terminate.
func backends(portName string, slices []*discoveryv1.EndpointSlice) []string {
	var ready, terminating []string
	for _, slice := range slices {
		for _, port := range slice.Ports {
			if *port.Name != portName || port.Port == nil {
				continue
			}
			for _, e := range slice.Endpoints {
				if address := hostPort(e.Addresses[0], *port.Port); isReady(e) {
					ready = append(ready, address)
				} else if isTrue(e.Conditions.Serving) {
					terminating = append(terminating, address)
				}
			}
		}
	}
	if len(ready) == 0 {
		return terminating
	}
	return ready
}

func isReady(e discoveryv1.Endpoint) bool { return e.Conditions.Ready == nil || *e.Conditions.Ready }

func hostPort(ip string, port int32) string { return net.JoinHostPort(ip, strconv.Itoa(int(port))) }

// route serves exactly these frontends. Established TCP connections are not affected.
func (n *network) route(routes map[frontend][]string) (err error) {
	for f, p := range n.proxies {
		if routes[f] == nil {
			err = errors.Join(err, p.Close())
			delete(n.proxies, f)
		}
	}
	for f, backends := range routes {
		if p := n.proxies[f]; p != nil {
			p.backends.Store(&backends)
		} else if p, startErr := startProxy(f, backends); startErr == nil {
			n.proxies[f] = p
		} else {
			err = errors.Join(err, startErr)
		}
	}
	return err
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
