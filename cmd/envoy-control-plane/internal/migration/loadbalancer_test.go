package migration

import (
	"fmt"
	"strings"
	"testing"
)

const (
	awsPrefix     = "service.beta.kubernetes.io/aws-load-balancer-"
	azureInternal = `service.beta.kubernetes.io/azure-load-balancer-internal: "true"`
	balanced      = "type: LoadBalancer"
)

// nginxService returns a Service of the Helm release that [installation] names after a class.
func nginxService(class, suffix, annotations, spec string) string {
	return fmt.Sprintf(`---
apiVersion: v1
kind: Service
metadata:
  name: %s-controller%s
  labels: {app.kubernetes.io/name: ingress-nginx, app.kubernetes.io/instance: %[1]s, app.kubernetes.io/component: controller}
  annotations: {meta.helm.sh/release-name: %[1]s, %[3]s}
spec: {ports: [{port: 443}], %s}
`, class, suffix, annotations, spec)
}

// release returns the objects of a Helm release, except for the Service that clients use.
func release(class, data string) string {
	settings, ingressClass := installation("ingress-nginx", class, "ingress-nginx", data)
	return settings + ingressClass + nginxService(class, "-admission", "", "") + nginxService(class, "-metrics", "", "type: NodePort")
}

// exposed returns the usual release, with a Service.
func exposed(annotations, spec string) string {
	return release("nginx", "") + nginxService("nginx", "", annotations, spec)
}

// convertBoth calls check with the results of both commands that print a Gateway.
func convertBoth(t *testing.T, name, input, flags string, check func(t *testing.T, stdout, stderr string, failed bool)) {
	t.Helper()
	for _, command := range []string{"convert --gateway-only", "convert"} {
		t.Run(name+", "+command, func(t *testing.T) {
			ingresses := app("default/a", "/a", "kubernetes.io/ingress.class: nginx") + app("default/b", "/b", "kubernetes.io/ingress.class: office")
			stdout, stderr, failed := run(t, ingresses+input, command+" "+flags)
			check(t, stdout, stderr, failed)
		})
	}
}

// twoInstallations are a public one with the class nginx, and an internal one with the class office.
func twoInstallations() string {
	office := strings.ReplaceAll(release("office", "")+nginxService("office", "", azureInternal, balanced),
		"name: ingress-nginx", "name: office, helm.sh/chart: ingress-nginx-4.11.3")
	return exposed("", balanced) + strings.ReplaceAll(office, "controller, helm.sh/chart: ingress-nginx-4.11.3", "controller")
}

func TestLoadBalancerIsKept(t *testing.T) {
	const (
		reference = "infrastructure: parametersRef: group: gateway.envoyproxy.io kind: EnvoyProxy name: ingress"
		proxy     = "kind: EnvoyProxy metadata: name: ingress namespace: default spec: provider: kubernetes: envoyService: "
		ranges    = "service.beta.kubernetes.io/load-balancer-source-ranges: 10.0.0.0/8"
		google    = "networking.gke.io/load-balancer-type: Internal"
		pool      = "metallb.io/address-pool: office"
		header    = awsPrefix + `proxy-protocol: "*"`
	)
	only := func(annotations string) []string {
		return []string{"infrastructure: annotations: " + annotations + " listeners:"}
	}
	own := func(infrastructure string) string {
		return ownGateway("", "infrastructure: {"+infrastructure+"},")
	}
	for name, c := range map[string]struct {
		input, flags string
		want         []string
	}{
		"Azure":                 {exposed(azureInternal, balanced+", loadBalancerIP: 10.0.0.5"), "", only(azureInternal)},
		"Google":                {exposed(google+", cloud.google.com/neg: x", balanced), "", only(google)},
		"MetalLB":               {exposed(pool+", metallb.io/loadBalancerIPs: 10.0.0.5", balanced), "", only(pool)},
		"ranges, as annotation": {exposed(ranges, balanced), "", only(ranges)},
		"internal by default":   {exposed(awsPrefix+"type: external", balanced), "", only(awsPrefix + "type: external")},
		"no name or address": {
			exposed(awsPrefix+"scheme: internal, "+awsPrefix+"name: old, "+awsPrefix+"eip-allocations: old, "+
				"external-dns.alpha.kubernetes.io/hostname: old", balanced), "", only(awsPrefix + "scheme: internal"),
		},
		"ranges": {
			exposed("", balanced+", loadBalancerSourceRanges: [' 10.0.0.0/8']"), "",
			[]string{reference, proxy + "loadBalancerSourceRanges: - 10.0.0.0/8 type: Kubernetes", "CRD"},
		},
		"a class":   {exposed("", balanced+", loadBalancerClass: tailscale"), "", []string{reference, proxy + "loadBalancerClass: tailscale"}},
		"NodePort":  {exposed("example.com/x: z", "type: NodePort"), "", []string{reference, proxy + "type: NodePort"}},
		"ClusterIP": {exposed("", ""), "", []string{reference, proxy + "type: ClusterIP"}},
		"the PROXY protocol": {
			release("nginx", "use-proxy-protocol: 'true'") + nginxService("nginx", "", header, balanced), "",
			[]string{"infrastructure: annotations: " + awsPrefix + "proxy-protocol:"},
		},
		"an ignored annotation": {exposed(azureInternal+", example.com/x: z, ecp.internal/ignore: example.com/x", balanced), "", only(azureInternal)},
		"beside a ClusterIP":    {exposed(azureInternal, balanced) + nginxService("nginx", "-pods", "", ""), "", only(azureInternal)},
		"another class":         {twoInstallations(), "--class office", only(azureInternal)},
		"a selected Service": {
			exposed("", balanced) + nginxService("nginx", "-internal", azureInternal, balanced),
			"--service default/nginx-controller-internal", only(azureInternal),
		},
		"a Service without labels": {service("type: NodePort, ports: [{port: 80}]"), "--service a/app", []string{proxy + "type: NodePort"}},
		"own annotations": {
			exposed(azureInternal+", example.com/x: old", balanced) + own("annotations: {example.com/x: new}"), "--class nginx",
			only("example.com/x: new " + azureInternal),
		},
		"an own EnvoyProxy": {
			exposed("", "type: NodePort") + own("parametersRef: {group: gateway.envoyproxy.io, kind: EnvoyProxy, name: mine}"), "--class nginx",
			[]string{"name: mine", `needs {"type":"NodePort"}`},
		},
	} {
		convertBoth(t, name, c.input, c.flags, func(t *testing.T, stdout, stderr string, failed bool) {
			words := strings.Join(strings.Fields(stdout+stderr), " ")
			for _, want := range c.want {
				if failed || !strings.Contains(words, want) {
					t.Errorf("want %q; got:\n%s%s", want, stdout, stderr)
				}
			}
		})
	}
}

func TestLoadBalancerInDoubt(t *testing.T) {
	const stored = "metadata: {creationTimestamp: '2026-01-01T00:00:00Z', "
	fromCluster := strings.Replace(release("nginx", ""), "metadata: {", stored, 1)
	_, class := installation("ingress-nginx", "nginx", "ingress-nginx", "")
	classFromCluster := strings.Replace(class, "metadata: {", stored, 1)
	var many string
	for i := range 17 {
		many += fmt.Sprintf("service.beta.kubernetes.io/oci-load-balancer-subnet%d: x, ", i)
	}
	for name, c := range map[string]struct{ input, flags, want string }{
		"an unknown annotation": {exposed("example.com/network: office", balanced), "", "ecp.internal/ignore=example.com/network"},
		"TLS termination":       {exposed(awsPrefix+"ssl-cert: arn", balanced), "", "ssl-cert"},
		"HTTP to the backends":  {exposed(awsPrefix+"backend-protocol: http", balanced), "", "backend-protocol"},
		"an unexpected header":  {exposed(awsPrefix+"proxy-protocol: '*'", balanced), "", "proxy-protocol"},
		"an existing balancer":  {exposed("service.beta.kubernetes.io/alibaba-cloud-loadbalancer-id: x", balanced), "", "loadbalancer-id"},
		"a private address":     {exposed("", balanced+", loadBalancerIP: 10.0.0.5"), "", "ecp.internal/ignore=loadBalancerIP"},
		"a private annotation":  {exposed("metallb.io/loadBalancerIPs: 10.0.0.5", balanced), "", "loadBalancerIPs"},
		"private, with a class": {exposed("", balanced+", loadBalancerIP: 10.0.0.5, loadBalancerClass: metallb"), "", "=loadBalancerIP"},
		"only a class":          {classFromCluster, "", "--service none"},
		"two Services":          {exposed("", balanced) + nginxService("nginx", "-internal", azureInternal, balanced), "", "--service"},
		"two classes":           {twoInstallations(), "--class nginx,office", "--service"},
		"a cluster without one": {fromCluster, "", "--service none"},
		"a wrong name":          {exposed("", balanced), "--service a/b", "no Service a/b"},
		"invalid ranges":        {exposed("", balanced+", loadBalancerSourceRanges: 10.0.0.0/8"), "", "must be a list"},
		"too many annotations":  {exposed(many, balanced), "", "16"},
	} {
		convertBoth(t, name, c.input, c.flags, func(t *testing.T, stdout, stderr string, failed bool) {
			_, message, _ := strings.Cut(stderr, "Error: ")
			if !failed || stdout != "" || !strings.Contains(message, c.want) {
				t.Errorf("want an error with %q; got:\n%s%s", c.want, stdout, stderr)
			}
		})
	}
}

func TestPublicLoadBalancer(t *testing.T) {
	const metadata = "kubectl.kubernetes.io/last-applied-configuration: x, prometheus.io/scrape: 'true', cloud.google.com/neg: x, team: web"
	for name, c := range map[string]struct{ input, flags, warning string }{
		"plain":             {exposed(metadata, balanced+", externalTrafficPolicy: Local"), "", ""},
		"a public address":  {exposed("", balanced+", loadBalancerIP: 192.0.2.1"), "", ""},
		"Google's status":   {exposed("networking.gke.io/target-pool: x", balanced), "", ""},
		"open ranges":       {exposed("", balanced+", loadBalancerSourceRanges: [0.0.0.0/0]"), "", ""},
		"two equal ones":    {exposed("", balanced) + nginxService("nginx", "-second", "", balanced), "", ""},
		"the public class":  {twoInstallations(), "", ""},
		"on purpose":        {exposed(azureInternal, balanced), "--service none", ""},
		"an application's":  {exposed("", balanced) + service("type: NodePort, ports: [{port: 80}]"), "", ""},
		"a DNS label":       {exposed("service.beta.kubernetes.io/azure-dns-label-name: x", balanced), "", "azure-dns-label-name"},
		"no Service at all": {release("nginx", ""), "", "may be public"},
	} {
		convertBoth(t, name, c.input, c.flags, func(t *testing.T, stdout, stderr string, failed bool) {
			isPlain := strings.Contains(stdout, "kind: Gateway") && !strings.Contains(stdout, "infrastructure") && !strings.Contains(stdout, "EnvoyProxy")
			warns := strings.Contains(stderr, "load balancer")
			if failed || !isPlain || warns != (c.warning != "") || !strings.Contains(stderr, c.warning) {
				t.Errorf("want a plain Gateway, and the warning %q; got:\n%s%s", c.warning, stdout, stderr)
			}
		})
	}
}
