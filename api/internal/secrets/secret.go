package secrets

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/internal/fleetstate"
	"github.com/org/envoy-control-plane/api/internal/pipeline"
	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/internal/review"
	"github.com/org/envoy-control-plane/api/internal/seal"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// SecretJSON converts a secret for a response, without its content.
func SecretJSON(x *fsmpb.Secret) wire.Secret {
	out := wire.Secret{
		Name: x.GetName(), Tenant: x.GetTenant(), Kind: x.GetInfo().GetKind(), Version: x.GetVersion(),
		Index: x.GetIndex(), At: rest.Time(x.GetAt()), By: x.GetBy(), KeyID: x.GetKeyId(),
		Certificates: []wire.Certificate{}, Fleets: x.GetFleets(), For: x.GetInfo().GetFor(),
		Keys: x.GetInfo().GetKeys(), ClientID: x.GetInfo().GetClientId(),
	}
	for _, c := range x.GetInfo().GetCertificates() {
		out.Certificates = append(out.Certificates, wire.Certificate{
			Subject: c.GetSubject(), Issuer: c.GetIssuer(), DNSNames: c.GetDnsNames(), Serial: c.GetSerial(),
			Fingerprint: c.GetFingerprint(), NotBefore: rest.Time(c.GetNotBefore()), NotAfter: rest.Time(c.GetNotAfter()),
		})
	}
	return out
}

func (s *Service) listSecrets(c *rest.Call, st *fsm.State) (any, error) {
	if _, err := rest.TenantOf(c, st); err != nil {
		return nil, err
	}
	p, err := c.Page("secrets")
	if err != nil {
		return nil, err
	}
	uses, err := fleetstate.UsedBy(c, st, fsmpb.Reference_SECRET)
	if err != nil {
		return nil, err
	}
	visible := func(x *fsmpb.Secret) bool { return MayUse(c, x) }
	return rest.Paginate(p, st.SecretsOf(c.Param("tenant"), p.After), (*fsmpb.Secret).GetName, visible, func(x *fsmpb.Secret) wire.Secret {
		out := SecretJSON(x)
		out.UsedBy, out.Expires = uses[x.GetName()], s.CredentialExpiry(x)
		return out
	}), nil
}

func (s *Service) getSecret(c *rest.Call, st *fsm.State) (any, error) {
	if _, err := rest.TenantOf(c, st); err != nil {
		return nil, err
	}
	row, ok := st.Secret(c.Param("tenant"), c.Param("secret"))
	if !ok || !MayUse(c, row) {
		missing := problem.New(wire.CodeSecretNotFound, "tenant %q has no secret %q", c.Param("tenant"), c.Param("secret"))
		return nil, c.NotFound(missing, ok, "secret "+c.Param("secret"))
	}
	out := SecretJSON(row)
	out.Expires = s.CredentialExpiry(row)
	return out, nil
}

// MayUse reports whether one of the caller's fleets may use a secret.
func MayUse(c *rest.Call, x *fsmpb.Secret) bool {
	own := c.PermittedFleets()
	return own == nil || slices.ContainsFunc(own, func(fleet string) bool { return fsm.Serves(x, fleet) })
}

// AllFleets stands for all fleets that the caller operates.
const AllFleets = "*"

// SetFleets sets which fleets may use a secret: those that the request names. If it names none, a secret that exists
// keeps its fleets. An operator of some fleets can write secrets for these only.
func (s *Service) SetFleets(c *rest.Call, command *fsmpb.PutSecret) error {
	command.Within = c.PermittedFleets()
	command.Fleets = command.Within
	switch named := c.Query.Get("fleets"); named {
	case "":
		command.KeepFleets = true
		return nil
	case AllFleets:
		return nil
	default:
		command.Fleets = strings.Split(named, ",")
	}
	for _, fleet := range command.Fleets {
		if detail := rest.CheckStrictName(fleet); detail != "" {
			return problem.InvalidParameter("fleets", "%s", detail)
		}
		if !c.HasRole(fleet) {
			return c.ConcealFleet(fleet)
		}
	}
	slices.Sort(command.Fleets)
	command.Fleets = slices.Compact(command.Fleets)
	return nil
}

// putSecret encrypts the secret before anything else gets it.
func (s *Service) putSecret(c *rest.Call) (*rest.Response, error) {
	raw, err := c.Body()
	if err != nil {
		return nil, rest.RedactSyntaxError(err)
	}
	if raw == nil {
		return nil, problem.InvalidBody([]wire.FieldError{{Detail: "a Secret is required", Code: wire.CodeInvalid}})
	}
	if isCredential(raw) {
		return s.putCredential(c, raw)
	}
	tenant, name := c.Param("tenant"), c.Param("secret")
	plain, info, notes := s.deps.Resources.DecodeSecret(c.Ctx, name, raw)
	if c.Ctx.Err() != nil {
		return nil, c.Ctx.Err()
	}
	if info == nil {
		return nil, problem.InvalidBody(notes)
	}
	notices, errs := s.CheckCertificate(tenant, name, plain)
	if errs != nil {
		clear(plain)
		return nil, problem.InvalidBody(errs)
	}
	notices = append(notices, lostHostnames(c, s.node.State(), name, info.GetCertificates())...)
	command := seal.Secret(s.deps.Sealer, tenant, name, plain)
	command.Info = info
	if err := s.SetFleets(c, command); err != nil {
		return nil, err
	}
	if command.ExpectVersion, err = c.ExpectedVersion(); err != nil {
		return nil, err
	}
	sum, err := seal.BodyDigest(s.deps.Sealer, raw)
	if err != nil {
		return nil, err
	}
	return s.writeSecret(c, review.Put, sum, command, notes, notices)
}

// writeSecret stores a secret, and warns of fleets that need it and may not use it.
func (s *Service) writeSecret(
	c *rest.Call, kind review.Kind, raw []byte, command *fsmpb.PutSecret, warnings, notices []wire.FieldError,
) (*rest.Response, error) {
	op := &fsmpb.Command_PutSecret{PutSecret: command}
	o, err := s.deps.Pipeline.Submit(c, pipeline.Submission{Command: &fsmpb.Command{Op: op}, Raw: raw, Kind: kind})
	if err != nil {
		return nil, err
	}
	w := s.deps.Pipeline.LiveWriteOf(c, o)
	written := WriteResponse(c, w, command, warnings)
	written.Notices = slices.Concat(notices, WaitingFleetNotices(c, s.node.State(), command), o.Findings)
	return &rest.Response{Status: rest.WriteStatus(w.Result), Body: written}, nil
}

// WriteResponse returns the response to a write of a secret.
func WriteResponse(c *rest.Call, w *pipeline.LiveWrite, command *fsmpb.PutSecret, warnings []wire.FieldError) wire.SecretWritten {
	out := wire.SecretWritten{
		Name: command.Name, Tenant: command.Tenant, Index: w.Result.GetIndex(), DryRun: w.DryRun,
		Unchanged: w.Result.GetUnchanged(), Warnings: append(warnings, rest.FieldErrors(w.Result.GetWarnings())...),
	}
	if len(command.Fleets) > 0 {
		var barred []wire.FieldError
		barred, out.RollbackTo = ExcludedFleetWarnings(c, w.State(), command)
		out.Warnings = append(out.Warnings, barred...)
	}
	return out
}

// CertificateSecret returns the command that stores a certificate and its private key, both in PEM
// format, as a secret.
func (s *Service) CertificateSecret(ctx context.Context, tenant, name string, chain, key []byte) (*fsmpb.PutSecret, error) {
	text := func(pem []byte) map[string]string { return map[string]string{"inline_string": string(pem)} }
	raw, err := json.Marshal(map[string]any{"tls_certificate": map[string]any{"certificate_chain": text(chain), "private_key": text(key)}})
	if err != nil {
		return nil, fmt.Errorf("encode a secret: %w", err)
	}
	plain, info, notes := s.deps.Resources.DecodeSecret(ctx, name, raw)
	if info == nil {
		return nil, cmp.Or(ctx.Err(), error(problem.InvalidBody(notes)))
	}
	command := seal.Secret(s.deps.Sealer, tenant, name, plain)
	command.Info = info
	return command, nil
}

// ExcludedFleetWarnings warns of the caller's fleets that need a secret but may not use it after a
// write. back is the number of the newest previous version that all of them could use and that the
// caller may restore, or 0.
func ExcludedFleetWarnings(c *rest.Call, st *fsm.State, command *fsmpb.PutSecret) (warnings []wire.FieldError, back uint64) {
	var barred []string
	for f := range st.Fleets(command.Tenant, "") {
		if !slices.Contains(command.Fleets, f.GetName()) && c.HasRole(f.GetName()) && needsSecret(st, f, command.Name) {
			barred = append(barred, f.GetName())
		}
	}
	if barred == nil {
		return nil, 0
	}
	past := slices.Collect(st.PastSecrets(command.Tenant, command.Name))
	for _, fleet := range barred[:min(len(barred), rest.MaxListed)] {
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
		if MayWrite(c, x) && !slices.ContainsFunc(barred, func(fleet string) bool { return !fsm.Serves(x, fleet) }) {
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

func (s *Service) deleteSecret(c *rest.Call) (*rest.Response, error) {
	force, err := c.QueryBool("force")
	if err != nil {
		return nil, err
	}
	response, err := s.node.Delete(c, &fsmpb.Command{Op: &fsmpb.Command_DeleteSecret{
		DeleteSecret: &fsmpb.DeleteSecret{Tenant: c.Param("tenant"), Name: c.Param("secret"), Within: c.PermittedFleets(), Force: force},
	}})
	if fsm.CodeOf(err) == fsm.CodeSecretNotFound { // Apply says so for the secrets of other fleets too
		row, exists := s.node.State().Secret(c.Param("tenant"), c.Param("secret"))
		return nil, c.NotFound(err, exists && !MayWrite(c, row), "secret "+c.Param("secret"))
	}
	return response, err
}

// MayWrite reports whether the caller may write a secret for the fleets of this one.
func MayWrite(c *rest.Call, x *fsmpb.Secret) bool {
	own := c.PermittedFleets()
	return own == nil || len(x.GetFleets()) > 0 &&
		!slices.ContainsFunc(x.GetFleets(), func(fleet string) bool { return !slices.Contains(own, fleet) })
}
