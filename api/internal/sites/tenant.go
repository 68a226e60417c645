package sites

import (
	"context"

	"github.com/org/envoy-control-plane/api/internal/certificates"
	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/internal/seal"
	"github.com/org/envoy-control-plane/api/internal/secrets"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// siteTenant implements site.Tenant with the permissions that the corresponding routes require. It
// reads the node's state, which the request has confirmed at its start.
type siteTenant struct {
	s *Service
	c *rest.Call
}

func (t siteTenant) state() (*fsm.State, string) {
	return t.s.node.State(), t.c.Param("tenant")
}

// authorize checks the role that issuers and certificates require; see [certificates.Service.Routes].
func (t siteTenant) authorize() error {
	if t.c.HasRole("") {
		return nil
	}
	p := problem.New(wire.CodeForbidden, "managing a certificate needs the role operator for the whole tenant")
	p.Errors = []wire.FieldError{{Path: "tls", Detail: "without that role, use a secret or no TLS"}}
	return p
}

func (t siteTenant) HasEndpoints(_ context.Context, service string) (bool, error) {
	st, tenant := t.state()
	_, exists := st.Endpoints(tenant, service)
	return exists, nil
}

func (t siteTenant) Secret(_ context.Context, name string) (*wire.Secret, error) {
	if t.s.deps.Sealer == nil {
		return nil, seal.DisabledError()
	}
	st, tenant := t.state()
	if x, ok := st.Secret(tenant, name); ok && secrets.MayUse(t.c, x) {
		return new(secrets.SecretJSON(x)), nil
	}
	return nil, nil
}

// Certificate includes a released one for a caller who may not order it again. The leader resumes it.
func (t siteTenant) Certificate(_ context.Context, name string) (*wire.ManagedCertificate, error) {
	st, tenant := t.state()
	x, ok := st.Certificate(tenant, name)
	if !ok && !t.c.HasRole("") {
		x, ok = certificates.Released(st, tenant, name)
	}
	if ok && certificates.MayUse(t.c, st, x) {
		return new(certificates.CertificateJSON(st, x)), nil
	}
	return nil, nil
}

func (t siteTenant) Issuers(context.Context) (all []wire.Issuer, err error) {
	if err := t.authorize(); err != nil {
		return nil, err
	}
	st, tenant := t.state()
	for x := range st.Issuers(tenant, "") {
		all = append(all, certificates.IssuerJSON(x, ""))
	}
	return all, nil
}

func (t siteTenant) PutIssuer(_ context.Context, name string, in wire.IssuerPut) error {
	d := rest.DecodeBody(nil, nil)
	spec := t.s.deps.Certificates.DecodeIssuer(d, &in)
	if err := d.Err(); err != nil {
		return err
	}
	st, tenant := t.state()
	if _, exists := st.Account(tenant); !exists {
		if err := t.s.deps.Certificates.EnsureAccount(t.c, tenant); err != nil {
			return err
		}
	}
	return t.send(&fsmpb.Command{Op: &fsmpb.Command_PutIssuer{PutIssuer: &fsmpb.PutIssuer{Tenant: tenant, Name: name, Spec: spec}}})
}

func (t siteTenant) PutCertificate(ctx context.Context, name string, in wire.ManagedCertificatePut) error {
	if err := t.authorize(); err != nil {
		return err
	}
	if t.s.deps.Sealer == nil {
		return seal.DisabledError()
	}
	d := rest.DecodeBody(nil, nil)
	spec := certificates.DecodeCertificate(d, &in)
	if err := d.Err(); err != nil {
		return err
	}
	st, err := t.s.node.ConfirmedState(ctx)
	if err != nil {
		return err
	}
	command := &fsmpb.PutCertificate{Tenant: t.c.Param("tenant"), Name: name, Spec: spec, KeepFleets: len(in.Fleets) == 0, ForSite: true}
	if _, err := t.s.deps.Certificates.PrepareSecret(t.c, st, command); err != nil {
		return err
	}
	return t.send(&fsmpb.Command{Op: &fsmpb.Command_PutCertificate{PutCertificate: command}})
}

func (t siteTenant) send(command *fsmpb.Command) error {
	if err := t.authorize(); err != nil {
		return err
	}
	_, err := t.s.node.ProposeWithoutKey(t.c, command)
	return err
}
