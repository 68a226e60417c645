package changes

import (
	"cmp"
	"encoding/json"

	"github.com/org/envoy-control-plane/api/internal/decode"
	"github.com/org/envoy-control-plane/api/internal/pipeline"
	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/internal/review"
	"github.com/org/envoy-control-plane/api/internal/seal"
	"github.com/org/envoy-control-plane/api/internal/secrets"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// Bundle is a decoded [wire.Bundle]: the commands of one batch.
type Bundle struct {
	// Tenant and Fleet are the target of the bundle.
	Tenant, Fleet string
	// Create creates the fleet if it does not exist.
	Create    bool
	secrets   []bundled[*fsmpb.PutSecret]
	endpoints []bundled[*fsmpb.PutEndpoints]
	Change    *pipeline.ChangeRequest // nil if there are only endpoints and secrets
	skipped   []string                // the secrets that a diff does not compare
}

// bundled is a write of endpoints or of a secret, with the advice that was collected before Apply.
type bundled[Command any] struct {
	command           Command
	warnings, notices []wire.FieldError
}

// LastSecret returns the command that [Service.AddSecret] has added last.
func (b *Bundle) LastSecret() *fsmpb.PutSecret { return b.secrets[len(b.secrets)-1].command }

// Batch returns the bundle as one command. The change comes last, so that its rollout does not wait
// for a secret in the same bundle. within restricts whose endpoints may change; see [fsmpb.Batch].
func (b *Bundle) Batch(within []string) *fsmpb.Command {
	batch := &fsmpb.Batch{Tenant: b.Tenant, Within: within}
	for _, x := range b.secrets {
		batch.Commands = append(batch.Commands, &fsmpb.Command{Op: &fsmpb.Command_PutSecret{PutSecret: x.command}})
	}
	for _, e := range b.endpoints {
		batch.Commands = append(batch.Commands, &fsmpb.Command{Op: &fsmpb.Command_PutEndpoints{PutEndpoints: e.command}})
	}
	if b.Change != nil {
		batch.Commands = append(batch.Commands, &fsmpb.Command{Op: &fsmpb.Command_ChangeFleet{ChangeFleet: b.Change.Command}})
		if b.Create {
			batch.EnsureFleet = b.Fleet
		}
	}
	return &fsmpb.Command{Op: &fsmpb.Command_Batch{Batch: batch}}
}

// submission returns the write of a bundle that a client has sent. within is as for Batch.
func (b *Bundle) submission(within []string) pipeline.Submission {
	in := pipeline.Submission{Command: b.Batch(within), Change: b.Change, Kind: review.Edit}
	for _, x := range b.secrets {
		in.Bundled = append(in.Bundled, x.command.GetName())
	}
	return in
}

// applyBundle writes a bundle. The permission for its change is checked here. The permissions for
// endpoints and secrets depend on the state, so Apply checks them.
func (s *Service) applyBundle(c *rest.Call) (*rest.Response, error) {
	dry, err := c.QueryBool("dry_run")
	if err != nil {
		return nil, err
	}
	if c.Query.Get("content") == "true" && !dry {
		return nil, problem.InvalidParameter("content", "requires dry_run=true")
	}
	raw, b, err := s.readBundle(c, c, func(string) bool { return true })
	if err != nil {
		return nil, err
	}
	in := b.submission(c.PermittedFleets())
	if dry {
		// ecpctl validates a bundle with such a dry run before it writes, and must not wait for other nodes.
		in.Quick = c.Query.Get("content") != "true"
		return s.previewBundle(c, b, in)
	}
	in.Raw = raw
	if len(b.secrets) > 0 { // see seal.BodyDigest
		if in.Raw, err = seal.BodyDigest(s.deps.Sealer, raw); err != nil {
			return nil, err
		}
	}
	o, err := s.deps.Pipeline.Submit(c, in)
	if err != nil {
		return nil, err
	}
	after := s.node.StateAfter(c, o.Result)
	out := appliedJSON(c, b, after, o, o.Result.GetIndex())
	if b.Change != nil {
		out.Change = s.WriteResponse(c, after, b.Change, o)
	}
	return &rest.Response{Body: out}, nil
}

// diffBundle compares a bundle with the stored state. Viewers may do so, because they can read
// everything that the response reveals. Secrets are the exception: comparing one would confirm a
// guess of its content, so that requires the permission to replace it.
func (s *Service) diffBundle(c *rest.Call) (*rest.Response, error) {
	st, err := s.node.ConfirmedState(c.Ctx)
	if err != nil {
		return nil, err
	}
	writer := c.AsOperator()
	_, b, err := s.readBundle(c, writer, func(name string) bool {
		x, exists := st.Secret(c.Param("tenant"), name)
		return writer.HasRole("") || len(writer.PermittedFleets()) > 0 && (!exists || secrets.MayWrite(writer, x))
	})
	if err != nil {
		return nil, err
	}
	for i, e := range b.endpoints {
		row, _ := st.Endpoints(b.Tenant, e.command.Service)
		if sources := fsm.FollowedBy(row); sources != nil {
			// Apply rejects these endpoints unless they have a place. A diff still shows them.
			e.command.Place = cmp.Or(row.GetParts()[0].GetPlace(), fsmpb.EndpointsPart_ADD)
			b.endpoints[i].notices = []wire.FieldError{{
				Detail: "apply will reject these endpoints, because the source " + sources[0] + " manages the service",
			}}
		}
	}
	return s.previewBundle(c, b, b.submission(nil))
}

// bundleBody is the request body for a bundle.
type bundleBody struct {
	pipeline.ChangeSetBody
	Endpoints    []json.RawMessage `json:"endpoints"`
	Secrets      []json.RawMessage `json:"secrets"`
	FleetSecrets []json.RawMessage `json:"fleet_secrets"`
}

// readBundle reads a request for a bundle, and returns its body as JSON too. Secrets are encrypted
// with writer's permissions; those that include rejects are skipped without being decoded.
func (s *Service) readBundle(c, writer *rest.Call, include func(secret string) bool) ([]byte, *Bundle, error) {
	b := &Bundle{Tenant: c.Param("tenant"), Fleet: c.Query.Get("fleet")}
	force, err := c.QueryBool("force")
	if err != nil {
		return nil, nil, err
	}
	if b.Create, err = c.QueryBool("create"); err != nil {
		return nil, nil, err
	}
	raw, err := c.Body()
	if err != nil {
		return nil, nil, rest.RedactSyntaxError(err)
	}
	if raw == nil {
		return nil, nil, problem.InvalidBody([]wire.FieldError{{Detail: "a request body is required", Code: wire.CodeInvalid}})
	}
	var in bundleBody
	d := rest.DecodeBody(raw, &in)
	changes := len(in.Upsert)+len(in.Delete)+len(in.DeleteDocuments)+len(in.Enable)+len(in.OIDCProviders) > 0 || in.Documents != nil ||
		in.Retranslate || in.Semantics != "" || in.Mode == wire.ModeReplace || in.ExpectRevision != nil
	if err := checkBundleFleet(c, b, changes || len(in.FleetSecrets) > 0); err != nil {
		return nil, nil, err
	}
	ch := s.deps.Pipeline.ConvertChangeSet(c.Ctx, d, &in.ChangeSetBody, &fsmpb.ChangeFleet{Tenant: b.Tenant, Fleet: b.Fleet, Force: force})
	ch.Create, c.Documents = b.Create, len(ch.Request.Documents)
	if changes {
		b.Change = ch
	}
	with, seen := &ch.Lint.With, map[string]string{}
	eachNamed(d, c, "endpoints", in.Endpoints, []string{"cluster_name", "clusterName"}, map[string]string{},
		func(name string, raw []byte) []wire.FieldError {
			with.Endpoints = append(with.Endpoints, name)
			return s.addEndpoints(c, b, name, raw)
		})
	addSecrets := func(list string, items []json.RawMessage, restrict bool) {
		eachNamed(d, c, list, items, []string{"name"}, seen, func(name string, raw []byte) (errs []wire.FieldError) {
			with.Secrets = append(with.Secrets, name)
			if !include(name) || restrict && !writer.HasRole(b.Fleet) {
				b.skipped = append(b.skipped, name)
			} else if err == nil {
				errs, err = s.AddSecret(writer, b, name, raw, restrict)
			}
			return errs
		})
	}
	addSecrets("secrets", in.Secrets, false)
	addSecrets("fleet_secrets", in.FleetSecrets, true)
	for _, x := range b.secrets {
		ch.Request.Secrets = append(ch.Request.Secrets, x.command)
	}
	return raw, b, cmp.Or(c.Ctx.Err(), err, d.Err())
}

// checkBundleFleet checks the fleet in the query. Unless the bundle needs that fleet, the caller
// needs no role for it: it is then only excluded from the notices about shared endpoints and secrets.
func checkBundleFleet(c *rest.Call, b *Bundle, needed bool) error {
	switch detail := rest.CheckStrictName(b.Fleet); {
	case b.Fleet != "" && detail != "":
		return problem.InvalidParameter("fleet", "%s", detail)
	case !needed:
		return nil
	case b.Fleet == "":
		return problem.InvalidParameter("fleet", "a fleet is required unless the request body contains only endpoints and secrets")
	case !c.Principal.Has(rest.Viewer, b.Tenant, b.Fleet):
		return c.ConcealFleet(b.Fleet)
	case !c.HasRole(b.Fleet):
		return c.Forbid(" for fleet " + b.Fleet)
	}
	return nil
}

// eachNamed calls add for each item of a list that has a valid and unique name in one of the given
// fields, and records the errors that add returns. Its own errors quote nothing but the name.
// seen holds the path of each name so far.
func eachNamed(d *decode.Decoder,
	c *rest.Call, list string, items []json.RawMessage, nameFields []string, seen map[string]string,
	add func(name string, raw []byte) []wire.FieldError,
) {
	for i := 0; i < len(items) && c.Ctx.Err() == nil && len(d.Errors) < decode.MaxErrors; i++ {
		path, name := decode.ItemPath(list, i), stringField(items[i], nameFields)
		switch detail := rest.CheckName(name); {
		case detail != "":
			d.Fail(wire.CodeInvalidName, path+"."+nameFields[0], "%s", detail)
		case seen[name] != "":
			d.Fail(wire.CodeDuplicateName, path, "%q appears twice, first at %s", name, seen[name])
		default:
			seen[name] = path
			d.AddErrors(path, add(name, items[i]))
		}
	}
}

// stringField returns the first of the given fields that is a string in a JSON object, or "".
func stringField(raw []byte, names []string) (value string) {
	var fields map[string]json.RawMessage
	_ = json.Unmarshal(raw, &fields) // anything but an object has no fields
	for _, name := range names {
		if json.Unmarshal(fields[name], &value) == nil {
			break
		}
	}
	return value
}

// addEndpoints adds a ClusterLoadAssignment to a bundle, or returns its validation errors.
func (s *Service) addEndpoints(c *rest.Call, b *Bundle, service string, raw []byte) []wire.FieldError {
	body, hash, notes := s.deps.Resources.DecodeEndpoints(c.Ctx, service, raw)
	if hash == nil {
		return notes
	}
	command := &fsmpb.PutEndpoints{Tenant: b.Tenant, Service: service, Body: body, Hash: hash}
	b.endpoints = append(b.endpoints, bundled[*fsmpb.PutEndpoints]{command: command, warnings: notes})
	return nil
}

// AddSecret encrypts a secret and adds it to a bundle, or returns its validation errors. With
// restrict, only the bundle's fleet may use the secret if it is new.
func (s *Service) AddSecret(c *rest.Call, b *Bundle, name string, raw []byte, restrict bool) ([]wire.FieldError, error) {
	if s.deps.Sealer == nil {
		return nil, seal.DisabledError()
	}
	plain, info, notes := s.deps.Resources.DecodeSecret(c.Ctx, name, raw)
	if info == nil {
		return notes, nil
	}
	notices, errs := s.deps.Secrets.CheckCertificate(b.Tenant, name, plain)
	if errs != nil {
		clear(plain)
		return errs, nil
	}
	command := seal.Secret(s.deps.Sealer, b.Tenant, name, plain)
	command.Info = info
	b.secrets = append(b.secrets, bundled[*fsmpb.PutSecret]{command: command, warnings: notes, notices: notices})
	if restrict {
		command.Within, command.Fleets = c.PermittedFleets(), []string{b.Fleet}
		command.KeepFleets = true
		return nil, nil
	}
	return nil, s.deps.Secrets.SetFleets(c, command)
}
