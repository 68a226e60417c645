package api

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/internal/decode"
	"github.com/org/envoy-control-plane/api/internal/review"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// sealing calls a handler only when the node has a key.
func sealing(f func(s *Server, c *call) (*answer, error)) handler {
	return func(s *Server, c *call) (*answer, error) {
		if s.deps.Secrets == nil {
			return nil, errSecretsDisabled()
		}
		return f(s, c)
	}
}

func errSecretsDisabled() error {
	return refuse(wire.CodeSecretsDisabled, "secrets are disabled because this control plane node has no encryption key; see --secrets-key-file")
}

func secretJSON(x *fsmpb.Secret) wire.Secret {
	out := wire.Secret{
		Name: x.GetName(), Tenant: x.GetTenant(), Kind: x.GetInfo().GetKind(), Version: x.GetVersion(),
		Index: x.GetIndex(), At: instantJSON(x.GetAt()), By: x.GetBy(), KeyID: x.GetKeyId(),
		Certificates: []wire.Certificate{}, Fleets: x.GetFleets(), For: x.GetInfo().GetFor(),
		Keys: x.GetInfo().GetKeys(), ClientID: x.GetInfo().GetClientId(),
	}
	for _, c := range x.GetInfo().GetCertificates() {
		out.Certificates = append(out.Certificates, wire.Certificate{
			Subject: c.GetSubject(), Issuer: c.GetIssuer(), DNSNames: c.GetDnsNames(), Serial: c.GetSerial(),
			Fingerprint: c.GetFingerprint(), NotBefore: instantJSON(c.GetNotBefore()), NotAfter: instantJSON(c.GetNotAfter()),
		})
	}
	return out
}

func listSecrets(s *Server, c *call, st *fsm.State) (any, error) {
	if _, err := tenantOf(c, st); err != nil {
		return nil, err
	}
	p, err := c.page("secrets")
	if err != nil {
		return nil, err
	}
	uses, err := c.uses(st, fsmpb.Reference_SECRET)
	if err != nil {
		return nil, err
	}
	return paged(p, st.SecretsOf(c.param("tenant"), p.after), (*fsmpb.Secret).GetName, c.mayUse, func(x *fsmpb.Secret) wire.Secret {
		out := secretJSON(x)
		out.UsedBy, out.Expires = uses[x.GetName()], s.credentialExpiry(x)
		return out
	}), nil
}

func getSecret(s *Server, c *call, st *fsm.State) (any, error) {
	if _, err := tenantOf(c, st); err != nil {
		return nil, err
	}
	row, ok := st.Secret(c.param("tenant"), c.param("secret"))
	if !ok || !c.mayUse(row) {
		return nil, refuse(wire.CodeSecretNotFound, "tenant %q has no secret %q", c.param("tenant"), c.param("secret"))
	}
	out := secretJSON(row)
	out.Expires = s.credentialExpiry(row)
	return out, nil
}

// mayUse reports whether one of the caller's fleets may use a secret.
func (c *call) mayUse(x *fsmpb.Secret) bool {
	own := c.fleets()
	return own == nil || slices.ContainsFunc(own, func(fleet string) bool { return fsm.Serves(x, fleet) })
}

// allFleets stands for all fleets that the caller operates.
const allFleets = "*"

// setFleets sets which fleets may use a secret: those that the request names. If it names none, a secret that exists
// keeps its fleets. An operator of some fleets can write secrets for these only.
func (s *Server) setFleets(c *call, command *fsmpb.PutSecret) error {
	command.Within = c.fleets()
	command.Fleets = command.Within
	switch named := c.query.Get("fleets"); named {
	case "":
		return s.keepFleets(c, command)
	case allFleets:
		return nil
	default:
		command.Fleets = strings.Split(named, ",")
	}
	for _, fleet := range command.Fleets {
		if detail := checkOwnName(fleet); detail != "" {
			return refuseParameter("fleets", "%s", detail)
		}
		if !c.has(fleet) {
			return errNoFleet(command.Tenant, fleet)
		}
	}
	slices.Sort(command.Fleets)
	command.Fleets = slices.Compact(command.Fleets)
	return nil
}

func (s *Server) keepFleets(c *call, command *fsmpb.PutSecret) error {
	command.KeepFleets = true
	if s.deps.Cluster.State().FeatureLevel() >= fsm.LevelBounds {
		return nil
	}
	st, err := s.confirmed(c.ctx)
	if err != nil || st.FeatureLevel() >= fsm.LevelBounds {
		return err
	}
	// Older nodes replace them. A change between the read and the write is lost then.
	command.KeepFleets = false
	if x, ok := st.Secret(command.Tenant, command.Name); ok && c.mayGive(x) {
		command.Fleets = x.GetFleets()
	}
	return nil
}

// putSecret encrypts the secret before anything else gets it. A keyed digest of the body
// stands for it in the hash of the Idempotency-Key: a plain hash in the state would let
// somebody guess a weak password.
func (s *Server) putSecret(c *call) (*answer, error) {
	raw, err := c.body()
	if err != nil {
		return nil, withoutText(err)
	}
	if raw == nil {
		return nil, refuseAll([]wire.FieldError{{Detail: "a Secret is required", Code: wire.CodeInvalid}})
	}
	if isCredential(raw) {
		return s.putCredential(c, raw)
	}
	tenant, name := c.param("tenant"), c.param("secret")
	plain, info, notes := s.deps.Resources.DecodeSecret(c.ctx, name, raw)
	if c.ctx.Err() != nil {
		return nil, c.ctx.Err()
	}
	if info == nil {
		return nil, refuseAll(notes)
	}
	notices, errs := s.checkCertificate(tenant, name, plain)
	errs = append(errs, s.checkPasswords(plain)...)
	if errs != nil {
		clear(plain)
		return nil, refuseAll(errs)
	}
	notices = append(notices, c.lostHostnames(s.deps.Cluster.State(), name, info.GetCertificates())...)
	command := s.sealed(tenant, name, plain)
	command.Info = info
	if err := s.setFleets(c, command); err != nil {
		return nil, err
	}
	if command.ExpectVersion, err = s.expectedVersion(c); err != nil {
		return nil, err
	}
	sum, err := s.keyedSum(raw)
	if err != nil {
		return nil, err
	}
	return s.writeSecret(c, review.Put, sum, command, notes, notices)
}

// writeSecret stores a secret, and warns of fleets that need it and may not use it.
func (s *Server) writeSecret(
	c *call, kind review.Kind, raw []byte, command *fsmpb.PutSecret, warnings, notices []wire.FieldError,
) (*answer, error) {
	op := &fsmpb.Command_PutSecret{PutSecret: command}
	o, err := s.submit(c, submission{command: &fsmpb.Command{Op: op}, raw: raw, kind: kind})
	if err != nil {
		return nil, err
	}
	w := s.liveWriteOf(c, o)
	written := c.secretWritten(w, command, warnings)
	written.Notices = slices.Concat(notices, c.awaitedBy(s.deps.Cluster.State(), command), o.findings)
	return &answer{status: statusOf(w.result), body: written}, nil
}

// secretWritten returns the response to a write of a secret.
func (c *call) secretWritten(w *liveWrite, command *fsmpb.PutSecret, warnings []wire.FieldError) wire.SecretWritten {
	out := wire.SecretWritten{
		Name: command.Name, Tenant: command.Tenant, Index: w.result.GetIndex(), DryRun: w.dry,
		Unchanged: w.result.GetUnchanged(), Warnings: append(warnings, fieldErrors(w.result.GetWarnings())...),
	}
	if len(command.Fleets) > 0 {
		var barred []wire.FieldError
		barred, out.RollbackTo = c.barredBy(w.state(), command)
		out.Warnings = append(out.Warnings, barred...)
	}
	return out
}

// sealed returns the command that stores a secret, with its content encrypted. It clears the plain content.
func (s *Server) sealed(tenant, name string, plain []byte) *fsmpb.PutSecret {
	command := &fsmpb.PutSecret{Tenant: tenant, Name: name, Hash: s.deps.Secrets.Digest([]byte(tenant), []byte(name), plain)}
	command.Sealed, command.KeyId = s.deps.Secrets.Seal(tenant, name, plain)
	clear(plain)
	return command
}

// CertificateSecret returns the command that stores a certificate and its private key, both in PEM, as a secret. The leader uses it
// for those that it gets from authorities.
func (s *Server) CertificateSecret(ctx context.Context, tenant, name string, chain, key []byte) (*fsmpb.PutSecret, error) {
	text := func(pem []byte) map[string]string { return map[string]string{"inline_string": string(pem)} }
	raw, err := json.Marshal(map[string]any{"tls_certificate": map[string]any{"certificate_chain": text(chain), "private_key": text(key)}})
	if err != nil {
		return nil, fmt.Errorf("encode a secret: %w", err)
	}
	plain, info, notes := s.deps.Resources.DecodeSecret(ctx, name, raw)
	if info == nil {
		return nil, cmp.Or(ctx.Err(), error(refuseAll(notes)))
	}
	command := s.sealed(tenant, name, plain)
	command.Info = info
	return command, nil
}

// barredBy warns of the caller's fleets that need a secret and may not use it as it is written. back is the number of
// the newest earlier content that all of them could use, if the caller may bring it back; 0: there is none.
func (c *call) barredBy(st *fsm.State, command *fsmpb.PutSecret) (warnings []wire.FieldError, back uint64) {
	var barred []string
	for f := range st.Fleets(command.Tenant, "") {
		if !slices.Contains(command.Fleets, f.GetName()) && c.has(f.GetName()) && needsSecret(st, f, command.Name) {
			barred = append(barred, f.GetName())
		}
	}
	if barred == nil {
		return nil, 0
	}
	past := slices.Collect(st.PastSecrets(command.Tenant, command.Name))
	for _, fleet := range barred[:min(len(barred), maxNamed)] {
		detail := fmt.Sprintf("fleet %s references the secret but is not allowed to use it", fleet)
		if len(command.Info.GetKeys()) > 0 {
			detail += ": the fleet's proxies get no passwords or API keys from it"
		} else if slices.ContainsFunc(past, func(p *fsmpb.Past) bool { return fsm.Serves(p.GetSecret(), fleet) }) {
			detail += ": the fleet's proxies will lose the secret when they restart"
		}
		warnings = append(warnings, wire.FieldError{Detail: detail})
	}
	for _, p := range past {
		x := p.GetSecret()
		if c.mayGive(x) && !slices.ContainsFunc(barred, func(fleet string) bool { return !fsm.Serves(x, fleet) }) {
			return warnings, p.GetNumber()
		}
	}
	return warnings, 0
}

// needsSecret reports whether a resource that a fleet's proxies are served names a secret.
func needsSecret(st *fsm.State, f *fsmpb.Fleet, name string) bool {
	for _, res := range st.InService(f.GetTenant(), f.GetName(), "") {
		if fsm.Refers(res, fsmpb.Reference_SECRET, name) {
			return true
		}
	}
	return false
}

// brokenAt is where a body is broken, as the refusal says it.
var brokenAt = regexp.MustCompile(`^(yaml: )?(line \d+)`)

// withoutText removes the cause from a YAML syntax error, because it may quote the body.
func withoutText(err error) error {
	p, ok := errors.AsType[*wire.Problem](err)
	if !ok || p.Code != wire.CodeMalformedYAML {
		return err
	}
	if at := brokenAt.FindStringSubmatch(p.Detail); at != nil {
		return refuse(p.Code, "%s: the request body cannot be parsed", at[2])
	}
	return refuse(p.Code, "the request body cannot be parsed")
}

// keyedSum returns the keyed digest of a body, as JSON.
func (s *Server) keyedSum(raw []byte) ([]byte, error) {
	body, err := decode.Canonical(raw)
	if err != nil {
		return nil, err
	}
	return json.Marshal(s.deps.Secrets.Digest(body))
}

func (s *Server) deleteSecret(c *call) (*answer, error) {
	force, err := c.flag("force")
	if err != nil {
		return nil, err
	}
	return s.delete(c, &fsmpb.Command{Op: &fsmpb.Command_DeleteSecret{
		DeleteSecret: &fsmpb.DeleteSecret{Tenant: c.param("tenant"), Name: c.param("secret"), Within: c.fleets(), Force: force},
	}})
}
