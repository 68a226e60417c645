package api

import (
	"context"
	"encoding/json"

	"github.com/org/envoy-control-plane/api/envoyfile"
	"github.com/org/envoy-control-plane/api/internal/decode"
	"github.com/org/envoy-control-plane/api/internal/lint"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// maxMessageBytes is the length of a change message. A longer message gets invalid_argument.
const maxMessageBytes = 4096

// changeSet converts a change set into a command.
type changeSet struct {
	decoder
	to    *fsmpb.ChangeFleet
	notes *lint.Change
	// first has the path where each resource is named first.
	first map[resourceID]string
}

// changeSetBody is the request body for a change set.
type changeSetBody struct {
	wire.ChangeSet
	// Delete hides the field of ChangeSet. Like Upsert, it is decoded item by item, because there
	// may be hundreds of thousands.
	Delete []json.RawMessage `json:"delete"`
}

// decodeChangeSet decodes a change set with all its resources. It returns either all validation
// errors or the input for the linter. It stops when the context is done.
func decodeChangeSet(ctx context.Context, raw []byte, resources Resources, to *fsmpb.ChangeFleet) (*lint.Change, error) {
	if raw == nil {
		return nil, refuseAll([]wire.FieldError{{Detail: "a change set is required", Code: wire.CodeInvalid}})
	}
	var in changeSetBody
	d := decodeBody(raw, &in)
	notes := d.changeSet(ctx, &in, resources, to)
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	if len(d.Errors) > 0 {
		if foreign := envoyfile.Foreign(raw); foreign != "" {
			d.Errors = []wire.FieldError{{Detail: foreign, Code: wire.CodeInvalid}}
		}
	}
	return notes, d.Err()
}

// changeSet fills a command from a change set, and returns the input for the linter.
func (d decoder) changeSet(ctx context.Context, in *changeSetBody, resources Resources, to *fsmpb.ChangeFleet) *lint.Change {
	c := &changeSet{
		decoder: d, to: to, first: map[resourceID]string{},
		notes: &lint.Change{Tenant: to.Tenant, Fleet: to.Fleet},
	}
	to.Message = c.Text("message", in.Message, maxMessageBytes)
	to.ExpectRevision = in.ExpectRevision
	to.Strategy = c.strategy("strategy", in.Strategy)
	switch in.Mode {
	case wire.ModeMerge, "":
	case wire.ModeReplace:
		to.Mode = fsmpb.ChangeFleet_REPLACE
	default:
		c.Fail(wire.CodeInvalid, "mode", "must be %s or %s, not %q", wire.ModeMerge, wire.ModeReplace, in.Mode)
	}
	if in.With != nil {
		c.notes.With = *in.With
	}
	more := func() bool { return ctx.Err() == nil && len(c.Errors) < decode.MaxErrors }
	for i := 0; i < len(in.Upsert) && more(); i++ {
		res, notes := resources.Decode(ctx, decode.ItemPath("upsert", i), in.Upsert[i])
		c.upsert(decode.ItemPath("upsert", i), res, notes)
	}
	for i := 0; i < len(in.Delete) && more(); i++ {
		c.remove(decode.ItemPath("delete", i), in.Delete[i])
	}
	c.notes.Upsert = to.Upsert
	return c.notes
}

// upsert adds a resource, which is nil if notes are its mistakes.
func (c *changeSet) upsert(path string, res *fsmpb.Resource, notes []wire.FieldError) {
	if res == nil {
		c.Errors = append(c.Errors, notes...)
		return
	}
	c.notes.Warnings = append(c.notes.Warnings, notes...)
	if detail := checkFreeName(res.GetName()); detail != "" {
		c.Fail(wire.CodeInvalidName, path+".name", "%s", detail)
		return
	}
	if c.once(path, res.GetTypeUrl(), res.GetName()) {
		c.to.Upsert = append(c.to.Upsert, res)
	}
}

func (c *changeSet) remove(path string, raw json.RawMessage) {
	var k wire.ResourceKey
	if errs := decode.Into(path, raw, &k).Errors; errs != nil {
		c.Errors = append(c.Errors, errs...)
		return
	}
	before, url := len(c.Errors), fsm.TypeURL(k.Type)
	switch {
	case !plausibleType(k.Type):
		c.Fail(wire.CodeUnknownType, path+".type", "%q is neither a short type name (such as \"cluster\") nor a type URL", k.Type)
	case url == fsm.TypeEndpoints || url == fsm.TypeSecret:
		c.Fail(wire.CodeNotStaged, path+".type", "resources of type %s belong to the tenant, not to a fleet, and cannot be deleted in a change set", k.Type)
	}
	if detail := checkFreeName(k.Name); detail != "" {
		c.Fail(wire.CodeInvalidName, path+".name", "%s", detail)
	}
	if len(c.Errors) == before && c.once(path, url, k.Name) {
		c.to.Delete = append(c.to.Delete, &fsmpb.ResourceKey{TypeUrl: url, Name: k.Name})
	}
}

// once refuses a resource that the change set has named before.
func (c *changeSet) once(path, url, name string) bool {
	k := resourceID{url, name}
	if earlier, twice := c.first[k]; twice {
		c.Fail(wire.CodeDuplicateName, path,
			"%s %q appears twice in the change set, first at %s", fsm.ShortType(url), name, earlier)
		return false
	}
	c.first[k] = path
	return true
}

// resourceID names one resource of a fleet.
type resourceID struct{ url, name string }
