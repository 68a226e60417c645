package api

import (
	"iter"
	"regexp"
	"slices"
	"time"

	"github.com/org/envoy-control-plane/api/internal/authn"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

func whoami(s *Server, c *call, st *fsm.State) (any, error) {
	who := c.principal
	out := wire.Whoami{Subject: who.ID, Roles: []string{}, Grants: []wire.Grant{}, Expires: timeJSON(who.Expires), Grafana: s.cfg.Grafana}
	out.ClusterID, out.TrustDomain = st.Identity().GetClusterId(), s.cfg.TrustDomain
	out.Name = who.Name
	if tokens, ok := s.auth.(*authn.Authenticator); ok {
		groups, email, warning := tokens.Profile(c.r)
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

func nanosJSON(nanos int64) *time.Time {
	if nanos == 0 {
		return nil
	}
	return new(time.Unix(0, nanos).UTC())
}

func grantJSON(g *fsmpb.Grant) wire.Grant {
	return wire.Grant{Role: authn.RoleName(g.GetRole()), Tenant: g.GetTenant(), Fleet: g.GetFleet()}
}

// manages reports whether the caller administers all that a grant is for.
func (c *call) manages(g *fsmpb.Grant) bool {
	return c.principal.Has(admin, g.GetTenant(), g.GetFleet())
}

func bindingJSON(b *fsmpb.Binding) wire.Binding {
	g := grantJSON(b.GetGrant())
	return wire.Binding{
		Name: b.GetName(), Subject: b.GetSubject(), Group: b.GetGroup(), Email: b.GetEmail(),
		Role: g.Role, Tenant: g.Tenant, Fleet: g.Fleet,
		Index: b.GetIndex(), At: instantJSON(b.GetAt()), By: b.GetBy(),
	}
}

func listBindings(_ *Server, c *call, st *fsm.State) (any, error) {
	p, err := c.page("bindings")
	if err != nil {
		return nil, err
	}
	return paged(p, st.Access().Bindings(p.after), (*fsmpb.Binding).GetName,
		func(b *fsmpb.Binding) bool { return c.manages(b.Grant) }, bindingJSON), nil
}

func getBinding(_ *Server, c *call, st *fsm.State) (any, error) {
	b, ok := st.Access().Binding(c.param("binding"))
	if !ok || !c.manages(b.Grant) {
		return nil, refuse(wire.CodeBindingNotFound, "there is no role binding %q", c.param("binding"))
	}
	return bindingJSON(b), nil
}

func (s *Server) putBinding(c *call) (*answer, error) {
	raw, err := c.body()
	if err != nil {
		return nil, err
	}
	var in wire.BindingPut
	d := decodeBody(raw, &in)
	command := &fsmpb.PutBinding{
		Name: c.param("binding"), Grant: d.grant(in.Role, in.Tenant, in.Fleet),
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
	old, exists := s.deps.Cluster.State().Access().Binding(command.Name)
	if err := c.mayGrant(command.Grant, exists, old.GetGrant()); err != nil {
		return nil, err
	}
	r, err := s.propose(c, raw, &fsmpb.Command{Op: &fsmpb.Command_PutBinding{PutBinding: command}})
	if err != nil {
		return nil, err
	}
	return accessWritten(command.Name, r), nil
}

func accessWritten(name string, r *fsmpb.Result) *answer {
	return &answer{status: statusOf(r), body: wire.AccessWritten{Name: name, Index: r.GetIndex(), Unchanged: r.GetUnchanged()}}
}

// grant converts a role and its scope. A role that is missing is mayGrant's to refuse.
func (d decoder) grant(role, tenant, fleet string) *fsmpb.Grant {
	r, err := authn.ParseRole(role)
	if err != nil && d.Valid("role") {
		d.Fail(wire.CodeInvalid, "role", "must be \"viewer\", \"operator\" or \"admin\", not %.40q", role)
	}
	return &fsmpb.Grant{Role: r, Tenant: d.ownName("tenant", tenant), Fleet: d.ownName("fleet", fleet)}
}

// ownName returns the name of a tenant or fleet, "" for none.
func (d decoder) ownName(path, name string) string {
	if detail := checkOwnName(name); name != "" && detail != "" {
		d.Fail(wire.CodeInvalidName, path, "%s", detail)
	}
	return name
}

// mayGrant refuses to give what the caller does not administer, and to replace what others have
// given.
func (c *call) mayGrant(g *fsmpb.Grant, exists bool, old *fsmpb.Grant) error {
	switch {
	case g.Role == noRole:
		return refuseAll([]wire.FieldError{{Path: "role", Detail: "a role is required: viewer, operator or admin", Code: wire.CodeInvalid}})
	case !c.manages(g):
		return refuse(wire.CodeForbidden, "granting this role requires the admin role for the same or a wider scope")
	case exists && !c.manages(old):
		return refuse(wire.CodeForbidden, "a token or role binding with this name already exists in a scope (fleet, tenant or cluster) that you do not administer")
	}
	return nil
}

func (s *Server) deleteBinding(c *call) (*answer, error) {
	st, err := s.confirmed(c.ctx)
	if err != nil {
		return nil, err
	}
	if _, err := getBinding(s, c, st); err != nil {
		return nil, err
	}
	return s.delete(c, &fsmpb.Command{Op: &fsmpb.Command_DeleteBinding{DeleteBinding: &fsmpb.DeleteBinding{Name: c.param("binding")}}})
}

func tokenJSON(t *fsmpb.Token) wire.Token {
	g := grantJSON(t.GetGrant())
	return wire.Token{
		Name: t.GetName(), Role: g.Role, Tenant: g.Tenant, Fleet: g.Fleet, Expires: nanosJSON(t.GetExpiresAt()),
		Index: t.GetIndex(), At: instantJSON(t.GetAt()), By: t.GetBy(),
	}
}

func listTokens(_ *Server, c *call, st *fsm.State) (any, error) {
	p, err := c.page("tokens")
	if err != nil {
		return nil, err
	}
	now := time.Now().UnixNano()
	return paged(p, st.Access().Tokens(p.after), (*fsmpb.Token).GetName, func(t *fsmpb.Token) bool {
		return c.manages(t.Grant) && (t.ExpiresAt == 0 || t.ExpiresAt > now)
	}, tokenJSON), nil
}

// tokenNames are the names of tokens, which are a part of them.
var tokenNames = regexp.MustCompile(`^[A-Za-z0-9]([-A-Za-z0-9._]{0,61}[A-Za-z0-9])?$`)

// putToken makes a token. It ignores an Idempotency-Key: nobody knows the secret of the first attempt,
// so each attempt makes a new one, and the last one counts.
func (s *Server) putToken(c *call) (*answer, error) {
	raw, err := c.body()
	if err != nil {
		return nil, err
	}
	var in wire.TokenPut
	d := decodeBody(raw, &in)
	command := &fsmpb.PutToken{Name: c.param("token"), Grant: d.grant(in.Role, in.Tenant, in.Fleet)}
	if !tokenNames.MatchString(command.Name) {
		return nil, refuse(wire.CodeInvalidName, "a token name must consist of 1 to 63 letters, digits, '-', '.' or '_'")
	}
	if t := in.Expires; t != nil && !t.IsZero() {
		if command.ExpiresAt = t.UnixNano(); !t.After(time.Now()) {
			d.Fail(wire.CodeInvalid, "expires", "must be in the future")
		}
	}
	if err := d.Err(); err != nil {
		return nil, err
	}
	old, exists := s.deps.Cluster.State().Access().Token(command.Name)
	if err := c.mayGrant(command.Grant, exists, old.GetGrant()); err != nil {
		return nil, err
	}
	c.r.Header.Del(wire.HeaderIdempotencyKey)
	var token string
	token, command.Hash = authn.NewToken(command.Name)
	r, err := s.propose(c, raw, &fsmpb.Command{Op: &fsmpb.Command_PutToken{PutToken: command}})
	if err != nil {
		return nil, err
	}
	return &answer{status: statusOf(r), body: wire.TokenMade{Name: command.Name, Token: token, Index: r.GetIndex()}}, nil
}

func (s *Server) revokeToken(c *call) (*answer, error) {
	st, err := s.confirmed(c.ctx)
	if err != nil {
		return nil, err
	}
	if row, ok := st.Access().Token(c.param("token")); !ok || !c.manages(row.Grant) {
		return nil, refuse(wire.CodeTokenNotFound, "there is no token %q", c.param("token"))
	}
	return s.delete(c, &fsmpb.Command{Op: &fsmpb.Command_RevokeToken{RevokeToken: &fsmpb.RevokeToken{Name: c.param("token")}}})
}

func listRevocations(_ *Server, c *call, st *fsm.State) (any, error) {
	return c.revocations("revoked certificates", st.Access().Revocations)
}

func listRevokedTokens(_ *Server, c *call, st *fsm.State) (any, error) {
	return c.revocations("revoked tokens", st.Access().RevokedTokens)
}

func (c *call) revocations(kind string, after func(string) iter.Seq[*fsmpb.Revocation]) (any, error) {
	p, err := c.page(kind)
	if err != nil {
		return nil, err
	}
	return paged(p, after(p.after), (*fsmpb.Revocation).GetFingerprint, nil, func(r *fsmpb.Revocation) wire.Revocation {
		return wire.Revocation{
			Fingerprint: r.GetFingerprint(), NotAfter: nanosJSON(r.GetNotAfter()), Message: r.GetMessage(),
			Index: r.GetIndex(), At: instantJSON(r.GetAt()), By: r.GetBy(),
		}
	}), nil
}

// fingerprints are SHA-256 in lower case.
var fingerprints = regexp.MustCompile(`^[0-9a-f]{64}$`)

func (s *Server) revokeCertificate(c *call) (*answer, error) {
	fingerprint := c.param("fingerprint")
	if !fingerprints.MatchString(fingerprint) {
		return nil, refuse(wire.CodeInvalidName, "the fingerprint must be the certificate's SHA-256 hash as 64 lowercase hexadecimal digits")
	}
	return s.revoke(c, &fsmpb.RevokeCertificate{Fingerprint: fingerprint})
}

// revokeSigned revokes a signed token, until it has expired for sure.
func (s *Server) revokeSigned(c *call) (*answer, error) {
	return s.revoke(c, &fsmpb.RevokeCertificate{
		Fingerprint: c.param("credential"), Token: true, NotAfter: time.Now().Add(authn.MaxTokenLife + 2*authn.ClockSkew).UnixNano(),
	})
}

func (s *Server) revoke(c *call, command *fsmpb.RevokeCertificate) (*answer, error) {
	raw, err := c.body()
	if err != nil {
		return nil, err
	}
	var in wire.RevocationPut
	d := decodeBody(raw, &in)
	command.Message = d.Text("message", in.Message, maxMessageBytes)
	if err := d.Err(); err != nil {
		return nil, err
	}
	if t := in.NotAfter; t != nil && !t.IsZero() {
		command.NotAfter = t.UnixNano()
	}
	r, err := s.propose(c, raw, &fsmpb.Command{Op: &fsmpb.Command_RevokeCertificate{RevokeCertificate: command}})
	if err != nil {
		return nil, err
	}
	return accessWritten(command.Fingerprint, r), nil
}
