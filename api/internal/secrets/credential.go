package secrets

import (
	"bytes"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"golang.org/x/net/http/httpguts"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/api/internal/decode"
	"github.com/org/envoy-control-plane/api/internal/pipeline"
	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/internal/review"
	"github.com/org/envoy-control-plane/api/internal/seal"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// kindCredential is the kind of a secret for a server that the control plane asks.
const kindCredential = "credential"

// isCredential reports whether the body of a secret is not for proxies, but for one address.
func isCredential(raw []byte) bool {
	var fields map[string]json.RawMessage
	if json.Unmarshal(raw, &fields) != nil {
		return false
	}
	_, has := fields["for"]
	return has
}

// putCredential stores a credential. Whoever may write it decides for the whole tenant what sources get.
func (s *Service) putCredential(c *rest.Call, raw []byte) (*rest.Response, error) {
	if !c.HasRole("") {
		return nil, problem.New(wire.CodeForbidden, "storing a service discovery credential requires the operator role for the whole tenant")
	}
	var in wire.Credential
	d := rest.DecodeBody(raw, &in)
	for i := range d.Errors { // they may quote the body
		if d.Errors[i].Code == wire.CodeInvalid {
			d.Errors[i].Detail = "must be a string"
		}
	}
	credential := decodeCredential(d, &in)
	if err := d.Err(); err != nil {
		return nil, rest.RedactSyntaxError(err)
	}
	plain, err := proto.Marshal(credential)
	if err != nil {
		return nil, err
	}
	command := seal.Secret(s.deps.Sealer, c.Param("tenant"), c.Param("secret"), bytes.Clone(plain))
	// The address belongs to the content: with another one the secret is another.
	command.Hash = s.deps.Sealer.Digest(command.Hash, []byte(in.For))
	command.Info = &fsmpb.SecretInfo{Kind: kindCredential, For: in.For}
	clear(plain)
	if command.ExpectVersion, err = c.ExpectedVersion(); err != nil {
		return nil, err
	}
	sum, err := seal.BodyDigest(s.deps.Sealer, raw)
	if err != nil {
		return nil, err
	}
	op := &fsmpb.Command_PutSecret{PutSecret: command}
	o, err := s.deps.Pipeline.Submit(c, pipeline.Submission{Command: &fsmpb.Command{Op: op}, Raw: sum, Kind: review.Put})
	if err != nil {
		return nil, err
	}
	w := s.deps.Pipeline.LiveWriteOf(c, o)
	written := WriteResponse(c, w, command, nil)
	written.Notices = append(expiryNotices(credential, time.Now()), o.Findings...)
	return &rest.Response{Status: rest.WriteStatus(w.Result), Body: written}, nil
}

// decodeCredential validates and normalizes the body of a PUT. Its errors never quote a secret.
func decodeCredential(d *decode.Decoder, in *wire.Credential) *fsmpb.Credential {
	in.For = d.RegistryURL("for", in.For, true)
	in.Token = strings.TrimSpace(in.Token)
	if in.Cert != "" || in.Key != "" {
		if _, err := tls.X509KeyPair([]byte(in.Cert), []byte(in.Key)); err != nil {
			d.Fail(wire.CodeInvalid, "cert", "the certificate and key do not match, or are not in PEM format")
		}
	} else if in.Token == "" {
		d.Fail(wire.CodeInvalid, "", "specify \"token\", or \"cert\" and \"key\", or all three")
	}
	switch basic := strings.EqualFold(in.Scheme, "Basic"); {
	case in.Scheme != "" && !httpguts.ValidHeaderFieldName(in.Scheme): // the same syntax
		d.Fail(wire.CodeInvalid, "scheme", "must be a single word, such as Basic or Token")
	case in.Scheme != "" && in.Token == "":
		d.Fail(wire.CodeInvalid, "scheme", "requires a token")
	case basic && (!strings.Contains(in.Token, ":") || strings.ContainsAny(in.Token, "\r\n")):
		d.Fail(wire.CodeInvalid, "token", "must be USER:PASSWORD for basic authentication, not encoded in base64")
	case !basic && !rest.IsPrintableASCII(in.Token):
		d.Fail(wire.CodeInvalid, "token", "contains a character that is not allowed in an HTTP header")
	}
	if in.CA != "" {
		if err := decode.CheckCA([]byte(in.CA)); err != nil {
			d.Fail(wire.CodeInvalid, "ca", "%v", err)
		}
	}
	return &fsmpb.Credential{
		Ca: in.CA, Token: in.Token, Cert: in.Cert, Key: in.Key, Scheme: in.Scheme,
		ServerName: d.Text("tls_server_name", in.TLSServerName, decode.MaxURLBytes),
	}
}

// expiryNotices says when a credential expires, because nothing renews it.
func expiryNotices(c *fsmpb.Credential, now time.Time) []wire.FieldError {
	validity := credentialValidity(c, now.UnixNano())
	if validity == nil {
		return nil
	}
	at, verb := rest.Time(validity.GetNotAfter()), "expires"
	if at.Before(now) {
		verb = "expired"
	}
	return []wire.FieldError{{Detail: fmt.Sprintf("the credential %s at %s, and sources with an expired credential stop updating "+
		"endpoints. Credentials are not renewed automatically: replace them before they expire, or use a long-lived credential", verb, at.Format(time.RFC3339))}}
}
