//go:build full

package files_test

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"sigs.k8s.io/yaml"

	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/outbound"
)

// TestChartLetsPassWhatIsNamed: the network policies deny everything by default,
// only nodes reach Raft and gossip, and each port of a node has a rule.
func TestChartLetsPassWhatIsNamed(t *testing.T) {
	for _, file := range []string{"default", "five", "everything", "identity"} {
		all := render(t, helmCases+file+".yaml")
		deny := only[networkingv1.NetworkPolicy](t, all, "NetworkPolicy/envoy-control-default-deny").Spec
		if len(deny.Ingress) != 0 || len(deny.Egress) != 0 || len(deny.PolicyTypes) != 2 {
			t.Errorf("%s: the default policy allows %+v", file, deny)
		}
		for name, pod := range pods(all) {
			if !maps.Equal(deny.PodSelector.MatchLabels, overlap(deny.PodSelector.MatchLabels, pod.Labels)) {
				t.Errorf("%s: %s is not denied by default", file, name)
			}
		}
		set, c := nodes(t, all)
		rules := only[networkingv1.NetworkPolicy](t, all, "NetworkPolicy/envoy-control-networkpolicy").Spec
		open := map[string][]networkingv1.NetworkPolicyPeer{}
		for _, rule := range rules.Ingress {
			if len(rule.From) == 0 {
				t.Errorf("%s: everyone can reach %v", file, rule.Ports)
			}
			for _, p := range rule.Ports {
				open[p.Port.StrVal] = append(open[p.Port.StrVal], rule.From...)
			}
		}
		for _, p := range c.Ports {
			from := open[p.Name]
			if len(from) == 0 {
				t.Errorf("%s: no rule allows %s", file, p.Name)
			}
			inside := p.Name == "raft" || strings.HasPrefix(p.Name, "gossip")
			if inside && (len(from) != 1 || !maps.Equal(from[0].PodSelector.MatchLabels, set.Spec.Selector.MatchLabels) || from[0].NamespaceSelector != nil) {
				t.Errorf("%s: %s is open to %+v", file, p.Name, from)
			}
		}
	}
}

func TestChartLetsNodesReachPodIdentity(t *testing.T) {
	var networks []string
	objects := render(t, helmCases+"five.yaml")
	for _, rule := range only[networkingv1.NetworkPolicy](t, objects, "NetworkPolicy/envoy-control-networkpolicy").Spec.Egress {
		for _, to := range rule.To {
			if to.IPBlock != nil {
				networks = append(networks, to.IPBlock.CIDR)
			}
		}
	}
	for _, want := range []string{"169.254.170.23/32", "fd00:ec2::23/128"} {
		if !slices.Contains(networks, want) {
			t.Errorf("the nodes may reach %q, but not %s", networks, want)
		}
	}
}

// TestChartLetsNodesOut: nodes reach the authorities, and of other servers exactly those in the networks that they may call.
func TestChartLetsNodesOut(t *testing.T) {
	out := func(file string) (rules []string) {
		for _, rule := range only[networkingv1.NetworkPolicy](t, render(t, file), "NetworkPolicy/envoy-control-networkpolicy").Spec.Egress {
			text := ""
			for _, to := range rule.To {
				if to.IPBlock != nil {
					text += to.IPBlock.CIDR
				}
			}
			for _, p := range rule.Ports {
				text += " " + string(*p.Protocol)
				if p.Port != nil {
					text += " " + p.Port.String()
				}
				if p.EndPort != nil {
					text += fmt.Sprintf("-%d", *p.EndPort)
				}
			}
			rules = append(rules, text)
		}
		return rules
	}
	rules := out(helmCases + "certificates.yaml")
	want := []string{
		"192.0.2.0/24 TCP 9000", " TCP 443 TCP 6443",
		"10.0.0.0/8 TCP UDP", "10.1.2.3/32 TCP UDP", "10.1.2.3/32 TCP 81 UDP 81", "192.168.1.5/32 TCP 8500 UDP 8500",
		"192.168.1.0/24 TCP 8500-8503 UDP 8500-8503", "fd00::/8 TCP UDP", "fd00::/8 TCP 53 UDP 53", "fd00::1/128 TCP UDP", "fd00::1/128 TCP 80-81 UDP 80-81",
	}
	if got := rules[max(0, len(rules)-len(want)):]; !slices.Equal(got, want) {
		t.Errorf("the nodes may call %q, not %q", got, want)
	}
	settings := only[corev1.ConfigMap](t, render(t, helmCases+"certificates.yaml"), "ConfigMap/envoy-control-config").Data
	if _, err := outbound.ParseNetworks(strings.Split(settings["SOURCE_NETWORKS"], ",")); err != nil || !strings.HasPrefix(settings["ACME_DIRECTORIES"], "https://ca.example.com:9000/acme/directory,") {
		t.Errorf("settings: %v (%v)", settings, err)
	}
	if rules := out(helmCases + "identity.yaml"); !slices.Contains(rules, " TCP 443") {
		t.Errorf("the nodes do not reach Let's Encrypt: %q", rules)
	}
	if rules := out(plaintextValues); slices.Contains(rules, " TCP 443") {
		t.Errorf("nodes without a key for secrets order no certificates, but reach %q", rules)
	}
}

// rulesIn returns the expressions of a file of rules by the names of the rules.
func rulesIn(t *testing.T, text string) map[string]string {
	t.Helper()
	var file struct {
		Groups []struct {
			Rules []struct{ Alert, Record, Expr string }
		}
	}
	if err := yaml.Unmarshal([]byte(text), &file); err != nil {
		t.Fatal(err)
	}
	out := map[string]string{}
	for _, g := range file.Groups {
		for _, r := range g.Rules {
			out[r.Alert+r.Record] = r.Expr
		}
	}
	return out
}

// TestChartFrontsTheAPI: the Ingress has TLS and a limit that its controller
// supports, and sends requests to the API.
func TestChartFrontsTheAPI(t *testing.T) {
	all := render(t, "helm/plain.yaml")
	ingress := only[networkingv1.Ingress](t, all, "Ingress/api-ingress")
	if ingress.Annotations["nginx.ingress.kubernetes.io/limit-rps"] != "100" {
		t.Errorf("no limit in %v", ingress.Annotations)
	}
	for _, rule := range ingress.Spec.Rules {
		if !slices.ContainsFunc(ingress.Spec.TLS, func(tls networkingv1.IngressTLS) bool { return slices.Contains(tls.Hosts, rule.Host) }) {
			t.Errorf("%s is served without TLS", rule.Host)
		}
		for _, path := range rule.HTTP.Paths {
			to := path.Backend.Service
			svc := only[corev1.Service](t, all, "Service/"+to.Name)
			if !slices.ContainsFunc(svc.Spec.Ports, func(p corev1.ServicePort) bool { return p.Name == to.Port.Name && p.TargetPort.StrVal == "http" }) {
				t.Errorf("%s sends requests to %+v", path.Path, to)
			}
		}
	}
}

// TestChartBootstraps: the bootstraps equal those of `ecpctl bootstrap`, except
// for the proxy's identity. Envoy accepts them once the identity is set.
func TestChartBootstraps(t *testing.T) {
	envoy, err := launch.FindEnvoy()
	if err != nil {
		t.Fatal(err)
	}
	all := render(t, helmCases+"everything.yaml")
	data := only[corev1.ConfigMap](t, all, "ConfigMap/envoy-control-bootstrap").Data
	for name, at := range map[string]string{
		"bootstrap.yaml": "envoy-control.envoy-control.svc:18000", "bootstrap-external.yaml": "xds.example.com:18000",
	} {
		full, err := bootstrap.Envoy(bootstrap.Options{
			Proxy: "p", Fleet: "f", XDS: []string{at}, MetricsInterval: 10 * time.Second, LiveMetricsOnly: true,
		})
		if err != nil {
			t.Fatal(err)
		}
		var want, have map[string]any
		if err := yaml.Unmarshal(full, &want); err != nil {
			t.Fatal(err)
		}
		if err := yaml.UnmarshalStrict([]byte(data[name]), &have); err != nil {
			t.Fatal(err)
		}
		delete(want["node"].(map[string]any), "id")
		delete(want["node"].(map[string]any), "cluster")
		if a, b := asYAML(t, have), asYAML(t, want); a != b {
			t.Errorf("%s is\n%s\nwant\n%s", name, a, b)
		}
		file := filepath.Join(t.TempDir(), name)
		if err := os.WriteFile(file, []byte(data[name]), 0o600); err != nil {
			t.Fatal(err)
		}
		out, err := exec.Command(envoy, "--mode", "validate", "-l", "warn", "-c", file, "--service-node", "p", "--service-cluster", "f").CombinedOutput()
		if err != nil {
			t.Errorf("%s: %v\n%s", name, err, out)
		}
	}
}

func asYAML(t *testing.T, v any) string {
	t.Helper()
	out, err := yaml.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	return string(out)
}

// TestChartAsksForNames: every pod reaches the DNS of the platforms whose documentation says where it is, and nothing
// else there. Google Cloud DNS answers at the address of the metadata server. The pods of OpenShift's DNS listen on port
// 5353, which is called dns, as port 53 is in kube-system.
func TestChartAsksForNames(t *testing.T) {
	all := render(t, helmCases+"everything.yaml")
	each(all, func(name string, p *networkingv1.NetworkPolicy) {
		if name == "NetworkPolicy/envoy-control-default-deny" {
			return
		}
		found := map[string][]string{}
		for _, rule := range p.Spec.Egress {
			for _, to := range rule.To {
				place := ""
				if to.IPBlock != nil {
					place = to.IPBlock.CIDR
				} else if to.NamespaceSelector != nil {
					place = to.NamespaceSelector.MatchLabels["kubernetes.io/metadata.name"]
				}
				for _, port := range rule.Ports {
					found[place] = append(found[place], port.Port.String())
				}
			}
		}
		for place, ports := range map[string][]string{
			"kube-system": {"53", "53"}, "169.254.20.10/32": {"53", "53"}, "169.254.10.10/31": {"53", "53"}, "169.254.169.254/32": {"53", "53"},
			"openshift-dns": {"dns", "dns-tcp"}, "10.0.0.0/16": {"53", "53"},
		} {
			if !slices.Equal(found[place], ports) {
				t.Errorf("%s opens %v of %s, want %v", name, found[place], place, ports)
			}
		}
	})
}

// TestChartRoutesThroughAGateway: requests reach the API, and event streams may last.
func TestChartRoutesThroughAGateway(t *testing.T) {
	all := render(t, helmCases+"everything.yaml")
	var route struct {
		Spec struct {
			Rules []struct {
				Timeouts    struct{ Request, BackendRequest string }
				BackendRefs []struct {
					Name string
					Port int32
				}
			}
		}
	}
	if err := yaml.Unmarshal([]byte(asYAML(t, *only[map[string]any](t, all, "HTTPRoute/envoy-control"))), &route); err != nil {
		t.Fatal(err)
	}
	rule := route.Spec.Rules[0]
	if rule.Timeouts.Request != "0s" || rule.Timeouts.BackendRequest != "0s" {
		t.Errorf("the gateway ends requests after %+v", rule.Timeouts)
	}
	svc := only[corev1.Service](t, all, "Service/"+rule.BackendRefs[0].Name)
	if !slices.ContainsFunc(svc.Spec.Ports, func(p corev1.ServicePort) bool {
		return p.Port == rule.BackendRefs[0].Port && p.TargetPort.StrVal == "http"
	}) {
		t.Errorf("requests go to %+v", rule.BackendRefs)
	}
}

// TestChartHasTheRules: the chart has the rules of monitoring but for those about hosts, and they see only the series of
// the release: Prometheus may watch others too.
func TestChartHasTheRules(t *testing.T) {
	theirs, ours := files(t, "monitoring/rules"), files(t, chart+"/files/rules")
	for name := range with(theirs, ours) {
		if theirs[name] != ours[name] {
			t.Errorf("%s differs between monitoring/rules and the chart's files/rules: run make manifests", name)
		}
	}
	all := render(t, helmCases+"everything.yaml")
	own := regexp.MustCompile(`^\{(namespace="envoy-control"|job="envoy-control-plane-envoy-control")`)
	series := regexp.MustCompile(`\b((ecp|http|pg|kubelet_volume|container|node)_[a-z0-9_]+|[a-z_]+:[a-z0-9_:]+|up)\b`)
	for name, text := range ours {
		want := rulesIn(t, text)
		have := rulesIn(t, asYAML(t, (*only[map[string]any](t, all, "PrometheusRule/envoy-control-"+strings.TrimSuffix(name, ".yaml")))["spec"]))
		for rule := range want {
			if _, ok := have[rule]; !ok && rule != "DiskSpaceLow" && rule != "HostClockUnsynchronised" {
				t.Errorf("%s: the chart lacks %s", name, rule)
			}
		}
		for rule, expr := range have {
			for _, at := range series.FindAllStringIndex(expr, -1) {
				if !own.MatchString(expr[at[1]:]) {
					t.Errorf("%s watches what is not the release's: %s", rule, expr[at[0]:])
				}
			}
		}
	}
	monitor := *only[map[string]any](t, all, "ServiceMonitor/envoy-control")
	var selector struct {
		Spec struct {
			Selector  struct{ MatchLabels map[string]string }
			Endpoints []struct {
				Port        string
				Relabelings []struct {
					TargetLabel  string
					Replacement  string
					SourceLabels []string
				}
			}
		}
	}
	if err := yaml.Unmarshal([]byte(asYAML(t, monitor)), &selector); err != nil {
		t.Fatal(err)
	}
	var found []string
	each(all, func(name string, s *corev1.Service) {
		if labels := selector.Spec.Selector.MatchLabels; maps.Equal(labels, overlap(labels, s.Labels)) {
			found = append(found, name)
		}
	})
	if !slices.Equal(found, []string{"Service/envoy-control-api"}) || selector.Spec.Endpoints[0].Port != "metrics" {
		t.Errorf("Prometheus scrapes metrics at %v, %+v", found, selector.Spec.Endpoints)
	}
	// The rules and the adapter need the same labels as monitoring/prometheus sets.
	if r := selector.Spec.Endpoints[0].Relabelings; len(r) != 2 || !strings.HasPrefix(r[0].Replacement, "envoy-control-plane") || r[0].TargetLabel != "job" ||
		r[1].TargetLabel != "instance" || !slices.Equal(r[1].SourceLabels, []string{"__meta_kubernetes_pod_name"}) {
		t.Errorf("the series get their labels from %+v", r)
	}
}
