//go:build full

package controller

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/pki"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// The cluster has no controllers and no kubelet, so these tests write the status of Deployments.

const (
	proxiesReady = "ecp.internal/ProxiesReady"
	allObjects   = "Deployment PodDisruptionBudget ServiceAccount Secret"
	deployment   = "Deployment/edge-ecp"
	identity     = "Secret/edge-ecp"
)

// managed is a scenario whose controller can run proxies.
type managed struct {
	*scenario
	pkiDir string
}

func newManaged(s *scenario) *managed {
	m := &managed{s, s.TempDir()}
	s.ok(nil, pki.Init(m.pkiDir, pki.DefaultTrustDomain))
	return m
}

func (s *managed) manage(mode string, flags ...string) {
	s.start(append(flags, "--proxies", mode, "--pki-dir", s.pkiDir, "--xds", s.nodes.XDS()[0])...)
}

// limitPermissions gives the next controller the chart's permissions for --proxies none, and more rules.
func (s *managed) limitPermissions(rules string) {
	s.apply("ClusterRole/$NS", "rules: [{apiGroups: [gateway.networking.k8s.io, gateway.envoyproxy.io, discovery.k8s.io, coordination.k8s.io], "+
		"resources: ['*'], verbs: ['*']}, {apiGroups: [''], resources: [services, events], verbs: [create, patch, delete]}, "+
		"{apiGroups: [''], resources: [namespaces, services, secrets, configmaps], verbs: [list, watch]}, "+rules+"]")
	s.useServiceAccount()
}

// proxyObjects returns the kinds of which a Gateway has an object that it owns.
func (s *managed) proxyObjects(gateway string) string {
	owner := get[object](s.scenario, "Gateway/"+gateway)
	var found []string
	for kind := range strings.FieldsSeq(allObjects) {
		for _, o := range get[struct{ Items []object }](s.scenario, kind+"/"+owner.Namespace+"/").Items {
			if o.Name == owner.Name+"-ecp" && len(o.OwnerReferences) == 1 && o.OwnerReferences[0].UID == owner.UID {
				found = append(found, kind)
			}
		}
	}
	return strings.Join(found, " ")
}

func (s *managed) wantObjects(gateway, kinds string) {
	s.Helper()
	s.await("the objects of "+gateway, kinds, func() string { return s.proxyObjects(gateway) })
}

// wantNoObjects is for a Gateway whose status shows that the controller has made its decision.
func (s *managed) wantNoObjects(gateway string) {
	s.Helper()
	if got := s.proxyObjects(gateway); got != "" {
		s.Fatalf("Gateway %s has %s", gateway, got)
	}
}

func (s *managed) annotate(value string) {
	s.patch("Gateway/edge", "", "metadata: {annotations: {ecp.internal/proxies: "+value+"}}")
}

func (s *managed) replicas() string {
	return fmt.Sprint(*get[appsv1.Deployment](s.scenario, deployment).Spec.Replicas)
}

func (s *managed) setPods(status string) {
	s.patch(deployment, "/status", fmt.Sprintf("status: {observedGeneration: %d, %s}", get[object](s.scenario, deployment).Generation, status))
}

const twoReadyPods = "replicas: 2, updatedReplicas: 2, readyReplicas: 2, availableReplicas: 2, conditions: null"

func (s *managed) wantFailing(value int) {
	s.Helper()
	s.await("the metric", fmt.Sprint(value), func() string {
		return fmt.Sprint(s.controller.metric(`proxies_failing{fleet="` + s.fleet + `"}`))
	})
}

// awaitCertificate waits for a certificate with its key, for which a function returns true.
func (s *managed) awaitCertificate(what string, is func(*x509.Certificate) bool) (cert *x509.Certificate) {
	s.Helper()
	path, _, _, _ := s.locate(identity)
	testkit.Until(s, what, func() bool {
		var secret corev1.Secret
		text, err := s.kube.Do(context.Background(), http.MethodGet, path, "", "")
		if err != nil || json.Unmarshal(text, &secret) != nil {
			return false
		}
		pair, err := tls.X509KeyPair(secret.Data["tls.crt"], secret.Data["tls.key"])
		cert = pair.Leaf
		return err == nil && is(cert)
	})
	return cert
}

func (s *managed) currentCertificate() *x509.Certificate {
	s.Helper()
	return s.awaitCertificate("a certificate", func(*x509.Certificate) bool { return true })
}

func TestManagedProxies(t *testing.T) {
	t.Parallel()
	s := newManaged(newScenario(t, sharedNodes))
	s.limitPermissions("{apiGroups: ['', apps, policy], resources: [deployments, poddisruptionbudgets, serviceaccounts, secrets], " +
		"verbs: [get, list, watch, create, patch, delete]}")
	s.patch("Gateway/edge", "", "spec: {infrastructure: {labels: {team: shop}}}")
	s.manage("all")
	s.wantObjects("edge", allObjects)
	s.await("the replicas", "2", s.replicas)
	first := s.currentCertificate()
	if want := "/tenant/" + s.name + "/fleet/" + s.fleet; first.URIs[0].Path != want {
		t.Errorf("the identity is %s, want %s", first.URIs[0], want)
	}

	// A proxy that acknowledges the configuration is not enough while no pod can receive traffic.
	s.startProxy("proxy")
	s.wantResponse("steady", "a")
	s.wantCondition("Gateway/edge", "http.Programmed=True")
	s.wantCondition("Gateway/edge", "Programmed=False Pending", "no ready pod")
	s.wantCondition("Gateway/edge", proxiesReady+"=False PodsUnavailable", "0 of the 2")
	s.wantFailing(1)
	s.setPods(twoReadyPods)
	s.wantCondition("Gateway/edge", "Programmed=True")
	s.wantCondition("Gateway/edge", proxiesReady+"=True")
	s.wantFailing(0)

	s.setPods("replicas: 3, updatedReplicas: 1")
	s.wantCondition("Gateway/edge", proxiesReady+"=Unknown RollingOut")
	s.setPods("conditions: [{type: Progressing, status: 'False', reason: ProgressDeadlineExceeded}]")
	s.wantCondition("Gateway/edge", proxiesReady+"=False RolloutStuck")
	s.wantCondition("Gateway/edge", "Programmed=True")
	s.wantEvent("edge", "RolloutStuck")
	s.wantFailing(1)
	s.setPods("conditions: [{type: ReplicaFailure, status: 'True', message: exceeded quota}]")
	s.wantCondition("Gateway/edge", "Programmed=False NoResources", "exceeded quota")
	s.setPods(twoReadyPods)

	// Scaling and `rollout restart` outlast a new controller and a new listener, which write nothing.
	s.patch(deployment, "/scale", "spec: {replicas: 5}")
	s.patch(deployment, "", "spec: {template: {metadata: {annotations: {kubectl.kubernetes.io/restartedAt: today}}}}")
	versions := func() (all string) {
		for kind := range strings.FieldsSeq(allObjects) {
			all += get[object](s.scenario, kind+"/edge-ecp").ResourceVersion + " "
		}
		return all
	}
	before := versions()
	s.stop()
	s.manage("annotated")
	s.gateway(listener("more", s.spare[0], ""))
	s.wantCondition("Gateway/edge", "more.Programmed=True")
	s.wantCondition("Gateway/edge", proxiesReady+"=False PodsUnavailable", "2 of the 5")
	s.addRoute("second")
	if after := versions(); after != before {
		t.Errorf("the versions of the objects have changed from %s to %s", before, after)
	}

	// Neither does a renewal touch the pods.
	generation := get[object](s.scenario, deployment).Generation
	s.age()
	s.wantRenewal()
	if got := get[object](s.scenario, deployment).Generation; got != generation {
		t.Errorf("the Deployment's generation has changed from %d to %d", generation, got)
	}

	// A change of the desired state removes what the creation has set, but keeps the edits.
	s.patch("Gateway/edge", "", "spec: {infrastructure: null}")
	s.await("the label, the annotation and the replicas", "[ today 5]", func() string {
		d := get[appsv1.Deployment](s.scenario, deployment)
		return fmt.Sprint([]any{d.Spec.Template.Labels["team"], d.Spec.Template.Annotations["kubectl.kubernetes.io/restartedAt"], *d.Spec.Replicas})
	})

	s.apply("GatewayClass/$OTHER", "spec: {controllerName: example.com/other}")
	s.patch("Gateway/edge", "", "spec: {gatewayClassName: $OTHER}")
	s.wantObjects("edge", "")
	s.wantFailing(-1)
}

func TestManagedObjectsAreRestored(t *testing.T) {
	t.Parallel()
	s := newManaged(newScenario(t, sharedNodes))
	s.manage("all")
	s.wantObjects("edge", allObjects)
	for kind := range strings.FieldsSeq(allObjects) {
		s.delete(kind + "/edge-ecp")
		s.wantObjects("edge", allObjects)
	}
	s.await("the replicas", "2", s.replicas)

	// Without its label, an object leaves the cache.
	uid := get[object](s.scenario, deployment).UID
	s.patch(deployment, "/scale", "spec: {replicas: 5}")
	s.patch(deployment, "", "metadata: {labels: {ecp.internal/applied: null}}")
	testkit.Until(t, "the label", func() bool { return get[object](s.scenario, deployment).Labels["ecp.internal/applied"] != "" })

	// The garbage collector may be slower than a new Gateway, and a restore drops the owners.
	s.delete("Gateway/edge")
	s.wantFailing(-1)
	s.patch(deployment, "", "metadata: {ownerReferences: null, managedFields: [{}]}")
	s.patch(identity, "", "metadata: {ownerReferences: null, managedFields: [{}]}")
	s.gateway()
	s.wantObjects("edge", allObjects)
	if got := get[object](s.scenario, deployment).UID; got != uid || s.replicas() != "5" {
		t.Errorf("want the same Deployment with 5 replicas, got %s instead of %s, with %s", got, uid, s.replicas())
	}

	// The objects of a terminating Gateway are the garbage collector's, but their certificate must last.
	s.patch("Gateway/edge", "", "metadata: {finalizers: [example.com/wait]}")
	s.delete("Gateway/edge")
	s.wantFailing(-1)
	s.delete(deployment)
	s.patch(identity, "", "metadata: {ownerReferences: null}")
	s.age()
	s.wantRenewal()
	s.wantObjects("edge", "PodDisruptionBudget ServiceAccount")
}

func TestSelfManagedProxiesGetNoSecondSet(t *testing.T) {
	t.Parallel()
	s := newManaged(newScenario(t, sharedNodes))
	handRun := &pod{ip: "10.244.0.2"}
	s.slice("edge-envoy", handRun.endpoint(ready))
	s.manage("all")
	s.wantCondition("Gateway/edge", proxiesReady+"=Unknown SelfManaged", "ecp.internal/proxies")
	s.wantEvent("edge", "SelfManaged")
	s.wantNoObjects("edge")
	revision := s.state().Revision

	s.annotate("manged")
	s.wantCondition("Gateway/edge", proxiesReady+"=False InvalidAnnotation", `"manged"`)
	s.wantNoObjects("edge")
	s.annotate("managed")
	s.wantObjects("edge", allObjects)
	s.annotate("external")
	s.wantObjects("edge", "")
	testkit.Until(t, "no condition", func() bool { return !strings.Contains(s.conditions("Gateway/edge"), proxiesReady) })
	if got := s.state().Revision; got != revision {
		t.Errorf("the annotation has reached the nodes: revision %d became %d", revision, got)
	}

	s.annotate("null")
	s.wantCondition("Gateway/edge", proxiesReady+"=Unknown SelfManaged")
	s.slice("edge-envoy", handRun.endpoint(terminating))
	s.wantObjects("edge", allObjects)

	// Under "annotated", another Gateway needs the annotation.
	s.stop()
	s.manage("annotated")
	spec := "spec: {gatewayClassName: $NS, listeners: [" + listener("http", 80, "") + "]}"
	s.apply("Gateway/$OTHER/plain", spec)
	s.apply("Gateway/$OTHER/chosen", "metadata: {annotations: {ecp.internal/proxies: managed}}, "+spec)
	s.wantObjects("$OTHER/chosen", allObjects)
	s.wantCondition("Gateway/$OTHER/plain", "Accepted=True")
	s.wantNoObjects("$OTHER/plain")

	// A terminating namespace refuses new objects, which is no failure.
	s.delete("Namespace/$OTHER")
	s.delete("Secret/$OTHER/chosen-ecp")
	testkit.Until(t, "no condition", func() bool { return !strings.Contains(s.conditions("Gateway/$OTHER/chosen"), proxiesReady) })
}

func TestForeignObjectsAreNeitherChangedNorUsed(t *testing.T) {
	t.Parallel()
	s := newManaged(newScenario(t, sharedNodes))
	foreign := map[string]string{
		"ServiceAccount": "metadata: {annotations: {example.com/cloud-role: admin}}", "PodDisruptionBudget": "spec: {minAvailable: 1}",
		"Secret": "type: ecp.internal/proxy",
		"Deployment": "spec: {selector: {matchLabels: {a: b}}, " +
			"template: {metadata: {labels: {a: b}}, spec: {containers: [{name: a, image: a}]}}}",
	}
	spec := "spec: {gatewayClassName: $NS, listeners: [" + listener("http", 80, "") + "]}"
	versions := map[string]string{}
	for kind, fields := range foreign {
		name := strings.ToLower(kind)
		s.apply(kind+"/"+name+"-ecp", fields)
		versions[kind] = get[object](s.scenario, kind+"/"+name+"-ecp").ResourceVersion
		s.apply("Gateway/"+name, spec)
	}
	// An imitation of the controller's Secret must not yield a certificate for someone else's fleet.
	s.ok(s.api.PutFleet(t.Context(), s.name+".taken", wire.FleetPut{}))
	s.apply("Gateway/taken", spec)
	s.apply("Secret/taken-ecp", "type: ecp.internal/proxy, metadata: {labels: {ecp.internal/applied: x}, "+
		"annotations: {ecp.internal/managed-by: $CONTROLLER, ecp.internal/fleet: $NS.taken}}")
	s.apply("ResourceQuota/$OTHER/none", "spec: {hard: {count/deployments.apps: 0}}")
	s.patch("ResourceQuota/$OTHER/none", "/status", "status: {hard: {count/deployments.apps: 0}, used: {count/deployments.apps: 0}}")
	s.apply("Gateway/$OTHER/poor", spec)
	s.manage("all")

	s.wantCondition("Gateway/$OTHER/poor", "Programmed=False NoResources", "write Deployment poor-ecp", "quota")
	s.delete("ResourceQuota/$OTHER/none")
	for kind := range foreign {
		name := strings.ToLower(kind)
		s.wantCondition("Gateway/"+name, "Programmed=False NoResources", kind+" "+name+"-ecp exists")
		s.wantNoObjects(name)
		if got := get[object](s.scenario, kind+"/"+name+"-ecp").ResourceVersion; got != versions[kind] {
			t.Errorf("the foreign %s has been changed", kind)
		}
	}
	s.delete("ServiceAccount/serviceaccount-ecp")
	s.wantEvent("deployment", "NoResources")
	s.wantCondition("Gateway/taken", "Accepted=False FleetNotManaged")
	s.wantCondition("Gateway/taken", proxiesReady+"=False Pending", "not confirmed")
	if data := get[corev1.Secret](s.scenario, "Secret/taken-ecp").Data; data != nil {
		t.Error("the imitation has received a certificate")
	}

	// No listener can use an identity, even with a grant.
	s.wantObjects("$OTHER/poor", allObjects)
	s.grant("secrets", "Gateway", "Secret")
	s.gateway(strings.Replace(httpsListener(s.spare[0], "$OTHER"), "name: site", "name: poor-ecp", 1))
	s.wantCondition("Gateway/edge", "https.ResolvedRefs=False InvalidCertificateRef")
	if got := s.secrets(); got != "" {
		t.Errorf("the tenant has the secrets %s", got)
	}
	s.wantObjects("serviceaccount", allObjects)
}

// The controller creates objects in this way, so that it cannot overwrite one that has just appeared.
func TestApplyWithVersionOneOnlyCreates(t *testing.T) {
	t.Parallel()
	s := newScenario(t, sharedNodes)
	for kind := range strings.FieldsSeq("ServiceAccount Secret PodDisruptionBudget") {
		s.apply(kind+"/raced", "metadata: {resourceVersion: '1'}")
		path, apiVersion, _, _ := s.locate(kind + "/raced")
		_, err := s.kube.Do(t.Context(), http.MethodPatch, path+"?fieldManager=other&force=true", "application/apply-patch+yaml",
			fmt.Sprintf("{apiVersion: %s, kind: %s, metadata: {name: raced, resourceVersion: '1', labels: {a: b}}}", apiVersion, kind))
		if err == nil || !strings.Contains(err.Error(), "409 Conflict") {
			t.Errorf("%s: want a conflict, got %v", kind, err)
		}
	}
}
