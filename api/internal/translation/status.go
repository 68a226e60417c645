package translation

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/encoded"
	"github.com/org/envoy-control-plane/internal/gateway"
)

// Object returns the Kubernetes object in a resource of type [fsm.TypeDocument]. The result may be
// part of the resource, so callers must not modify it.
func Object(res *fsmpb.Resource) ([]byte, error) {
	const jsonField = 1
	body := res.GetBody()
	object := encoded.Last(body, jsonField)
	isOnlyField := protowire.SizeTag(jsonField)+protowire.SizeBytes(len(object)) == len(body)
	if len(object) > 0 && isOnlyField {
		return slices.Clip(object), nil
	}
	var stored fsmpb.Document
	if err := proto.Unmarshal(body, &stored); err != nil {
		return nil, fmt.Errorf("decode document %s: %w", res.GetName(), err)
	}
	return stored.GetJson(), nil
}

// Statuses holds the status of each document in a revision.
type Statuses struct {
	result *gateway.Result // nil if there are none
}

// Statuses returns the statuses for a revision, which may be nil. They describe the revision as it
// was translated, except that those of the latest revision also report secrets that are gone.
func (c *Cache) Statuses(ctx context.Context, st *fsm.State, rev *fsm.Revision) (Statuses, error) {
	if !rev.HasDocuments() {
		return Statuses{}, nil
	}
	s, err := c.snapshot(ctx, st, rev)
	if err != nil {
		return Statuses{}, err
	}
	key := fleetKey{rev.Info.GetTenant(), rev.Info.GetFleet()}
	if latest, _ := st.Revision(key.tenant, key.name, 0); latest != rev {
		return Statuses{s.result}, nil
	}
	result, err := c.replay(ctx, st, key, s, nil)
	return Statuses{result}, err
}

// Object is like the function [Object], but adds the status if the document's kind has one.
func (s Statuses) Object(res *fsmpb.Resource) (json.RawMessage, error) {
	object, err := Object(res)
	if err != nil || s.result == nil {
		return object, err
	}
	status := s.result.Status(res.GetName())
	if status == nil {
		return object, nil
	}
	encoded, err := json.Marshal(status)
	if err != nil {
		return nil, fmt.Errorf("encode the status of %s: %w", res.GetName(), err)
	}
	return fmt.Appendf(nil, `%s,"status":%s}`, bytes.TrimSuffix(object, []byte("}")), encoded), nil
}
