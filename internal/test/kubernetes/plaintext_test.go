//go:build full

package kubernetes

import (
	"maps"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// lastPlaintextChart is the last release whose chart had no TLS by default.
const lastPlaintextChart = "57ade76f"

// TestUpgradeKeepsPlaintext checks that no upgrade enables TLS unless it is asked to.
func TestUpgradeKeepsPlaintext(t *testing.T) {
	t.Parallel()
	c := chart{namespace: "keeps-plaintext", values: plaintextValues}
	c.prepare(t)
	old := t.TempDir()
	shell(t, "git archive "+lastPlaintextChart+" deploy/helm | tar -x -C '"+old+"'")
	c.helm(t, "install", filepath.Join(old, "deploy/helm/envoy-control"), "--set", "autoscaling.enabled=false", "--wait")
	settings := func() (map[string]string, corev1.PodSpec) {
		config := get[corev1.ConfigMap](t, "/api/v1/namespaces/"+c.namespace+"/configmaps/"+release+"-config")
		return config.Data, get[appsv1.StatefulSet](t, setPath(c.namespace, release)).Spec.Template.Spec
	}
	wantConfig, wantPod := settings()
	wantConfig["PEER_TLS"], wantConfig["XDS_TLS"] = "off", "off"

	for _, flag := range []string{"--wait", "--reset-then-reuse-values", "--set=autoscaling.enabled=false"} {
		out, err := try(t, "helm", "-n", c.namespace, "upgrade", release, "deploy/helm/envoy-control", flag)
		if err == nil || !strings.Contains(out, "values-plaintext.yaml") {
			t.Fatalf("an upgrade with %s: %v\n%s", flag, err, out)
		}
	}
	c.wantRefusal(t, "values-plaintext.yaml")

	for _, flags := range [][]string{{"--reuse-values"}, {"--values", plaintextValues, "--set", "autoscaling.enabled=false"}} {
		c.helm(t, "upgrade", append([]string{"deploy/helm/envoy-control"}, flags...)...)
		if config, pod := settings(); !maps.Equal(config, wantConfig) || !reflect.DeepEqual(pod, wantPod) {
			t.Errorf("after an upgrade with %v, the settings are\n%v\n%+v\nwant\n%v\n%+v", flags, config, pod, wantConfig, wantPod)
		}
	}

	// The first step towards mTLS is allowed. These nodes have no encryption key that could have been lost.
	if out, err := c.createKeys(t, "--set=identity.peerTLS=accept"); err != nil || len(c.generatedKeys(t)) != 4 {
		t.Errorf("the step accept: %v\n%s", err, out)
	}

	// Without nodes, only the volumes show that there is a cluster, whose proxies trust the lost CA.
	c.helm(t, "uninstall", "--wait", "--cascade=foreground")
	c.run(t, "delete secret "+release+"-nodes")
	c.wantRefusal(t, "the Secret "+release+"-nodes does not")
}

// TestKeysWithoutHooks applies the Job together with the StatefulSet, as "kubectl apply" does.
func TestKeysWithoutHooks(t *testing.T) {
	t.Parallel()
	t.Run("new cluster, then lost keys", func(t *testing.T) {
		t.Parallel()
		c := chart{namespace: "applied-new"}
		cleared(t, c.namespace)
		must(t, "kubectl", "create", "namespace", c.namespace)
		c.applyRendered(t)
		testkit.Until(t, "the first pod waits for its keys", func() bool { return pods(t, c.namespace)[release+"-0"].Name != "" })
		if out, err := c.createKeys(t); err != nil || len(c.generatedKeys(t)) != 5 {
			t.Fatalf("%v\n%s", err, out)
		}
		ready(t, c.namespace, release, 3)
		if out, err := c.createKeys(t); err != nil {
			t.Fatalf("with all Secrets: %v\n%s", err, out)
		}
		// The Job reports the first missing Secret, so these are in reverse order.
		for _, suffix := range []string{"enrolment", "nodes", "gossip", "secrets"} {
			c.run(t, "delete secret "+release+"-"+suffix)
			c.wantRefusal(t, "uses the Secret "+release+"-"+suffix)
		}
	})
	for name, test := range map[string]struct{ enabled, want string }{
		"plaintext":    {"false", "deploy/k8s-plaintext"},
		"cert-manager": {"true", "certificates from cert-manager"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := chart{namespace: "applied-" + name}
			c.prepare(t)
			c.applyRendered(t, "--values="+plaintextValues, "--set=identity.enabled="+test.enabled)
			ready(t, c.namespace, release, 3)
			node.hold(c.namespace, true) // a real kubelet would wait for the missing Secrets
			c.applyRendered(t)
			c.wantRefusal(t, test.want)
		})
	}
	t.Run("encryption key in another Secret", func(t *testing.T) {
		t.Parallel()
		c := chart{namespace: "applied-own-key"}
		c.prepare(t)
		c.applyRendered(t, "--values="+plaintextValues, "--set=secretsKey.existingSecret=own")
		ready(t, c.namespace, release, 3)
		out, err := c.createKeys(t, "--set=identity.peerTLS=accept")
		if err == nil || !strings.Contains(out, "secretsKey.existingSecret") || len(c.generatedKeys(t)) != 0 {
			t.Errorf("%v\n%s", err, out)
		}
	})
}

// rendering returns the Helm arguments that render the chart without querying the cluster.
func (c chart) rendering(flags ...string) []string {
	return append([]string{
		"template", release, "deploy/helm/envoy-control", "--namespace", c.namespace, "--kube-version=1.30", "--set=autoscaling.enabled=false",
	}, flags...)
}

func (c chart) applyRendered(t *testing.T, flags ...string) {
	t.Helper()
	shell(t, "helm "+strings.Join(c.rendering(flags...), " ")+" --no-hooks --skip-tests | kubectl apply -f -")
}

// createKeys runs the command of the rendered Job.
func (c chart) createKeys(t *testing.T, flags ...string) (string, error) {
	t.Helper()
	text := must(t, "helm", c.rendering(append(flags, "--show-only=templates/create-keys.yaml")...)...)
	for document := range strings.SplitSeq(text, "\n---\n") {
		var job batchv1.Job
		if yaml.Unmarshal([]byte(document), &job) == nil && job.Kind == "Job" {
			return try(t, "envoy-control-plane", job.Spec.Template.Spec.Containers[0].Args...)
		}
	}
	t.Fatalf("there is no Job in\n%s", text)
	return "", nil
}

// wantRefusal checks that the Job of the default values fails, and creates nothing.
func (c chart) wantRefusal(t *testing.T, want string) {
	t.Helper()
	before := len(c.generatedKeys(t))
	out, err := c.createKeys(t)
	if err == nil || !strings.Contains(out, want) || len(c.generatedKeys(t)) != before {
		t.Errorf("create-keys: %v, want %q and no new Secret\n%s", err, want, out)
	}
}
