//go:build full

package kubernetes

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/org/envoy-control-plane/internal/test/internal/emulator"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// TestGeneratedKeys runs releases with generateKeys and identity.selfIssued. The Job has only the
// chart's RBAC. The test is not parallel, because one more API server would starve the other tests.
func TestGeneratedKeys(t *testing.T) {
	g := openGuide(t)
	if g == nil {
		return
	}
	t.Run("lifecycle", func(t *testing.T) {
		t.Parallel()
		keepsKeys(t, g.Cluster)
	})
	t.Run("refusals", func(t *testing.T) {
		t.Parallel()
		refusesCertManager(t)
	})
}

// keepsKeys installs one node, loses and restores its keys, reinstalls it, and grows it to three.
func keepsKeys(t *testing.T, cluster *emulator.Cluster) {
	c := chart{namespace: "keys", values: "internal/test/helm/cases/self-issued.yaml"}
	must(t, "kubectl", "create", "namespace", c.namespace)
	must(t, "kubectl", "label", "namespace", c.namespace, "pod-security.kubernetes.io/enforce=restricted")
	c.strict(t)
	notes := c.apply(t, "install", "--wait", "--set", "preStopSeconds=1")
	keys := c.generatedKeys(t)
	if len(keys) != 5 {
		t.Fatalf("%d Secrets were generated, want 5", len(keys))
	}
	c.ecpctl(t, cluster, "create tenant kept")
	c.wantNoHookPermissions(t)
	backup := filepath.Join(t.TempDir(), "backup.yaml")
	for line := range strings.Lines(notes) {
		if strings.Contains(line, "generated-by") {
			shell(t, strings.TrimSpace(line)+" >"+backup)
		}
	}

	c.helm(t, "uninstall", "--wait", "--cascade=foreground", "--timeout=3m")
	c.run(t, "delete secrets -l ecp.internal/generated-by="+release)
	out, err := try(t, "helm", "-n", c.namespace, "install", release, "deploy/helm/envoy-control", "--values", c.values)
	asks := slices.ContainsFunc(cluster.Pods(release+"-create-keys"), func(p *emulator.Pod) bool {
		return strings.Contains(p.Log(), "Restore the Secret from your backup")
	})
	if left := len(c.generatedKeys(t)); err == nil || !asks || left != 0 {
		t.Fatalf("without the encryption key: error %v, asks for the backup: %t, %d new Secrets\n%s", err, asks, left, out)
	}
	c.wantNoHookPermissions(t)

	c.run(t, "create -f "+backup)
	c.helm(t, "uninstall")
	c.apply(t, "install", "--wait", "--set", "preStopSeconds=1")
	c.helm(t, "upgrade", "deploy/helm/envoy-control", "--reuse-values", "--set", "voters=3,replicaCount=3")
	ready(t, c.namespace, release, 3)
	testkit.Until(t, "three nodes vote", func() bool {
		return strings.Count(c.ecpctl(t, cluster, "cluster -o json"), `"role": "voter"`) == 3
	})
	if tenants := c.ecpctl(t, cluster, "get tenants"); !strings.Contains(tenants, "kept") {
		t.Errorf("the data was lost:\n%s", tenants)
	}
	if !reflect.DeepEqual(c.generatedKeys(t), keys) {
		t.Error("reinstalling or upgrading changed the keys")
	}
}

// refusesCertManager checks both guards against switching: the chart's, and the Job's for tools
// that render the chart without a cluster.
func refusesCertManager(t *testing.T) {
	c := chart{namespace: "cert-manager-release", values: "internal/test/helm/cases/self-issued.yaml"}
	must(t, "kubectl", "create", "namespace", c.namespace)
	c.run(t, "create configmap "+release+"-config --from-literal=PEER_TLS=only --from-literal=PEER_CERT=tls.crt")
	c.run(t, "create secret generic "+release+"-nodes --from-literal=ca.crt=a --from-literal=tls.key=b")
	for want, args := range map[string][]string{
		"certificates from cert-manager": {"helm", "install", release, "deploy/helm/envoy-control", "--values", c.values},
		"has no ca.key":                  {"envoy-control-plane", "create-keys", "--name", release, "--secrets", "keys,nodes"},
		`not "key"`:                      {"envoy-control-plane", "create-keys", "--name", release, "--secrets", "gossip,key"},
	} {
		out, err := try(t, args[0], append(args[1:], "--namespace", c.namespace)...)
		if err == nil || !strings.Contains(out, want) || len(c.generatedKeys(t)) != 0 {
			t.Errorf("%v: %v, want %q and no new Secret\n%s", args, err, want, out)
		}
	}
}

// generatedKeys returns the data of the generated Secrets, by name.
func (c chart) generatedKeys(t *testing.T) map[string]map[string][]byte {
	t.Helper()
	keys := map[string]map[string][]byte{}
	path := "/api/v1/namespaces/" + c.namespace + "/secrets?labelSelector=ecp.internal/generated-by%3D" + release
	for _, secret := range get[corev1.SecretList](t, path).Items {
		if secret.Type != "ecp.internal/keys" || len(secret.OwnerReferences) > 0 {
			t.Errorf("%s has the type %s and the owners %v", secret.Name, secret.Type, secret.OwnerReferences)
		}
		keys[secret.Name] = secret.Data
	}
	return keys
}

func (c chart) wantNoHookPermissions(t *testing.T) {
	t.Helper()
	left := must(t, "kubectl", "-n", c.namespace, "get", "serviceaccounts,roles,rolebindings,networkpolicies", "-o", "name")
	if strings.Contains(left, "create-keys") {
		t.Errorf("the hook's objects remain:\n%s", left)
	}
}

// ecpctl runs a command with the generated keys in the first node's pod, until it succeeds.
func (c chart) ecpctl(t *testing.T, cluster *emulator.Cluster, words string) (out string) {
	t.Helper()
	keys, ca := c.generatedKeys(t), filepath.Join(t.TempDir(), "ca.crt")
	if err := os.WriteFile(ca, keys[release+"-nodes"]["ca.crt"], 0o600); err != nil {
		t.Fatal(err)
	}
	testkit.Eventually(t, "ecpctl "+words, func() error {
		pod := cluster.Pod(c.namespace, release+"-0")
		if pod == nil {
			return errors.New("the pod has not started")
		}
		cmd := command(t.Context(), "bash", "-ec", "export ECP_TOKEN=$(ecpctl token create --subject test --role admin)\n"+
			"ecpctl --server https://localhost:8080 --ca "+ca+" "+words)
		cmd.Env = append(cmd.Env, "JWT_SECRET="+string(keys[release+"-secrets"]["JWT_SECRET"]))
		return pod.Do(func() error {
			text, err := cmd.CombinedOutput()
			if out = string(text); err != nil {
				return fmt.Errorf("%w: %s", err, out)
			}
			return nil
		})
	})
	return out
}
