package controller

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/pki"
)

var errNewOwner = errors.New("the Gateway has just been created again")

// recordOwner labels the fleet with the UID of its Gateway, which may be nil, so that the nodes refuse
// the proxy certificates of earlier Gateways with that name. It returns the updated fleet.
func (f *fleet) recordOwner(ctx context.Context, remote *wire.Fleet, gateway *object) (*wire.Fleet, error) {
	f.owner = remote.Labels[pki.LabelGatewayUID]
	if gateway == nil || f.owner == string(gateway.UID) {
		return remote, nil
	}
	labels := maps.Clone(remote.Labels)
	labels[pki.LabelGatewayUID] = string(gateway.UID)
	// If there is no room, one held change is tried again.
	maps.DeleteFunc(labels, func(key, _ string) bool { return len(labels) > maxLabels && strings.HasPrefix(key, labelHeld) })
	if _, err := f.API.PatchFleet(ctx, f.name, wire.FleetPatch{Labels: labels}); err != nil {
		return nil, fmt.Errorf("record the Gateway's UID in the fleet's labels: %w", err)
	}
	f.owner = string(gateway.UID)
	return f.API.GetFleet(ctx, f.name)
}
