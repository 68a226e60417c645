package workload

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/utils/ptr"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/org/envoy-control-plane/internal/kubernetes/controller/envoyproxy"
)

const (
	envoyRepository = "envoyproxy/envoy"
	envoyTag        = "v1.40.2"

	maxDefaultConcurrency = 32
)

// Replicas returns the configured number of proxies.
func Replicas(in Input) int32 { return ptr.Deref(in.Spec.Deployment.Replicas, 2) }

// settings returns the Gateway's settings over the defaults. The defaults yield to the configured
// values, so that the two never contradict each other.
func (in Input) settings() envoyproxy.Spec {
	labels, annotations := in.infrastructure()
	s := envoyproxy.Merge(
		envoyproxy.Spec{
			LogLevel: "warn", // as in the CRD, or referring to any EnvoyProxy would restart the pods
			// Time for a load balancer's health checks to notice that a node has lost its last proxy.
			MinDrainDuration: new(30 * time.Second),
			Deployment: envoyproxy.Deployment{
				ImageRepository: envoyRepository, Resources: defaultResources(in.Spec.Deployment.Resources),
				PodAnnotations: map[string]string{
					"prometheus.io/scrape": "true", "prometheus.io/port": strconv.Itoa(statusPort), "prometheus.io/path": "/stats/prometheus",
				},
				TopologySpreadConstraints: []corev1.TopologySpreadConstraint{
					{MaxSkew: 1, TopologyKey: corev1.LabelHostname, WhenUnsatisfiable: corev1.ScheduleAnyway},
				},
			},
		},
		envoyproxy.Spec{Deployment: envoyproxy.Deployment{PodLabels: labels, PodAnnotations: annotations}},
		in.Spec,
		envoyproxy.Spec{Deployment: envoyproxy.Deployment{PodLabels: in.selector().MatchLabels}},
	)
	d := &s.Deployment
	// Settings that several Gateways share cannot name each one's pods.
	for i, c := range d.TopologySpreadConstraints {
		d.TopologySpreadConstraints[i].LabelSelector = cmp.Or(c.LabelSelector, in.selector())
	}
	// Envoy's default is a worker for each of the node's CPUs.
	cpus := max(2, d.Resources.Requests.Cpu().Value(), d.Resources.Limits.Cpu().Value())
	s.Concurrency = cmp.Or(s.Concurrency, new(int32(min(cpus, maxDefaultConcurrency))))
	s.DrainTimeout = cmp.Or(s.DrainTimeout, new(*s.MinDrainDuration+110*time.Second))
	return s
}

// defaultResources returns requests that are within the configured limits, and a limit that covers
// the configured request.
func defaultResources(configured corev1.ResourceRequirements) corev1.ResourceRequirements {
	r := corev1.ResourceRequirements{
		Requests: corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("100m"), corev1.ResourceMemory: resource.MustParse("128Mi")},
		Limits:   corev1.ResourceList{corev1.ResourceMemory: resource.MustParse("512Mi")},
	}
	for name, request := range r.Requests {
		if limit, ok := configured.Limits[name]; ok && limit.Cmp(request) < 0 {
			r.Requests[name] = limit
		}
	}
	if request := configured.Requests.Memory(); request.Cmp(*r.Limits.Memory()) > 0 {
		r.Limits[corev1.ResourceMemory] = *request
	}
	return r
}

// infrastructure returns copies of the labels and annotations in the Gateway's spec.
func (in Input) infrastructure() (labels, annotations map[string]string) {
	infrastructure := ptr.Deref(in.Infrastructure, gatewayv1.GatewayInfrastructure{})
	return toStrings(infrastructure.Labels), toStrings(infrastructure.Annotations)
}

func toStrings[K, V ~string](m map[K]V) map[string]string {
	out := map[string]string{}
	for key, value := range m {
		out[string(key)] = string(value)
	}
	return out
}

// checkInfrastructure refuses annotations that would change the pods' security settings.
func (in Input) checkInfrastructure() error {
	_, annotations := in.infrastructure()
	for _, key := range slices.Sorted(maps.Keys(annotations)) {
		if strings.HasPrefix(key, corev1.DeprecatedAppArmorBetaContainerAnnotationKeyPrefix) {
			return fmt.Errorf("spec.infrastructure.annotations: %s is forbidden, because it would change the pod's AppArmor profile", key)
		}
	}
	return nil
}

// seconds rounds up.
func seconds(d time.Duration) int64 { return int64((d + time.Second - 1) / time.Second) }
