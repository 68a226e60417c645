//go:build full

package files_test

import (
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	rbacv1 "k8s.io/api/rbac/v1"

	documentkinds "github.com/org/envoy-control-plane/internal/gateway/kinds"
)

const (
	controllerName = "envoy-control-gateway-controller"
	defaultValues  = helmCases + "default.yaml"
	withController = "gatewayController.enabled=true"
)

func controllerPod(t *testing.T, all objects) corev1.PodTemplateSpec {
	t.Helper()
	return only[appsv1.Deployment](t, all, "Deployment/"+controllerName).Spec.Template
}

// TestChartControllerLeavesTheNodesAlone checks that enabling the controller restarts no node, and
// that the network policies let it reach them.
func TestChartControllerLeavesTheNodesAlone(t *testing.T) {
	const policy = "NetworkPolicy/envoy-control-networkpolicy"
	on := render(t, defaultValues, withController)
	for name, object := range render(t, defaultValues) {
		if strings.Contains(name, "gateway") || name != policy && !reflect.DeepEqual(object, on[name]) {
			t.Errorf("%s exists without the controller, or changes with it", name)
		}
	}
	labels := controllerPod(t, on).Labels
	admits := func(rule networkingv1.NetworkPolicyIngressRule) bool {
		return rule.Ports[0].Port.StrVal == "http" && slices.ContainsFunc(rule.From, func(peer networkingv1.NetworkPolicyPeer) bool {
			return peer.PodSelector != nil && maps.Equal(peer.PodSelector.MatchLabels, overlap(peer.PodSelector.MatchLabels, labels))
		})
	}
	if !slices.ContainsFunc(only[networkingv1.NetworkPolicy](t, on, policy).Spec.Ingress, admits) {
		t.Error("the nodes do not admit the controller")
	}
}

// TestChartControllerDefaults checks the defaults that apply after --reuse-values against values.yaml.
func TestChartControllerDefaults(t *testing.T) {
	missing := []string{withController}
	for _, key := range strings.Fields("replicaCount tenant tokenSecret gatewayClass controllerName proxies proxyDefaults serviceType reach logLevel resources") {
		missing = append(missing, "gatewayController."+key+"=null")
	}
	if !reflect.DeepEqual(render(t, defaultValues, missing...), render(t, defaultValues, withController)) {
		t.Error("the defaults in _helpers.tpl differ from values.yaml")
	}
}

// TestChartControllerCredentials checks that only init containers get the signing secret, and none
// if the user supplies a token or the nodes need none.
func TestChartControllerCredentials(t *testing.T) {
	for set, want := range map[string][]string{
		withController:                         {"admin-token", "token", "renew-token"},
		"gatewayController.tokenSecret=my-own": nil,
		"config.INSECURE=true":                 nil,
	} {
		pod := controllerPod(t, render(t, plaintextValues, withController, set))
		var signers []string
		for _, c := range containers(&pod) {
			if len(c.EnvFrom) > 0 || slices.ContainsFunc(c.Env, func(v corev1.EnvVar) bool { return v.Name == "JWT_SECRET" }) {
				signers = append(signers, c.Name)
			}
		}
		if !slices.Equal(signers, want) {
			t.Errorf("with %s, the containers %v get the signing secret, want %v", set, signers, want)
		}
	}
}

// TestChartControllerRenewsItsToken checks that a sidecar renews the token that the controller starts with.
func TestChartControllerRenewsItsToken(t *testing.T) {
	steps := controllerPod(t, render(t, defaultValues, withController)).Spec.InitContainers
	want, got := steps[len(steps)-2], steps[len(steps)-1]
	want.Name = "renew-token"
	want.RestartPolicy = new(corev1.ContainerRestartPolicyAlways)
	want.Args = append(want.Args, "--renew")
	if !reflect.DeepEqual(got, want) {
		t.Errorf("the last init container is\n%+v, want\n%+v", got, want)
	}
}

// TestChartControllerPermissions checks the permissions that depend on the values.
func TestChartControllerPermissions(t *testing.T) {
	for _, c := range []struct {
		values, verb, resource string
		want                   bool
	}{
		{"everything", "create", "services", true},
		{"everything", "list", "nodes", false},
		{"gateway-external", "list", "ingresses", false},
		{"gateway-external", "create", "services", false},
		{"gateway-external", "list", "nodes", true},
	} {
		role := only[rbacv1.ClusterRole](t, render(t, helmCases+c.values+".yaml"), "ClusterRole/envoy-control-"+controllerName)
		if got := slices.ContainsFunc(role.Rules, func(r rbacv1.PolicyRule) bool {
			return slices.Contains(r.Verbs, c.verb) && slices.Contains(r.Resources, c.resource)
		}); got != c.want {
			t.Errorf("%s: may %s %s: %t", c.values, c.verb, c.resource, got)
		}
	}
}

// TestChartControllerKinds checks that the controller may watch every kind of document and write
// its status, and that it has no other permissions in the API groups of custom resources.
func TestChartControllerKinds(t *testing.T) {
	class := documentkinds.Kind{Group: documentkinds.GatewayGroup, Plural: "gatewayclasses"}
	parameters := documentkinds.Kind{Group: "gateway.envoyproxy.io", Plural: "envoyproxies"}
	extensions := documentkinds.Kind{Group: parameters.Group, Plural: "envoyextensionpolicies"}
	patches := documentkinds.Kind{Group: parameters.Group, Plural: "envoypatchpolicies"}
	wanted, custom := map[[3]string]bool{}, map[string]bool{}
	for _, k := range append(documentkinds.All(), class, parameters, extensions, patches) {
		wanted[[3]string{"list", k.Group, k.Plural}], wanted[[3]string{"watch", k.Group, k.Plural}] = true, true
		if k.HasStatus() || k == class {
			wanted[[3]string{"patch", k.Group, k.Plural + "/status"}] = true
		}
		custom[k.Group] = k.Group != ""
	}
	missing := maps.Clone(wanted)
	withIngresses := render(t, defaultValues, withController, "gatewayController.ingressGateways={infra/edge}")
	role := only[rbacv1.ClusterRole](t, withIngresses, "ClusterRole/envoy-control-"+controllerName)
	for _, rule := range role.Rules {
		for _, group := range rule.APIGroups {
			for _, resource := range rule.Resources {
				for _, verb := range rule.Verbs {
					permission := [3]string{verb, group, resource}
					delete(missing, permission)
					if custom[group] && !wanted[permission] {
						t.Errorf("the controller does not need the permission %q", permission)
					}
				}
			}
		}
	}
	for permission := range missing {
		t.Errorf("the controller lacks the permission %q", permission)
	}
}
