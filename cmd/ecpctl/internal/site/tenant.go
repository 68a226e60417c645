package site

import (
	"context"
	"encoding/json"
	"maps"
	"slices"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

// tenant implements site.Renewals through the REST API.
type tenant struct{ c *client.Client }

// unless returns err, or nil if it has the code.
func unless(code wire.Code, err error) error {
	if client.CodeOf(err) == code {
		return nil
	}
	return err
}

func (t tenant) Certificate(ctx context.Context, name string) (*wire.ManagedCertificate, error) {
	x, err := t.c.GetCertificate(ctx, name)
	return x, unless(wire.CodeCertificateNotFound, err)
}

func (t tenant) ReleaseCertificate(ctx context.Context, name, fleet string) error {
	_, err := t.c.ReleaseCertificate(ctx, name, fleet)
	return unless(wire.CodeCertificateNotFound, err)
}

// FleetUsingSecret returns a fleet whose newest revision references a secret, or "". The list of
// fleets also has those in which only an older revision does, until its successor is stable.
func (t tenant) FleetUsingSecret(ctx context.Context, secret string) (string, error) {
	for fleet, err := range t.c.FleetsWithSecret(ctx, secret) {
		if err != nil {
			return "", err
		}
		for _, key := range fleet.Uses {
			x, err := t.c.GetResource(ctx, fleet.Name, key, 0)
			if client.CodeOf(err) == wire.CodeResourceNotFound {
				continue
			}
			var message any
			if err == nil {
				err = json.Unmarshal(x.Resource, &message)
			}
			if err != nil || referencesSecret(message, secret) {
				return fleet.Name, err
			}
		}
	}
	return "", nil
}

// referencesSecret reports whether an Envoy message contains an SdsSecretConfig for a secret.
func referencesSecret(message any, secret string) bool {
	children, _ := message.([]any)
	if object, ok := message.(cli.Object); ok {
		if object["name"] == secret && object["sds_config"] != nil {
			return true
		}
		children = slices.Collect(maps.Values(object))
	}
	return slices.ContainsFunc(children, func(child any) bool { return referencesSecret(child, secret) })
}
