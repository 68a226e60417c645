package access

import (
	"fmt"
	"slices"
	"time"

	"github.com/org/envoy-control-plane/api/internal/authn"
	"github.com/org/envoy-control-plane/api/internal/decode"
	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

func (s *Service) whoami(c *rest.Call, st *fsm.State) (any, error) {
	who := c.Principal
	out := wire.Whoami{Subject: who.ID, Roles: []string{}, Grants: []wire.Grant{}, Expires: timeJSON(who.Expires), Grafana: s.deps.Grafana}
	out.ClusterID, out.TrustDomain = st.Identity().GetClusterId(), s.deps.TrustDomain
	out.Name = who.Name
	if tokens := s.deps.Tokens; tokens != nil {
		groups, email, warning := tokens.Profile(c.Request)
		out.Groups, out.Warning = groups, warning
		out.Email, out.EmailVerified = email.Address, email.Verified
	}
	for i, g := range who.Grants {
		out.Grants = append(out.Grants, grantJSON(g))
		if !slices.Contains(out.Roles, authn.RoleName(g.Role)) {
			out.Roles = append(out.Roles, authn.RoleName(g.Role))
		}
		if i == 0 {
			out.Tenant = g.Tenant
		} else if out.Tenant != g.Tenant {
			out.Tenant = ""
		}
	}
	if out.Tenant == "" && len(who.Grants) > 0 {
		out.Tenant = authn.AnyTenant
	}
	return out, nil
}

// timeJSON returns nil for the zero time.
func timeJSON(t time.Time) *time.Time {
	if t.IsZero() {
		return nil
	}
	return new(t.UTC())
}

func grantJSON(g *fsmpb.Grant) wire.Grant {
	return wire.Grant{Role: authn.RoleName(g.GetRole()), Tenant: g.GetTenant(), Fleet: g.GetFleet()}
}

// manages reports whether the caller administers all that a grant is for.
func manages(c *rest.Call, g *fsmpb.Grant) bool {
	return c.Principal.Has(rest.Admin, g.GetTenant(), g.GetFleet())
}

func bindingJSON(b *fsmpb.Binding) wire.Binding {
	g := grantJSON(b.GetGrant())
	return wire.Binding{
		Name: b.GetName(), Subject: b.GetSubject(), Group: b.GetGroup(), Email: b.GetEmail(),
		Role: g.Role, Tenant: g.Tenant, Fleet: g.Fleet,
		Index: b.GetIndex(), At: rest.Time(b.GetAt()), By: b.GetBy(),
	}
}

func listBindings(c *rest.Call, st *fsm.State) (any, error) {
	p, err := c.Page("bindings")
	if err != nil {
		return nil, err
	}
	return rest.Paginate(p, st.Access().Bindings(p.After), (*fsmpb.Binding).GetName,
		func(b *fsmpb.Binding) bool { return manages(c, b.Grant) }, bindingJSON), nil
}

func getBinding(c *rest.Call, st *fsm.State) (any, error) {
	b, ok := st.Access().Binding(c.Param("binding"))
	if !ok || !manages(c, b.Grant) {
		missing := problem.New(wire.CodeBindingNotFound, "there is no role binding %q", c.Param("binding"))
		return nil, c.NotFound(missing, ok, "binding "+c.Param("binding"))
	}
	return bindingJSON(b), nil
}

func (s *Service) putBinding(c *rest.Call) (*rest.Response, error) {
	raw, err := c.Body()
	if err != nil {
		return nil, err
	}
	var in wire.BindingPut
	d := rest.DecodeBody(raw, &in)
	command := &fsmpb.PutBinding{
		Name: c.Param("binding"), Grant: decodeGrant(d, in.Role, in.Tenant, in.Fleet),
		Subject: d.Text("subject", in.Subject, authn.MaxSubjectBytes), Group: d.Text("group", in.Group, authn.MaxSubjectBytes),
		Email: d.Text("email", in.Email, authn.MaxSubjectBytes), SameTenant: true,
	}
	holders := slices.DeleteFunc([]string{command.Subject, command.Email, command.Group}, func(s string) bool { return s == "" })
	if len(holders) != 1 && len(d.Errors) == 0 {
		d.Fail(wire.CodeInvalid, "subject", `exactly one of "subject", "email" and "group" is required`)
	}
	if err := authn.CheckEmail(command.Email); command.Email != "" && err != nil {
		d.Fail(wire.CodeInvalid, "email", "%v", err)
	}
	if err := d.Err(); err != nil {
		return nil, err
	}
	st, err := s.node.ConfirmedState(c.Ctx)
	if err != nil {
		return nil, err
	}
	old, exists := st.Access().Binding(command.Name)
	if err := mayGrant(c, command.Grant, exists, old.GetGrant()); err != nil {
		return nil, err
	}
	if err := checkSameTenant("role binding", command.Name, old.GetGrant(), command.Grant); err != nil {
		return nil, err
	}
	r, err := s.node.Propose(c, raw, &fsmpb.Command{Op: &fsmpb.Command_PutBinding{PutBinding: command}})
	if err != nil {
		return nil, err
	}
	return accessWritten(command.Name, r, scopeNotice("role binding", command.Name, old.GetGrant(), command.Grant)), nil
}

func accessWritten(name string, r *fsmpb.Result, notice string) *rest.Response {
	body := wire.AccessWritten{Name: name, Index: r.GetIndex(), Unchanged: r.GetUnchanged(), Notice: notice}
	return &rest.Response{Status: rest.WriteStatus(r), Body: body}
}

// checkSameTenant refuses to replace a grant of another tenant; the cluster counts as one. Apply also
// refuses that, for concurrent requests, but only from fsm.LevelSafeDefaults on, and without naming the
// tenant. The caller must administer the old grant, which is nil if there is none.
func checkSameTenant(kind, name string, old, next *fsmpb.Grant) error {
	if old == nil || old.Tenant == next.Tenant {
		return nil
	}
	return problem.New(wire.CodeNameTaken, "the %s %q already exists for %s, so nothing was written; "+
		"names are global, so use another name, or delete that %[1]s first", kind, name, describeScope(old))
}

// scopeNotice returns a notice if a grant replaces one for another scope in its tenant, because the
// caller may not know that names are global. The old grant is nil if there was none.
func scopeNotice(kind, name string, old, next *fsmpb.Grant) string {
	if old == nil || old.Fleet == next.Fleet {
		return ""
	}
	return fmt.Sprintf("this replaced the %s %q of %s, which has ended; names are global, so use another name to have both",
		kind, name, describeScope(old))
}

func describeScope(g *fsmpb.Grant) string {
	switch {
	case g.Tenant == "":
		return "the whole cluster"
	case g.Fleet == "":
		return fmt.Sprintf("tenant %q", g.Tenant)
	}
	return fmt.Sprintf("fleet %q in tenant %q", g.Fleet, g.Tenant)
}

// decodeGrant converts a role and its scope. A role that is missing is mayGrant's to refuse.
func decodeGrant(d *decode.Decoder, role, tenant, fleet string) *fsmpb.Grant {
	r, err := authn.ParseRole(role)
	if err != nil && d.Valid("role") {
		d.Fail(wire.CodeInvalid, "role", "must be \"viewer\", \"operator\" or \"admin\", not %.40q", role)
	}
	return &fsmpb.Grant{Role: r, Tenant: decodeName(d, "tenant", tenant), Fleet: decodeName(d, "fleet", fleet)}
}

// decodeName returns the name of a tenant or fleet, "" for none.
func decodeName(d *decode.Decoder, path, name string) string {
	if detail := rest.CheckStrictName(name); name != "" && detail != "" {
		d.Fail(wire.CodeInvalidName, path, "%s", detail)
	}
	return name
}

// mayGrant refuses to give what the caller does not administer, and to replace what others have
// given.
func mayGrant(c *rest.Call, g *fsmpb.Grant, exists bool, old *fsmpb.Grant) error {
	switch {
	case g.Role == rest.NoRole:
		return problem.InvalidBody([]wire.FieldError{{Path: "role", Detail: "a role is required: viewer, operator or admin", Code: wire.CodeInvalid}})
	case !manages(c, g):
		return problem.New(wire.CodeForbidden, "granting this role requires the admin role for the same or a wider scope")
	case exists && !manages(c, old):
		return problem.New(wire.CodeForbidden, "a token or role binding with this name already exists in a scope (fleet, tenant or cluster) that you do not administer")
	}
	return nil
}

func (s *Service) deleteBinding(c *rest.Call) (*rest.Response, error) {
	st, err := s.node.ConfirmedState(c.Ctx)
	if err != nil {
		return nil, err
	}
	if _, err := getBinding(c, st); err != nil {
		return s.node.ReplayOrRefuse(c, nil, err, rest.DeletedBody)
	}
	return s.node.Delete(c, &fsmpb.Command{Op: &fsmpb.Command_DeleteBinding{DeleteBinding: &fsmpb.DeleteBinding{Name: c.Param("binding")}}})
}
