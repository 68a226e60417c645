package controller

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"
)

// resource describes how to watch a kind.
type resource struct {
	group, plural string
	// example is nil for the kinds of the Gateway API, which are read as unstructured objects so that
	// the nodes see, and refuse, fields that they do not support.
	example  runtime.Object
	selector string
}

var kinds = map[string]resource{
	kindClass:       {group: gatewayv1.GroupName, plural: "gatewayclasses"},
	kindGateway:     {group: gatewayv1.GroupName, plural: "gateways"},
	kindListenerSet: {group: gatewayv1.GroupName, plural: "listenersets"},
	"HTTPRoute":     {group: gatewayv1.GroupName, plural: "httproutes"},
	"GRPCRoute":     {group: gatewayv1.GroupName, plural: "grpcroutes"},
	"TLSRoute":      {group: gatewayv1.GroupName, plural: "tlsroutes"},
	"TCPRoute":      {group: gatewayv1.GroupName, plural: "tcproutes"},
	"UDPRoute":      {group: gatewayv1.GroupName, plural: "udproutes"},
	kindPolicy:      {group: gatewayv1.GroupName, plural: "backendtlspolicies"},
	kindGrant:       {group: gatewayv1.GroupName, plural: "referencegrants"},
	kindNamespace:   {plural: "namespaces", example: &corev1.Namespace{}},
	kindService:     {plural: "services", example: &corev1.Service{}},
	kindConfigMap:   {plural: "configmaps", example: &corev1.ConfigMap{}},
	kindSecret:      {plural: "secrets", example: &corev1.Secret{}, selector: "type=" + string(corev1.SecretTypeTLS)},
	kindNode:        {plural: "nodes", example: &corev1.Node{}},
	kindSlice:       {group: discoveryv1.GroupName, plural: "endpointslices", example: &discoveryv1.EndpointSlice{}},
}

// versions are those of the Gateway API that the nodes read, in order of preference.
var versions = []string{"v1", "v1beta1", "v1alpha3", "v1alpha2"}

// Names of indexes.
const byParent, byFleet = "parent", "fleet"

// objects is the cache of the Kubernetes cluster.
type objects map[string]*informer

type informer struct {
	cache.SharedIndexInformer

	// version is the served version of a kind of the Gateway API.
	version atomic.Value
	// undefined means that the cluster lacks the kind's CRD. The informer keeps trying.
	undefined atomic.Bool
}

func newObjects(k *kubernetes, withNodes bool, log *slog.Logger) (objects, error) {
	all := objects{}
	for kind, r := range kinds {
		if kind == kindNode && !withNodes {
			continue
		}
		i := &informer{}
		source, example := i.gatewaySource(k.dynamic, r.plural), runtime.Object(&unstructured.Unstructured{})
		if r.example != nil {
			source, example = typedSource(k.rest(r.group), r), r.example
		}
		i.SharedIndexInformer = cache.NewSharedIndexInformerWithOptions(&consistent{source}, example,
			cache.SharedIndexInformerOptions{ObjectDescription: r.plural, Indexers: indexers(kind)})
		err := errors.Join(
			i.SetTransform(func(x any) (any, error) { return convert(kind, x), nil }),
			i.SetWatchErrorHandlerWithContext(func(ctx context.Context, reflector *cache.Reflector, err error) {
				if !apierrors.IsNotFound(err) {
					cache.DefaultWatchErrorHandler(ctx, reflector, err)
				} else if !i.undefined.Swap(true) {
					log.Warn("the cluster has no CRD for a kind; install the Gateway API CRDs to use it", "kind", kind)
				}
			}))
		if err != nil {
			return nil, fmt.Errorf("set up the informer for %s: %w", r.plural, err)
		}
		all[kind] = i
	}
	return all, nil
}

func indexers(kind string) cache.Indexers {
	if kind == kindGateway {
		return cache.Indexers{byFleet: func(x any) ([]string, error) { return []string{fleetName(asObject(x))}, nil }}
	}
	return cache.Indexers{byParent: func(x any) ([]string, error) { return asObject(x).parents, nil }}
}

func typedSource(client rest.Interface, r resource) *cache.ListWatch {
	return cache.NewFilteredListWatchFromClient(client, r.plural, "", func(o *metav1.ListOptions) { o.FieldSelector = r.selector })
}

// gatewaySource looks for the served version with each list, since CRDs can be upgraded at any time.
func (i *informer) gatewaySource(client dynamic.Interface, plural string) *cache.ListWatch {
	return &cache.ListWatch{
		ListWithContextFunc: func(ctx context.Context, o metav1.ListOptions) (list runtime.Object, err error) {
			for _, version := range versions {
				served := schema.GroupVersionResource{Group: gatewayv1.GroupName, Version: version, Resource: plural}
				if list, err = client.Resource(served).List(ctx, o); err == nil {
					i.version.Store(served)
					i.undefined.Store(false)
				}
				if !apierrors.IsNotFound(err) {
					break
				}
			}
			return list, err
		},
		WatchFuncWithContext: func(ctx context.Context, o metav1.ListOptions) (watch.Interface, error) {
			return client.Resource(i.served()).Watch(ctx, o)
		},
	}
}

func (i *informer) served() schema.GroupVersionResource {
	served, _ := i.version.Load().(schema.GroupVersionResource)
	return served
}

// consistent makes an informer start from the current state. By default it accepts a list from an
// API server that lags behind, and the objects that such a list lacks would be deleted from fleets.
type consistent struct{ *cache.ListWatch }

func (c *consistent) ListWithContext(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) {
	if o.ResourceVersion == "0" {
		o.ResourceVersion = ""
	}
	return c.ListWatch.ListWithContext(ctx, o)
}

// IsWatchListSemanticsUnSupported makes the informer list before it watches.
func (*consistent) IsWatchListSemanticsUnSupported() bool { return true }

func (all objects) run(ctx context.Context) {
	var informers sync.WaitGroup
	for _, i := range all {
		informers.Go(func() { i.RunWithContext(ctx) })
	}
	informers.Wait()
}

// synced returns an error until the cache has every kind that the cluster defines.
func (all objects) synced() error {
	for kind, i := range all {
		if !i.HasSynced() && (!i.undefined.Load() || kind == kindClass || kind == kindGateway) {
			return fmt.Errorf("the controller has not been able to list %s yet", kinds[kind].plural)
		}
	}
	return nil
}

func (all objects) waitUntilSynced(ctx context.Context) error {
	return wait.PollUntilContextCancel(ctx, 50*time.Millisecond, true,
		func(context.Context) (bool, error) { return all.synced() == nil, nil })
}

// get returns the object with an ID, or nil.
func (all objects) get(id string) *object {
	kind, key, _ := strings.Cut(id, "/")
	if all[kind] == nil {
		return nil
	}
	x, _, _ := all[kind].GetIndexer().GetByKey(key) // a local store has no errors
	return asObject(x)
}

func (all objects) list(kind string) []*object { return asObjects(all[kind].GetIndexer().List()) }

// indexed returns the objects of a kind that have a value in an index.
func (all objects) indexed(kind, index, value string) []*object {
	found, _ := all[kind].GetIndexer().ByIndex(index, value) // it fails only for an unknown index
	return asObjects(found)
}

// asObject returns the object in a value from an informer, or nil.
func asObject(x any) *object {
	if gone, ok := x.(cache.DeletedFinalStateUnknown); ok {
		x = gone.Obj
	}
	o, _ := x.(*object)
	return o
}

func asObjects(values []any) []*object {
	out := make([]*object, len(values))
	for i, x := range values {
		out[i] = asObject(x)
	}
	return out
}
