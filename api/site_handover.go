package api

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/revision/explain"
	"github.com/org/envoy-control-plane/internal/site"
)

// handover moves a site from an uploaded certificate to automatic ones. Their secrets start as copies
// of the upload, so clients never see a placeholder.
type handover struct {
	siteTenant

	x *siteChange
	// copies has those that remain to be made, by the name of the new secret.
	copies map[string]secretCopy
}

// secretCopy is a planned copy of an uploaded certificate.
type secretCopy struct {
	// upload is nil if no copy is needed.
	upload *fsmpb.Secret
	// fleets may use the copy; none means all. version is that of the secret that it replaces.
	fleets  []string
	version string
}

// orderCertificate orders the automatic certificates of the site and its aliases.
func (x *siteChange) orderCertificate(st *fsm.State, plan *site.Plan) error {
	h := &handover{siteTenant: x.tenant, x: x, copies: map[string]secretCopy{}}
	for _, host := range plan.OrderedSecrets() {
		planned := x.planCopy(st, host)
		switch {
		case !planned.wouldSpreadKey():
			h.copies[host] = planned
		case !x.Force:
			return &site.Error{Code: wire.CodeSecretTaken, Path: "tls", Detail: fmt.Sprintf(
				"the secret %s has no usable certificate yet, and cannot get a copy of %s, which fewer fleets may use; "+
					"keep that secret, or use force, which makes clients fail until the certificate is issued", host, planned.upload.Name)}
		}
	}
	if err := plan.OrderCertificate(x.c.ctx, h); err != nil {
		return err
	}
	for _, host := range plan.OrderedSecrets() { // a certificate may have been ordered earlier
		if err := h.copyUpload(host); err != nil {
			return err
		}
	}
	return nil
}

// planCopy returns the copy that one of the site's names needs until its certificate is issued.
func (x *siteChange) planCopy(st *fsm.State, host string) secretCopy {
	tenant := x.Result.Tenant
	usable := func(secret, fleet string) bool {
		problem, _ := (&explain.Site{Host: host, Secrets: []string{secret}}).CertificateProblem(st, tenant, fleet, time.Now())
		return problem == ""
	}
	planned := secretCopy{fleets: []string{x.Fleet}}
	old := site.Read(x.Host, documentLookup(x.planned), x.Managed)
	if old == nil || old.TLS == nil || x.s.deps.Secrets == nil || !usable(old.TLS.Secret, x.Fleet) {
		return planned
	}
	_, managed := st.Certificate(tenant, host)
	if replaced, exists := st.Secret(tenant, host); exists || managed {
		planned.fleets, planned.version = st.CertificateFleets(tenant, host), replaced.GetVersion()
	}
	// The order extends a usable secret of other fleets to this one.
	if !usable(host, cmp.Or(cmp.Or(planned.fleets...), x.Fleet)) {
		planned.upload, _ = st.Secret(tenant, old.TLS.Secret)
	}
	return planned
}

// wouldSpreadKey reports whether the copy would reach a fleet that may not use the upload.
func (c secretCopy) wouldSpreadKey() bool {
	if len(c.upload.GetFleets()) == 0 {
		return false
	}
	return len(c.fleets) == 0 || slices.ContainsFunc(c.fleets, func(f string) bool { return !fsm.Serves(c.upload, f) })
}

// PutCertificate copies first, because a secret that is written during an order supersedes it.
func (h *handover) PutCertificate(ctx context.Context, name string, in wire.ManagedCertificatePut) error {
	if err := h.copyUpload(name); err != nil {
		return err
	}
	return h.siteTenant.PutCertificate(ctx, name, in)
}

func (h *handover) copyUpload(host string) error {
	x, planned := h.x, h.copies[host]
	from := planned.upload
	if from == nil {
		return nil
	}
	delete(h.copies, host)
	if !x.DryRun {
		command, err := h.s.renamedSecret(from, host)
		if err != nil {
			return fmt.Errorf("copy secret %s: %w", from.Name, err)
		}
		command.Fleets, command.ExpectVersion = planned.fleets, planned.version
		if err := h.send(&fsmpb.Command{Op: &fsmpb.Command_PutSecret{PutSecret: command}}); err != nil {
			return err
		}
	}
	x.Result.Actions = append(x.Result.Actions, fmt.Sprintf("secret %s %scopied to %s, to be served until the new certificate is issued",
		from.Name, map[bool]string{true: "would be "}[x.DryRun], host))
	return nil
}

// renamedSecret returns the command that stores a secret's content under another name.
func (s *Server) renamedSecret(from *fsmpb.Secret, name string) (*fsmpb.PutSecret, error) {
	plain, err := s.deps.Secrets.Open(from.Tenant, from.Name, from.KeyId, from.Sealed)
	if err != nil {
		return nil, err
	}
	defer clear(plain)
	secret := &tlsv3.Secret{}
	if err := proto.Unmarshal(plain, secret); err != nil {
		return nil, err
	}
	secret.Name = name
	renamed, err := proto.MarshalOptions{Deterministic: true}.Marshal(secret)
	if err != nil {
		return nil, err
	}
	command := s.sealed(from.Tenant, name, renamed)
	command.Info = from.Info
	return command, nil
}
