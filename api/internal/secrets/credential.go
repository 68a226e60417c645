package api

import (
	"bytes"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"golang.org/x/net/http/httpguts"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/api/internal/review"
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
func (s *Server) putCredential(c *call, raw []byte) (*answer, error) {
	if !c.has("") {
		return nil, refuse(wire.CodeForbidden, "storing a service discovery credential requires the operator role for the whole tenant")
	}
	var in wire.Credential
	d := decodeBody(raw, &in)
	for i := range d.Errors { // they may quote the body
		if d.Errors[i].Code == wire.CodeInvalid {
			d.Errors[i].Detail = "must be a string"
		}
	}
	credential := d.credential(&in)
	if err := d.Err(); err != nil {
		return nil, withoutText(err)
	}
	plain, err := proto.Marshal(credential)
	if err != nil {
		return nil, err
	}
	command := s.sealed(c.param("tenant"), c.param("secret"), bytes.Clone(plain))
	// The address belongs to the content: with another one the secret is another.
	command.Hash = s.deps.Secrets.Digest(command.Hash, []byte(in.For))
	command.Info = &fsmpb.SecretInfo{Kind: kindCredential, For: in.For}
	clear(plain)
	if command.ExpectVersion, err = s.expectedVersion(c); err != nil {
		return nil, err
	}
	sum, err := s.keyedSum(raw)
	if err != nil {
		return nil, err
	}
	op := &fsmpb.Command_PutSecret{PutSecret: command}
	o, err := s.submit(c, submission{command: &fsmpb.Command{Op: op}, raw: sum, kind: review.Put})
	if err != nil {
		return nil, err
	}
	w := s.liveWriteOf(c, o)
	written := c.secretWritten(w, command, nil)
	written.Notices = append(expiryNotices(credential, time.Now()), o.findings...)
	return &answer{status: statusOf(w.result), body: written}, nil
}

// credential validates and normalizes the body of a PUT. Its errors never quote a secret.
func (d decoder) credential(in *wire.Credential) *fsmpb.Credential {
	in.For = d.address("for", in.For, true)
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
	case !basic && !printableASCII(in.Token):
		d.Fail(wire.CodeInvalid, "token", "contains a character that is not allowed in an HTTP header")
	}
	if in.CA != "" {
		if err := checkCA([]byte(in.CA)); err != nil {
			d.Fail(wire.CodeInvalid, "ca", "%v", err)
		}
	}
	return &fsmpb.Credential{
		Ca: in.CA, Token: in.Token, Cert: in.Cert, Key: in.Key, Scheme: in.Scheme,
		ServerName: d.Text("tls_server_name", in.TLSServerName, maxURLBytes),
	}
}

// expiryNotices says when a credential expires, because nothing renews it.
func expiryNotices(c *fsmpb.Credential, now time.Time) []wire.FieldError {
	validity := credentialValidity(c, now.UnixNano())
	if validity == nil {
		return nil
	}
	at, verb := instantJSON(validity.GetNotAfter()), "expires"
	if at.Before(now) {
		verb = "expired"
	}
	return []wire.FieldError{{Detail: fmt.Sprintf("the credential %s at %s, and sources with an expired credential stop updating "+
		"endpoints. Credentials are not renewed automatically: replace them before they expire, or use a long-lived credential", verb, at.Format(time.RFC3339))}}
}
