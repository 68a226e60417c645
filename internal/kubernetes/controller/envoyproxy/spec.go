// Package envoyproxy reads the supported subset of Envoy Gateway's EnvoyProxy, which tunes the
// proxies of a Gateway and the Service in front of them. It does no I/O and modifies no argument, so
// any goroutine can call it.
package envoyproxy

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
)

// Kind and Plural name the resource in the group gateway.envoyproxy.io.
const (
	Kind   = "EnvoyProxy"
	Plural = "envoyproxies"
)

// Spec holds the settings of an EnvoyProxy. A zero or empty field is unset. Copies share their maps
// and slices, which must not be modified.
type Spec struct {
	Deployment Deployment
	Service    Service
	// IPFamily is IPv4, IPv6, DualStack or PreferDualStack.
	IPFamily string
	// Concurrency is the number of Envoy's worker threads.
	Concurrency *int32
	// LogLevel is a value for Envoy's --log-level.
	LogLevel                       string
	DrainTimeout, MinDrainDuration *time.Duration
}

// Deployment holds the fields of envoyDeployment, and of its container and pod.
type Deployment struct {
	Replicas *int32
	// At most one of Image and ImageRepository is set. The latter has no tag.
	Image, ImageRepository string
	Resources              corev1.ResourceRequirements

	PodLabels, PodAnnotations map[string]string
	NodeSelector              map[string]string
	Affinity                  *corev1.Affinity
	TopologySpreadConstraints []corev1.TopologySpreadConstraint
	Tolerations               []corev1.Toleration
	PriorityClassName         string
	ImagePullSecrets          []corev1.LocalObjectReference

	patches []patch
}

// Service holds the fields of envoyService.
type Service struct {
	Type                              corev1.ServiceType
	Labels, Annotations               map[string]string
	ExternalTrafficPolicy             corev1.ServiceExternalTrafficPolicy
	LoadBalancerClass, LoadBalancerIP string
	LoadBalancerSourceRanges          []string

	patches []patch
}

// Merge combines settings in ascending order of precedence: the controller's, the class's and the
// Gateway's. Maps merge by key, spread constraints by topologyKey, and patches accumulate. Other
// values, including lists and each of the three kinds of affinity, are replaced.
func Merge(layers ...Spec) (s Spec) {
	for _, over := range layers {
		s.Deployment.merge(&over.Deployment)
		s.Service.merge(&over.Service)
		override(&s.IPFamily, over.IPFamily)
		override(&s.Concurrency, over.Concurrency)
		override(&s.LogLevel, over.LogLevel)
		override(&s.DrainTimeout, over.DrainTimeout)
		override(&s.MinDrainDuration, over.MinDrainDuration)
	}
	return s
}

func (d *Deployment) merge(over *Deployment) {
	override(&d.Replicas, over.Replicas)
	if over.Image != "" || over.ImageRepository != "" {
		d.Image, d.ImageRepository = over.Image, over.ImageRepository
	}
	mergeMap(&d.Resources.Requests, over.Resources.Requests)
	mergeMap(&d.Resources.Limits, over.Resources.Limits)
	mergeMap(&d.PodLabels, over.PodLabels)
	mergeMap(&d.PodAnnotations, over.PodAnnotations)
	mergeMap(&d.NodeSelector, over.NodeSelector)
	if over.Affinity != nil {
		d.Affinity = cmp.Or(d.Affinity, &corev1.Affinity{})
		override(&d.Affinity.NodeAffinity, over.Affinity.NodeAffinity)
		override(&d.Affinity.PodAffinity, over.Affinity.PodAffinity)
		override(&d.Affinity.PodAntiAffinity, over.Affinity.PodAntiAffinity)
	}
	for _, c := range over.TopologySpreadConstraints {
		d.TopologySpreadConstraints = slices.DeleteFunc(d.TopologySpreadConstraints,
			func(old corev1.TopologySpreadConstraint) bool { return old.TopologyKey == c.TopologyKey })
	}
	d.TopologySpreadConstraints = append(d.TopologySpreadConstraints, over.TopologySpreadConstraints...)
	overrideList(&d.Tolerations, over.Tolerations)
	override(&d.PriorityClassName, over.PriorityClassName)
	overrideList(&d.ImagePullSecrets, over.ImagePullSecrets)
	d.patches = append(d.patches, over.patches...)
}

func (s *Service) merge(over *Service) {
	override(&s.Type, over.Type)
	mergeMap(&s.Labels, over.Labels)
	mergeMap(&s.Annotations, over.Annotations)
	override(&s.ExternalTrafficPolicy, over.ExternalTrafficPolicy)
	override(&s.LoadBalancerClass, over.LoadBalancerClass)
	override(&s.LoadBalancerIP, over.LoadBalancerIP)
	overrideList(&s.LoadBalancerSourceRanges, over.LoadBalancerSourceRanges)
	s.patches = append(s.patches, over.patches...)
}

func override[T comparable](value *T, over T) { *value = cmp.Or(over, *value) }

func overrideList[T any](list *[]T, over []T) {
	if len(over) > 0 {
		*list = over
	}
}

func mergeMap[M ~map[K]V, K comparable, V any](m *M, over M) {
	if len(*m) == 0 && len(over) > 0 {
		*m = M{}
	}
	maps.Copy(*m, over)
}

// Check returns an error if fields contradict each other, which merging valid settings can cause.
func (s Spec) Check() error {
	resources := s.Deployment.Resources
	for _, name := range slices.Sorted(maps.Keys(resources.Limits)) {
		if request, limit := resources.Requests[name], resources.Limits[name]; request.Cmp(limit) > 0 {
			return fmt.Errorf("%s.resources: the request of %s for %s exceeds the limit of %s; set both",
				containerPath, &request, name, &limit)
		}
	}
	return nil
}
