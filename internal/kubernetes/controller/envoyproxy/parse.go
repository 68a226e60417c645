package envoyproxy

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/api/validate/content"
	apivalidation "k8s.io/apimachinery/pkg/api/validation"
	strictjson "sigs.k8s.io/json"

	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

// Trust says who has written a spec, and thereby which fields it may have.
type Trust int

const (
	// GatewayOwner must not be able to run code of their choice or to reach reserved nodes.
	GatewayOwner Trust = iota
	// Administrator has written the controller's defaults and the EnvoyProxy of a GatewayClass.
	Administrator
)

const (
	deploymentPath = "spec.provider.kubernetes.envoyDeployment"
	containerPath  = deploymentPath + ".container"
	podPath        = deploymentPath + ".pod"
	servicePath    = "spec.provider.kubernetes.envoyService"
	logLevelPath   = "spec.logging.level.default"
)

// field is a supported field. read stores and validates its value, which is not null.
type field struct {
	needs Trust
	read  func(value []byte) error
}

type parser struct {
	trust              Trust
	fields             map[string]field
	problems, warnings []string
}

// Parse reads the JSON of an EnvoyProxy's spec. The error has the path of each field that is
// invalid, unsupported or forbidden. The warnings describe fields that have no effect.
func Parse(spec []byte, trust Trust) (_ Spec, warnings []string, _ error) {
	var s Spec
	p := &parser{trust: trust}
	p.define(&s)
	p.read("spec", spec)
	if s.Deployment.Image != "" && s.Deployment.ImageRepository != "" {
		p.problems = append(p.problems, containerPath+": set either image or imageRepository")
	}
	if p.problems != nil {
		return Spec{}, nil, errors.New(strings.Join(p.problems, "; "))
	}
	if err := s.Check(); err != nil {
		return Spec{}, nil, err
	}
	return s, p.warnings, nil
}

// define lists the supported fields, which are read into s.
func (p *parser) define(s *Spec) {
	d, service := &s.Deployment, &s.Service
	p.fields = map[string]field{
		"spec.ipFamily":                  {read: into(&s.IPFamily, oneOf("IPv4", "IPv6", "DualStack", "PreferDualStack"))},
		"spec.concurrency":               {read: into(&s.Concurrency, atLeast(1))},
		logLevelPath:                     {read: into(&s.LogLevel, oneOf("trace", "debug", "info", "warn", "error", "critical", "off"))},
		"spec.shutdown.drainTimeout":     {read: duration(&s.DrainTimeout)},
		"spec.shutdown.minDrainDuration": {read: duration(&s.MinDrainDuration)},
		"spec.mergeType":                 {read: into(new(string), oneOf("StrategicMerge", "JSONMerge"))},
		"spec.provider.type":             {read: into(new(string), oneOf("Kubernetes"))},
		"spec.telemetry":                 {read: p.ignoreTelemetry},

		deploymentPath + ".replicas":           {read: into(&d.Replicas, atLeast(0))},
		deploymentPath + ".patch":              {Administrator, readPatch(&d.patches, exampleDeployment())},
		containerPath + ".resources.requests":  {read: quantities(&d.Resources.Requests)},
		containerPath + ".resources.limits":    {read: quantities(&d.Resources.Limits)},
		containerPath + ".image":               {Administrator, into(&d.Image)},
		containerPath + ".imageRepository":     {Administrator, into(&d.ImageRepository, checkRepository)},
		podPath + ".labels":                    {read: into(&d.PodLabels, checkLabels)},
		podPath + ".annotations":               {read: into(&d.PodAnnotations, checkAnnotations, refuseAppArmor)},
		podPath + ".nodeSelector":              {read: into(&d.NodeSelector, checkLabels)},
		podPath + ".affinity":                  {read: into(&d.Affinity)},
		podPath + ".topologySpreadConstraints": {read: into(&d.TopologySpreadConstraints)},
		podPath + ".tolerations":               {Administrator, into(&d.Tolerations)},
		podPath + ".priorityClassName":         {Administrator, into(&d.PriorityClassName)},
		podPath + ".imagePullSecrets":          {Administrator, into(&d.ImagePullSecrets)},

		servicePath + ".type": {read: into(&service.Type,
			oneOf(corev1.ServiceTypeLoadBalancer, corev1.ServiceTypeNodePort, corev1.ServiceTypeClusterIP))},
		servicePath + ".externalTrafficPolicy": {read: into(&service.ExternalTrafficPolicy,
			oneOf(corev1.ServiceExternalTrafficPolicyLocal, corev1.ServiceExternalTrafficPolicyCluster))},
		servicePath + ".labels":                   {read: into(&service.Labels, checkLabels)},
		servicePath + ".annotations":              {read: into(&service.Annotations, checkAnnotations)},
		servicePath + ".loadBalancerClass":        {read: into(&service.LoadBalancerClass)},
		servicePath + ".loadBalancerIP":           {read: into(&service.LoadBalancerIP, checkIP)},
		servicePath + ".loadBalancerSourceRanges": {read: into(&service.LoadBalancerSourceRanges, checkRanges)},
		servicePath + ".patch":                    {Administrator, readPatch(&service.patches, exampleService())},
	}
}

func (p *parser) read(path string, value []byte) {
	var err error
	switch f, supported := p.fields[path]; {
	case string(value) == "null":
	case supported && f.needs > p.trust:
		err = errors.New("only the EnvoyProxy of a GatewayClass and the controller's defaults can set this field")
	case supported:
		err = f.read(value)
	case p.hasFieldsBelow(path):
		err = p.readObject(path, value)
	default:
		err = errors.New("not supported")
	}
	if err != nil {
		p.problems = append(p.problems, fmt.Sprintf("%s: %v", path, err))
	}
}

func (p *parser) hasFieldsBelow(path string) bool {
	for known := range p.fields {
		if strings.HasPrefix(known, path+".") {
			return true
		}
	}
	return false
}

func (p *parser) readObject(path string, value []byte) error {
	var object map[string]json.RawMessage
	if json.Unmarshal(value, &object) != nil {
		return errors.New("must be a JSON object")
	}
	for _, name := range slices.Sorted(maps.Keys(object)) {
		if strings.Contains(name, ".") { // it must not pass for a nested field
			p.read(fmt.Sprintf("%s[%q]", path, name), object[name])
		} else {
			p.read(path+"."+name, object[name])
		}
	}
	return nil
}

func (p *parser) ignoreTelemetry([]byte) error {
	p.warnings = append(p.warnings, "spec.telemetry has no effect; use the Gateway's annotations "+strings.Join([]string{
		kinds.AnnotationAccessLog, kinds.AnnotationAccessLogFormat, kinds.AnnotationRequestLog,
		kinds.AnnotationRouteMetrics, kinds.AnnotationOTLP, kinds.AnnotationTracing,
	}, ", "))
	return nil
}

// unmarshal is case-sensitive, like the API server, and refuses unknown fields.
func unmarshal(text []byte, target any) error {
	unknown, err := strictjson.UnmarshalStrict(text, target)
	if err == nil && len(unknown) > 0 {
		return unknown[0]
	}
	return err
}

func into[T any](target *T, checks ...func(T) error) func([]byte) error {
	return func(value []byte) error {
		if err := unmarshal(value, target); err != nil {
			return err
		}
		for _, check := range checks {
			if err := check(*target); err != nil {
				return err
			}
		}
		return nil
	}
}

func oneOf[T ~string](allowed ...T) func(T) error {
	return func(value T) error {
		if !slices.Contains(allowed, value) {
			return fmt.Errorf("%q is not one of the supported values %q", value, allowed)
		}
		return nil
	}
}

func atLeast(minimum int32) func(*int32) error {
	return func(n *int32) error {
		if *n < minimum {
			return fmt.Errorf("must be at least %d", minimum)
		}
		return nil
	}
}

// durationFormat is the Gateway API's format.
var durationFormat = regexp.MustCompile(`^([0-9]{1,5}(h|m|s|ms)){1,4}$`)

func duration(target **time.Duration) func([]byte) error {
	return into(new(string), func(text string) error {
		d, err := time.ParseDuration(text)
		if err != nil || !durationFormat.MatchString(text) {
			return fmt.Errorf("%q is not a duration such as 30s or 1m30s", text)
		}
		*target = &d
		return nil
	})
}

// quantityFormat has no sign, and limits the exponent: arithmetic on 1e999999999 would never end.
var quantityFormat = regexp.MustCompile(`^[0-9.]{1,24}([a-zA-Z]{0,2}|[eE][-+]?[0-9]{1,2})$`)

func quantities(target *corev1.ResourceList) func([]byte) error {
	return into(new(map[corev1.ResourceName]json.RawMessage), func(values map[corev1.ResourceName]json.RawMessage) error {
		*target = corev1.ResourceList{}
		for _, name := range slices.Sorted(maps.Keys(values)) {
			var quantity resource.Quantity
			text := strings.Trim(string(values[name]), `"`)
			if !quantityFormat.MatchString(text) || quantity.UnmarshalJSON([]byte(text)) != nil {
				return fmt.Errorf("%s: %.40q is not a quantity such as 500m or 1Gi", name, text)
			}
			(*target)[name] = quantity
		}
		return nil
	})
}

func checkRepository(repository string) error {
	if strings.ContainsAny(repository[strings.LastIndex(repository, "/")+1:], ":@") {
		return errors.New("must not have a tag or digest; to set one, use image")
	}
	return nil
}

// checkLabels reports the first invalid key in order, so that the message is the same each time.
func checkLabels(labels map[string]string) error {
	for _, key := range slices.Sorted(maps.Keys(labels)) {
		if problems := append(content.IsLabelKey(key), content.IsLabelValue(labels[key])...); len(problems) > 0 {
			return fmt.Errorf("%q is invalid: %s", key+"="+labels[key], problems[0])
		}
	}
	return nil
}

func checkAnnotations(annotations map[string]string) error {
	for _, key := range slices.Sorted(maps.Keys(annotations)) {
		if problems := content.IsLabelKey(strings.ToLower(key)); len(problems) > 0 {
			return fmt.Errorf("the key %q is invalid: %s", key, problems[0])
		}
	}
	return apivalidation.ValidateAnnotationsSize(annotations)
}

func refuseAppArmor(annotations map[string]string) error {
	for _, key := range slices.Sorted(maps.Keys(annotations)) {
		if strings.HasPrefix(key, corev1.DeprecatedAppArmorBetaContainerAnnotationKeyPrefix) {
			return fmt.Errorf("%s is forbidden, because it would change the pod's AppArmor profile", key)
		}
	}
	return nil
}

func checkIP(text string) error {
	if _, err := netip.ParseAddr(text); err != nil {
		return fmt.Errorf("%q is not an IP address", text)
	}
	return nil
}

func checkRanges(ranges []string) error {
	for _, text := range ranges {
		if _, err := netip.ParsePrefix(strings.TrimSpace(text)); err != nil {
			return fmt.Errorf("%q is not a CIDR such as 192.0.2.0/24", text)
		}
	}
	return nil
}
