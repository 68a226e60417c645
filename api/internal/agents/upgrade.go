package agents

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/api/internal/decode"
	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/fsm/rolloutstate"
	"github.com/org/envoy-control-plane/internal/agent/upgrade"
)

// maxUpgradeBake is the longest bake time of an Envoy upgrade. A longer one gets invalid_argument.
const maxUpgradeBake = time.Hour

var envoyVersions = regexp.MustCompile(`^\d{1,4}\.\d{1,4}[!-.0-~]{0,32}$`)

func (s *Service) getUpgrade(c *rest.Call, st *fsm.State) (any, error) {
	f, err := rest.FleetOf(c, st)
	if err != nil {
		return nil, err
	}
	u, ok := st.Upgrade(f.Tenant, f.Name)
	if !ok {
		p := problem.New(wire.CodeNoUpgrade, "fleet %q has no upgrades yet", f.Name)
		p.Status = http.StatusNotFound
		return nil, p
	}
	// Without a time to count from, silence fails no machine: that is the leader's decision.
	view := s.upgradeView(c, st, upgrade.Watched(u))
	view.Since = view.Now
	return upgradeJSON(view, u), nil
}

func (s *Service) upgradeView(c *rest.Call, st *fsm.State, ids []string) upgrade.View {
	reports := s.Reports(c.Ctx, &fsmpb.AgentsQuery{Tenant: c.Param("tenant"), Proxies: ids, Brief: true})
	return upgrade.View{State: st, Reports: reports, Now: time.Now()}
}

func upgradeJSON(view upgrade.View, u *fsmpb.Upgrade) *wire.Upgrade {
	out := &wire.Upgrade{
		ID: u.Id, State: strings.ToLower(u.State.String()), Reason: u.Reason, Wave: u.Wave, Bake: rest.FormatMillis(u.BakeMs),
		By: u.By, Started: rest.Time(u.StartedAt), Ended: rest.Time(u.EndedAt),
	}
	targets, waiting := map[string]bool{}, ""
	for _, m := range u.Machines {
		p := view.Progress(u, m)
		if u.State != fsmpb.Upgrade_RUNNING {
			p.State = m.State // once none is shown as restarting, the next attempt must be able to start
		}
		out.Machines = append(out.Machines, wire.UpgradeMachine{
			ID: m.Id, Zone: m.Zone, Wave: m.Wave, State: strings.ToLower(p.State.String()), Detail: p.Detail,
		})
		out.Waves, targets[fsm.UpgradeTarget(u, m)] = max(out.Waves, m.Wave), true
		if p.Waiting {
			waiting = cmp.Or(waiting, m.Id+": "+p.Detail)
		}
	}
	slices.SortStableFunc(out.Machines, func(a, b wire.UpgradeMachine) int { return cmp.Compare(a.Wave, b.Wave) })
	out.To = strings.Join(slices.Sorted(maps.Keys(targets)), ", ")
	if u.Revert {
		out.Reverts = u.Version
	}
	if u.State == fsmpb.Upgrade_RUNNING {
		out.Reason = cmp.Or(upgradeBlocker(view.State, u), waiting)
	}
	return out
}

// upgradeBlocker describes a wait that is unlikely to end without an operator. Unlike the agents'
// reports, it is known from the start.
func upgradeBlocker(st *fsm.State, u *fsmpb.Upgrade) string {
	f, _ := st.Fleet(u.Tenant, u.Fleet)
	r, _ := st.Rollout(u.Tenant, u.Fleet, f.GetRevision())
	switch {
	case st.ReadOnly() != nil:
		return "waiting until the cluster is no longer read-only"
	case rolloutstate.IsPaused(r) && f.GetProof().GetStable() != f.GetRevision():
		return fmt.Sprintf("waiting for revision %d to become stable, but its rollout is paused; see `ecpctl rollout status`", r.To)
	}
	return ""
}

func (s *Service) startUpgrade(c *rest.Call) (*rest.Response, error) {
	raw, err := c.Body()
	if err != nil {
		return nil, err
	}
	var in wire.UpgradeStart
	d := rest.DecodeBody(raw, &in)
	command := decodeWaves(d, in.Batch, in.Bake)
	command.Version, command.Partial = strings.TrimPrefix(in.To, "v"), in.Partial
	if (d.Valid("to") || !d.Present("to")) && !envoyVersions.MatchString(command.Version) {
		d.Fail(wire.CodeInvalid, "to", `must be an Envoy version such as "1.40.2", not %.40q`, in.To)
	}
	if err := d.Err(); err != nil {
		return nil, err
	}
	return s.startAttempt(c, raw, command)
}

func (s *Service) revertUpgrade(c *rest.Call) (*rest.Response, error) {
	raw, err := c.Body()
	if err != nil {
		return nil, err
	}
	var in wire.UpgradeRevert
	d := rest.DecodeBody(raw, &in)
	command := decodeWaves(d, in.Batch, in.Bake)
	command.Revert = true
	if err := d.Err(); err != nil {
		return nil, err
	}
	return s.startAttempt(c, raw, command)
}

func decodeWaves(d *decode.Decoder, batch, bake string) *fsmpb.StartUpgrade {
	command := &fsmpb.StartUpgrade{BatchPercent: upgrade.DefaultBatchPercent, BakeMs: upgrade.DefaultBake.Milliseconds()}
	d.Parse("batch", batch, `a number of machines such as "5", or a share from "1%" to "100%"`, func(text string) bool {
		number, percent := strings.CutSuffix(text, "%")
		n, err := strconv.ParseUint(number, 10, 32)
		if percent {
			command.BatchPercent = uint32(n)
		} else {
			command.Batch = uint32(n)
		}
		return err == nil && n > 0 && command.BatchPercent <= 100
	})
	d.Parse("bake", bake, `a duration of at most an hour, such as "30s"`, func(text string) bool {
		return decode.Millis(&command.BakeMs)(text) && command.BakeMs >= 0 && command.BakeMs <= maxUpgradeBake.Milliseconds()
	})
	return command
}

// startAttempt adds the agents' readiness to a command, and proposes it.
func (s *Service) startAttempt(c *rest.Call, raw []byte, command *fsmpb.StartUpgrade) (*rest.Response, error) {
	st, err := s.node.ConfirmedState(c.Ctx)
	if err != nil {
		return nil, err
	}
	command.Tenant, command.Fleet, command.Order = c.Param("tenant"), c.Param("fleet"), strings.ToLower(rand.Text()[:12])
	var agents []*fsmpb.Agent
	var ids []string
	for agent := range st.Access().Agents(command.Tenant, "") {
		if agent.Fleet == command.Fleet {
			agents, ids = append(agents, agent), append(ids, agent.Id)
		}
	}
	view := s.upgradeView(c, st, ids)
	for _, agent := range agents {
		if r := view.Readiness(agent, command); r != nil {
			command.Machines = append(command.Machines, r)
		}
	}
	return s.changeUpgrade(c, raw, &fsmpb.Command{Op: &fsmpb.Command_StartUpgrade{StartUpgrade: command}})
}

func (s *Service) cancelUpgrade(c *rest.Call) (*rest.Response, error) {
	return s.changeUpgrade(c, nil, &fsmpb.Command{Op: &fsmpb.Command_CancelUpgrade{
		CancelUpgrade: &fsmpb.CancelUpgrade{Tenant: c.Param("tenant"), Fleet: c.Param("fleet")},
	}})
}

// changeUpgrade responds with the upgrade's current state, also to a retry. Storing the first response
// would cost as much memory as the upgrade itself.
func (s *Service) changeUpgrade(c *rest.Call, raw []byte, command *fsmpb.Command) (*rest.Response, error) {
	r, err := s.node.Propose(c, raw, command)
	if err != nil {
		return nil, err
	}
	st, err := s.node.Cluster.WaitApplied(c.Ctx, r.GetIndex())
	if err != nil {
		return nil, problem.New(wire.CodeOutcomeUnknown, "the request was applied, but this node cannot show the upgrade yet")
	}
	body, err := s.getUpgrade(c, st)
	return rest.NewResponse(body), err
}
