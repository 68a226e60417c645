package controller

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/tools/cache"

	"github.com/org/envoy-control-plane/internal/gateway/kinds"
	"github.com/org/envoy-control-plane/internal/kubernetes/controller/workload"
)

// The kinds of the objects that run a Gateway's proxies.
const (
	kindIdentity   = "ProxySecret" // a Secret with the proxies' certificate, which has its own informer
	kindAccount    = "ServiceAccount"
	kindDeployment = "Deployment"
	kindBudget     = "PodDisruptionBudget"
)

// These are labels because `kubectl rollout undo` restores a Deployment's annotations.
const (
	// labelApplied holds the hash of what the controller last applied. Only objects with it are cached.
	labelApplied = kinds.OwnPrefix + "applied"
	// labelReplicas holds the number of replicas that the controller last set.
	labelReplicas = kinds.OwnPrefix + "replicas"
)

// noVersion is a resourceVersion that no object has, since an empty etcd starts at it. With it, an apply
// creates an object but cannot change one. A POST would leave the fields with another manager, so that
// no later apply could remove them.
const noVersion = "1"

// proxyKinds returns the kinds in the order of deletion, so that no pod starts without the others.
func proxyKinds() []string { return []string{kindDeployment, kindBudget, kindAccount, kindIdentity} }

func isProxyKind(kind string) bool { return slices.Contains(proxyKinds(), kind) }

func (k *kubernetes) proxyResource(kind string) dynamic.NamespaceableResourceInterface {
	r := resources[kind]
	return k.dynamic.Resource(schema.GroupVersionResource{Group: r.Group, Version: r.Version, Resource: r.Plural})
}

func proxySource(k *kubernetes, kind string) *cache.ListWatch {
	return &cache.ListWatch{
		ListWithContextFunc: func(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) {
			o.LabelSelector = labelApplied
			return k.proxyResource(kind).List(ctx, o)
		},
		WatchFuncWithContext: func(ctx context.Context, o metav1.ListOptions) (watch.Interface, error) {
			o.LabelSelector = labelApplied
			return k.proxyResource(kind).Watch(ctx, o)
		},
	}
}

// fromProxyObject drops the pod template and the annotations of others.
func fromProxyObject(kind string, u *unstructured.Unstructured) *object {
	o, annotations := newObject(kind, u), u.GetAnnotations()
	o.Labels, o.OwnerReferences = u.GetLabels(), u.GetOwnerReferences()
	o.Annotations = map[string]string{labelManagedBy: annotations[labelManagedBy], annotationFleet: annotations[annotationFleet]}
	switch kind {
	case kindIdentity:
		o.typed = new(decode[corev1.Secret](encode(fields{"type": u.Object["type"], "data": u.Object["data"]})))
	case kindDeployment:
		replicas, _, _ := unstructured.NestedInt64(u.Object, "spec", "replicas")
		paused, _, _ := unstructured.NestedBool(u.Object, "spec", "paused")
		containers, _, _ := unstructured.NestedFieldNoCopy(u.Object, "spec", "template", "spec", "containers")
		o.memory = workload.MemoryOf(decode[[]corev1.Container](encode(containers)))
		o.typed = &appsv1.Deployment{
			Spec:   appsv1.DeploymentSpec{Replicas: new(int32(replicas)), Paused: paused},
			Status: decode[appsv1.DeploymentStatus](encode(u.Object["status"])),
		}
	}
	return o
}

// isOwn reports whether the controller has created an object for this Gateway. The owner is compared by
// name and may be missing, so that the pods outlast a restore from a backup or an orphaning deletion.
func (p *proxySet) isOwn(o *object) bool {
	owner := metav1.GetControllerOfNoCopy(o)
	return o.Annotations[labelManagedBy] == p.Name && o.Annotations[annotationFleet] == fleetName(p.gateway) &&
		(owner == nil || owner.Kind == kindGateway && owner.Name == p.gateway.Name) &&
		(o.kind != kindIdentity || typed[*corev1.Secret](o).Type == workload.SecretType)
}

// isComplete reports whether an object, which may be nil, is cached, and will be deleted with the Gateway.
func (p *proxySet) isComplete(o *object) bool {
	return o != nil && o.Labels[labelApplied] != "" && metav1.IsControlledBy(o, p.gateway)
}

// describe names one of the objects in a message.
func (p *proxySet) describe(kind string) string {
	if kind == kindIdentity {
		kind = kindSecret
	}
	return kind + " " + p.name()
}

// lookUp asks the API server for an object that the cache lacks. It fails if that belongs to someone else.
func (p *proxySet) lookUp(ctx context.Context, kind string) error {
	if p.own[kind] != nil {
		return nil
	}
	u, err := p.kube.proxyResource(kind).Namespace(p.gateway.Namespace).Get(ctx, p.name(), metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return nil
	} else if err != nil {
		return fmt.Errorf("read %s: %w", p.describe(kind), err)
	}
	o := fromProxyObject(kind, u)
	if !p.isOwn(o) {
		return fmt.Errorf("%s exists, but does not belong to this Gateway; delete it, or rename the Gateway", p.describe(kind))
	}
	p.own[kind] = o
	return nil
}

// apply writes an object if it is missing or the desired state has changed; other edits stay until then.
// It modifies wanted.
func (p *proxySet) apply(ctx context.Context, kind string, wanted metav1.ObjectMetaAccessor) error {
	metadata, _ := wanted.GetObjectMeta().(*metav1.ObjectMeta) // it is embedded
	existing := p.own[kind]
	metav1.SetMetaDataAnnotation(metadata, labelManagedBy, p.Name)
	metav1.SetMetaDataAnnotation(metadata, annotationFleet, fleetName(p.gateway))
	delete(metadata.Labels, labelReplicas)
	metav1.SetMetaDataLabel(metadata, labelApplied, hash(encode(wanted)))
	if p.isComplete(existing) && existing.Labels[labelApplied] == metadata.Labels[labelApplied] {
		return nil
	}
	// The preconditions refuse an object that has appeared, or has been replaced, since it was checked.
	metadata.ResourceVersion = noVersion
	if existing != nil {
		metadata.UID, metadata.ResourceVersion = existing.UID, existing.ResourceVersion
	}
	return p.patch(ctx, kind, types.ApplyPatchType, wanted)
}

// scale sets the number of replicas if the configured one has changed. It is never applied: that would
// undo scaling by users and autoscalers.
func (p *proxySet) scale(ctx context.Context, replicas int32) error {
	existing, label := p.own[kindDeployment], strconv.Itoa(int(replicas))
	if existing.Labels[labelReplicas] == label {
		return nil
	}
	return p.patch(ctx, kindDeployment, types.MergePatchType, fields{
		"metadata": fields{"resourceVersion": existing.ResourceVersion, "labels": fields{labelReplicas: label}},
		"spec":     fields{"replicas": replicas},
	})
}

func (p *proxySet) patch(ctx context.Context, kind string, patchType types.PatchType, body any) error {
	options := metav1.PatchOptions{FieldManager: component}
	if patchType == types.ApplyPatchType {
		options.Force = new(true)
	}
	u, err := p.kube.proxyResource(kind).Namespace(p.gateway.Namespace).Patch(ctx, p.name(), patchType, encode(body), options)
	if err != nil {
		return fmt.Errorf("write %s: %w", p.describe(kind), err)
	}
	p.Log.Info("wrote an object of a Gateway's proxies", "gateway", p.gateway.id, "object", p.describe(kind))
	p.own[kind] = fromProxyObject(kind, u)
	return nil
}

// remove deletes the objects of a Gateway that no longer has managed proxies.
func (p *proxySet) remove(ctx context.Context) error {
	for _, kind := range proxyKinds() {
		if p.own[kind] == nil {
			continue
		}
		options := metav1.NewPreconditionDeleteOptions(string(p.own[kind].UID))
		err := p.kube.proxyResource(kind).Namespace(p.gateway.Namespace).Delete(ctx, p.name(), *options)
		if err != nil && !apierrors.IsNotFound(err) {
			return fmt.Errorf("delete %s: %w", p.describe(kind), err)
		}
		p.Log.Info("deleted an object of a Gateway's proxies", "gateway", p.gateway.id, "object", p.describe(kind))
		delete(p.own, kind)
	}
	return nil
}
