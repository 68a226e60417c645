package api

import (
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/org/envoy-control-plane/api/internal/sitelist"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/names"
	"github.com/org/envoy-control-plane/internal/revision/explain"
)

// guardCertificates refuses a command that gives a site an unusable certificate in place of a valid
// one, unless the request has force. No rollout would notice, because clients fail before they send a
// request. ch is the command's translated change set, or nil.
//
// Apply cannot check this, since it decodes no listeners. So two concurrent writes can still do it.
func (s *Server) guardCertificates(c *call, command *fsmpb.Command, ch *changeRequest) error {
	if force, err := c.flag("force"); force || err != nil {
		return err
	}
	var written, fleets []string
	for _, part := range append([]*fsmpb.Command{command}, command.GetBatch().GetCommands()...) {
		if put := part.GetPutSecret(); put != nil && len(put.GetInfo().GetCertificates()) > 0 {
			written = append(written, put.GetName())
		}
	}
	if ch != nil && !ch.command.Force && slices.ContainsFunc(ch.command.Upsert, isListenerWithSecrets) {
		fleets = append(fleets, ch.command.Fleet)
	}
	if len(written)+len(fleets) == 0 {
		return nil
	}
	before, err := s.confirmed(c.ctx)
	if err != nil {
		return err
	}
	// A rejected or repeated command changes nothing here, and gets its result from the real write.
	after, _, _ := c.simulate(before, command)
	for _, users := range after.FleetsUsing(c.param("tenant"), fsmpb.Reference_SECRET, written) {
		fleets = append(fleets, users...)
	}
	// Another request, or ACME, is about to replace an awaited secret.
	awaited := func(secret, host string) bool {
		ordered, _ := after.Certificate(c.param("tenant"), secret)
		return ch != nil && !slices.Contains(written, secret) &&
			(slices.Contains(ch.request.With.Secrets, secret) || names.CertificateCovers(ordered.GetSpec().GetNames(), host))
	}
	for _, fleet := range sortedSet(fleets) {
		if err := s.compareCertificates(c, before, after, fleet, awaited); err != nil {
			return err
		}
	}
	return nil
}

func isListenerWithSecrets(res *fsmpb.Resource) bool {
	return res.GetTypeUrl() == fsm.TypeListener &&
		slices.ContainsFunc(res.GetReferences(), func(r *fsmpb.Reference) bool { return r.GetKind() == fsmpb.Reference_SECRET })
}

// compareCertificates returns a refusal for the first of a fleet's sites that loses its valid certificate.
func (s *Server) compareCertificates(c *call, before, after *fsm.State, fleet string, awaited func(secret, host string) bool) error {
	tenant, now := c.param("tenant"), time.Now()
	from, _ := before.Revision(tenant, fleet, 0)
	to, _ := after.Revision(tenant, fleet, 0)
	list, err := explain.Sites(c.ctx, explainedFleet(c, after, fleet, to))
	if err != nil {
		return err
	}
	oldSites := sync.OnceValues(func() (*sitelist.List, error) { // most writes do not need them
		return s.sites.Get(c.ctx, tenant, fleet, explainedFleet(c, before, fleet, from))
	})
	for _, site := range list.Sites {
		// A wildcard site works with a certificate for some of its names, but must not lose the rest.
		for _, host := range slices.Compact([]string{site.Host, strings.Replace(site.Host, "*.", "any-name.", 1)}) {
			problem, pending := (&explain.Site{Host: host, Secrets: site.Secrets}).CertificateProblem(after, tenant, fleet, now)
			if problem == "" || pending || slices.ContainsFunc(site.Secrets, func(name string) bool { return awaited(name, host) }) {
				continue
			}
			old, err := oldSites()
			if err != nil {
				return err
			}
			for _, was := range old.Find(site.Host) {
				earlier, _ := (&explain.Site{Host: host, Secrets: was.Secrets}).CertificateProblem(before, tenant, fleet, now)
				if earlier == "" && len(was.Secrets) > 0 {
					return refuse(wire.CodeUnusableCertificate, "this replaces the valid certificate of site %s in fleet %s (secret %s): %s",
						site.Host, fleet, strings.Join(site.Secrets, ", "), problem)
				}
			}
		}
	}
	return nil
}
