package api

import (
	"maps"
	"slices"

	"github.com/org/envoy-control-plane/api/internal/decode"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// tenantOf returns the tenant that the path names.
func tenantOf(c *call, st *fsm.State) (*fsmpb.Tenant, error) {
	t, ok := st.Tenant(c.param("tenant"))
	if !ok {
		return nil, errNoTenant(c.param("tenant"))
	}
	return t, nil
}

func errNoTenant(name string) error {
	return refuse(wire.CodeTenantNotFound, "there is no tenant %q", name)
}

func tenantJSON(t *fsmpb.Tenant) wire.Tenant {
	return wire.Tenant{Name: t.GetName(), Index: t.GetIndex(), Labels: labelsJSON(t.GetLabels())}
}

// labelsJSON returns an empty map for nil, which would be null in JSON.
func labelsJSON(labels map[string]string) map[string]string {
	if labels == nil {
		return map[string]string{}
	}
	return labels
}

// listTenants shows the tenants that the caller may see.
func listTenants(_ *Server, c *call, st *fsm.State) (any, error) {
	p, err := c.page("tenants")
	if err != nil {
		return nil, err
	}
	return paged(p, st.Tenants(p.after), (*fsmpb.Tenant).GetName,
		func(t *fsmpb.Tenant) bool { return c.principal.Sees(t.GetName()) }, tenantJSON), nil
}

func getTenant(_ *Server, c *call, st *fsm.State) (any, error) {
	t, err := tenantOf(c, st)
	if err != nil {
		return nil, err
	}
	return tenantJSON(t), nil
}

func (s *Server) putTenant(c *call) (*answer, error) {
	raw, err := c.body()
	if err != nil {
		return nil, err
	}
	return s.writeTenant(c, raw, &fsmpb.PutTenant{Name: c.param("tenant")})
}

// patchTenant changes what the body names, and keeps the rest.
func (s *Server) patchTenant(c *call) (*answer, error) {
	raw, err := c.body()
	if err != nil {
		return nil, err
	}
	st, err := s.confirmed(c.ctx)
	if err != nil {
		return nil, err
	}
	t, err := tenantOf(c, st)
	if err != nil {
		return nil, err
	}
	command := &fsmpb.PutTenant{Name: t.GetName()}
	if err := decodeTenant(raw, command); err != nil {
		return nil, err
	}
	if command.Labels == nil { // there is nothing to write
		c.reflect(st)
		return &answer{body: wire.TenantWritten{Name: t.GetName(), Index: t.GetIndex(), Labels: labelsJSON(t.GetLabels()), Unchanged: true}}, nil
	}
	return s.writeTenant(c, raw, command)
}

// decodeTenant reads the body of a PUT or PATCH of a tenant.
func decodeTenant(raw []byte, to *fsmpb.PutTenant) error {
	var in wire.TenantPut
	d := decodeBody(raw, &in)
	to.Labels = d.labels(in.Labels)
	return d.Err()
}

// Limits on labels.
const (
	// maxLabels is the number of labels on a tenant or fleet. A request with more gets
	// invalid_argument.
	maxLabels = 64
	// maxLabelKeyBytes is the length of a label name. A longer name gets invalid_argument.
	maxLabelKeyBytes = 128
	// maxLabelValueBytes is the length of a label value. A longer value gets invalid_argument.
	maxLabelValueBytes = 1024
)

// labels returns the labels of a tenant or fleet.
func (d decoder) labels(labels map[string]string) map[string]string {
	if len(labels) > maxLabels {
		d.Fail(wire.CodeInvalid, "labels", "at most %d labels are allowed, not %d", maxLabels, len(labels))
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(labels)) {
		if name == "" || len(name) > maxLabelKeyBytes {
			d.Fail(wire.CodeInvalid, decode.FieldPath("labels", name), "a label name must be 1 to %d bytes long", maxLabelKeyBytes)
		}
		d.Text(decode.FieldPath("labels", name), labels[name], maxLabelValueBytes)
	}
	return labels
}

// writeTenant writes what command has, changed by the body.
func (s *Server) writeTenant(c *call, raw []byte, command *fsmpb.PutTenant) (*answer, error) {
	if err := decodeTenant(raw, command); err != nil {
		return nil, err
	}
	r, err := s.propose(c, raw, &fsmpb.Command{Op: &fsmpb.Command_PutTenant{PutTenant: command}})
	if err != nil {
		return nil, err
	}
	return &answer{status: statusOf(r), body: wire.TenantWritten{
		Name: command.Name, Index: r.GetIndex(), Labels: labelsJSON(command.Labels), Unchanged: r.GetUnchanged(),
	}}, nil
}

func (s *Server) deleteTenant(c *call) (*answer, error) {
	return s.delete(c, &fsmpb.Command{Op: &fsmpb.Command_DeleteTenant{
		DeleteTenant: &fsmpb.DeleteTenant{Name: c.param("tenant")},
	}})
}

// delete proposes a deletion.
func (s *Server) delete(c *call, command *fsmpb.Command) (*answer, error) {
	r, err := s.propose(c, nil, command)
	if err != nil {
		return nil, err
	}
	return &answer{body: wire.Deleted{Index: r.GetIndex()}}, nil
}
