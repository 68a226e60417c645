package access

import (
	"iter"
	"regexp"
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
		return nil, problem.New(wire.CodeBindingNotFound, "there is no role binding %q", c.Param("binding"))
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
		Email: d.Text("email", in.Email, authn.MaxSubjectBytes),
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
	old, exists := s.node.State().Access().Binding(command.Name)
	if err := mayGrant(c, command.Grant, exists, old.GetGrant()); err != nil {
		return nil, err
	}
	r, err := s.node.Propose(c, raw, &fsmpb.Command{Op: &fsmpb.Command_PutBinding{PutBinding: command}})
	if err != nil {
		return nil, err
	}
	return accessWritten(command.Name, r), nil
}

func accessWritten(name string, r *fsmpb.Result) *rest.Response {
	return &rest.Response{Status: rest.WriteStatus(r), Body: wire.AccessWritten{Name: name, Index: r.GetIndex(), Unchanged: r.GetUnchanged()}}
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
		return nil, err
	}
	return s.node.Delete(c, &fsmpb.Command{Op: &fsmpb.Command_DeleteBinding{DeleteBinding: &fsmpb.DeleteBinding{Name: c.Param("binding")}}})
}

func tokenJSON(t *fsmpb.Token) wire.Token {
	g := grantJSON(t.GetGrant())
	return wire.Token{
		Name: t.GetName(), Role: g.Role, Tenant: g.Tenant, Fleet: g.Fleet, Expires: rest.OptionalTime(t.GetExpiresAt()),
		Index: t.GetIndex(), At: rest.Time(t.GetAt()), By: t.GetBy(),
	}
}

func listTokens(c *rest.Call, st *fsm.State) (any, error) {
	p, err := c.Page("tokens")
	if err != nil {
		return nil, err
	}
	now := time.Now().UnixNano()
	return rest.Paginate(p, st.Access().Tokens(p.After), (*fsmpb.Token).GetName, func(t *fsmpb.Token) bool {
		return manages(c, t.Grant) && (t.ExpiresAt == 0 || t.ExpiresAt > now)
	}, tokenJSON), nil
}

// putToken makes a token. It ignores an Idempotency-Key: nobody knows the secret of the first attempt,
// so each attempt makes a new one, and the last one counts.
func (s *Service) putToken(c *rest.Call) (*rest.Response, error) {
	raw, err := c.Body()
	if err != nil {
		return nil, err
	}
	var in wire.TokenPut
	d := rest.DecodeBody(raw, &in)
	command := &fsmpb.PutToken{Name: c.Param("token"), Grant: decodeGrant(d, in.Role, in.Tenant, in.Fleet)}
	if !rest.TokenNamePattern.MatchString(command.Name) {
		return nil, problem.New(wire.CodeInvalidName, "a token name must consist of 1 to 63 letters, digits, '-', '.' or '_'")
	}
	if t := in.Expires; t != nil && !t.IsZero() {
		if command.ExpiresAt = t.UnixNano(); !t.After(time.Now()) {
			d.Fail(wire.CodeInvalid, "expires", "must be in the future")
		}
	}
	if err := d.Err(); err != nil {
		return nil, err
	}
	old, exists := s.node.State().Access().Token(command.Name)
	if err := mayGrant(c, command.Grant, exists, old.GetGrant()); err != nil {
		return nil, err
	}
	c.Request.Header.Del(wire.HeaderIdempotencyKey)
	var token string
	token, command.Hash = authn.NewToken(command.Name)
	r, err := s.node.Propose(c, raw, &fsmpb.Command{Op: &fsmpb.Command_PutToken{PutToken: command}})
	if err != nil {
		return nil, err
	}
	return &rest.Response{Status: rest.WriteStatus(r), Body: wire.TokenMade{Name: command.Name, Token: token, Index: r.GetIndex()}}, nil
}

func (s *Service) revokeToken(c *rest.Call) (*rest.Response, error) {
	st, err := s.node.ConfirmedState(c.Ctx)
	if err != nil {
		return nil, err
	}
	if row, ok := st.Access().Token(c.Param("token")); !ok || !manages(c, row.Grant) {
		return nil, problem.New(wire.CodeTokenNotFound, "there is no token %q", c.Param("token"))
	}
	return s.node.Delete(c, &fsmpb.Command{Op: &fsmpb.Command_RevokeToken{RevokeToken: &fsmpb.RevokeToken{Name: c.Param("token")}}})
}

func listRevocations(c *rest.Call, st *fsm.State) (any, error) {
	return revocationPage(c, "revoked certificates", st.Access().Revocations)
}

func listRevokedTokens(c *rest.Call, st *fsm.State) (any, error) {
	return revocationPage(c, "revoked tokens", st.Access().RevokedTokens)
}

func revocationPage(c *rest.Call, kind string, after func(string) iter.Seq[*fsmpb.Revocation]) (any, error) {
	p, err := c.Page(kind)
	if err != nil {
		return nil, err
	}
	return rest.Paginate(p, after(p.After), (*fsmpb.Revocation).GetFingerprint, nil, func(r *fsmpb.Revocation) wire.Revocation {
		return wire.Revocation{
			Fingerprint: r.GetFingerprint(), NotAfter: rest.OptionalTime(r.GetNotAfter()), Message: r.GetMessage(),
			Index: r.GetIndex(), At: rest.Time(r.GetAt()), By: r.GetBy(),
		}
	}), nil
}

// fingerprints are SHA-256 in lower case.
var fingerprints = regexp.MustCompile(`^[0-9a-f]{64}$`)

func (s *Service) revokeCertificate(c *rest.Call) (*rest.Response, error) {
	fingerprint := c.Param("fingerprint")
	if !fingerprints.MatchString(fingerprint) {
		return nil, problem.New(wire.CodeInvalidName, "the fingerprint must be the certificate's SHA-256 hash as 64 lowercase hexadecimal digits")
	}
	return s.revoke(c, &fsmpb.RevokeCertificate{Fingerprint: fingerprint})
}

// revokeSigned revokes a signed token, until it has expired for sure.
func (s *Service) revokeSigned(c *rest.Call) (*rest.Response, error) {
	return s.revoke(c, &fsmpb.RevokeCertificate{
		Fingerprint: c.Param("credential"), Token: true, NotAfter: time.Now().Add(authn.MaxTokenLife + 2*authn.ClockSkew).UnixNano(),
	})
}

func (s *Service) revoke(c *rest.Call, command *fsmpb.RevokeCertificate) (*rest.Response, error) {
	raw, err := c.Body()
	if err != nil {
		return nil, err
	}
	var in wire.RevocationPut
	d := rest.DecodeBody(raw, &in)
	command.Message = d.Text("message", in.Message, rest.MaxMessageBytes)
	if err := d.Err(); err != nil {
		return nil, err
	}
	if t := in.NotAfter; t != nil && !t.IsZero() {
		command.NotAfter = t.UnixNano()
	}
	r, err := s.node.Propose(c, raw, &fsmpb.Command{Op: &fsmpb.Command_RevokeCertificate{RevokeCertificate: command}})
	if err != nil {
		return nil, err
	}
	return accessWritten(command.Fingerprint, r), nil
}
