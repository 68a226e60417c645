package access

import (
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"time"

	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/apitoken"
)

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
	return rest.Paginate(p, st.Access().Tokens(p.After), (*fsmpb.Token).GetName, func(t *fsmpb.Token) bool {
		return manages(c, t.Grant) && !hasExpired(t)
	}, tokenJSON), nil
}

func hasExpired(t *fsmpb.Token) bool { return t.ExpiresAt != 0 && t.ExpiresAt <= time.Now().UnixNano() }

// putToken makes a token. It ignores an Idempotency-Key: nobody knows the secret of the first attempt,
// so each attempt makes a new one, and the last one counts.
func (s *Service) putToken(c *rest.Call) (*rest.Response, error) {
	raw, err := c.Body()
	if err != nil {
		return nil, err
	}
	var in wire.TokenPut
	d := rest.DecodeBody(raw, &in)
	command := &fsmpb.PutToken{Name: c.Param("token"), Grant: decodeGrant(d, in.Role, in.Tenant, in.Fleet), SameTenant: true}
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
	st, err := s.node.ConfirmedState(c.Ctx)
	if err != nil {
		return nil, err
	}
	old, exists := st.Access().Token(command.Name)
	if err := mayGrant(c, command.Grant, exists, old.GetGrant()); err != nil {
		return nil, err
	}
	var replaced *fsmpb.Grant
	if exists && !hasExpired(old) {
		replaced = old.Grant
	}
	if err := checkSameTenant("token", command.Name, replaced, command.Grant); err != nil {
		return nil, err
	}
	c.Request.Header.Del(wire.HeaderIdempotencyKey)
	token := apitoken.New(command.Name)
	command.Hash = token.Hash()
	r, err := s.node.Propose(c, raw, &fsmpb.Command{Op: &fsmpb.Command_PutToken{PutToken: command}})
	if err != nil {
		return nil, err
	}
	made := wire.TokenMade{Name: command.Name, Token: token.Text(), Index: r.GetIndex()}
	made.Notice = scopeNotice("token", command.Name, replaced, command.Grant)
	return &rest.Response{Status: rest.WriteStatus(r), Body: made}, nil
}

// revokeToken revokes a cluster-issued token by its name, credential ID or value.
func (s *Service) revokeToken(c *rest.Call) (*rest.Response, error) {
	st, err := s.node.ConfirmedState(c.Ctx)
	if err != nil {
		return nil, err
	}
	reference := apitoken.ParseReference(c.Param("token"))
	if _, isName := st.Access().Token(c.Param("token")); isName {
		reference = apitoken.Reference{Form: apitoken.Plain, ID: c.Param("token")}
	}
	if c.Query.Has("hash") {
		reference.Hash, err = hex.DecodeString(c.Query.Get("hash"))
		if err != nil || len(reference.Hash) != sha256.Size {
			return nil, problem.InvalidParameter("hash", "must be the SHA-256 of the token's secret, as 64 hexadecimal digits")
		}
	}
	command, err := revocationOf(c, st, reference)
	if err != nil {
		return s.node.ReplayOrRefuse(c, nil, err, rest.DeletedBody)
	}
	return s.node.Delete(c, command)
}

// revocationOf returns the command that revokes a cluster-issued token. Its errors never contain a
// token's value, and do not reveal tokens that the caller does not administer.
func revocationOf(c *rest.Call, st *fsm.State, reference apitoken.Reference) (*fsmpb.Command, error) {
	row, exists := st.Access().Token(reference.ID)
	switch {
	case !exists || !manages(c, row.Grant):
		return nil, c.NotFound(tokenNotFound(reference), exists, "token "+row.GetName())
	case reference.Hash != nil && subtle.ConstantTimeCompare(reference.Hash, row.Hash) != 1:
		return nil, problem.New(wire.CodeTokenNotFound,
			"the token %q has another value, so nothing was revoked; if you copied the value correctly, it is no longer valid", row.Name)
	}
	revoke := &fsmpb.RevokeToken{Name: row.Name, Hash: reference.Hash}
	return &fsmpb.Command{Op: &fsmpb.Command_RevokeToken{RevokeToken: revoke}}, nil
}

func tokenNotFound(reference apitoken.Reference) error {
	if reference.Form == apitoken.Join {
		return problem.New(wire.CodeTokenNotFound, "this is a join token, so nothing was revoked; use `ecpctl join-tokens revoke` with its name")
	}
	mayBeSecret := reference.Form == apitoken.Garbled || apitoken.MayContainValue(reference.ID)
	if mayBeSecret || !rest.TokenNamePattern.MatchString(reference.ID) {
		return problem.New(wire.CodeTokenNotFound, "there is no token with this name or value, so nothing was revoked")
	}
	return problem.New(wire.CodeTokenNotFound, "there is no token %q", reference.ID)
}
