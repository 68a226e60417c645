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

// handover moves a site from an uploaded certificate to an automatic one. The automatic one's secret
// starts as a copy of the upload, so clients never see a placeholder.
type handover struct {
	siteTenant

	x *siteChange
	// upload is nil if there is nothing left to copy.
	upload *fsmpb.Secret
	// fleets may use the copy; none means all. version is that of the secret that it replaces.
	fleets  []string
	version string
}

// orderCertificate orders the site's automatic certificate.
func (x *siteChange) orderCertificate(st *fsm.State, plan *site.Plan) error {
	h, tenant := &handover{siteTenant: x.tenant, x: x, fleets: []string{x.Fleet}}, x.Result.Tenant
	usable := func(secret, fleet string) bool {
		problem, _ := (&explain.Site{Host: x.Host, Secrets: []string{secret}}).CertificateProblem(st, tenant, fleet, time.Now())
		return problem == ""
	}
	old := site.Read(x.Host, documentLookup(x.planned), x.Managed)
	if old != nil && old.TLS != nil && x.s.deps.Secrets != nil && usable(old.TLS.Secret, x.Fleet) {
		if replaced, exists := st.Secret(tenant, x.Host); exists || x.Managed {
			h.fleets, h.version = st.CertificateFleets(tenant, x.Host), replaced.GetVersion()
		}
		// The order extends a usable secret of other fleets to this one.
		if !usable(x.Host, cmp.Or(cmp.Or(h.fleets...), x.Fleet)) {
			h.upload, _ = st.Secret(tenant, old.TLS.Secret)
		}
	}
	if h.wouldSpreadKey() {
		if !x.Force {
			return &site.Error{Code: wire.CodeSecretTaken, Path: "tls", Detail: fmt.Sprintf(
				"the secret %s has no usable certificate yet, and cannot get a copy of %s, which fewer fleets may use; "+
					"keep that secret, or use force, which makes clients fail until the certificate is issued", x.Host, h.upload.Name)}
		}
		h.upload = nil
	}
	if err := plan.OrderCertificate(x.c.ctx, h); err != nil {
		return err
	}
	return h.copyUpload() // the certificate may have been ordered earlier
}

// wouldSpreadKey reports whether the copy would reach a fleet that may not use the upload.
func (h *handover) wouldSpreadKey() bool {
	if len(h.upload.GetFleets()) == 0 {
		return false
	}
	return len(h.fleets) == 0 || slices.ContainsFunc(h.fleets, func(f string) bool { return !fsm.Serves(h.upload, f) })
}

// PutCertificate copies first, because a secret that is written during an order supersedes it.
func (h *handover) PutCertificate(ctx context.Context, name string, in wire.ManagedCertificatePut) error {
	if err := h.copyUpload(); err != nil {
		return err
	}
	return h.siteTenant.PutCertificate(ctx, name, in)
}

func (h *handover) copyUpload() error {
	x, from := h.x, h.upload
	if from == nil {
		return nil
	}
	h.upload = nil
	if !x.DryRun {
		command, err := h.s.renamedSecret(from, x.Host)
		if err != nil {
			return fmt.Errorf("copy secret %s: %w", from.Name, err)
		}
		command.Fleets, command.ExpectVersion = h.fleets, h.version
		if err := h.send(&fsmpb.Command{Op: &fsmpb.Command_PutSecret{PutSecret: command}}); err != nil {
			return err
		}
	}
	x.Result.Actions = append(x.Result.Actions, fmt.Sprintf("secret %s %scopied to %s, to be served until the new certificate is issued",
		from.Name, map[bool]string{true: "would be "}[x.DryRun], x.Host))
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
