package workload

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"path"
	"slices"
	"strconv"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/utils/ptr"

	"github.com/org/envoy-control-plane/internal/kubernetes/controller/envoyproxy"
)

const envoyUser = 101

// drainScript is the preStop hook, since Envoy exits immediately on SIGTERM. After /healthcheck/fail,
// Envoy still accepts connections, but closes each one after a response. The script gives load balancers
// time to remove the pod, and then waits for the last connection. The image has no curl.
const drainScript = `admin() { { printf '%%s HTTP/1.1\r\nHost: admin\r\nConnection: close\r\n\r\n' "$1" >&3; cat <&3; } 3<>/dev/tcp/127.0.0.1/` +
	adminPort + `; }
admin 'POST /healthcheck/fail'
sleep %d
while admin 'GET /stats?filter=downstream_cx_active' | grep -v '^listener\.admin\.' | grep -q '^listener\..*: [1-9]'; do sleep 1; done
`

// Deployment returns the Deployment without replicas, which would undo scaling whenever it is applied.
// An error means that the settings are invalid.
func Deployment(in Input) (*appsv1.Deployment, error) {
	if err := in.checkInfrastructure(); err != nil {
		return nil, err
	}
	s := in.settings()
	container, err := envoyContainer(in, s)
	if err != nil {
		return nil, err
	}
	d := &appsv1.Deployment{
		TypeMeta: metav1.TypeMeta{APIVersion: "apps/v1", Kind: "Deployment"}, ObjectMeta: in.metadata(),
		Spec: appsv1.DeploymentSpec{
			Selector: in.selector(),
			// A pod that never becomes ready replaces nothing.
			Strategy: appsv1.DeploymentStrategy{
				Type:          appsv1.RollingUpdateDeploymentStrategyType,
				RollingUpdate: &appsv1.RollingUpdateDeployment{MaxUnavailable: new(intstr.FromInt32(0)), MaxSurge: new(intstr.FromInt32(1))},
			},
			Template: corev1.PodTemplateSpec{
				ObjectMeta: metav1.ObjectMeta{Labels: s.Deployment.PodLabels, Annotations: s.Deployment.PodAnnotations},
				Spec:       podSpec(in, s, container),
			},
		},
	}
	d.Labels, d.Annotations = in.infrastructure()
	maps.Copy(d.Labels, d.Spec.Selector.MatchLabels)
	if d, err = s.PatchDeployment(d); err != nil {
		return nil, err
	}
	if err := checkShell(d.Spec.Template.Spec.Containers); err != nil {
		return nil, err
	}
	preferPatchedProbes(d.Spec.Template.Spec.Containers)
	return d, nil
}

func statusProbe(page string) corev1.ProbeHandler {
	return corev1.ProbeHandler{HTTPGet: &corev1.HTTPGetAction{Path: page, Port: intstr.FromInt32(statusPort)}}
}

// preferPatchedProbes drops the default handler where a patch has added another: a probe may have only one.
func preferPatchedProbes(containers []corev1.Container) {
	for _, c := range containers {
		for _, p := range []*corev1.Probe{c.StartupProbe, c.LivenessProbe} {
			if p != nil && (p.Exec != nil || p.TCPSocket != nil || p.GRPC != nil) {
				p.HTTPGet = nil
			}
		}
	}
}

// checkShell refuses Envoy's distroless images, in which the hook would fail and every rollout would
// cut connections.
func checkShell(containers []corev1.Container) error {
	for _, c := range containers {
		hook := ptr.Deref(ptr.Deref(c.Lifecycle, corev1.Lifecycle{}).PreStop, corev1.LifecycleHandler{}).Exec
		if hook != nil && slices.Contains(hook.Command, "bash") && strings.Contains(path.Base(c.Image), "distroless") {
			return fmt.Errorf("the image %s has no bash, which the preStop hook needs to drain connections; use an image such as %s:%s",
				c.Image, envoyRepository, envoyTag)
		}
	}
	return nil
}

func podSpec(in Input, s envoyproxy.Spec, container corev1.Container) corev1.PodSpec {
	d := s.Deployment
	return corev1.PodSpec{
		ServiceAccountName: Name(in.Gateway), AutomountServiceAccountToken: new(false), EnableServiceLinks: new(false),
		// Zero would delete a pod without waiting for its process.
		TerminationGracePeriodSeconds: new(max(1, seconds(*s.DrainTimeout), seconds(*s.MinDrainDuration))),
		SecurityContext: &corev1.PodSecurityContext{
			RunAsNonRoot: new(true), RunAsUser: new(int64(envoyUser)), RunAsGroup: new(int64(envoyUser)), FSGroup: new(int64(envoyUser)),
			SeccompProfile: &corev1.SeccompProfile{Type: corev1.SeccompProfileTypeRuntimeDefault},
			Sysctls:        []corev1.Sysctl{{Name: "net.ipv4.ip_unprivileged_port_start", Value: "0"}}, // also for IPv6
		},
		NodeSelector: d.NodeSelector, Affinity: d.Affinity, TopologySpreadConstraints: d.TopologySpreadConstraints,
		Tolerations: d.Tolerations, PriorityClassName: d.PriorityClassName, ImagePullSecrets: d.ImagePullSecrets,
		Containers: []corev1.Container{container},
		Volumes: []corev1.Volume{{
			Name: "identity", VolumeSource: corev1.VolumeSource{Secret: &corev1.SecretVolumeSource{SecretName: Name(in.Gateway)}},
		}},
	}
}

func envoyContainer(in Input, s envoyproxy.Spec) (corev1.Container, error) {
	bootstrap, err := bootstrapArgument(in)
	if err != nil {
		return corev1.Container{}, fmt.Errorf("generate the bootstrap: %w", err)
	}
	field := func(name string) *corev1.EnvVarSource {
		return &corev1.EnvVarSource{FieldRef: &corev1.ObjectFieldSelector{APIVersion: "v1", FieldPath: name}}
	}
	return corev1.Container{
		Name: "envoy", Image: cmp.Or(s.Deployment.Image, s.Deployment.ImageRepository+":"+envoyTag), Command: []string{"envoy"},
		Args: []string{
			"--concurrency", strconv.Itoa(int(*s.Concurrency)), "--log-level", s.LogLevel, "--disable-hot-restart",
			"--drain-strategy", "immediate", "--config-yaml", bootstrap,
		},
		Env: []corev1.EnvVar{
			{Name: "POD_NAME", ValueFrom: field("metadata.name")},
			{Name: "POD_IP", ValueFrom: field("status.podIP")},
			// Without a limit, this is the node's allocatable memory.
			{Name: "MEMORY_LIMIT", ValueFrom: &corev1.EnvVarSource{
				ResourceFieldRef: &corev1.ResourceFieldSelector{Resource: "limits.memory", Divisor: resource.MustParse("1")},
			}},
		},
		Ports: []corev1.ContainerPort{{Name: "metrics", ContainerPort: statusPort, Protocol: corev1.ProtocolTCP}},
		// The status port is silent until the nodes have responded, and a restart would not end that wait.
		StartupProbe: &corev1.Probe{ProbeHandler: statusProbe("/live"), PeriodSeconds: 1, FailureThreshold: math.MaxInt32},
		LivenessProbe: &corev1.Probe{
			ProbeHandler: statusProbe("/live"), PeriodSeconds: 5, TimeoutSeconds: 5, FailureThreshold: 6,
			// A hung Envoy cannot drain, so the preStop hook would use up the pod's grace period.
			TerminationGracePeriodSeconds: new(int64(1)),
		},
		ReadinessProbe: &corev1.Probe{
			ProbeHandler:  statusProbe("/ready"),
			PeriodSeconds: 2,
			// A new proxy gets the stable revision first, and a more recent one a moment later.
			SuccessThreshold: 2,
		},
		Lifecycle: &corev1.Lifecycle{PreStop: &corev1.LifecycleHandler{
			Exec: &corev1.ExecAction{Command: []string{"bash", "-c", fmt.Sprintf(drainScript, seconds(*s.MinDrainDuration))}},
		}},
		Resources: s.Deployment.Resources,
		SecurityContext: &corev1.SecurityContext{
			AllowPrivilegeEscalation: new(false), ReadOnlyRootFilesystem: new(true),
			Capabilities: &corev1.Capabilities{Drop: []corev1.Capability{"ALL"}},
		},
		TerminationMessagePolicy: corev1.TerminationMessageFallbackToLogsOnError,
		VolumeMounts:             []corev1.VolumeMount{{Name: "identity", MountPath: identityDir, ReadOnly: true}},
	}, nil
}
