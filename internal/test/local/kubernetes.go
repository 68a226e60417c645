package local

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"github.com/org/envoy-control-plane/internal/launch"
)

// Kubernetes is a running Kubernetes API server with its own etcd. No other components run.
type Kubernetes struct {
	*launch.Process

	Etcd    *launch.Process
	options ProgramOptions
	// URL is the server's address, Token has full permissions, and CA is the path of the
	// certificate to trust.
	URL, Token, CA string
	// Client is an HTTP client that trusts the server's certificate.
	Client *http.Client
}

// StartKubernetes starts the API server from the directory bin, which `make kubernetes` prints.
func StartKubernetes(ctx context.Context, bin, dir string) (*Kubernetes, error) {
	return startKubernetes(ctx, bin, dir, "10.96.0.0/16")
}

// StartDualStackKubernetes is like [StartKubernetes], but Services can also have IPv6 addresses.
func StartDualStackKubernetes(ctx context.Context, bin, dir string) (*Kubernetes, error) {
	return startKubernetes(ctx, bin, dir, "10.96.0.0/16,fd00:10:96::/112")
}

func startKubernetes(ctx context.Context, bin, dir, serviceRanges string) (*Kubernetes, error) {
	etcd, err := FindDebian(ctx, "etcd", "etcd-server")
	if err != nil {
		return nil, err
	}
	ports, err := launch.FreePorts(3)
	if err != nil {
		return nil, err
	}
	certs := filepath.Join(dir, "certificates")
	k := &Kubernetes{URL: "https://" + launch.Loopback(ports[2]), Token: rand.Text(), CA: filepath.Join(certs, "apiserver.crt")}
	if k.Etcd, err = StartEtcd(EtcdOptions{
		Bin: etcd, ID: "one", Dir: filepath.Join(dir, "etcd"), Client: ports[0], Peer: ports[1],
		Members: []string{EtcdMember("one", ports[1])},
	}); err != nil {
		return nil, err
	}
	tokens, key := filepath.Join(dir, "tokens.csv"), filepath.Join(dir, "accounts.pem")
	if err := errors.Join(os.WriteFile(tokens, []byte(k.Token+",tests,tests,system:masters\n"), 0o600), writeKey(key)); err != nil {
		return nil, fmt.Errorf("start Kubernetes: %w", err)
	}
	k.options = ProgramOptions{
		Path: filepath.Join(bin, "kube-apiserver"), Dir: dir, Ready: k.ready,
		Args: []string{
			"--etcd-servers=http://" + launch.Loopback(ports[0]),
			"--bind-address=127.0.0.1", "--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none",
			fmt.Sprintf("--secure-port=%d", ports[2]), "--cert-dir=" + certs,
			"--service-node-port-range=21000-32767", // tests listen on ports of FreePorts
			"--service-cluster-ip-range=" + serviceRanges, "--authorization-mode=RBAC", "--token-auth-file=" + tokens,
			"--service-account-issuer=https://kubernetes.default.svc",
			"--service-account-key-file=" + key, "--service-account-signing-key-file=" + key,
			"--feature-gates=PodTopologyLabelsAdmission=true", // the default from 1.35 on
			"--allow-privileged",                              // so that only the pod security standard refuses privileged pods
		},
	}
	return k, k.Start(ctx)
}

// Config returns a kubeconfig with a token.
func (k *Kubernetes) Config(token string) string {
	return fmt.Sprintf("current-context: eu\ncontexts: [{name: eu, context: {cluster: eu, user: me}}]\n"+
		"clusters: [{name: eu, cluster: {server: %q, certificate-authority: %s}}]\nusers: [{name: me, user: {token: %s}}]\n", k.URL, k.CA, token)
}

// Start restarts the API server after it has exited.
func (k *Kubernetes) Start(ctx context.Context) (err error) {
	k.Process, err = StartProgram(ctx, k.options)
	return err
}

// ready is a ProgramOptions.Ready. The server creates its certificate only when it first starts.
func (k *Kubernetes) ready(ctx context.Context) bool {
	if k.Client == nil {
		authority, err := os.ReadFile(k.CA)
		pool := x509.NewCertPool()
		if err != nil || !pool.AppendCertsFromPEM(authority) {
			return false
		}
		k.Client = &http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: pool, MinVersion: tls.VersionTLS12}}}
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, k.URL+"/readyz", http.NoBody)
	if err != nil {
		return false
	}
	resp, err := k.Client.Do(req)
	if err != nil {
		return false
	}
	defer resp.Body.Close()
	return resp.StatusCode == http.StatusOK
}

// writeKey creates the key that signs the tokens of service accounts.
func writeKey(file string) error {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return fmt.Errorf("create a key: %w", err)
	}
	der, err := x509.MarshalECPrivateKey(key)
	if err != nil {
		return fmt.Errorf("encode a key: %w", err)
	}
	return os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: der}), 0o600)
}
