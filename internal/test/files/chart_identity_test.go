//go:build full

package files_test

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/pki"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// TestChartEnvoysProveWhoTheyAre: with the chart's bootstrap and the files that cert-manager makes, an Envoy connects to a
// node that takes nobody without a certificate.
func TestChartEnvoysProveWhoTheyAre(t *testing.T) {
	env := withFiles(t, map[string]string{
		"NODE_ID": "node-0", "XDS_TLS": "only", "PEER_CERT": "made", "PEER_KEY": "made", "XDS_CLIENT_CA": "made",
	})
	c := local.TestCluster(t, local.ClusterOptions{
		Bin: binary(t), Nodes: 1, Dir: t.TempDir(),
		Each: func(_ int, o *launch.NodeOptions) {
			for name, value := range env {
				o.Env = append(o.Env, name+"="+value)
			}
		},
	})
	material, err := pki.ForProxy(filepath.Dir(env["PEER_CERT"]), "default", "edge", "edge-0", time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	write := func(name string, text []byte) {
		if err := os.WriteFile(filepath.Join(dir, name), text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("tls.crt", material.Certificate)
	write("tls.key", material.Key)
	write("ca.crt", material.Authority)
	data := only[corev1.ConfigMap](t, render(t, helmCases+"identity.yaml", "identity.trustDomain="+pki.DefaultTrustDomain), "ConfigMap/envoy-control-bootstrap").Data
	places := strings.NewReplacer("/etc/envoy", dir, "/run/envoy/certificate", dir, "/run/envoy/authority", dir,
		"{address: envoy-control.envoy-control.svc, port_value: 18000}", fmt.Sprintf("{address: 127.0.0.1, port_value: %d}", c.Options[0].Ports.XDS),
		"node:\n", "node:\n  id: edge-0\n  cluster: edge\n")
	for _, name := range []string{"certificate.yaml", "authority.yaml"} {
		write(name, []byte(places.Replace(data[name])))
	}
	envoy, err := launch.StartEnvoy(t.Context(), launch.EnvoyOptions{Bootstrap: []byte(places.Replace(data["bootstrap-tls.yaml"])), Dir: dir})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = envoy.Stop(t.Context()) }) // kills it

	user, err := client.New(client.Options{Servers: c.URLs()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(user.Close)
	testkit.Eventually(t, "the Envoy connects", func() error {
		p, err := user.GetProxy(t.Context(), "edge-0")
		if err == nil && p.Status != "connected" {
			err = errors.New(p.Status)
		}
		return err
	})
}

// TestChartEnrolment checks that enabling enrolment only adds settings, so that old and new pods work
// together, and that the node CA's key stays out of the pods.
func TestChartEnrolment(t *testing.T) {
	const values = helmCases + "identity.yaml"
	off, on := render(t, values, "enrolment.enabled=false"), render(t, values)
	set, container := nodes(t, on)
	want := with(podEnvironment(t, off, podName(set, 0)), map[string]string{
		"PKI_DIR": "/etc/envoy-control/enrolment", "PUBLIC_HOST": "xds.example.com",
	})
	if got := podEnvironment(t, on, podName(set, 0)); !maps.Equal(got, want) {
		t.Errorf("the environment is %v, want %v", got, want)
	}
	mount := slices.IndexFunc(container.VolumeMounts, func(m corev1.VolumeMount) bool { return m.MountPath == want["PKI_DIR"] })
	var files []string
	for _, volume := range set.Spec.Template.Spec.Volumes {
		if mount < 0 || volume.Name != container.VolumeMounts[mount].Name {
			continue
		}
		for _, source := range volume.Projected.Sources {
			for _, item := range source.Secret.Items {
				files = append(files, item.Path)
			}
		}
	}
	if !slices.Equal(files, []string{"nodes.crt", "proxies.crt", "proxies.key"}) {
		t.Errorf("PKI_DIR has the files %v", files)
	}
	// Agents use the xDS port, so no Service or network policy changes.
	for name, object := range on {
		if (strings.HasPrefix(name, "Service/") || strings.HasPrefix(name, "NetworkPolicy/")) && !reflect.DeepEqual(object, off[name]) {
			t.Errorf("enabling enrolment changes %s", name)
		}
	}
	for change, want := range map[string]string{
		"enrolment.publicHosts={a.example.com,b.example.com:443}":  "a.example.com,b.example.com:443",
		"enrolment.publicHosts=null,enrolment.existingSecret=null": "xds.example.com", // as after --reuse-values
		"xds.external.enabled=false":                               "",
	} {
		if got := podEnvironment(t, render(t, values, change), podName(set, 0))["PUBLIC_HOST"]; got != want {
			t.Errorf("with %s, PUBLIC_HOST is %q, want %q", change, got, want)
		}
	}
}

// TestChartChangesPeerTLSInSteps: Helm refuses an upgrade after which nodes could not reach each other.
func TestChartChangesPeerTLSInSteps(t *testing.T) {
	for _, c := range []struct{ from, to, xdsTLS, revision, refused string }{
		{from: "off", to: "accept"},
		{from: "dial", to: "only"},
		{from: "only", to: "dial"},
		{from: "only", to: "only", revision: "old"},
		{from: "off", to: "only", refused: "more than one step away"},
		{from: "off", to: "only", refused: "values-plaintext.yaml"},
		{from: "off", to: "dial", xdsTLS: "off", refused: "Also set identity.xdsTLS=accept"},
		{from: "only", to: "accept", refused: "more than one step away"},
		{from: "accept", to: "dial", revision: "old", refused: "has not finished"},
	} {
		t.Run(c.from+" to "+c.to, func(t *testing.T) {
			checkUpgrade(t, kubernetes(t, c.from, cmp.Or(c.xdsTLS, "accept"), c.revision), "identity.peerTLS="+c.to, c.refused)
		})
	}
}

// TestChartChangesXDSTLSInSteps: Helm refuses an upgrade after which no proxy could connect.
func TestChartChangesXDSTLSInSteps(t *testing.T) {
	const plaintext = "identity.enabled=false,identity.selfIssued=false,identity.restTLS=false,enrolment.enabled=false"
	for _, c := range []struct{ peerTLS, xdsTLS, values, refused string }{
		{"off", "off", "identity.peerTLS=accept,identity.xdsTLS=accept", ""},
		{"off", "off", "identity.peerTLS=accept", "identity.xdsTLS=accept"},
		{"accept", "accept", plaintext, ""},
		{"accept", "only", plaintext, "identity.xdsTLS=accept"},
	} {
		t.Run(c.xdsTLS+" to "+c.values, func(t *testing.T) {
			checkUpgrade(t, kubernetes(t, c.peerTLS, c.xdsTLS, ""), c.values, c.refused)
		})
	}
}

// checkUpgrade renders the chart for a running release. refused is a part of the expected error, if any.
func checkUpgrade(t *testing.T, kubeconfig, values, refused string) {
	t.Helper()
	path, err := helm()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(path, "template", "envoy-control", chart, "--namespace", "envoy-control", "--dry-run=server",
		"--kube-version", "1.30", "--set", values)
	cmd.Env = append(os.Environ(), "KUBECONFIG="+kubeconfig)
	out, err := cmd.CombinedOutput()
	if (err != nil) != (refused != "") || !strings.Contains(string(out), refused) {
		t.Errorf("%v, want it refused for %q\n%.2000s", err, refused, out)
	}
}

// kubernetes serves what Helm asks for about a release whose nodes run with the TLS modes, and whose pods are of a
// revision, "new" after an update. It returns the KUBECONFIG.
func kubernetes(t *testing.T, peerTLS, xdsTLS, revision string) string {
	t.Helper()
	if revision == "" {
		revision = "new"
	}
	answers := map[string]string{
		"/version": `{"major": "1", "minor": "30", "gitVersion": "v1.30.0"}`,
		"/api":     `{"kind": "APIVersions", "versions": ["v1"]}`,
		"/apis": `{"kind": "APIGroupList", "apiVersion": "v1", "groups": [
			{"name": "apps", "versions": [{"groupVersion": "apps/v1", "version": "v1"}]},
			{"name": "autoscaling", "versions": [{"groupVersion": "autoscaling/v2", "version": "v2"}]}]}`,
		"/api/v1":              resources("v1", "configmaps", "ConfigMap"),
		"/apis/apps/v1":        resources("apps/v1", "statefulsets", "StatefulSet"),
		"/apis/autoscaling/v2": resources("autoscaling/v2", "horizontalpodautoscalers", "HorizontalPodAutoscaler"),
		"/api/v1/namespaces/envoy-control/configmaps/envoy-control-config": `{"apiVersion": "v1", "kind": "ConfigMap", "data": {"PEER_TLS": ` +
			strconv.Quote(peerTLS) + `, "XDS_TLS": ` + strconv.Quote(xdsTLS) + `}}`,
		"/apis/apps/v1/namespaces/envoy-control/statefulsets/envoy-control": `{"apiVersion": "apps/v1", "kind": "StatefulSet", "spec": {"replicas": 3},
			"status": {"currentRevision": ` + strconv.Quote(revision) + `, "updateRevision": "new"}}`,
	}
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		answer, ok := answers[r.URL.Path]
		if !ok {
			w.WriteHeader(http.StatusNotFound)
			answer = `{"kind": "Status", "apiVersion": "v1", "status": "Failure", "reason": "NotFound", "code": 404}`
		}
		_, _ = w.Write([]byte(answer))
	}))
	t.Cleanup(s.Close)
	file := filepath.Join(t.TempDir(), "config")
	text := `{"apiVersion": "v1", "kind": "Config", "current-context": "c", "contexts": [{"name": "c", "context": {"cluster": "c"}}],
		"clusters": [{"name": "c", "cluster": {"server": ` + strconv.Quote(s.URL) + `}}]}`
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

func resources(version, name, kind string) string {
	return fmt.Sprintf(`{"kind": "APIResourceList", "apiVersion": "v1", "groupVersion": %q, "resources": [
		{"name": %q, "kind": %q, "namespaced": true, "verbs": ["get"]}]}`, version, name, kind)
}
