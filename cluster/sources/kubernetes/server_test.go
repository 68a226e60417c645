//go:build full

package kubernetes

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"syscall"
	"testing"

	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/local"
)

// server is a real API server. Each test has its own namespaces.
var server *local.Kubernetes

func TestMain(m *testing.M) {
	os.Exit(local.RunTests(m, func(ctx context.Context, dir string) error {
		paths, err := local.Make(ctx, "kubernetes")
		if err != nil {
			return err
		}
		server, err = local.StartKubernetes(ctx, paths[0], dir)
		return err
	}))
}

// do sends an object to the server and returns its answer.
func do[T any](t *testing.T, method, path string, body T) T {
	t.Helper()
	raw, err := json.Marshal(body)
	if err != nil {
		t.Fatal(err)
	}
	req, err := http.NewRequestWithContext(t.Context(), method, server.URL+path, bytes.NewReader(raw))
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("Authorization", "Bearer "+server.Token)
	resp, err := server.Client.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	var out T
	if raw, err = io.ReadAll(resp.Body); err != nil || resp.StatusCode >= http.StatusBadRequest || json.Unmarshal(raw, &out) != nil {
		t.Fatalf("%s %s: %s %s", method, path, resp.Status, raw)
	}
	return out
}

func makeNamespace(t *testing.T, name string) (slices string) {
	do(t, http.MethodPost, "/api/v1/namespaces", corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: name}})
	return "/apis/discovery.k8s.io/v1/namespaces/" + name + "/endpointslices"
}

func followServer(t *testing.T, spec *fsmpb.SourceSpec, token string) *followed {
	t.Helper()
	ca, err := os.ReadFile(server.CA)
	if err != nil {
		t.Fatal(err)
	}
	spec.Address = server.URL
	return follow(t, spec, &fsmpb.Credential{Ca: string(ca), Token: token})
}

func TestServer(t *testing.T) {
	path := makeNamespace(t, "shop")
	do(t, http.MethodPost, path, slice("a", "http:80 admin:81", "10.0.0.1 ready n z", "10.0.0.2 starting"))
	do(t, http.MethodPost, path, slice("b", "http:8080 admin:81", "10.0.0.3 ready"))
	f := followServer(t, &fsmpb.SourceSpec{Services: []*fsmpb.SourceService{{Name: "web", Service: "shop/web", Port: "http"}, {Name: "missing"}}}, server.Token)
	f.has("web", "10.0.0.1:80@z 10.0.0.3:8080")
	f.has("missing", "")
	do(t, http.MethodPut, path+"/a", slice("a", "http:80", "10.0.0.1 starting", "10.0.0.2 ready"))
	f.has("web", "10.0.0.2:80 10.0.0.3:8080")
	do(t, http.MethodDelete, path+"/b", struct{}{})
	f.has("web", "10.0.0.2:80")

	// While etcd does not answer, nothing changes, and nobody else can begin.
	if err := server.Etcd.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	followServer(t, f.spec, server.Token).ends("no response within 10s")
	f.has("web", "10.0.0.2:80")
	if err := server.Etcd.Signal(syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}
	do(t, http.MethodPut, path+"/a", slice("a", "http:80", "10.0.0.2 ready", "10.0.0.5 ready"))
	f.has("web", "10.0.0.2:80 10.0.0.5:80")

	// The server restarts.
	server.Kill() // when asked, it would first wait a minute for the watches
	f.ends("connection refused")
	if err := server.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	f = followServer(t, f.spec, server.Token)
	f.has("web", "10.0.0.2:80 10.0.0.5:80")
	do(t, http.MethodDelete, path+"/a", struct{}{})
	f.has("web", "")
}

// TestLists reads more objects than a page has, of a whole namespace.
func TestLists(t *testing.T) {
	path := makeNamespace(t, "many")
	spec := &fsmpb.SourceSpec{}
	for i := range pageSize + 1 {
		s := slice(fmt.Sprint("slice-", i), "http:80", fmt.Sprintf("10.0.%d.%d ready", i/256, i%256))
		s.Labels["kubernetes.io/service-name"] = fmt.Sprint("s", i)
		do(t, http.MethodPost, path, s)
		spec.Services = append(spec.Services, &fsmpb.SourceService{Name: fmt.Sprint(i), Service: fmt.Sprint("many/s", i)})
	}
	f := followServer(t, spec, server.Token)
	f.has("0", "10.0.0.0:80")
	f.has(fmt.Sprint(pageSize), fmt.Sprintf("10.0.0.%d:80", pageSize))
}

// TestRights: a role for one namespace is enough for its services.
func TestRights(t *testing.T) {
	path := makeNamespace(t, "allowed")
	do(t, http.MethodPost, path, slice("a", "http:80", "10.0.0.1 ready"))
	do(t, http.MethodPost, makeNamespace(t, "forbidden"), slice("a", "http:80", "10.0.0.1 ready"))
	do(t, http.MethodPost, "/api/v1/namespaces/allowed/serviceaccounts", corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Name: "reader"}})
	allow := func(namespace string) {
		t.Helper()
		rbac, about := "/apis/rbac.authorization.k8s.io/v1/namespaces/"+namespace, metav1.ObjectMeta{Name: "reader"}
		do(t, http.MethodPost, rbac+"/roles", rbacv1.Role{ObjectMeta: about, Rules: []rbacv1.PolicyRule{
			{APIGroups: []string{"discovery.k8s.io"}, Resources: []string{"endpointslices"}, Verbs: []string{"list", "watch"}},
		}})
		do(t, http.MethodPost, rbac+"/rolebindings", rbacv1.RoleBinding{
			ObjectMeta: about, RoleRef: rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "Role", Name: "reader"},
			Subjects: []rbacv1.Subject{{Kind: rbacv1.ServiceAccountKind, Name: "reader", Namespace: "allowed"}},
		})
	}
	allow("allowed")
	token := do(t, http.MethodPost, "/api/v1/namespaces/allowed/serviceaccounts/reader/token", authenticationv1.TokenRequest{}).Status.Token
	f := followServer(t, &fsmpb.SourceSpec{Services: []*fsmpb.SourceService{{Name: "a", Service: "allowed/web"}, {Name: "f", Service: "forbidden/web"}}}, token)
	f.has("a", "10.0.0.1:80")
	f.has("f", "read endpointslices in namespace forbidden: the server returned 403 Forbidden")
	allow("forbidden")
	f.has("f", "10.0.0.1:80")

	followServer(t, f.spec, "wrong").ends("endpointslices", "401 Unauthorized")
}

func TestServerNodePorts(t *testing.T) {
	path := makeNamespace(t, "nodes")
	do(t, http.MethodPost, path, slice("a", "http:8080", "10.9.0.1 ready one"))
	service := do(t, http.MethodPost, "/api/v1/namespaces/nodes/services", corev1.Service{
		ObjectMeta: metav1.ObjectMeta{Name: "web"},
		Spec:       corev1.ServiceSpec{Type: corev1.ServiceTypeNodePort, Ports: []corev1.ServicePort{{Name: "http", Port: 80}}},
	})
	ready := func(name, address string, is corev1.ConditionStatus) {
		t.Helper()
		do(t, http.MethodPut, "/api/v1/nodes/"+name+"/status", node(name, address, is))
	}
	do(t, http.MethodPost, "/api/v1/nodes", node("one", "10.0.0.1", corev1.ConditionTrue))
	do(t, http.MethodPost, "/api/v1/nodes", node("two", "10.0.0.2", corev1.ConditionTrue))
	f := followServer(t, &fsmpb.SourceSpec{Reach: "nodes", Services: []*fsmpb.SourceService{{Name: "web", Service: "nodes/web"}}}, server.Token)
	one, two := fmt.Sprintf("10.0.0.1:%d@z", service.Spec.Ports[0].NodePort), fmt.Sprintf("10.0.0.2:%d@z", service.Spec.Ports[0].NodePort)
	ready("one", "10.0.0.1", corev1.ConditionTrue)
	ready("two", "10.0.0.2", corev1.ConditionTrue)
	f.has("web", one+" "+two)
	ready("one", "10.0.0.1", corev1.ConditionUnknown)
	f.has("web", two)
	ready("one", "10.0.0.1", corev1.ConditionTrue)
	service.Spec.ExternalTrafficPolicy = corev1.ServiceExternalTrafficPolicyLocal
	do(t, http.MethodPut, "/api/v1/namespaces/nodes/services/web", service)
	f.has("web", one)
}
