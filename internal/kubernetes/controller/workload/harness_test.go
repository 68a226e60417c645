//go:build full

package workload

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/pki"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// harness is a node with mTLS, and the part of a kubelet that runs one pod at a time. It needs its own
// network and mount namespaces.
type harness struct {
	*testing.T
	in       Input
	bin, dir string
	cas      *pki.CAs
	client   *http.Client
}

func startHarness(t *testing.T, bin string) *harness {
	h := &harness{T: t, in: example(), bin: bin, dir: t.TempDir()}
	h.in.XDS, h.in.Spec.MinDrainDuration = "127.0.0.1:18000", new(time.Duration(0))
	h.cas = openCAs(t, h.dir)
	check(t, local.IsolateConfig(t.TempDir()))
	check(t, syscall.Mount("tmpfs", "/run", "tmpfs", 0, ""))
	node, err := launch.StartNode(launch.NodeOptions{
		Bin: filepath.Join(bin, "envoy-control-plane"), ID: "node-0", Dir: h.dir, Ports: launch.PortsAt(0),
		Args: []string{
			"--pki-dir", h.dir, "--xds-tls", "only",
			"--secrets-key-file", h.write("secrets.key", base64.StdEncoding.EncodeToString([]byte(strings.Repeat("k", 32)))),
		},
	})
	check(t, err)
	h.stopAtEnd(node.Process)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(h.cas.NodeBundle)
	h.client = &http.Client{
		Transport:     &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{RootCAs: roots, ServerName: site}},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Timeout:       testkit.Patience / 10,
	}
	h.prints(h.in.Tenant, "create", "tenant", h.in.Tenant)
	return h
}

func (h *harness) stopAtEnd(p *launch.Process) {
	h.Cleanup(func() {
		p.Kill()
		if log, _ := os.ReadFile(p.LogFile()); h.Failed() {
			h.Logf("%s ends with:\n%s", p.LogFile(), log[max(0, len(log)-4000):])
		}
	})
}

func (h *harness) write(name, content string) string {
	path := filepath.Join(h.dir, name)
	check(h.T, os.WriteFile(path, []byte(content), 0o600))
	return path
}

// prints repeats an ecpctl command until it succeeds with a text in its output, which it returns.
func (h *harness) prints(text string, args ...string) (output string) {
	h.Helper()
	connection := []string{"--server", "https://localhost:8080", "--ca", filepath.Join(h.dir, "nodes.crt"), "--tenant", h.in.Tenant}
	testkit.Eventually(h, fmt.Sprintf("ecpctl %s to print %q", args, text), func() error {
		var stderr strings.Builder
		cmd := exec.CommandContext(h.Context(), filepath.Join(h.bin, "ecpctl"), append(connection, args...)...)
		cmd.Stderr = &stderr
		out, err := cmd.Output()
		if output = string(out); err == nil && strings.Contains(output, text) {
			return nil
		}
		return errors.Join(err, errors.New(output+stderr.String()))
	})
	return output
}

// request sends a request for the site on a new connection. The status is 0 if that fails.
func (h *harness) request(method, url string) (status int, body string) {
	request, err := http.NewRequestWithContext(h.Context(), method, url, http.NoBody)
	check(h.T, err)
	request.Host = site
	response, err := h.client.Do(request)
	if err != nil {
		return 0, err.Error()
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body)
	return response.StatusCode, string(text)
}

// responds repeats a request until it gets a status, and a text in the body.
func (h *harness) responds(url string, status int, text string) {
	h.Helper()
	testkit.Eventually(h, fmt.Sprintf("%s to respond with %d and %q", url, status, text), func() error {
		if got, body := h.request(http.MethodGet, url); got != status || !strings.Contains(body, text) {
			return fmt.Errorf("%d: %.1000s", got, body)
		}
		return nil
	})
}

// mount replaces the volume's content like the kubelet: the files are links into ..data, which is
// itself a link that is replaced atomically.
func (h *harness) mount(secret *corev1.Secret) {
	check(h.T, os.MkdirAll(identityDir, 0o755))
	version, err := os.MkdirTemp(identityDir, "..")
	check(h.T, err)
	data := filepath.Join(identityDir, "..data")
	old, _ := os.Readlink(data)
	for name, content := range secret.Data {
		check(h.T, os.WriteFile(filepath.Join(version, name), content, 0o600))
		if old == "" {
			check(h.T, os.Symlink("..data/"+name, filepath.Join(identityDir, name)))
		}
	}
	check(h.T, os.Symlink(version, data+"_tmp"))
	check(h.T, os.Rename(data+"_tmp", data))
	check(h.T, os.RemoveAll(old))
}

// startPod runs the Deployment's container, and returns it with the URL of its status port.
func (h *harness) startPod(name, ip string, memoryLimit int) (*launch.Process, string) {
	envoy, err := launch.FindEnvoy()
	check(h.T, err)
	container := containerOf(h.T, h.in)
	values := map[string]string{"metadata.name": name, "status.podIP": ip, "limits.memory": strconv.Itoa(memoryLimit)}
	args := expand(container, values)
	for i := range args { // The nodes need two reports to compute a rate.
		args[i] = strings.Replace(args[i], `"stats_flush_interval": "10s"`, `"stats_flush_interval": "0.5s"`, 1)
	}
	pod, err := launch.Start(launch.Command{Path: envoy, Args: args, Stop: "TERM", Log: filepath.Join(h.dir, name+".log")})
	check(h.T, err)
	h.stopAtEnd(pod)
	return pod, "http://" + net.JoinHostPort(ip, container.ReadinessProbe.HTTPGet.Port.String())
}

// startPreStop runs the hook. The channel yields its result.
func (h *harness) startPreStop() <-chan error {
	command := containerOf(h.T, h.in).Lifecycle.PreStop.Exec.Command
	ctx, cancel := context.WithTimeout(h.Context(), testkit.Patience)
	done := make(chan error, 1)
	go func() {
		defer cancel()
		done <- exec.CommandContext(ctx, command[0], command[1:]...).Run()
	}()
	return done
}
