package controller

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/org/envoy-control-plane/internal/gateway/kinds"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// Most clusters lack Envoy Gateway's CRDs, and they can be installed at any time. Once they exist, no
// fleet is changed until their objects have been listed: a route would be served without its policy.

// relistEvery is how often a kind of Envoy Gateway is listed while it is undefined or forbidden.
const relistEvery = 10 * time.Second

// isStoredExtension reports whether a kind is one of Envoy Gateway's that fleets store.
func isStoredExtension(kind string) bool {
	stored, _ := kinds.Lookup(kind)
	return stored.Group == kinds.EnvoyGatewayGroup
}

// affectsRoutes also includes the kind that closes routes.
func affectsRoutes(kind string) bool { return isStoredExtension(kind) || kind == kindExtensionPolicy }

// extensionKinds returns the kinds of Envoy Gateway that the API server serves. Discovery needs no
// permissions, whereas a list without them is forbidden even if the kind does not exist.
func (k *kubernetes) extensionKinds(ctx context.Context) (served []string, _ error) {
	text, err := k.core.Get().AbsPath("/apis", policyapi.APIVersion).SetHeader("Accept", runtime.ContentTypeJSON).
		Timeout(maxRequest).DoRaw(ctx)
	if apierrors.IsNotFound(err) {
		return nil, nil
	} else if err != nil {
		return nil, fmt.Errorf("look for the CRDs of %s: %w", policyapi.APIVersion, err)
	}
	for _, r := range decode[metav1.APIResourceList](text).APIResources {
		served = append(served, r.Kind)
	}
	return served, nil
}

// listExtension repeats a list until its kind exists and may be read. The informer's own backoff
// would take up to a minute to notice.
func (i *informer) listExtension(
	ctx context.Context, k *kubernetes, kind string, list func() (runtime.Object, error),
) (runtime.Object, error) {
	for {
		objects, err := list()
		if !apierrors.IsNotFound(err) && !apierrors.IsForbidden(err) {
			i.forbidden.Store(i.forbidden.Load() && err != nil)
			return objects, err
		}
		served, discoveryErr := k.extensionKinds(ctx)
		if discoveryErr != nil {
			return nil, discoveryErr
		}
		i.forbidden.Store(apierrors.IsForbidden(err) && slices.Contains(served, kind))
		i.undefined.Store(!i.forbidden.Load())
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-i.relist:
		case <-time.After(relistEvery):
		}
	}
}

// permitted returns an error if the cluster has a kind of Envoy Gateway that fleets store, and that the
// controller may not list.
func (all objects) permitted() error {
	for _, kind := range slices.Sorted(maps.Keys(all)) {
		if isStoredExtension(kind) && all[kind].forbidden.Load() {
			return errForbidden(kind)
		}
	}
	return nil
}

// permitted is [objects.permitted] for one fleet. The ClusterRoles of earlier releases lack
// EnvoyExtensionPolicies, so that kind stops only a fleet whose closed routes would open again.
func (f *fleet) permitted() error {
	if err := f.objects.permitted(); err != nil {
		return err
	}
	if f.objects[kindExtensionPolicy].forbidden.Load() && needsExtensions(f.stored) {
		return errForbidden(kindExtensionPolicy)
	}
	return nil
}

func errForbidden(kind string) error {
	r := resources[kind]
	return fmt.Errorf("the controller may not list %s.%s, so it changes no routes, which could lose their policies; "+
		"add the permission to its ClusterRole", r.Plural, r.Group)
}

// awaitsDefinitions reports whether a write must wait for the objects of CRDs that have just been
// installed, and queues the fleet if so.
func (f *fleet) awaitsDefinitions(ctx context.Context) (bool, error) {
	if len(f.plan.view.unlisted) == 0 {
		return false, nil
	}
	served, err := f.kube.extensionKinds(ctx)
	if err != nil {
		return true, err
	}
	waits := false
	for _, kind := range f.plan.view.unlisted {
		isSkipped := kind == kindExtensionPolicy && f.objects[kind].forbidden.Load() && f.permitted() == nil
		if isSkipped || !slices.Contains(served, kind) {
			continue
		}
		waits = true
		select {
		case f.objects[kind].relist <- struct{}{}:
		default:
		}
	}
	if waits {
		f.dirty.Store(true)
		f.fleetQueue.AddAfter(f.name, 4*minRetry)
	}
	return waits, nil
}

// reportForbidden tells the owners of a Gateway and of its waiting changes why nothing is written.
func (f *fleet) reportForbidden(p progress, err error) {
	o := f.outcome(p)
	o.pending = err.Error()
	for id, waiting := range f.plan.postponed {
		o.holds[id] = heldObject{waiting, hold{reasonForbidden, err.Error()}}
	}
	f.publish(o)
	f.dirty.Store(true)
	f.fleetQueue.AddAfter(f.name, relistEvery)
}

// warnIfForbidden also covers a fleet that has no plan, because its stored policies cannot be compared.
func (f *fleet) warnIfForbidden() {
	if gateway, err := f.gatewayOf(f.name), f.permitted(); gateway != nil && err != nil {
		f.Log.Warn("a permission is missing", "fleet", f.name, "error", err)
		f.recorder.Event(gateway.reference(), corev1.EventTypeWarning, reasonForbidden, err.Error())
	}
}
