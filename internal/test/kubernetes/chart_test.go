//go:build full

package kubernetes

import (
	"cmp"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"

	"github.com/org/envoy-control-plane/internal/pki"
	"github.com/org/envoy-control-plane/internal/test/short"
)

const (
	release         = "envoy-control"
	plaintextValues = "deploy/helm/envoy-control/values-plaintext.yaml"
)

// TestChart: the server accepts the rendered chart for each file of values, with
// hooks and tests. Helm installs, tests, upgrades and removes it. Two files also get
// a new image and a rollback; in the soak test, all of them do.
func TestChart(t *testing.T) {
	t.Parallel()
	const cases = "../helm/cases/"
	files, err := filepath.Glob(cases + "*.yaml")
	if err != nil || len(files) == 0 {
		t.Fatal("no files of values", err)
	}
	rollbackCases := []string{"default", "everything"}
	for _, name := range rollbackCases {
		if !slices.Contains(files, cases+name+".yaml") {
			t.Fatalf("the rollback case %s has no values file", name)
		}
	}
	for _, file := range files {
		name, replicas := strings.TrimSuffix(filepath.Base(file), ".yaml"), int32(3)
		if name == "self-issued" {
			continue // its Job must really run; see TestGeneratedKeys
		}
		if name == "five" {
			replicas = 7
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			rollBack := slices.Contains(rollbackCases, name) || short.Soaking()
			c := chart{namespace: "chart-" + name, values: "internal/test/helm/cases/" + name + ".yaml", replicas: replicas}
			c.live(t, rollBack)
		})
	}
}

type chart struct {
	namespace, values string
	replicas          int32
}

// helm runs a Helm command on the release. The namespace must already exist,
// because the chart does not create it for Helm.
func (c chart) helm(t *testing.T, verb string, more ...string) string {
	t.Helper()
	return must(t, "helm", append([]string{verb, release, "--namespace", c.namespace}, more...)...)
}

func (c chart) apply(t *testing.T, verb string, more ...string) string {
	t.Helper()
	more = append([]string{"deploy/helm/envoy-control", "--values", c.values, "--set", "namespace.create=false", "--timeout=3m"}, more...)
	return c.helm(t, verb, more...)
}

func (c chart) live(t *testing.T, rollBack bool) {
	cleared(t, c.namespace)
	must(t, "kubectl", "create", "namespace", c.namespace)
	c.strict(t)
	c.notes(t, c.apply(t, "install"))
	set := ready(t, c.namespace, release, c.replicas)
	c.helm(t, "test")
	if _, ok := node.hasFinished(c.namespace)[c.namespace+"/"+release+"-test"]; !ok {
		t.Errorf("helm test ran %v", slices.Sorted(maps.Keys(node.hasFinished(c.namespace))))
	}

	c.apply(t, "upgrade", "--wait")
	if again := get[appsv1.StatefulSet](t, setPath(c.namespace, release)); again.Generation != set.Generation {
		t.Errorf("an upgrade without changes made generation %d, was %d", again.Generation, set.Generation)
	}
	if rollBack {
		c.upgradeAndRollBack(t)
	}
	c.helm(t, "uninstall", "--wait", "--timeout=3m")
	claims := must(t, "kubectl", "-n", c.namespace, "get", "pvc", "-o", "name")
	if n := strings.Count(claims, "/data-"+release+"-"); n < int(c.replicas) {
		t.Errorf("removing the release deleted volumes, these remain:\n%s", claims)
	}
}

func (c chart) upgradeAndRollBack(t *testing.T) {
	c.apply(t, "upgrade", "--wait", "--set", "image.digest=,image.tag=v9")
	ready(t, c.namespace, release, c.replicas)
	if got := images(t, c.namespace); got != "envoy-control-plane:v9" {
		t.Errorf("after the upgrade the nodes run %s", got)
	}
	c.helm(t, "rollback", "--wait", "--timeout=3m")
	ready(t, c.namespace, release, c.replicas)
	if got := images(t, c.namespace); got == "envoy-control-plane:v9" {
		t.Error("after the rollback the nodes run v9")
	}
}

// installed installs the chart into a restricted namespace that has the secret.
func (c chart) installed(t *testing.T, more ...string) {
	t.Helper()
	c.prepare(t)
	c.apply(t, "install", more...)
}

func (c chart) prepare(t *testing.T) {
	t.Helper()
	cleared(t, c.namespace)
	must(t, "kubectl", "create", "namespace", c.namespace)
	must(t, "kubectl", "label", "namespace", c.namespace, "pod-security.kubernetes.io/enforce=restricted")
	must(t, "kubectl", "-n", c.namespace, "create", "secret", "generic", release+"-secrets", "--from-literal=JWT_SECRET="+strings.Repeat("s", 64))
}

// strict lets the server check every field of each object.
func (c chart) strict(t *testing.T) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "all.yaml")
	shell(t, "helm template --validate "+release+" deploy/helm/envoy-control --namespace "+c.namespace+
		" --values "+c.values+" --set namespace.create=false >"+file)
	out := must(t, "kubectl", "create", "--namespace", c.namespace, "-f", file, "--dry-run=server", "--validate=strict", "--warnings-as-errors", "-o", "name")
	if !strings.Contains(out, "statefulset.apps/"+release+"\n") {
		t.Errorf("the server accepted only\n%s", out)
	}
}

// notes runs the commands in the installation notes.
func (c chart) notes(t *testing.T, said string) {
	t.Helper()
	var commands []string
	for line := range strings.Lines(strings.ReplaceAll(said, "\\\n", "")) {
		line = strings.TrimSpace(line)
		// No containers run here, so exec cannot work.
		if strings.HasPrefix(line, "kubectl ") && !strings.Contains(line, " exec ") {
			commands = append(commands, line)
		}
	}
	want := cmp.Or(map[string]int{"chart-gateway-external": 3, "chart-identity": 4, "chart-managed-proxies": 5}[c.namespace], 2)
	dir := t.TempDir()
	if err := pki.Init(filepath.Join(dir, "enrolment"), pki.DefaultTrustDomain); err != nil { // as "ca init" does
		t.Fatal(err)
	}
	if len(commands) != want {
		t.Fatalf("the notes contain the commands %q\n%s", commands, said)
	}
	if strings.Contains(said, "generated-by") {
		// The Job does not really run here.
		commands = append(commands, "kubectl -n "+c.namespace+" create secret generic "+release+"-secrets --from-literal=JWT_SECRET=s")
	}
	if strings.Contains(said, release+"-postgresql") {
		// The values name the other secrets and their keys.
		commands = append(commands, "kubectl -n "+c.namespace+" create secret generic "+release+"-postgresql"+
			" --from-literal=postgres-password=a --from-literal=password=b --from-literal=replication-password=c")
	}
	shell(t, "cd '"+dir+"'\n"+strings.Join(commands, "\n"))
}
