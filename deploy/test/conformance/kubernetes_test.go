package conformance

import (
	"context"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/util/workqueue"

	"github.com/org/envoy-control-plane/deploy/local"
)

// controllers are the Kubernetes controllers that the suite's objects need. The node lifecycle
// controller is left out, because the emulated kubelet sends no heartbeats.
const controllers = "deployment-controller,replicaset-controller,endpointslice-controller," +
	"serviceaccount-controller,garbage-collector-controller,namespace-controller"

// kube is a Kubernetes control plane, with a client that has full permissions.
type kube struct {
	*kubernetes.Clientset

	server *local.Kubernetes
}

// startKubernetes starts etcd, the API server and the controller manager, installs the Gateway API
// and points KUBECONFIG at the cluster.
func startKubernetes(t *testing.T) *kube {
	dir := filepath.Join(paths.Run, "kubernetes")
	// etcd fails requests when a busy disk delays fsync. The mount ends with the test's namespace.
	data := filepath.Join(dir, "etcd/data")
	require.NoError(t, os.MkdirAll(data, 0o700))
	require.NoError(t, unix.Mount("tmpfs", data, "tmpfs", 0, "mode=0700"))
	server, err := local.StartKubernetes(t.Context(), paths.Servers, dir)
	require.NoError(t, err)
	kubeconfig := writeFile(t, filepath.Join(dir, "kubeconfig"), server.Config(server.Token))
	t.Setenv("KUBECONFIG", kubeconfig)

	// The garbage collector looks for new kinds only every 30 seconds, so they are installed first.
	kubectl(t, "create", "--kustomize", paths.CRDs)
	kubectl(t, "wait", "--for=condition=Established", "crd", "--all", "--timeout=3m")
	_, err = local.StartProgram(t.Context(), local.ProgramOptions{
		Path: filepath.Join(paths.Servers, "kube-controller-manager"), Dir: dir,
		Args: []string{
			"--kubeconfig=" + kubeconfig, "--secure-port=0", "--leader-elect=false", "--controllers=" + controllers,
		},
	})
	require.NoError(t, err)

	config, err := clientcmd.BuildConfigFromFlags("", kubeconfig)
	require.NoError(t, err)
	config.QPS = -1 // no client-side rate limit
	clientset, err := kubernetes.NewForConfig(config)
	require.NoError(t, err)
	return &kube{clientset, server}
}

func kubectl(t *testing.T, args ...string) string {
	t.Helper()
	args = append(args, "--cache-dir", filepath.Join(paths.Run, "kubernetes/kubectl"))
	out, err := output(t.Context(), filepath.Join(paths.Servers, "kubectl"), args...)
	require.NoError(t, err)
	return out
}

// writeFile creates a file and its directory, and returns its path.
func writeFile(t *testing.T, path, content string) string {
	t.Helper()
	require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o755))
	require.NoError(t, os.WriteFile(path, []byte(content), 0o600))
	return path
}

// reconciler calls a function for each object of one kind whenever the object changes.
type reconciler struct {
	store cache.Store
	queue workqueue.TypedRateLimitingInterface[string]
}

// reconcile watches a core resource in all namespaces until the test has finished. One goroutine
// calls f with an object's key and a copy of the object, which is nil if it was deleted. If f fails,
// it is called again later.
func reconcile[T any, P interface {
	*T
	runtime.Object
}](t *testing.T, k *kube, resource string, f func(ctx context.Context, key string, object P) error) *reconciler {
	r := &reconciler{queue: workqueue.NewTypedRateLimitingQueue(workqueue.DefaultTypedItemBasedRateLimiter[string]())}
	enqueue := func(object any) {
		if key, err := cache.DeletionHandlingMetaNamespaceKeyFunc(object); err == nil {
			r.queue.Add(key)
		}
	}
	var informer cache.Controller
	r.store, informer = cache.NewInformerWithOptions(cache.InformerOptions{
		ListerWatcher: cache.NewListWatchFromClient(k.CoreV1().RESTClient(), resource, corev1.NamespaceAll, fields.Everything()),
		ObjectType:    P(new(T)),
		Handler: cache.ResourceEventHandlerFuncs{
			AddFunc: enqueue, UpdateFunc: func(_, object any) { enqueue(object) }, DeleteFunc: enqueue,
		},
	})

	// The suite deletes objects in its cleanup functions, after t.Context is done.
	ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context()))
	var group sync.WaitGroup
	t.Cleanup(func() { cancel(); r.queue.ShutDown(); group.Wait() })
	group.Go(func() { informer.RunWithContext(ctx) })
	group.Go(func() {
		for key, closed := r.queue.Get(); !closed; key, closed = r.queue.Get() {
			var object P
			if cached, ok, _ := r.store.GetByKey(key); ok {
				object = cached.(P).DeepCopyObject().(P)
			}
			if err := f(ctx, key, object); err != nil {
				if !apierrors.IsConflict(err) && ctx.Err() == nil {
					t.Logf("%s %s: %v", resource, key, err)
				}
				r.queue.AddRateLimited(key)
			} else {
				r.queue.Forget(key)
			}
			r.queue.Done(key)
		}
	})
	return r
}

// all queues every object again.
func (r *reconciler) all() {
	for _, key := range r.store.ListKeys() {
		r.queue.Add(key)
	}
}
