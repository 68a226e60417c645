package conformance

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/org/envoy-control-plane/deploy/namespace"
)

const nodeName = "emulated"

// kubelet replaces the scheduler and the kubelet of a cluster with one node.
type kubelet struct {
	t       *testing.T
	kube    *kube
	network *network

	mu sync.Mutex
	// running is indexed by the key of the pod.
	running map[string]*container
	changed func()
}

func startKubelet(t *testing.T, k *kube, n *network) *kubelet {
	l := &kubelet{t: t, kube: k, network: n, running: map[string]*container{}, changed: func() {}}
	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: nodeName}}
	node.Status.Addresses = []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: hostAddress}}
	node.Status.DaemonEndpoints.KubeletEndpoint.Port = l.serveLogs()
	_, err := k.CoreV1().Nodes().Create(t.Context(), node, metav1.CreateOptions{})
	require.NoError(t, err)
	reconcile(t, k, "pods", l.sync)
	return l
}

// serveLogs starts the server to which the API server forwards requests for pod logs, and returns
// its port. It ignores sinceTime: the mirror tests search the logs for unique paths.
func (l *kubelet) serveLogs() int32 {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /containerLogs/{namespace}/{pod}/{container}", func(w http.ResponseWriter, r *http.Request) {
		if c := l.container(r.PathValue("namespace") + "/" + r.PathValue("pod")); c != nil {
			http.ServeFile(w, r, c.process.LogFile())
		} else {
			http.NotFound(w, r)
		}
	})
	listener, err := net.Listen("tcp", net.JoinHostPort(hostAddress, "0"))
	require.NoError(l.t, err)
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: mux}}
	server.StartTLS()
	l.t.Cleanup(server.Close)
	return int32(listener.Addr().(*net.TCPAddr).Port)
}

// sync takes the next step in the life of a pod.
func (l *kubelet) sync(ctx context.Context, key string, pod *corev1.Pod) (err error) {
	c := l.container(key)
	if c != nil && (pod == nil || pod.DeletionTimestamp != nil || pod.UID != c.pod.UID) {
		l.set(key, nil)
		c.stop()
		c = nil
	}
	if pod == nil {
		return nil
	}
	pods := l.kube.CoreV1().Pods(pod.Namespace)
	switch {
	case pod.DeletionTimestamp != nil:
		now := metav1.DeleteOptions{GracePeriodSeconds: new(int64), Preconditions: metav1.NewUIDPreconditions(string(pod.UID))}
		return client.IgnoreNotFound(pods.Delete(ctx, pod.Name, now))
	case pod.Spec.NodeName == "":
		return pods.Bind(ctx, &corev1.Binding{
			ObjectMeta: metav1.ObjectMeta{Name: pod.Name, UID: pod.UID},
			Target:     corev1.ObjectReference{Kind: "Node", Name: nodeName},
		}, metav1.CreateOptions{})
	case pod.Status.Phase == corev1.PodRunning:
		return nil
	}
	if c == nil {
		if c, err = l.start(ctx, pod); err != nil {
			return err
		}
		l.set(key, c)
	}
	now := metav1.Now()
	pod.Status.Phase, pod.Status.StartTime = corev1.PodRunning, &now
	pod.Status.PodIP, pod.Status.PodIPs = c.ip, []corev1.PodIP{{IP: c.ip}}
	for _, kind := range []corev1.PodConditionType{corev1.PodInitialized, corev1.ContainersReady, corev1.PodReady} {
		condition := corev1.PodCondition{Type: kind, Status: corev1.ConditionTrue, LastTransitionTime: now}
		pod.Status.Conditions = append(pod.Status.Conditions, condition)
	}
	_, err = pods.UpdateStatus(ctx, pod, metav1.UpdateOptions{})
	return err
}

func (l *kubelet) container(key string) *container {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.running[key]
}

// set records the container of a pod, or that it has none.
func (l *kubelet) set(key string, c *container) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if c == nil {
		delete(l.running, key)
	} else {
		l.running[key] = c
	}
	l.changed()
}

// notify sets the function to call when a pod has started or is about to stop.
func (l *kubelet) notify(changed func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.changed = changed
}

// selectPod returns the network namespace of a running pod that matches a Service's selector, or nil.
func (l *kubelet) selectPod(ns string, selector labels.Set) *namespace.Host {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, c := range l.running {
		if c.pod.Namespace == ns && len(selector) > 0 && selector.AsSelector().Matches(labels.Set(c.pod.Labels)) {
			return c.host
		}
	}
	return nil
}
