//go:build full

package files_test

import (
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	rbacv1 "k8s.io/api/rbac/v1"
)

const (
	gatewayValues     = chart + "/values-gateway.yaml"
	certManagerValues = helmCases + "managed-proxies.yaml"
)

// controllerWrites returns the resources that any of the controller's roles lets it change, other than statuses.
func controllerWrites(t *testing.T, all objects) []string {
	t.Helper()
	resources := map[string]bool{}
	for _, rule := range slices.Concat(
		only[rbacv1.ClusterRole](t, all, "ClusterRole/envoy-control-"+controllerName).Rules,
		only[rbacv1.Role](t, all, "Role/"+controllerName).Rules,
	) {
		writes := slices.ContainsFunc(rule.Verbs, func(verb string) bool {
			return !slices.Contains([]string{"get", "list", "watch"}, verb)
		})
		for _, resource := range rule.Resources {
			if writes && !strings.HasSuffix(resource, "/status") {
				resources[resource] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(resources))
}

// TestChartWritesWorkloadsOnlyForProxies checks that an existing release gains no permission to write.
func TestChartWritesWorkloadsOnlyForProxies(t *testing.T) {
	t.Parallel()
	const (
		without = "events leases services"
		with    = "deployments events leases poddisruptionbudgets secrets serviceaccounts services"
	)
	for _, c := range []struct{ values, set, want string }{
		{defaultValues, withController, without},
		{selfIssuedValues, withController + ",gatewayController.proxies=null,gatewayController.proxyDefaults=null", without},
		{gatewayValues, "gatewayController.proxies=none", without},
		{gatewayValues, "gatewayController.proxies=annotated", with},
		{gatewayValues, withController, with},
	} {
		all := render(t, c.values, c.set)
		if got := strings.Join(controllerWrites(t, all), " "); got != c.want {
			t.Errorf("%s with %s: the controller may write %s, want %s", c.values, c.set, got, c.want)
		}
		if signs := slices.Contains(controllerFiles(t, all), "proxies.key"); signs != (c.want == with) {
			t.Errorf("%s with %s: the controller has the enrolment CA's key: %t", c.values, c.set, signs)
		}
	}
}

// controllerFiles returns the names of the files in the controller's --pki-dir.
func controllerFiles(t *testing.T, all objects) (files []string) {
	t.Helper()
	pod := controllerPod(t, all).Spec
	for _, mount := range pod.Containers[0].VolumeMounts {
		if mount.MountPath != controllerFlag(t, all, "pki-dir") {
			continue
		}
		i := slices.IndexFunc(pod.Volumes, func(v corev1.Volume) bool { return v.Name == mount.Name })
		for _, source := range pod.Volumes[i].Projected.Sources {
			for _, item := range source.Secret.Items {
				files = append(files, item.Path)
			}
		}
	}
	return files
}

func controllerFlag(t *testing.T, all objects, name string) string {
	t.Helper()
	for _, arg := range controllerPod(t, all).Spec.Containers[0].Args {
		if value, ok := strings.CutPrefix(arg, "--"+name+"="); ok {
			return value
		}
	}
	return ""
}

// TestChartProxyIdentity checks that the controller can sign the proxies' certificates, but not the nodes'.
func TestChartProxyIdentity(t *testing.T) {
	t.Parallel()
	for values, domain := range map[string]string{gatewayValues: "ecp.internal", certManagerValues: "prod.example.com"} {
		all := render(t, values)
		if files := controllerFiles(t, all); !slices.Equal(files, []string{"nodes.crt", "proxies.crt", "proxies.key"}) {
			t.Errorf("%s: --pki-dir has %v", values, files)
		}
		if got := controllerFlag(t, all, "trust-domain"); got != domain {
			t.Errorf("%s: the trust domain is %q, want %q", values, got, domain)
		}
	}
}

// TestChartAdmitsProxiesOnlyWithMTLS also covers the upgrade from "accept" to "only", during which the new
// policy exists together with old pods.
func TestChartAdmitsProxiesOnlyWithMTLS(t *testing.T) {
	t.Parallel()
	strict, lenient := render(t, gatewayValues), render(t, gatewayValues, "identity.xdsTLS=accept")
	unmanaged := render(t, gatewayValues, "gatewayController.proxies=none")
	for name, c := range map[string]struct {
		policies, pods objects
		want           bool
	}{
		"only":                {strict, strict, true},
		"accept":              {lenient, lenient, false},
		"from accept to only": {strict, lenient, false},
		"no managed proxies":  {unmanaged, unmanaged, false},
	} {
		set, _ := nodes(t, c.pods)
		admitted := false
		each(c.policies, func(_ string, p *networkingv1.NetworkPolicy) {
			selector := p.Spec.PodSelector.MatchLabels
			if maps.Equal(selector, overlap(selector, set.Spec.Template.Labels)) {
				admitted = admitted || slices.ContainsFunc(p.Spec.Ingress, admitsProxies)
			}
		})
		if admitted != c.want {
			t.Errorf("%s: proxies in other namespaces are admitted: %t", name, admitted)
		}
	}
}

func admitsProxies(rule networkingv1.NetworkPolicyIngressRule) bool {
	return rule.Ports[0].Port.StrVal == "grpc-xds" && slices.ContainsFunc(rule.From, func(peer networkingv1.NetworkPolicyPeer) bool {
		return peer.NamespaceSelector != nil && peer.PodSelector.MatchLabels["app.kubernetes.io/name"] == "ecp-proxy"
	})
}

// TestChartProxyDefaults checks that the user's text and patch survive, and that fixedUserIDs joins that patch.
func TestChartProxyDefaults(t *testing.T) {
	t.Parallel()
	const spec = `{"provider": {"type": "Kubernetes", "kubernetes": {"envoyDeployment": {
		"pod": {"annotations": {"note": "it's $(HOME): $$5 # <b>"}},
		"patch": {"type": "StrategicMerge", "value": {"spec": {"template": {"spec": {
			"securityContext": {"runAsUser": null, "runAsGroup": null, "fsGroup": 2000}}}}}}}}}}`
	flag := controllerFlag(t, render(t, certManagerValues), "proxy-defaults")
	var got, want any
	if err := json.Unmarshal([]byte(spec), &want); err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal([]byte(flag), &got); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("--proxy-defaults=%s (%v), want %s", flag, err, spec)
	}
	if strings.Contains(flag, "$") {
		t.Errorf("Kubernetes would expand the dollar signs in %s", flag)
	}
	if kept := controllerFlag(t, render(t, certManagerValues, "gatewayController.proxies=none"), "proxy-defaults"); kept != flag {
		t.Errorf("without managed proxies, existing Services get the defaults %q", kept)
	}
}

// Unlike the default limit, a configured one does not yield to a larger request in an EnvoyProxy.
func TestChartSetsNoLimitsForSmallProxies(t *testing.T) {
	t.Parallel()
	flag := controllerFlag(t, render(t, chart+"/values-small.yaml", "gatewayController.enabled=true"), "proxy-defaults")
	if !strings.Contains(flag, "requests") || strings.Contains(flag, "limits") {
		t.Errorf("--proxy-defaults=%s, want only requests", flag)
	}
}
