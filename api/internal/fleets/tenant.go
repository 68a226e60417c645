package fleets

import (
	"maps"
	"slices"

	"github.com/org/envoy-control-plane/api/internal/decode"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

func tenantJSON(t *fsmpb.Tenant) wire.Tenant {
	return wire.Tenant{Name: t.GetName(), Index: t.GetIndex(), Labels: rest.LabelsJSON(t.GetLabels())}
}

// listTenants shows the tenants that the caller may see.
func listTenants(c *rest.Call, st *fsm.State) (any, error) {
	p, err := c.Page("tenants")
	if err != nil {
		return nil, err
	}
	return rest.Paginate(p, st.Tenants(p.After), (*fsmpb.Tenant).GetName,
		func(t *fsmpb.Tenant) bool { return c.Principal.Sees(t.GetName()) }, tenantJSON), nil
}

func getTenant(c *rest.Call, st *fsm.State) (any, error) {
	t, err := rest.TenantOf(c, st)
	if err != nil {
		return nil, err
	}
	return tenantJSON(t), nil
}

func (s *Service) putTenant(c *rest.Call) (*rest.Response, error) {
	raw, err := c.Body()
	if err != nil {
		return nil, err
	}
	return s.writeTenant(c, raw, &fsmpb.PutTenant{Name: c.Param("tenant")})
}

// patchTenant changes what the body names, and keeps the rest.
func (s *Service) patchTenant(c *rest.Call) (*rest.Response, error) {
	raw, err := c.Body()
	if err != nil {
		return nil, err
	}
	st, err := s.node.ConfirmedState(c.Ctx)
	if err != nil {
		return nil, err
	}
	t, err := rest.TenantOf(c, st)
	if err != nil {
		return nil, err
	}
	command := &fsmpb.PutTenant{Name: t.GetName()}
	if err := decodeTenant(raw, command); err != nil {
		return nil, err
	}
	if command.Labels == nil { // there is nothing to write
		if _, err := s.node.RecordKey(c, raw); err != nil {
			return nil, err
		}
		c.RecordState(st)
		return &rest.Response{Body: wire.TenantWritten{Name: t.GetName(), Index: t.GetIndex(), Labels: rest.LabelsJSON(t.GetLabels()), Unchanged: true}}, nil
	}
	return s.writeTenant(c, raw, command)
}

// decodeTenant reads the body of a PUT or PATCH of a tenant.
func decodeTenant(raw []byte, to *fsmpb.PutTenant) error {
	var in wire.TenantPut
	d := rest.DecodeBody(raw, &in)
	to.Labels = decodeLabels(d, in.Labels)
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

// decodeLabels returns the labels of a tenant or fleet.
func decodeLabels(d *decode.Decoder, labels map[string]string) map[string]string {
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
func (s *Service) writeTenant(c *rest.Call, raw []byte, command *fsmpb.PutTenant) (*rest.Response, error) {
	if err := decodeTenant(raw, command); err != nil {
		return nil, err
	}
	r, err := s.node.Propose(c, raw, &fsmpb.Command{Op: &fsmpb.Command_PutTenant{PutTenant: command}})
	if err != nil {
		return nil, err
	}
	return &rest.Response{Status: rest.WriteStatus(r), Body: wire.TenantWritten{
		Name: command.Name, Index: r.GetIndex(), Labels: rest.LabelsJSON(command.Labels), Unchanged: r.GetUnchanged(),
	}}, nil
}

func (s *Service) deleteTenant(c *rest.Call) (*rest.Response, error) {
	return s.node.Delete(c, &fsmpb.Command{Op: &fsmpb.Command_DeleteTenant{
		DeleteTenant: &fsmpb.DeleteTenant{Name: c.Param("tenant")},
	}})
}
