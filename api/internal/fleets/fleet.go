package fleets

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/api/internal/pipeline"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/fsm/rolloutstate"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

// headcount holds the proxy counts of a fleet.
type headcount struct{ all, connected, rejected int }

// countProxies counts the proxies of a fleet.
func countProxies(st *fsm.State, f *fsmpb.Fleet) (n headcount) {
	for p := range st.ProxiesOf(f.GetTenant(), f.GetName()) {
		n.all++
		if len(p.GetStreams()) > 0 {
			n.connected++
			if len(p.GetRejections()) > 0 {
				n.rejected++
			}
		}
	}
	return n
}

func (s *Service) fleetJSON(ctx context.Context, st *fsm.State, f *fsmpb.Fleet, n headcount) wire.Fleet {
	last, _ := st.Rollout(f.GetTenant(), f.GetName(), 0)
	out := wire.Fleet{
		Name: f.GetName(), Tenant: f.GetTenant(), Revision: f.GetRevision(), Index: f.GetIndex(),
		Stable: f.GetProof().GetStable(), State: rolloutState(last), Reason: cmp.Or(SiteReason(st, last), waitsFor(last, n)),
		Labels: rest.LabelsJSON(f.GetLabels()), Settings: settingsJSON(f.GetSettings()),
		Proxies: n.all, Connected: n.connected, Rejected: n.rejected, AwaitsApproval: rolloutstate.AwaitsApproval(last),
		NeedsRetranslation: s.deps.Translations.NeedsRetranslation(ctx, st, f.GetTenant(), f.GetName()),
	}
	if result := cmp.Or(CulpritOf(st, last), last).GetSites().GetResult(); result >= fsmpb.SiteCheck_SUSPECT && out.State != wire.RolloutDegraded {
		out.SiteFinding = strings.ToLower(result.String())
	}
	if last.GetProxy() != "" && out.Reason == last.GetReason() {
		out.Reason = s.explainedRollout(ctx, st, last).Reason
	}
	if newest, ok := st.Revision(f.GetTenant(), f.GetName(), f.GetRevision()); ok {
		out.Changed = &wire.FleetChange{At: rest.Time(newest.Info.GetAt()), By: newest.Info.GetBy(), Message: newest.Info.GetMessage()}
	}
	return out
}

var probeModes = [...]string{
	fsmpb.FleetSettings_PROBE_REPORT: wire.ProbeReport,
	fsmpb.FleetSettings_PROBE_REFUSE: wire.ProbeRefuse,
	fsmpb.FleetSettings_PROBE_OFF:    wire.ProbeOff,
}

var changeModes = [...]string{
	fsmpb.FleetSettings_CHANGES_DEPENDENT:   wire.ChangesDependent,
	fsmpb.FleetSettings_CHANGES_INDEPENDENT: wire.ChangesIndependent,
}

func settingsJSON(s *fsmpb.FleetSettings) wire.FleetSettings {
	return wire.FleetSettings{
		RevisionHistoryLimit: s.GetRevisionHistoryLimit(), Strategy: pipeline.StrategyJSON(s.GetStrategy()), SiteCheck: siteCheckModes[s.GetSiteCheck()],
		Probe: probeModes[s.GetProbe()], Changes: changeModes[s.GetChanges()],
	}
}

func (s *Service) getFleet(c *rest.Call, st *fsm.State) (any, error) {
	f, err := rest.FleetOf(c, st)
	if err != nil {
		return nil, err
	}
	return s.fleetJSON(c.Ctx, st, f, countProxies(st, f)), nil
}

// maxHistoryLimit is the revision_history_limit setting of a fleet. A higher value gets
// invalid_argument.
const maxHistoryLimit = 10_000

// decodeFleet applies the body of a PUT or PATCH of a fleet to a command. Fields that the body
// omits are left unchanged.
func decodeFleet(raw []byte, to *fsmpb.PutFleet) error {
	var in wire.FleetPatch
	d := rest.DecodeBody(raw, &in)
	if in.Labels != nil {
		to.Labels = decodeLabels(d, in.Labels)
	}
	if s := in.Settings; s != nil {
		to.Settings = &fsmpb.FleetSettings{}
		if n := s.RevisionHistoryLimit; n != nil {
			if to.Settings.RevisionHistoryLimit = *n; *n > maxHistoryLimit {
				d.Fail(wire.CodeInvalid, "settings.revision_history_limit", "must be at most %d, not %d", maxHistoryLimit, *n)
			}
		}
		if s.Strategy != nil {
			to.Settings.Strategy = pipeline.DecodeStrategy(d, "settings.strategy", s.Strategy)
		}
		if s.SiteCheck != nil {
			to.Settings.SiteCheck = fsmpb.SiteCheck_Mode(slices.Index(siteCheckModes[:], *s.SiteCheck))
			if to.Settings.SiteCheck <= 0 {
				d.Fail(wire.CodeInvalid, "settings.site_check", "must be rollback, report or off, not %.40q", *s.SiteCheck)
			}
		}
		if s.Probe != nil {
			to.Settings.Probe = fsmpb.FleetSettings_Probe(slices.Index(probeModes[:], *s.Probe))
			if to.Settings.Probe <= 0 {
				d.Fail(wire.CodeInvalid, "settings.probe", "must be report, refuse or off, not %.40q", *s.Probe)
			}
		}
		if s.Changes != nil {
			to.Settings.Changes = fsmpb.FleetSettings_Changes(slices.Index(changeModes[:], *s.Changes))
			if to.Settings.Changes <= 0 {
				d.Fail(wire.CodeInvalid, "settings.changes", "must be dependent or independent, not %.40q", *s.Changes)
			}
		}
	}
	if to.Keep != nil {
		to.Keep = &fsmpb.KeepFleet{
			Labels:               !d.Present("labels"),
			RevisionHistoryLimit: !d.Present("settings.revision_history_limit"),
			Strategy:             !d.Present("settings.strategy"),
		}
	}
	return d.Err()
}

func (s *Service) putFleet(c *rest.Call) (*rest.Response, error) {
	raw, err := c.Body()
	if err != nil {
		return nil, err
	}
	return s.writeFleet(c, raw, &fsmpb.PutFleet{Tenant: c.Param("tenant"), Name: c.Param("fleet")})
}

// patchFleet changes the fields in the body and keeps the rest.
func (s *Service) patchFleet(c *rest.Call) (*rest.Response, error) {
	raw, err := c.Body()
	if err != nil {
		return nil, err
	}
	st, err := s.node.ConfirmedState(c.Ctx)
	if err != nil {
		return nil, err
	}
	if _, err := rest.FleetOf(c, st); err != nil {
		if first, _ := c.Recall(st, raw); first == nil { // a repeated request outlives the fleet
			return nil, err
		}
	}
	command := &fsmpb.PutFleet{Tenant: c.Param("tenant"), Name: c.Param("fleet"), Keep: &fsmpb.KeepFleet{}}
	return s.writeFleet(c, raw, command)
}

// writeFleet applies the body to command, proposes it, and responds with the resulting fleet.
func (s *Service) writeFleet(c *rest.Call, raw []byte, command *fsmpb.PutFleet) (*rest.Response, error) {
	if err := decodeFleet(raw, command); err != nil {
		return nil, err
	}
	if err := s.keepOmittedSettings(c, command); err != nil {
		return nil, err
	}
	_, exists := s.node.State().Fleet(command.Tenant, command.Name)
	omitted := command.GetSettings().GetSiteCheck() == 0
	// The controller's fleets only report, because Kubernetes applies routes and Deployments in any order.
	if omitted && !exists && command.Labels[kinds.LabelManagedBy] != "" {
		command.Settings = cmp.Or(command.Settings, &fsmpb.FleetSettings{})
		command.Settings.SiteCheck = fsmpb.SiteCheck_REPORT
	}
	r, err := s.node.Propose(c, raw, &fsmpb.Command{Op: &fsmpb.Command_PutFleet{PutFleet: command}})
	if err != nil {
		return nil, err
	}
	labels := command.Labels
	var settings *fsmpb.FleetSettings
	if command.Keep != nil {
		st, err := s.node.Cluster.WaitApplied(c.Ctx, r.GetIndex())
		if err != nil {
			return nil, s.node.OutcomeUnknownError(c, err)
		}
		f, _ := st.Fleet(command.Tenant, command.Name)
		labels, settings = f.GetLabels(), f.GetSettings()
	} else {
		f, _ := s.node.StateAfter(c, r).Fleet(command.Tenant, command.Name)
		settings = settingsAfterPut(command.Settings, f.GetSettings())
	}
	return &rest.Response{Status: rest.WriteStatus(r), Body: wire.FleetWritten{
		Name: command.Name, Tenant: command.Tenant, Revision: r.GetRevision(), Index: r.GetIndex(),
		Labels: rest.LabelsJSON(labels), Settings: settingsJSON(settings), Unchanged: r.GetUnchanged(),
	}}, nil
}

// keepOmittedSettings makes a PUT without settings keep those of an existing fleet. A script that repeats
// the PUT with which it created the fleet would otherwise erase a strategy that requires approval.
func (s *Service) keepOmittedSettings(c *rest.Call, command *fsmpb.PutFleet) error {
	if command.Keep != nil || command.Settings != nil {
		return nil
	}
	st, err := s.node.ConfirmedState(c.Ctx)
	if err != nil {
		return err
	}
	if _, exists := st.Fleet(command.Tenant, command.Name); exists {
		command.Keep = &fsmpb.KeepFleet{RevisionHistoryLimit: true, Strategy: true}
	}
	return nil
}

// settingsAfterPut returns the settings that a PUT has requested, and the stored values of those that
// it has kept. The requested ones take precedence, because the state may be older or newer than the PUT.
func settingsAfterPut(requested, stored *fsmpb.FleetSettings) *fsmpb.FleetSettings {
	settings := cmp.Or(proto.CloneOf(stored), &fsmpb.FleetSettings{})
	// A PUT resets only these two.
	settings.RevisionHistoryLimit = 0
	settings.Strategy = nil
	proto.Merge(settings, requested)
	return settings
}

func (s *Service) deleteFleet(c *rest.Call) (*rest.Response, error) {
	force, err := c.QueryBool("force")
	if err != nil {
		return nil, err
	}
	return s.node.Delete(c, &fsmpb.Command{Op: &fsmpb.Command_DeleteFleet{
		DeleteFleet: &fsmpb.DeleteFleet{Tenant: c.Param("tenant"), Name: c.Param("fleet"), Force: force},
	}})
}
