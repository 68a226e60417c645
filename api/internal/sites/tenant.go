package api

import (
	"context"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// siteTenant implements site.Tenant with the permissions that the corresponding routes require. It
// reads the node's state, which the request has confirmed at its start.
type siteTenant struct {
	s *Server
	c *call
}

func (t siteTenant) state() (*fsm.State, string) {
	return t.s.deps.Cluster.State(), t.c.param("tenant")
}

// authorize checks the role that issuers and certificates require; see certificateRoutes.
func (t siteTenant) authorize() error {
	if t.c.has("") {
		return nil
	}
	p := refuse(wire.CodeForbidden, "managing a certificate needs the role operator for the whole tenant")
	p.Errors = []wire.FieldError{{Path: "tls", Detail: "without that role, use a secret or no TLS"}}
	return p
}

func (t siteTenant) HasEndpoints(_ context.Context, service string) (bool, error) {
	st, tenant := t.state()
	_, exists := st.Endpoints(tenant, service)
	return exists, nil
}

func (t siteTenant) Secret(_ context.Context, name string) (*wire.Secret, error) {
	if t.s.deps.Secrets == nil {
		return nil, errSecretsDisabled()
	}
	st, tenant := t.state()
	if x, ok := st.Secret(tenant, name); ok && t.c.mayUse(x) {
		return new(secretJSON(x)), nil
	}
	return nil, nil
}

func (t siteTenant) Certificate(_ context.Context, name string) (*wire.ManagedCertificate, error) {
	st, tenant := t.state()
	if x, ok := st.Certificate(tenant, name); ok && t.c.mayUseCertificate(st, x) {
		return new(certificateJSON(st, x)), nil
	}
	return nil, nil
}

func (t siteTenant) Issuers(context.Context) (all []wire.Issuer, err error) {
	if err := t.authorize(); err != nil {
		return nil, err
	}
	st, tenant := t.state()
	for x := range st.Issuers(tenant, "") {
		all = append(all, issuerJSON(x, ""))
	}
	return all, nil
}

func (t siteTenant) FleetUsingSecret(ctx context.Context, name string) (string, error) {
	if err := t.authorize(); err != nil {
		return "", err
	}
	st, err := t.s.confirmed(ctx) // it must include the site's change
	if err != nil {
		return "", err
	}
	for f := range st.Fleets(t.c.param("tenant"), "") {
		rev, _ := st.Revision(f.GetTenant(), f.GetName(), 0)
		for _, url := range rev.Types() {
			for res := range rev.Resources(url) {
				if fsm.Refers(res, fsmpb.Reference_SECRET, name) {
					return f.GetName(), nil
				}
			}
		}
	}
	return "", nil
}

func (t siteTenant) PutIssuer(_ context.Context, name string, in wire.IssuerPut) error {
	d := decodeBody(nil, nil)
	spec := d.issuer(&in, t.s.deps.Directories)
	if err := d.Err(); err != nil {
		return err
	}
	st, tenant := t.state()
	if _, exists := st.Account(tenant); !exists {
		if err := t.s.makeAccount(t.c, tenant); err != nil {
			return err
		}
	}
	return t.send(&fsmpb.Command{Op: &fsmpb.Command_PutIssuer{PutIssuer: &fsmpb.PutIssuer{Tenant: tenant, Name: name, Spec: spec}}})
}

func (t siteTenant) PutCertificate(ctx context.Context, name string, in wire.ManagedCertificatePut) error {
	if err := t.authorize(); err != nil {
		return err
	}
	if t.s.deps.Secrets == nil {
		return errSecretsDisabled()
	}
	d := decodeBody(nil, nil)
	spec := d.certificate(&in)
	if err := d.Err(); err != nil {
		return err
	}
	st, err := t.s.confirmed(ctx)
	if err != nil {
		return err
	}
	command := &fsmpb.PutCertificate{Tenant: t.c.param("tenant"), Name: name, Spec: spec, KeepFleets: len(in.Fleets) == 0}
	if _, err := t.s.prepareSecret(t.c, st, command); err != nil {
		return err
	}
	return t.send(&fsmpb.Command{Op: &fsmpb.Command_PutCertificate{PutCertificate: command}})
}

func (t siteTenant) ReleaseCertificate(_ context.Context, name, fleet string) error {
	command := &fsmpb.DeleteCertificate{Tenant: t.c.param("tenant"), Name: name, ReleasedBy: fleet}
	return t.send(&fsmpb.Command{Op: &fsmpb.Command_DeleteCertificate{DeleteCertificate: command}})
}

func (t siteTenant) send(command *fsmpb.Command) error {
	if err := t.authorize(); err != nil {
		return err
	}
	_, err := t.s.send(t.c, command)
	return err
}
