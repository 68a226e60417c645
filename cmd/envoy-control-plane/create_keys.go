package main

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/org/envoy-control-plane/cmd/envoy-control-plane/internal/config"
	"github.com/org/envoy-control-plane/internal/keys/keyring"
	"github.com/org/envoy-control-plane/internal/pki"
)

// keySecret describes one of the Kubernetes Secrets that the chart's pods mount.
type keySecret struct {
	suffix string
	// entries are the keys of the Secret's data: a CA's certificate and key, or one random key.
	entries []string
	ca      string
}

// encryptionKeySuffix ends the name of the only Secret whose loss makes stored data unreadable.
const encryptionKeySuffix = "keys"

func keySecrets() []keySecret {
	return []keySecret{
		{suffix: "secrets", entries: []string{"JWT_SECRET"}},
		{suffix: encryptionKeySuffix, entries: []string{"keys"}},
		{suffix: "gossip", entries: []string{"keys"}},
		{suffix: "nodes", entries: []string{"ca.crt", "ca.key"}, ca: pki.Nodes},
		{suffix: "enrolment", entries: []string{"proxies.crt", "proxies.key"}, ca: pki.Proxies},
	}
}

// keyCreator holds the settings of create-keys.
type keyCreator struct {
	name, namespace, trustDomain, kubeconfig string
	suffixes                                 []string
	// peerTLS and selfIssued are the settings that the release is about to get.
	peerTLS    string
	selfIssued bool

	client dynamic.Interface
}

func createKeysCommand() *cobra.Command {
	var k keyCreator
	cmd := &cobra.Command{
		Use:   "create-keys --name NAME --secrets SUFFIX,...",
		Short: "Create the missing Kubernetes Secrets of a Helm release",
		Long: `Create those of the following Kubernetes Secrets that --secrets lists and that do
not exist yet. An existing Secret is never changed.

  NAME-secrets    the secret that signs API tokens
  NAME-keys       the key that encrypts stored secrets
  NAME-gossip     the key that encrypts gossip
  NAME-nodes      the node CA
  NAME-enrolment  the proxy CA

Nothing is created if a missing Secret is in use, or may belong to the volumes of an
uninstalled release, or if --peer-tls or --self-issued would cut off the running
nodes. The Helm chart runs this command; see docs/deploy/helm.md.`,
		Example: `  envoy-control-plane create-keys --namespace envoy-control --name envoy-control --secrets secrets,keys`,
		Args:    cobra.NoArgs,
		RunE:    func(cmd *cobra.Command, _ []string) error { return k.run(cmd.Context(), cmd.OutOrStdout()) },
	}
	flags := cmd.Flags()
	flags.StringVar(&k.name, "name", "", "name of the release's StatefulSet, and prefix of the Secrets (required)")
	flags.StringSliceVar(&k.suffixes, "secrets", nil, "Secrets to create: secrets, keys, gossip, nodes or enrolment (required)")
	flags.StringVar(&k.namespace, "namespace", "", "namespace of the release (default: as for kubectl, or the pod's)")
	flags.StringVar(&k.trustDomain, "trust-domain", pki.DefaultTrustDomain, "SPIFFE trust domain of new CAs")
	flags.StringVar(&k.peerTLS, "peer-tls", "off", "the nodes' next TLS mode; dial and only are refused if they run without TLS")
	flags.BoolVar(&k.selfIssued, "self-issued", false, "the nodes will issue their own certificates; refused if they use cert-manager")
	flags.StringVar(&k.kubeconfig, "kubeconfig", "", "kubeconfig file (default: as for kubectl, or the pod's service account)")
	return cmd
}

// run returns a UsageError if another attempt cannot succeed, so that the chart's Job does not retry.
func (k *keyCreator) run(ctx context.Context, out io.Writer) error {
	if k.name == "" || len(k.suffixes) == 0 {
		return config.UsageError{Err: errors.New("--name and --secrets are required")}
	}
	for _, suffix := range k.suffixes {
		if !slices.ContainsFunc(keySecrets(), func(s keySecret) bool { return s.suffix == suffix }) {
			return config.UsageError{Err: fmt.Errorf("--secrets must list secrets, keys, gossip, nodes or enrolment, not %q", suffix)}
		}
	}
	if !slices.Contains([]string{"off", "accept", "dial", "only"}, k.peerTLS) {
		return config.UsageError{Err: fmt.Errorf("--peer-tls must be off, accept, dial or only, not %q", k.peerTLS)}
	}
	if err := k.connect(); err != nil {
		return config.UsageError{Err: err}
	}
	missing, err := k.findMissing(ctx)
	if err != nil {
		return fmt.Errorf("no Secret was created: %w", err)
	}
	for _, s := range missing {
		if err := k.create(ctx, s); err != nil {
			return fmt.Errorf("cannot create the Secret %s-%s; it is safe to try again: %w", k.name, s.suffix, err)
		}
		fmt.Fprintf(out, "Created the Secret %s-%s.\n", k.name, s.suffix)
	}
	fmt.Fprintf(out, "All Secrets exist. Back up the generated ones:\n  kubectl -n %s get secrets -l ecp.internal/generated-by=%s -o yaml\n",
		k.namespace, k.name)
	return nil
}

func (k *keyCreator) connect() error {
	rules := clientcmd.NewDefaultClientConfigLoadingRules()
	rules.ExplicitPath, rules.MigrationRules = k.kubeconfig, nil
	loader := clientcmd.NewNonInteractiveDeferredLoadingClientConfig(rules, &clientcmd.ConfigOverrides{})
	config, err := loader.ClientConfig()
	if clientcmd.IsEmptyConfig(err) {
		return errors.New("no Kubernetes cluster is configured; outside a pod, pass --kubeconfig")
	}
	if err == nil && k.namespace == "" {
		k.namespace, _, err = loader.Namespace()
	}
	if err != nil {
		return fmt.Errorf("--kubeconfig: %w", err)
	}
	config.Timeout = 30 * time.Second
	k.client, err = dynamic.NewForConfig(config)
	return err
}

func (k *keyCreator) resource(name string) dynamic.ResourceInterface {
	return k.client.Resource(schema.GroupVersionResource{Version: "v1", Resource: name}).Namespace(k.namespace)
}

// findMissing makes every check before anything is created, so that a refusal leaves no new Secret
// in the way of a backup.
func (k *keyCreator) findMissing(ctx context.Context) ([]keySecret, error) {
	installed, err := k.readInstallation(ctx)
	if err != nil {
		return nil, err
	}
	if err := k.checkNoSwitch(installed); err != nil {
		return nil, config.UsageError{Err: err}
	}
	var missing []keySecret
	for _, s := range keySecrets() {
		if !slices.Contains(k.suffixes, s.suffix) {
			continue
		}
		name := k.name + "-" + s.suffix
		found, err := k.resource("secrets").Get(ctx, name, metav1.GetOptions{})
		if apierrors.IsNotFound(err) {
			missing = append(missing, s)
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("read the Secret %s: %w", name, err)
		}
		for _, entry := range s.entries {
			if value, _, _ := unstructured.NestedString(found.Object, "data", entry); value == "" {
				return nil, config.UsageError{Err: fmt.Errorf("the Secret %s exists, but has no %s; add that entry, "+
					"or delete the Secret if nothing uses it", name, entry)}
			}
		}
	}
	for _, s := range missing {
		if err := k.checkNotLost(installed, s); err != nil {
			return nil, config.UsageError{Err: err}
		}
	}
	return missing, nil
}

// create gives the Secret no owner, so that it outlives the release, as the volumes do. Its type
// keeps Gateways and policies from referring to it.
func (k *keyCreator) create(ctx context.Context, s keySecret) error {
	data := map[string]any{}
	if s.ca != "" {
		pair, err := pki.NewCA(s.ca, k.trustDomain, time.Time{})
		if err != nil {
			return err
		}
		data[s.entries[0]], data[s.entries[1]] = string(pair.Certificate), string(pair.Key)
	} else {
		key := make([]byte, keyring.KeyBytes)
		_, _ = rand.Read(key) // never fails
		data[s.entries[0]] = base64.StdEncoding.EncodeToString(key)
	}
	secret := &unstructured.Unstructured{Object: map[string]any{
		"apiVersion": "v1", "kind": "Secret", "type": "ecp.internal/keys", "stringData": data,
	}}
	secret.SetName(k.name + "-" + s.suffix)
	secret.SetLabels(map[string]string{"ecp.internal/generated-by": k.name})
	_, err := k.resource("secrets").Create(ctx, secret, metav1.CreateOptions{})
	return err
}
