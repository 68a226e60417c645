package api

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/api/internal/translation"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/lint"
	"github.com/org/envoy-control-plane/internal/gateway"
	"github.com/org/envoy-control-plane/internal/gateway/document"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
	"github.com/org/envoy-control-plane/internal/wait"
)

// maxTranslatedBytes is the size of one change, including the resources that it generates from
// documents. A larger change gets body_too_large, and must be split.
//
// It leaves ample room within the limit on messages between nodes.
const maxTranslatedBytes = 32 << 20

// compactInterval is how long a fleet keeps, at least, the translations of dry runs and of older revisions.
const compactInterval = 5 * time.Second

// startCompacting keeps the translations of idle fleets small, until ctx ends or stop is called.
func (s *Server) startCompacting(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		for wait.Sleep(ctx, compactInterval) {
			s.translations.Compact(ctx, s.deps.Cluster.State)
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}

// changeRequest is a decoded change set.
type changeRequest struct {
	// command initially has the raw items only. Each translation rewrites it.
	command *fsmpb.ChangeFleet
	request *translation.Request
	lint    *lint.Change
	// create treats a missing fleet as empty.
	create bool
	// patch is the request if it creates or updates a site, and otherwise nil.
	patch *wire.SitePatch
	// sites is nil unless the request is a set of sites. For each hostname that may change, it has the
	// removals that the request names, or nil if it deletes the site.
	sites map[string]*wire.SitePatch
	// plan is the latest translation. It is nil if the change needs none.
	plan *translation.Plan
	// prepare and review are set if the change's documents depend on the state. Each translation
	// first calls prepare, which rewrites request, and finally review, which may refuse plan.
	prepare func(*fsm.State) error
	review  func() error
}

// translate rewrites a change's command for the fleet's latest revision in st.
func (s *Server) translate(c *call, st *fsm.State, ch *changeRequest) (err error) {
	req := ch.request
	if len(req.Enable) > 0 && st.FeatureLevel() < gateway.FeaturesLevel {
		return notFinalized(gateway.FeaturesLevel, st)
	}
	if slices.Contains(req.Enable, wire.FeatureIngressParity) && st.FeatureLevel() < fsm.LevelIngressParity {
		return notFinalized(fsm.LevelIngressParity, st)
	}
	if slices.Contains(req.Enable, wire.FeatureDiscoveredManagers) && st.FeatureLevel() < fsm.LevelDiscoveredManagers {
		return notFinalized(fsm.LevelDiscoveredManagers, st)
	}
	if ch.prepare != nil {
		if err := ch.prepare(st); err != nil {
			return cmp.Or(ch.checkFleet(c, st), err)
		}
	}
	c.charge(documentCost * c.documents)
	if ch.plan, err = s.translations.Plan(c.ctx, st, req); err != nil {
		return cmp.Or(ch.checkFleet(c, st), err)
	}
	return ch.rewriteCommand(st)
}

// rewriteCommand fills a change's command from its plan, and reviews the result.
func (ch *changeRequest) rewriteCommand(st *fsm.State) error {
	req, to := ch.request, ch.command
	to.Mode, to.Translated = fsmpb.ChangeFleet_MERGE, ch.plan != nil
	if ch.plan == nil {
		to.Upsert, to.Delete, to.TranslatedFrom = req.Upsert, req.Delete, nil
		if req.Replace {
			to.Mode = fsmpb.ChangeFleet_REPLACE
		}
		return ch.runReview()
	}
	if err := checkDocumentLevel(st, ch.plan.Upsert); err != nil {
		return err
	}
	to.Upsert, to.Delete, to.TranslatedFrom = ch.plan.Upsert, ch.plan.Delete, &ch.plan.From
	if size := proto.Size(to); size > maxTranslatedBytes {
		return refuse(wire.CodeBodyTooLarge, "with its generated resources, the change has %d bytes, and the limit is %d; "+
			"nothing was stored: apply fewer documents at a time, or split the fleet", size, maxTranslatedBytes)
	}
	return ch.runReview()
}

func (ch *changeRequest) runReview() error {
	if ch.review == nil {
		return nil
	}
	return ch.review()
}

func isExtension(res *fsmpb.Resource) bool {
	kind, _, _ := strings.Cut(res.GetName(), "/")
	return res.GetTypeUrl() == fsm.TypeDocument && document.IsExtension(kind)
}

// checkDocumentLevel refuses documents that a node of the cluster's feature level would not understand.
func checkDocumentLevel(st *fsm.State, upsert []*fsmpb.Resource) error {
	if st.FeatureLevel() == fsm.SupportedLevel {
		return nil
	}
	var need uint32
	for _, res := range upsert {
		if isExtension(res) {
			object, _ := translation.Object(res) // the plan has just encoded it
			need = max(need, policyapi.RequiredLevel(object))
		}
		if hasAnnotation(res, kinds.AnnotationSiteCheck) {
			need = max(need, fsm.LevelSites)
		}
		if hasSiteOptions(res) {
			need = max(need, fsm.LevelSiteOptions)
		}
		if concernsIngresses(res) {
			need = max(need, fsm.LevelIngresses)
		}
	}
	if st.FeatureLevel() < need {
		return notFinalized(need, st)
	}
	return nil
}

func hasAnnotation(res *fsmpb.Resource, key string) bool {
	return res.GetTypeUrl() == fsm.TypeDocument && bytes.Contains(res.GetBody(), []byte(`"`+key+`"`))
}

// concernsIngresses reports whether a resource is an Ingress, or a Gateway with an annotation for them.
func concernsIngresses(res *fsmpb.Resource) bool {
	kind, _, _ := strings.Cut(res.GetName(), "/")
	return res.GetTypeUrl() == fsm.TypeDocument && kind == kinds.Ingress ||
		kind == "Gateway" && (hasAnnotation(res, kinds.AnnotationIngressClasses) || hasAnnotation(res, kinds.AnnotationIngressStatus))
}

// checkFleet repeats the first checks of Apply. If the change is for the wrong fleet or revision,
// errors in its documents would only hide that cause.
func (ch *changeRequest) checkFleet(c *call, st *fsm.State) error {
	if _, err := tenantOf(c, st); err != nil {
		return err
	}
	to := ch.command
	f, exists := st.Fleet(to.Tenant, to.Fleet)
	switch {
	case !exists && !ch.create:
		return errNoFleet(to.Tenant, to.Fleet)
	case to.ExpectRevision != nil && *to.ExpectRevision != f.GetRevision():
		return refuse(wire.CodeRevisionConflict, "fleet %q is at revision %d, not %d", to.Fleet, f.GetRevision(), *to.ExpectRevision)
	}
	return nil
}

// proposeChange is like propose, for a command that is or contains the change set ch, which may be
// nil. It translates the change if necessary, and again whenever another write gets in between.
func (s *Server) proposeChange(c *call, raw []byte, command *fsmpb.Command, ch *changeRequest) (*fsmpb.Result, error) {
	var err error
	if command.Idempotency, err = c.idempotency(raw); err != nil {
		return nil, err
	}
	if ch == nil || !ch.request.MayTranslate(s.deps.Cluster.State()) {
		if err := s.guardCertificates(c, command, ch); err != nil {
			return nil, err
		}
		r, err := s.sendProbed(c, command, ch)
		return r, ch.relocateError(err)
	}
	r, err := s.proposeTranslated(c, command, ch)
	if errors.Is(err, errProbeFirst) {
		if err := s.probeBeforeWrite(c); err != nil {
			return nil, err
		}
		r, err = s.proposeTranslated(c, command, ch)
	}
	if err == nil {
		s.probeAfterWrite(c)
	}
	return r, err
}

// errProbeFirst interrupts a change for its probe, which must not keep the fleet's other changes waiting.
var errProbeFirst = errors.New("the change must be probed first")

// proposeTranslated translates and proposes a change while it has the fleet's turn.
func (s *Server) proposeTranslated(c *call, command *fsmpb.Command, ch *changeRequest) (*fsmpb.Result, error) {
	c.endTurn()
	done, err := s.translations.Serialize(c.ctx, ch.request.Tenant, ch.request.Fleet)
	if err != nil {
		return nil, err
	}
	defer done()
	for c.ctx.Err() == nil {
		// The secrets and certificates must be up to date, and Apply checks only the revision.
		st, err := s.confirmed(c.ctx)
		if err != nil {
			return nil, err
		}
		if len(ch.request.Documents) > 0 && st.FeatureLevel() < fsm.LevelDocuments {
			return nil, notFinalized(fsm.LevelDocuments, st)
		}
		if err := s.translate(c, st, ch); err != nil {
			return c.replayOr(st, command.Idempotency, err)
		}
		complete, err := s.withSessionKeys(c, st, command, ch)
		if err != nil {
			return nil, err
		}
		if err := s.guardCertificates(c, complete, ch); err != nil {
			return nil, err
		}
		if err := s.planProbes(c, st, complete, ch); err != nil {
			return nil, err
		}
		if c.probes.isDue() {
			return nil, errProbeFirst
		}
		r, err := s.send(c, complete)
		if err == nil && !c.replayed {
			c.probes.finishPlan()
		}
		if fsm.CodeOf(err) != fsm.CodeTranslationStale {
			return r, ch.relocateError(err)
		}
	}
	return nil, c.ctx.Err()
}

// explainTimeout adds advice to the error of a request whose documents used up its time. If the time
// ends just before the proposal, the cluster reports that as no_leader, although it has a leader.
func (c *call) explainTimeout(err error) error {
	if err == nil || c.documents == 0 || !errors.Is(c.ctx.Err(), context.DeadlineExceeded) {
		return err
	}
	if code := problemOf(err).Code; code != wire.CodeTimeout && code != wire.CodeNoLeader {
		return err
	}
	return refuse(wire.CodeTimeout, "the request timed out on the control plane node, and nothing was stored; "+
		"validating a new document takes about a millisecond, and the request has %d: "+
		"try again, or apply fewer documents at a time", c.documents)
}

// replayOr returns the original result of a repeated request, which need not be valid for the
// current state. For a new request it returns refusal.
func (c *call) replayOr(st *fsm.State, key *fsmpb.IdempotencyKey, refusal error) (*fsmpb.Result, error) {
	probe := &fsmpb.Command{
		By: c.principal.Shown(), Idempotency: key,
		Op: &fsmpb.Command_ChangeFleet{ChangeFleet: &fsmpb.ChangeFleet{Tenant: c.param("tenant")}},
	}
	_, results, _ := st.Apply(st.Index()+1, &fsmpb.Entry{Stamp: st.Stamp(), Commands: []*fsmpb.Command{probe}})
	r := results[0]
	if r.GetReplayed() {
		c.index, c.replayed = r.GetIndex(), true
	} else if fsm.Code(r.GetCode()) != fsm.CodeIdempotencyMismatch {
		return nil, refusal
	}
	return r, fsm.ResultError(r)
}

// previewChange is like tryOut, for commands that include the change set ch, which may be nil.
// It does not check the feature level: documents can be previewed before an upgrade is finalized.
func (s *Server) previewChange(c *call, ch *changeRequest, commands ...*fsmpb.Command) (before, after *fsm.State, r *fsmpb.Result, err error) {
	if before, err = s.confirmed(c.ctx); err != nil {
		return nil, nil, nil, err
	}
	if ch != nil && ch.request.MayTranslate(before) {
		// A fleet translates one change at a time, but a viewer can name any number of missing ones.
		if _, exists := before.Fleet(ch.request.Tenant, ch.request.Fleet); !exists {
			if err := c.reserve(maxTranslatedBytes); err != nil {
				return nil, nil, nil, err
			}
		}
		if err := s.translate(c, before, ch); err != nil {
			return nil, nil, nil, err
		}
		last := len(commands) - 1
		if commands[last], err = s.withSessionKeys(c, before, commands[last], ch); err != nil {
			return nil, nil, nil, err
		}
		if ch.plan != nil && before.FeatureLevel() < fsm.LevelDocuments {
			commands = slices.Insert(commands, 0, raiseLevel(fsm.LevelDocuments))
			advice := problemOf(notFinalized(fsm.LevelDocuments, before)).Detail
			ch.plan.Notices = append(ch.plan.Notices, wire.FieldError{
				Code: wire.CodeNotFinalized, Detail: "documents cannot be stored yet; " + advice,
			})
		}
	}
	after, r, err = c.simulate(before, commands...)
	if err == nil {
		err = s.guardCertificates(c, commands[len(commands)-1], ch)
	}
	return before, after, r, ch.relocateError(err)
}

func raiseLevel(level uint32) *fsmpb.Command {
	return &fsmpb.Command{Op: &fsmpb.Command_RaiseLevel{RaiseLevel: &fsmpb.RaiseLevel{Level: level}}}
}

// relocateError makes the paths in a rejection from Apply refer to the request. ch may be nil.
func (ch *changeRequest) relocateError(err error) error {
	e, ok := errors.AsType[*fsm.Error](err)
	if !ok || ch == nil || ch.plan == nil {
		return err
	}
	return &fsm.Error{Code: e.Code, Detail: e.Detail, Errors: ch.plan.Relocate(e.Errors)}
}
