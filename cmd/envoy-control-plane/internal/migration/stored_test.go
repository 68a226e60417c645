package migration

import (
	"errors"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/internal/manifest"
	"github.com/org/envoy-control-plane/cmd/internal/offline"
)

// reliesOnAssumptions reports whether an input needs something that check assumes and a node requires:
// a CA, or the separate endpoints that the controller sends for each port of a Service.
func reliesOnAssumptions(input string) bool {
	lacksCA := strings.Contains(input, "auth-tls-secret") && !strings.Contains(input, "ca.crt")
	usesTwoPorts := strings.Contains(input, "number: 80") && strings.Contains(input, "number: 81")
	return lacksCA || usesTwoPorts
}

// applyDirectly returns the error with which a node refuses to store Ingresses, together with the Gateway
// from convert --gateway-only. Like check, it assumes that the secrets outside the input exist.
func applyDirectly(t *testing.T, node *client.Client, input string) error {
	t.Helper()
	gateway, stderr, failed := run(t, input, "convert --gateway-only")
	if failed {
		return errors.New(stderr)
	}
	plan, err := manifest.Input{Paths: []string{"-"}, Stdin: strings.NewReader(input + gateway)}.Load()
	if err != nil {
		return err
	}
	set := wire.ChangeSet{With: &wire.LiveNames{}}
	for _, secret := range plan.Secrets {
		if _, err := node.TrySecret(t.Context(), secret.Name, secret.Raw); err != nil {
			return err
		}
		set.With.Secrets = append(set.With.Secrets, secret.Name)
	}
	for _, secret := range plan.NeededSecrets {
		set.With.Secrets = append(set.With.Secrets, secret.Name)
	}
	for _, d := range plan.Documents {
		set.Documents = append(set.Documents, d.Raw)
	}
	_, err = node.Change(t.Context(), "edge", set, client.ChangeOptions{DryRun: true, Create: true})
	return err
}

func offlineNode(t *testing.T) *client.Client {
	t.Helper()
	node, err := offline.NewClient(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(node.Close)
	return node
}
