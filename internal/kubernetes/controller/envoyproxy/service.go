package envoyproxy

import (
	"cmp"

	corev1 "k8s.io/api/core/v1"
)

// TuneService returns a copy of a Service with the settings and patches applied. The Service's own
// labels, annotations and loadBalancerIP win. Fields that its type does not allow are left out.
func (s Spec) TuneService(own *corev1.Service) (*corev1.Service, error) {
	tuned := own.DeepCopy()
	mergeMap(&tuned.Labels, s.Service.Labels)
	mergeMap(&tuned.Annotations, s.Service.Annotations)
	spec := &tuned.Spec
	override(&spec.Type, s.Service.Type)
	if spec.Type != corev1.ServiceTypeClusterIP {
		spec.ExternalTrafficPolicy = s.Service.ExternalTrafficPolicy
	}
	spec.LoadBalancerIP = ""
	if spec.Type == corev1.ServiceTypeLoadBalancer {
		spec.LoadBalancerIP = cmp.Or(own.Spec.LoadBalancerIP, s.Service.LoadBalancerIP)
		spec.LoadBalancerSourceRanges = s.Service.LoadBalancerSourceRanges
		if s.Service.LoadBalancerClass != "" {
			spec.LoadBalancerClass = &s.Service.LoadBalancerClass
		}
	}
	switch s.IPFamily {
	case "IPv4", "IPv6":
		spec.IPFamilyPolicy = new(corev1.IPFamilyPolicySingleStack)
		spec.IPFamilies = []corev1.IPFamily{corev1.IPFamily(s.IPFamily)}
	case "DualStack": // the cluster chooses the primary family, which cannot be changed later
		spec.IPFamilyPolicy = new(corev1.IPFamilyPolicyRequireDualStack)
	case "PreferDualStack":
		spec.IPFamilyPolicy = new(corev1.IPFamilyPolicyPreferDualStack)
	}
	tuned, err := applyAll(servicePath, tuned, s.Service.patches)
	if err != nil {
		return nil, err
	}
	mergeMap(&tuned.Labels, own.Labels)
	mergeMap(&tuned.Annotations, own.Annotations)
	return tuned, nil
}
