package controller

import (
	"context"
	"errors"
	"fmt"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/metadata"
	"k8s.io/client-go/rest"
)

// kubernetes holds the clients of the API server. client-go's generated clients would link every
// API group of Kubernetes, which adds 10 MB to the binary.
type kubernetes struct {
	dynamic                 dynamic.Interface
	metadata                metadata.Interface
	core, discovery, leases rest.Interface
}

func newKubernetes(base *rest.Config) (*kubernetes, error) {
	scheme := runtime.NewScheme()
	err := errors.Join(corev1.AddToScheme(scheme), discoveryv1.AddToScheme(scheme), coordinationv1.AddToScheme(scheme))
	if err != nil {
		return nil, fmt.Errorf("register Kubernetes types: %w", err)
	}
	config := rest.CopyConfig(base)
	config.QPS = -1 // the number of workers limits the load, and the server's flow control does too
	config.ContentType = runtime.ContentTypeProtobuf
	config.NegotiatedSerializer = serializer.NewCodecFactory(scheme).WithoutConversion()
	config.WarningHandler = rest.NoWarnings{}
	if config.UserAgent == "" {
		config.UserAgent = rest.DefaultKubernetesUserAgent()
	}
	leases := rest.CopyConfig(config)
	leases.Timeout = renewDeadline / 2 // one hung request must not cost the Lease
	var k kubernetes
	var errs [5]error
	k.dynamic, errs[0] = dynamic.NewForConfig(config)
	k.core, errs[1] = groupClient(*config, "/api", corev1.SchemeGroupVersion)
	k.discovery, errs[2] = groupClient(*config, "/apis", discoveryv1.SchemeGroupVersion)
	k.leases, errs[3] = groupClient(*leases, "/apis", coordinationv1.SchemeGroupVersion)
	k.metadata, errs[4] = metadata.NewForConfig(config)
	if err := errors.Join(errs[:]...); err != nil {
		return nil, fmt.Errorf("create a Kubernetes client: %w", err)
	}
	return &k, nil
}

func groupClient(config rest.Config, path string, version schema.GroupVersion) (*rest.RESTClient, error) {
	config.APIPath, config.GroupVersion = path, &version
	return rest.RESTClientFor(&config)
}

// rest returns the client for the core group or for EndpointSlices.
func (k *kubernetes) rest(group string) rest.Interface {
	if group == "" {
		return k.core
	}
	return k.discovery
}

// send sends a request and decodes the object in the response.
func send[T any, Object interface {
	*T
	runtime.Object
}](ctx context.Context, request *rest.Request) (*T, error) {
	result := new(T)
	return result, request.Do(ctx).Into(Object(result))
}

// eventSink writes the Events of a recorder, whose interface has no contexts.
type eventSink struct{ core rest.Interface }

func (s eventSink) Create(e *corev1.Event) (*corev1.Event, error) {
	return s.write(s.core.Post().Body(e), e)
}

func (s eventSink) Update(e *corev1.Event) (*corev1.Event, error) {
	return s.write(s.core.Put().Name(e.Name).Body(e), e)
}

func (s eventSink) Patch(e *corev1.Event, patch []byte) (*corev1.Event, error) {
	return s.write(s.core.Patch(types.StrategicMergePatchType).Name(e.Name).Body(patch), e)
}

func (eventSink) write(request *rest.Request, e *corev1.Event) (*corev1.Event, error) {
	return send[corev1.Event](context.Background(), request.Namespace(e.Namespace).Resource("events"))
}

// leaseClient is the [leaseStore] of an API server.
type leaseClient struct {
	leases          rest.Interface
	namespace, name string
}

func (c leaseClient) get(ctx context.Context) (*coordinationv1.Lease, error) {
	return send[coordinationv1.Lease](ctx, c.leases.Get().Namespace(c.namespace).Resource("leases").Name(c.name))
}

func (c leaseClient) put(ctx context.Context, lease *coordinationv1.Lease) error {
	request := c.leases.Put().Name(c.name)
	if lease.ResourceVersion == "" {
		request, lease.Name = c.leases.Post(), c.name
	}
	return request.Namespace(c.namespace).Resource("leases").Body(lease).Do(ctx).Error()
}
