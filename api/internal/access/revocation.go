package access

import (
	"iter"
	"regexp"
	"time"

	"github.com/org/envoy-control-plane/api/internal/authn"
	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/apitoken"
)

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
	command := &fsmpb.RevokeCertificate{Fingerprint: fingerprint}
	raw, err := decodeRevocation(c, command)
	if err != nil {
		return nil, err
	}
	return s.revoke(c, raw, command)
}

// revokeSigned revokes a signed token, until it has expired for sure. A caller who holds a leaked token
// may not know its kind, so a cluster-issued token that the credential refers to is revoked too.
func (s *Service) revokeSigned(c *rest.Call) (*rest.Response, error) {
	reference := apitoken.ParseReference(c.Param("credential"))
	command := &fsmpb.RevokeCertificate{
		Fingerprint: reference.ID, Token: true, NotAfter: time.Now().Add(authn.MaxTokenLife + 2*authn.ClockSkew).UnixNano(),
	}
	raw, err := decodeRevocation(c, command)
	if err != nil {
		return nil, err
	}
	st, err := s.node.ConfirmedState(c.Ctx)
	if err != nil {
		return nil, err
	}
	mayBeSigned := reference.Form == apitoken.Plain || reference.Form == apitoken.Signed
	first, err := c.Recall(st, raw) // a repeated request must not revoke a new token with the same name
	if err != nil {
		return nil, err
	}
	issued, notIssued := revocationOf(c, st, reference)
	if mayBeSigned { // the token's name may also be the jti claim of a signed one
		if first == nil && notIssued == nil {
			if _, err := s.node.ProposeWithoutKey(c, issued); err != nil {
				return nil, err
			}
		}
		return s.revoke(c, raw, command)
	}
	if first == nil {
		if notIssued != nil {
			return nil, notIssued
		}
		if first, err = s.node.Propose(c, raw, issued); err != nil {
			return nil, err
		}
	}
	return accessWritten(apitoken.Credential(reference.ID), first, ""), nil
}

// decodeRevocation adds the request's body to a command, and returns the body.
func decodeRevocation(c *rest.Call, command *fsmpb.RevokeCertificate) ([]byte, error) {
	raw, err := c.Body()
	if err != nil {
		return nil, err
	}
	var in wire.RevocationPut
	d := rest.DecodeBody(raw, &in)
	command.Message = d.Text("message", in.Message, rest.MaxMessageBytes)
	if t := in.NotAfter; t != nil && !t.IsZero() {
		command.NotAfter = t.UnixNano()
	}
	return raw, d.Err()
}

func (s *Service) revoke(c *rest.Call, raw []byte, command *fsmpb.RevokeCertificate) (*rest.Response, error) {
	r, err := s.node.Propose(c, raw, &fsmpb.Command{Op: &fsmpb.Command_RevokeCertificate{RevokeCertificate: command}})
	if err != nil {
		return nil, err
	}
	return accessWritten(command.Fingerprint, r, ""), nil
}
