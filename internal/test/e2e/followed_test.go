//go:build full

package e2e

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// says waits until a command prints a text.
func (c *cluster) says(text string, command ...string) {
	c.t.Helper()
	testkit.Eventually(c.t, strings.Join(command, " "), func() error {
		if out := c.ecpctl(0, "", command...); !strings.Contains(out, text) {
			return errors.New(out)
		}
		return nil
	})
}

// TestFollowedConsul: what a real Consul says is believed, unless it may have lost its data. A reserve takes over when it has nothing
// left. No request fails.
func TestFollowedConsul(t *testing.T) {
	t.Parallel()
	upstreams := startUpstreams(t, "127.0.0.1", 4)
	consul, err := local.StartConsul(t.Context(), t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { consul.Kill() })
	put := func(path string, body any) {
		t.Helper()
		if err := consul.Put(t.Context(), "/v1/agent/"+path, body); err != nil {
			t.Fatal(err)
		}
	}
	register := func(i int) {
		t.Helper()
		_, port, _ := net.SplitHostPort(upstreams[i])
		number, _ := strconv.Atoi(port)
		put("service/register", map[string]any{ // its address is that of Consul's node
			"ID": fmt.Sprint("web-", i), "Name": "web", "Port": number, "Check": map[string]string{"TTL": "24h", "Status": "passing"},
		})
	}
	fail := func(i int) { t.Helper(); put(fmt.Sprint("check/fail/service:web-", i), nil) }
	register(0)
	register(1)
	c := startCluster(t, 1, "", "--source-networks", "127.0.0.0/8", "--secrets-key-file", secretsKey(t))
	token := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(token, []byte(consul.Token+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	c.ecpctl(0, "", "secrets", "put", "consul", "--credential-file", token, "--credential-ca", consul.CA, "--for", consul.SecureAddress)
	c.ecpctl(0, fmt.Sprintf("name: consul\nconsul: {address: %q, secret: consul}\nservices: {web: {}}\n", consul.SecureAddress), "sources", "apply", "-f", "-")
	w := c.serveWeb()
	w.served(0, 1)
	end := w.keepAsking()
	put("service/register", map[string]any{"ID": "portless", "Name": "web"})
	c.says("was skipped: it has no valid port", "sources", "consul")
	register(2)
	w.served(0, 1, 2)
	fail(1)
	w.served(0, 2)
	if err := consul.Restart(t.Context()); err != nil {
		t.Fatal(err)
	}
	c.says("the last 2 stay", "sources", "consul") // Consul has lost its data
	w.served(0, 2)
	register(1)
	register(2)
	w.served(1, 2)

	list := newTargetList(t)
	list.set("web", upstreams[3])
	c.ecpctl(0, fmt.Sprintf("name: reserve\nhttp: {url: %q}\nevery: 1s\nservices: {web: {priority: 1}}\n", list.URL), "sources", "apply", "-f", "-")
	c.says(upstreams[3], "endpoints", "get", "web")
	w.served(1, 2)
	fail(1)
	fail(2)
	w.served(3)
	end()

	// Maintenance stops the traffic even to the only instance, which still passes its health checks.
	register(0)
	c.ecpctl(0, "", "sources", "delete", "reserve", "--force")
	w.served(0)
	const checked = `{"@type": type.googleapis.com/envoy.config.cluster.v3.Cluster, name: web, type: EDS,
  eds_cluster_config: {eds_config: {ads: {}, resource_api_version: V3}}, ignore_health_on_host_removal: %t,
  health_checks: [{timeout: 5s, interval: 1s, unhealthy_threshold: 9, healthy_threshold: 1, tcp_health_check: {}}]}`
	for _, ignore := range []bool{false, true} {
		out := c.ecpctl(0, fmt.Sprintf(checked, ignore), "apply", "-f", "-", "--fleet", "edge", "--strict", "--wait", "-o", "json")
		if strings.Contains(out, "ignore_health_on_host_removal") == ignore {
			t.Errorf("with ignore_health_on_host_removal: %t, apply prints %s", ignore, out)
		}
	}
	w.served(0)
	put("service/maintenance/web-0?enable=true", nil)
	w.unavailable()
}

// unavailable waits until Envoy has no upstream left.
func (w website) unavailable() {
	w.t.Helper()
	testkit.Eventually(w.t, "no healthy upstream", func() error {
		if body, err := w.ask(); !strings.Contains(body, "no healthy upstream") {
			return errors.Join(fmt.Errorf("the response is %q", body), err)
		}
		return nil
	})
}

// TestFollowedKubernetes: ready pods of all slices get the requests, and those that still serve while they end if no other is left. A
// server that is away, a token that has ended and a service without pods cost no request.
func TestFollowedKubernetes(t *testing.T) {
	t.Parallel()
	host := ownAddress(t) // Kubernetes takes no endpoint on loopback
	upstreams := startUpstreams(t, host, 3)
	bins, err := local.Make(t.Context(), "kubernetes")
	if err != nil {
		t.Fatal(err)
	}
	kubernetes, err := local.StartKubernetes(t.Context(), bins[0], t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { kubernetes.Kill(); kubernetes.Etcd.Kill() })
	home := t.TempDir()
	kubeconfig := func(name, token string) (file string) {
		t.Helper()
		file = filepath.Join(home, name)
		if err := os.WriteFile(file, []byte(kubernetes.Config(token)), 0o600); err != nil {
			t.Fatal(err)
		}
		return file
	}
	admin := kubeconfig("admin", kubernetes.Token)
	kubectl := func(input string, args ...string) string {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), filepath.Join(bins[0], "kubectl"), append(args, "--kubeconfig", admin, "--cache-dir", home)...)
		cmd.Stdin = strings.NewReader(input)
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("kubectl %v: %v\n%s", args, err, out)
		}
		return strings.TrimSpace(string(out))
	}
	const ready, notReady = "conditions: {ready: true}", "conditions: {ready: false}"
	pod := func(i int, is string) {
		t.Helper()
		_, port, _ := net.SplitHostPort(upstreams[i])
		kubectl(fmt.Sprintf(`{apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: web-%d, labels: {kubernetes.io/service-name: web}},
			addressType: IPv4, ports: [{name: http, port: %s}], endpoints: [{addresses: [%s], %s}]}`, i, port, host, is), "apply", "-f", "-")
	}
	reader := func(name string) (file string) {
		t.Helper()
		kubectl("", "create", "serviceaccount", name)
		kubectl("", "create", "rolebinding", name, "--clusterrole=reader", "--serviceaccount=default:"+name)
		return kubeconfig(name, kubectl("", "create", "token", name))
	}
	kubectl("", "create", "clusterrole", "reader", "--verb=list,watch", "--resource=endpointslices.discovery.k8s.io")
	pod(0, ready)
	pod(1, ready)

	c := startCluster(t, 1, "", "--source-networks", "127.0.0.0/8", "--secrets-key-file", secretsKey(t))
	c.ecpctl(0, "", "secrets", "put", "k8s", "--kubeconfig", reader("first"))
	const source = "name: k8s\nkubernetes: {address: %q, secret: k8s%s}\nservices: {web: {service: default/web}, pay: {}}\n"
	c.ecpctl(0, fmt.Sprintf(source, kubernetes.URL, ""), "sources", "apply", "-f", "-")
	c.says("Credential expires:", "sources", "k8s")
	w := c.serveWeb()
	w.served(0, 1)
	end := w.keepAsking()
	pod(1, notReady)
	w.served(0)
	pod(1, "conditions: {ready: false, serving: true, terminating: true}")
	pod(0, notReady)
	w.served(1)
	pod(2, ready)
	w.served(2)

	kubernetes.Kill()
	c.says("connection refused", "sources", "k8s")
	w.served(2)
	if err := kubernetes.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	pod(1, ready)
	w.served(1, 2)

	second := reader("second")
	kubectl("", "delete", "serviceaccount", "first")
	kubernetes.Kill() // it ends the watches of that token
	if err := kubernetes.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	c.says("401 Unauthorized", "sources", "k8s")
	w.served(1, 2)
	c.ecpctl(0, "", "secrets", "put", "k8s", "--kubeconfig", second)
	pod(0, ready)
	w.served(0, 1, 2)

	kubectl("", "delete", "endpointslices", "web-0", "web-1")
	w.served(2)
	kubectl("", "delete", "endpointslices", "web-2")
	c.says("the last 1 stay", "sources", "k8s")
	w.served(2)
	end()

	// The retained address goes to another service.
	_, reused, _ := net.SplitHostPort(upstreams[2])
	kubectl(fmt.Sprintf(`{apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: pay, labels: {kubernetes.io/service-name: pay}},
		addressType: IPv4, ports: [{port: %s}], endpoints: [{addresses: [%s]}]}`, reused, host), "apply", "-f", "-")
	w.unavailable()

	// Now by node ports. With the policy Local, only nodes with a ready pod answer.
	port := freePorts(t, 1)[0]
	for i, name := range []string{"one", "two"} {
		address := fmt.Sprint("127.0.0.", i+1)
		serveNumber(t, net.JoinHostPort(address, strconv.Itoa(port)), 3+i)
		kubectl(fmt.Sprintf(`{apiVersion: v1, kind: Node, metadata: {name: %s}, status: {conditions: [{type: Ready, status: "True"}],
			addresses: [{type: InternalIP, address: %s}]}}`, name, address), "create", "-f", "-")
	}
	kubectl(fmt.Sprintf(`{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {type: NodePort, externalTrafficPolicy: Local,
		ports: [{name: http, port: 80, nodePort: %d}]}}`, port), "create", "-f", "-")
	pod(0, ready+", nodeName: one")
	c.ecpctl(0, "", "secrets", "put", "k8s", "--kubeconfig", admin) // it may read nodes and services
	c.ecpctl(0, fmt.Sprintf(source, kubernetes.URL, ", reach: nodes"), "sources", "apply", "-f", "-")
	w.served(3)
	kubectl("", "patch", "service", "web", "-p", `{"spec": {"externalTrafficPolicy": "Cluster"}}`)
	w.served(3, 4)
	kubectl("", "label", "node", "one", "node.kubernetes.io/exclude-from-external-load-balancers=")
	w.served(4)
}

// ownAddress returns an address of this machine that others can reach.
func ownAddress(t *testing.T) string {
	t.Helper()
	all, err := net.InterfaceAddrs()
	for _, a := range all {
		if ip, ok := a.(*net.IPNet); ok && ip.IP.To4() != nil && ip.IP.IsGlobalUnicast() {
			return ip.IP.String()
		}
	}
	t.Fatal("this machine has only loopback addresses", err)
	return ""
}

// TestFollowedDNS: all addresses count, also of an answer that is too large for UDP. When many of several services vanish, they stay until
// somebody says that they are gone.
func TestFollowedDNS(t *testing.T) {
	t.Parallel()
	upstreams := startUpstreams(t, "127.0.0.1", 40)
	all := make([]int, len(upstreams))
	records := []string{"host 0 A 127.0.0.1"}
	for i, address := range upstreams {
		all[i] = i
		_, port, _ := net.SplitHostPort(address)
		records = append(records, fmt.Sprintf("_http._tcp.web 0 SRV 0 0 %s host", port))
	}
	var others []string
	for i := range 100 {
		others = append(others, fmt.Sprint("other 0 A 10.0.1.", i))
	}
	dns, err := local.StartCoreDNS(t.Context(), t.TempDir(), append(others, records...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(dns.Kill)
	put := func(records ...string) {
		t.Helper()
		if err := dns.Put(records...); err != nil {
			t.Fatal(err)
		}
	}
	c := startCluster(t, 1, "", "--source-networks", "127.0.0.0/8")
	c.ecpctl(0, fmt.Sprintf("name: dns\ndns: {servers: [%q]}\nservices:\n  web: {srv: _http._tcp.web.example.com}\n  other: {host: other.example.com, port: 80}\n",
		dns.Address), "sources", "apply", "-f", "-")
	w := c.serveWeb()
	w.served(all...)
	end := w.keepAsking()
	put(append(others[:1], records...)...)
	testkit.Eventually(t, "one service may lose most of its endpoints", func() error {
		if out := c.ecpctl(0, "", "endpoints", "get", "other"); strings.Contains(out, "10.0.1.99") {
			return errors.New(out)
		}
		return nil
	})
	put(append(others[:1], records[:3]...)...)
	c.says("held", "sources", "dns")
	w.served(all...)
	c.ecpctl(0, "", "sources", "release", "dns")
	w.served(0, 1)
	put(others[0])
	c.says("the last 2 stay", "sources", "dns")
	dns.Kill()
	c.says("connection refused", "sources", "dns")
	w.served(0, 1)
	end()
}

// TestFollowedNomad: endpoints follow the jobs, and the last ones stay when there is no job any more, and without Nomad.
func TestFollowedNomad(t *testing.T) {
	t.Parallel()
	upstreams := startUpstreams(t, "127.0.0.1", 3)
	nomad, err := local.StartNomad(t.Context(), t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nomad.Kill)
	run := func(i int, stop bool) {
		t.Helper()
		host, port, _ := net.SplitHostPort(upstreams[i])
		name := fmt.Sprint("web-", i)
		if err := nomad.Put(t.Context(), "/v1/jobs", local.NomadJob(name, host, port, stop)); err != nil {
			t.Fatal(err)
		}
	}
	run(0, false)
	run(1, false)
	c := startCluster(t, 1, "", "--source-networks", "127.0.0.0/8", "--secrets-key-file", secretsKey(t))
	token := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(token, []byte(nomad.Token), 0o600); err != nil {
		t.Fatal(err)
	}
	c.ecpctl(0, "", "secrets", "put", "nomad", "--credential-file", token, "--for", nomad.Address)
	c.ecpctl(0, fmt.Sprintf("name: nomad\nnomad: {address: %q, secret: nomad}\nservices: {web: {}}\n", nomad.Address), "sources", "apply", "-f", "-")
	w := c.serveWeb()
	w.served(0, 1)
	end := w.keepAsking()
	run(2, false)
	w.served(0, 1, 2)
	run(0, true)
	run(1, true)
	w.served(2)
	run(2, true)
	c.says("the last 1 stay", "sources", "nomad")
	if err := nomad.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	c.says("connection refused", "sources", "nomad")
	w.served(2)
	end()
}
