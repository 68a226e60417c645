//go:build linux

package emulator

import (
	"context"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"

	"github.com/org/envoy-control-plane/internal/wait"
)

// interval is how often the emulated components compare their state with their caches of the API
// server's objects. Like the real components, they thus learn of changes with a delay.
const interval = 100 * time.Millisecond

// Options configures a cluster.
type Options struct {
	Tools Tools
	// Dir gets the cluster's files. The pods' logs are in its directory logs.
	Dir string
	// CRDs are as for [StartControlPlane].
	CRDs []string
	// Programs stand in for images other than the product's and Envoy's. A key is the last element
	// of an image's repository, and its value is the path of the entrypoint on the host.
	Programs map[string]string
	// CSI returns the files of a CSI volume, by name.
	CSI func(pod *corev1.Pod, volume *corev1.CSIVolumeSource) (map[string]string, error)
	// Crashed is called if a container exits unasked, fails to shut down, or cannot be started.
	Crashed func(error)
	// Logf gets the errors of operations that are retried.
	Logf func(format string, args ...any)
}

// Cluster is a Kubernetes cluster that runs pods.
type Cluster struct {
	*ControlPlane

	options Options
	client  *kubernetes.Clientset
	network *network
	// scratch is a tmpfs with etcd's data and the pods' files. The host's directories are mounted
	// below it, so it must be unmounted before anything deletes it.
	scratch string
	cancel  context.CancelFunc
	group   sync.WaitGroup

	pods, services, endpointSlices, secrets, configMaps cache.Store

	mu      sync.Mutex
	started map[types.UID]*Pod
}

// Start starts a cluster, which runs until Close is called. The process must have network, mount and
// PID namespaces of its own (see package namespace), which end the cluster's processes with it.
func Start(ctx context.Context, o Options) (_ *Cluster, err error) {
	c := &Cluster{options: o, scratch: filepath.Join(o.Dir, "scratch"), started: map[types.UID]*Pod{}}
	c.options.Programs = map[string]string{
		"envoy":               o.Tools.Envoy,
		"envoy-control-plane": filepath.Join(o.Tools.Binaries, "envoy-control-plane"),
		"ecpctl":              filepath.Join(o.Tools.Binaries, "ecpctl"),
	}
	maps.Copy(c.options.Programs, o.Programs)
	ctx, c.cancel = context.WithCancel(context.WithoutCancel(ctx))
	defer func() {
		if err != nil {
			err = errors.Join(err, c.Close())
		}
	}()

	// etcd and the nodes fail requests when a busy disk delays fsync.
	etcd := filepath.Join(o.Dir, "etcd")
	if err := errors.Join(
		os.MkdirAll(filepath.Join(o.Dir, "logs"), 0o755), os.MkdirAll(etcd, 0o755), os.MkdirAll(c.scratch, 0o755),
		unix.Mount("tmpfs", c.scratch, "tmpfs", 0, "mode=0755"),
		os.Mkdir(filepath.Join(c.scratch, "etcd"), 0o700),
		os.Symlink(filepath.Join(c.scratch, "etcd"), filepath.Join(etcd, "data")),
	); err != nil {
		return nil, err
	}
	if c.ControlPlane, err = StartControlPlane(ctx, o.Tools, o.Dir, o.CRDs...); err != nil {
		return nil, err
	}
	c.client, err = kubernetes.NewForConfig(&rest.Config{
		Host: c.URL, BearerToken: c.Token, TLSClientConfig: rest.TLSClientConfig{CAFile: c.CA}, QPS: -1,
		ContentConfig: rest.ContentConfig{ContentType: runtime.ContentTypeProtobuf},
	})
	if err != nil {
		return nil, err
	}
	if c.network, err = startNetwork(c.URL); err != nil {
		return nil, err
	}
	if err := c.registerNodes(ctx); err != nil {
		return nil, err
	}

	core := c.client.CoreV1().RESTClient()
	c.pods = c.watch(ctx, core, "pods", &corev1.Pod{})
	c.services = c.watch(ctx, core, "services", &corev1.Service{})
	c.secrets = c.watch(ctx, core, "secrets", &corev1.Secret{})
	c.configMaps = c.watch(ctx, core, "configmaps", &corev1.ConfigMap{})
	c.endpointSlices = c.watch(ctx, c.client.DiscoveryV1().RESTClient(), "endpointslices", &discoveryv1.EndpointSlice{})
	c.repeat(ctx, "kubelet", c.syncPods)
	c.repeat(ctx, "load balancer", (&loadBalancer{cluster: c, dynamic: map[types.UID]string{}}).sync)
	c.repeat(ctx, "pod network", func(context.Context) error {
		return c.network.sync(list[corev1.Service](c.services), list[discoveryv1.EndpointSlice](c.endpointSlices))
	})
	return c, nil
}

// Close kills the pods and unmounts their files. The rest ends with the process.
func (c *Cluster) Close() error {
	c.cancel()
	c.group.Wait()
	return unix.Unmount(c.scratch, unix.MNT_DETACH)
}

// watch returns a cache of a resource's objects in all namespaces.
func (c *Cluster) watch(ctx context.Context, client rest.Interface, resource string, kind runtime.Object) cache.Store {
	store := cache.NewStore(cache.MetaNamespaceKeyFunc)
	source := cache.NewListWatchFromClient(client, resource, corev1.NamespaceAll, fields.Everything())
	c.group.Go(func() { cache.NewReflector(source, kind, store, 0).RunWithContext(ctx) })
	return store
}

// repeat calls sync until ctx ends.
func (c *Cluster) repeat(ctx context.Context, component string, sync func(context.Context) error) {
	c.group.Go(func() {
		for wait.Sleep(ctx, interval) {
			if err := sync(ctx); err != nil && ctx.Err() == nil {
				c.options.Logf("the emulated %s: %v", component, err)
			}
		}
	})
}

// list returns the objects of a cache. They must not be modified.
func list[T any](store cache.Store) []*T {
	var objects []*T
	for _, item := range store.List() {
		if object, ok := item.(*T); ok {
			objects = append(objects, object)
		}
	}
	return objects
}

// lookup returns an object of a cache, or nil. It must not be modified.
func lookup[T any](store cache.Store, namespace, name string) *T {
	item, _, _ := store.GetByKey(namespace + "/" + name) // a cache does not fail
	object, _ := item.(*T)
	return object
}

// ignoreStale drops the errors of a write that was based on an outdated cache.
func ignoreStale(err error) error {
	if apierrors.IsConflict(err) || apierrors.IsNotFound(err) || apierrors.HasStatusCause(err, corev1.NamespaceTerminatingCause) {
		return nil
	}
	return err
}
