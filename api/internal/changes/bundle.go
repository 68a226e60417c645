package api

import (
	"cmp"
	"encoding/json"

	"github.com/org/envoy-control-plane/api/internal/decode"
	"github.com/org/envoy-control-plane/api/internal/review"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// bundle is a decoded [wire.Bundle]: the commands of one batch.
type bundle struct {
	tenant, fleet string
	create        bool
	secrets       []bundled[*fsmpb.PutSecret]
	endpoints     []bundled[*fsmpb.PutEndpoints]
	change        *changeRequest // nil if there are only endpoints and secrets
	skipped       []string       // the secrets that a diff does not compare
}

// bundled is a write of endpoints or of a secret, with the advice that was collected before Apply.
type bundled[Command any] struct {
	command           Command
	warnings, notices []wire.FieldError
}

// batch returns the bundle as one command. The change comes last, so that its rollout does not wait
// for a secret in the same bundle. within restricts whose endpoints may change; see [fsmpb.Batch].
func (b *bundle) batch(within []string) *fsmpb.Command {
	batch := &fsmpb.Batch{Tenant: b.tenant, Within: within}
	for _, x := range b.secrets {
		batch.Commands = append(batch.Commands, &fsmpb.Command{Op: &fsmpb.Command_PutSecret{PutSecret: x.command}})
	}
	for _, e := range b.endpoints {
		batch.Commands = append(batch.Commands, &fsmpb.Command{Op: &fsmpb.Command_PutEndpoints{PutEndpoints: e.command}})
	}
	if b.change != nil {
		batch.Commands = append(batch.Commands, &fsmpb.Command{Op: &fsmpb.Command_ChangeFleet{ChangeFleet: b.change.command}})
		if b.create {
			batch.EnsureFleet = b.fleet
		}
	}
	return &fsmpb.Command{Op: &fsmpb.Command_Batch{Batch: batch}}
}

// submission returns the write of a bundle that a client has sent. within is as for batch.
func (b *bundle) submission(within []string) submission {
	in := submission{command: b.batch(within), change: b.change, kind: review.Edit}
	for _, x := range b.secrets {
		in.bundled = append(in.bundled, x.command.GetName())
	}
	return in
}

// applyBundle writes a bundle. The permission for its change is checked here. The permissions for
// endpoints and secrets depend on the state, so Apply checks them.
func (s *Server) applyBundle(c *call) (*answer, error) {
	dry, err := c.flag("dry_run")
	if err != nil {
		return nil, err
	}
	if c.query.Get("content") == "true" && !dry {
		return nil, refuseParameter("content", "requires dry_run=true")
	}
	raw, b, err := s.readBundle(c, c, func(string) bool { return true })
	if err != nil {
		return nil, err
	}
	in := b.submission(c.fleets())
	if dry {
		// ecpctl validates a bundle with such a dry run before it writes, and must not wait for other nodes.
		in.quick = c.query.Get("content") != "true"
		return s.previewBundle(c, b, in)
	}
	in.raw = raw
	if len(b.secrets) > 0 { // see putSecret
		if in.raw, err = s.keyedSum(raw); err != nil {
			return nil, err
		}
	}
	o, err := s.submit(c, in)
	if err != nil {
		return nil, err
	}
	after := s.since(c, o.result)
	out := c.appliedJSON(b, after, o, o.result.GetIndex())
	if b.change != nil {
		out.Change = s.changed(c, after, b.change, o)
	}
	return &answer{body: out}, nil
}

// diffBundle compares a bundle with the stored state. Viewers may do so, because they can read
// everything that the response reveals. Secrets are the exception: comparing one would confirm a
// guess of its content, so that requires the permission to replace it.
func (s *Server) diffBundle(c *call) (*answer, error) {
	st, err := s.confirmed(c.ctx)
	if err != nil {
		return nil, err
	}
	writer := c.asWriter()
	_, b, err := s.readBundle(c, writer, func(name string) bool {
		x, exists := st.Secret(c.param("tenant"), name)
		return writer.has("") || len(writer.fleets()) > 0 && (!exists || writer.mayGive(x))
	})
	if err != nil {
		return nil, err
	}
	for i, e := range b.endpoints {
		row, _ := st.Endpoints(b.tenant, e.command.Service)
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

// asWriter returns a copy of the call whose permission checks ask for the operator role.
func (c *call) asWriter() *call {
	other, route := *c, *c.route
	route.Role, other.route = operator, &route
	return &other
}

// bundleBody is the request body for a bundle.
type bundleBody struct {
	changeSetBody
	Endpoints    []json.RawMessage `json:"endpoints"`
	Secrets      []json.RawMessage `json:"secrets"`
	FleetSecrets []json.RawMessage `json:"fleet_secrets"`
}

// readBundle reads a request for a bundle, and returns its body as JSON too. Secrets are encrypted
// with writer's permissions; those that include rejects are skipped without being decoded.
func (s *Server) readBundle(c, writer *call, include func(secret string) bool) ([]byte, *bundle, error) {
	b := &bundle{tenant: c.param("tenant"), fleet: c.query.Get("fleet")}
	force, err := c.flag("force")
	if err != nil {
		return nil, nil, err
	}
	if b.create, err = c.flag("create"); err != nil {
		return nil, nil, err
	}
	raw, err := c.body()
	if err != nil {
		return nil, nil, withoutText(err)
	}
	if raw == nil {
		return nil, nil, refuseAll([]wire.FieldError{{Detail: "a request body is required", Code: wire.CodeInvalid}})
	}
	var in bundleBody
	d := decodeBody(raw, &in)
	changes := len(in.Upsert)+len(in.Delete)+len(in.DeleteDocuments)+len(in.Enable)+len(in.OIDCProviders) > 0 || in.Documents != nil ||
		in.Retranslate || in.Semantics != "" || in.Mode == wire.ModeReplace || in.ExpectRevision != nil
	if err := c.checkBundleFleet(b, changes || len(in.FleetSecrets) > 0); err != nil {
		return nil, nil, err
	}
	ch := s.changeSet(c.ctx, d, &in.changeSetBody, &fsmpb.ChangeFleet{Tenant: b.tenant, Fleet: b.fleet, Force: force})
	ch.create, c.documents = b.create, len(ch.request.Documents)
	if changes {
		b.change = ch
	}
	with, seen := &ch.lint.With, map[string]string{}
	d.eachNamed(c, "endpoints", in.Endpoints, []string{"cluster_name", "clusterName"}, map[string]string{},
		func(name string, raw []byte) []wire.FieldError {
			with.Endpoints = append(with.Endpoints, name)
			return s.addEndpoints(c, b, name, raw)
		})
	addSecrets := func(list string, items []json.RawMessage, restrict bool) {
		d.eachNamed(c, list, items, []string{"name"}, seen, func(name string, raw []byte) (errs []wire.FieldError) {
			with.Secrets = append(with.Secrets, name)
			if !include(name) || restrict && !writer.has(b.fleet) {
				b.skipped = append(b.skipped, name)
			} else if err == nil {
				errs, err = s.addSecret(writer, b, name, raw, restrict)
			}
			return errs
		})
	}
	addSecrets("secrets", in.Secrets, false)
	addSecrets("fleet_secrets", in.FleetSecrets, true)
	for _, x := range b.secrets {
		ch.request.Secrets = append(ch.request.Secrets, x.command)
	}
	return raw, b, cmp.Or(c.ctx.Err(), err, d.Err())
}

// checkBundleFleet checks the fleet in the query. Unless the bundle needs that fleet, the caller
// needs no role for it: it is then only excluded from the notices about shared endpoints and secrets.
func (c *call) checkBundleFleet(b *bundle, needed bool) error {
	switch detail := checkOwnName(b.fleet); {
	case b.fleet != "" && detail != "":
		return refuseParameter("fleet", "%s", detail)
	case !needed:
		return nil
	case b.fleet == "":
		return refuseParameter("fleet", "a fleet is required unless the request body contains only endpoints and secrets")
	case !c.principal.Has(viewer, b.tenant, b.fleet):
		return errNoFleet(b.tenant, b.fleet)
	case !c.has(b.fleet):
		return c.forbid(" for fleet " + b.fleet)
	}
	return nil
}

// eachNamed calls add for each item of a list that has a valid and unique name in one of the given
// fields, and records the errors that add returns. Its own errors quote nothing but the name.
// seen holds the path of each name so far.
func (d decoder) eachNamed(
	c *call, list string, items []json.RawMessage, nameFields []string, seen map[string]string,
	add func(name string, raw []byte) []wire.FieldError,
) {
	for i := 0; i < len(items) && c.ctx.Err() == nil && len(d.Errors) < decode.MaxErrors; i++ {
		path, name := decode.ItemPath(list, i), stringField(items[i], nameFields)
		switch detail := checkFreeName(name); {
		case detail != "":
			d.Fail(wire.CodeInvalidName, path+"."+nameFields[0], "%s", detail)
		case seen[name] != "":
			d.Fail(wire.CodeDuplicateName, path, "%q appears twice, first at %s", name, seen[name])
		default:
			seen[name] = path
			d.addErrors(path, add(name, items[i]))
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
func (s *Server) addEndpoints(c *call, b *bundle, service string, raw []byte) []wire.FieldError {
	body, hash, notes := s.deps.Resources.DecodeEndpoints(c.ctx, service, raw)
	if hash == nil {
		return notes
	}
	command := &fsmpb.PutEndpoints{Tenant: b.tenant, Service: service, Body: body, Hash: hash}
	b.endpoints = append(b.endpoints, bundled[*fsmpb.PutEndpoints]{command: command, warnings: notes})
	return nil
}

// addSecret encrypts a secret and adds it to a bundle, or returns its validation errors. With
// restrict, only the bundle's fleet may use the secret if it is new.
func (s *Server) addSecret(c *call, b *bundle, name string, raw []byte, restrict bool) ([]wire.FieldError, error) {
	if s.deps.Secrets == nil {
		return nil, errSecretsDisabled()
	}
	plain, info, notes := s.deps.Resources.DecodeSecret(c.ctx, name, raw)
	if info == nil {
		return notes, nil
	}
	notices, errs := s.checkCertificate(b.tenant, name, plain)
	errs = append(errs, s.checkPasswords(plain)...)
	if errs != nil {
		clear(plain)
		return errs, nil
	}
	command := s.sealed(b.tenant, name, plain)
	command.Info = info
	b.secrets = append(b.secrets, bundled[*fsmpb.PutSecret]{command: command, warnings: notes, notices: notices})
	if restrict {
		command.Within, command.Fleets = c.fleets(), []string{b.fleet}
		return nil, s.keepFleets(c, command)
	}
	return nil, s.setFleets(c, command)
}
