package pipeline

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/internal/decode"
	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/internal/translation"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
	"github.com/org/envoy-control-plane/internal/envoy/lint"
	"github.com/org/envoy-control-plane/internal/gateway/document"
	"github.com/org/envoy-control-plane/internal/gateway/oidcdiscovery"
)

// changeSet converts a change set into a command.
type changeSet struct {
	*decode.Decoder
	to    *fsmpb.ChangeFleet
	notes *lint.Change
	// first has the path where each resource is named first.
	first map[resourceID]string
}

// ChangeSetBody is the request body for a change set.
type ChangeSetBody struct {
	wire.ChangeSet
	// Delete hides the field of ChangeSet. Like Upsert, it is decoded item by item, because there
	// may be hundreds of thousands.
	Delete []json.RawMessage `json:"delete"`
}

// DecodeChangeSet decodes a change set with all its resources and documents, or returns all
// validation errors. It stops when the context is done.
func (s *Service) DecodeChangeSet(ctx context.Context, raw []byte, to *fsmpb.ChangeFleet) (*ChangeRequest, error) {
	if raw == nil {
		return nil, problem.InvalidBody([]wire.FieldError{{Detail: "a change set is required", Code: wire.CodeInvalid}})
	}
	var in ChangeSetBody
	d := rest.DecodeBody(raw, &in)
	ch := s.ConvertChangeSet(ctx, d, &in, to)
	if ctx.Err() != nil {
		return ch, ctx.Err()
	}
	if len(d.Errors) > 0 {
		if foreign := envoyfile.Foreign(raw); foreign != "" {
			d.Errors = []wire.FieldError{{Detail: foreign, Code: wire.CodeInvalid}}
		}
	}
	return ch, d.Err()
}

// ConvertChangeSet fills a command with the raw items of a change set, and returns the whole request. It
// records errors in d.
func (s *Service) ConvertChangeSet(ctx context.Context, d *decode.Decoder, in *ChangeSetBody, to *fsmpb.ChangeFleet) *ChangeRequest {
	c := &changeSet{
		Decoder: d, to: to, first: map[resourceID]string{},
		notes: &lint.Change{Tenant: to.Tenant, Fleet: to.Fleet},
	}
	to.Message = c.Text("message", in.Message, rest.MaxMessageBytes)
	to.ExpectRevision = in.ExpectRevision
	to.Strategy = DecodeStrategy(c.Decoder, "strategy", in.Strategy)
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
		res, notes := s.deps.Resources.Decode(ctx, decode.ItemPath("upsert", i), in.Upsert[i])
		c.upsert(decode.ItemPath("upsert", i), res, notes)
	}
	for i := 0; i < len(in.Delete) && more(); i++ {
		c.remove(decode.ItemPath("delete", i), in.Delete[i])
	}
	c.notes.Upsert = to.Upsert
	req := &translation.Request{
		Tenant: to.Tenant, Fleet: to.Fleet, Replace: in.Mode == wire.ModeReplace, Upsert: to.Upsert, Delete: to.Delete,
		DeleteDocuments: in.DeleteDocuments, KeepValid: in.KeepValid, Semantics: in.Semantics, With: &c.notes.With,
		Retranslate: in.Retranslate || len(in.Enable) > 0, Enable: in.Enable, OIDCProviders: in.OIDCProviders,
		PrunePolicies: in.PrunePolicies, PruneIngresses: in.PruneIngresses,
	}
	checkOIDCProviders(c.Decoder, in.OIDCProviders)
	for i := 0; i < len(in.Enable) && more(); i++ {
		known := []string{wire.FeatureRequests, wire.FeaturePolicies, wire.FeatureIngressParity, wire.FeatureDiscoveredManagers}
		if !slices.Contains(known, in.Enable[i]) {
			c.Fail(wire.CodeInvalid, decode.ItemPath("enable", i), "must be %s, %s, %s or %s, not %q",
				known[0], known[1], known[2], known[3], in.Enable[i])
		}
	}
	if in.Semantics != "" && in.Semantics != wire.SemanticsStrict && in.Semantics != wire.SemanticsKubernetes {
		c.Fail(wire.CodeInvalid, "semantics", "must be %s or %s, not %q", wire.SemanticsStrict, wire.SemanticsKubernetes, in.Semantics)
	}
	if in.Documents != nil {
		var errs [][]wire.FieldError
		req.Documents, errs = s.deps.Translations.Admit(ctx, in.Documents)
		for i := 0; i < len(errs) && more(); i++ {
			path := decode.ItemPath("documents", i)
			c.AddErrors(path, errs[i])
			if id := req.Documents[i].ID(); id != "" {
				c.once(path, fsm.TypeDocument, id)
			}
		}
	}
	for i := 0; i < len(in.DeleteDocuments) && more(); i++ {
		path, id := decode.ItemPath("delete_documents", i), in.DeleteDocuments[i]
		if detail := document.CheckID(id); detail != "" {
			c.Fail(wire.CodeInvalidName, path, "%s", detail)
		} else {
			c.once(path, fsm.TypeDocument, id)
		}
	}
	return &ChangeRequest{Command: to, Request: req, Lint: c.notes}
}

func checkOIDCProviders(d *decode.Decoder, providers map[string]wire.OIDCProvider) {
	for _, issuer := range slices.Sorted(maps.Keys(providers)) {
		if field, err := oidcdiscovery.Check(providers[issuer]); err != nil {
			d.Fail(wire.CodeInvalid, "oidc_providers", "%s of %.200q %v", field, issuer, err)
		}
	}
}

// upsert adds a resource, which is nil if notes are its mistakes.
func (c *changeSet) upsert(path string, res *fsmpb.Resource, notes []wire.FieldError) {
	if res == nil {
		c.Errors = append(c.Errors, notes...)
		return
	}
	if !fsm.IsServed(res.GetTypeUrl()) {
		c.Fail(wire.CodeUnknownType, path, "%s is not a resource type", strings.TrimPrefix(res.GetTypeUrl(), fsm.TypePrefix))
		return
	}
	c.notes.Warnings = append(c.notes.Warnings, notes...)
	if detail := rest.CheckName(res.GetName()); detail != "" {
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
	case k.Type == wire.TypeDocument || !fsm.IsServed(url):
		c.Fail(wire.CodeUnknownType, path+".type", "%q is not a resource type; to delete a document, use \"delete_documents\"", k.Type)
	case !rest.IsPlausibleType(k.Type):
		c.Fail(wire.CodeUnknownType, path+".type", "%q is neither a short type name (such as \"cluster\") nor a type URL", k.Type)
	case url == fsm.TypeEndpoints || url == fsm.TypeSecret:
		c.Fail(wire.CodeNotStaged, path+".type", "resources of type %s belong to the tenant, not to a fleet, and cannot be deleted in a change set", k.Type)
	}
	if detail := rest.CheckName(k.Name); detail != "" {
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
			"%s %q appears twice in the change set, first at %s", rest.TypeName(url), name, earlier)
		return false
	}
	c.first[k] = path
	return true
}

// resourceID names one resource of a fleet.
type resourceID struct{ url, name string }
