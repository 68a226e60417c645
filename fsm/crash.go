package fsm

import (
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

const (
	// crashInterval is the minimum time between two recorded crashes of one proxy. The agent's facts
	// always have the latest crash.
	crashInterval = 10 * time.Minute
	// maxCrashFieldBytes is the length to which each string in a crash summary is truncated.
	maxCrashFieldBytes = 64
)

// CrashDue reports whether RecordCrash would record the exit of an Envoy instance. Agents repeat
// their last exit in every report, so a node checks this before it proposes the command.
func CrashDue(agent *fsmpb.Agent, instance string, now time.Time) bool {
	return agent.Crash == nil ||
		agent.Crash.Instance != crashField(instance) && now.UnixNano()-agent.CrashRecordedAt >= int64(crashInterval)
}

// crashField copies its result, so that the state does not retain a long original.
func crashField(s string) string {
	return strings.Clone(strings.ToValidUTF8(s[:min(len(s), maxCrashFieldBytes)], ""))
}

func (t *transition) recordCrash(c *fsmpb.RecordCrash) (*fsmpb.Result, *Error) {
	old, ok := t.access.Agent(c.GetTenant(), c.GetId())
	if !ok || old.Enrolment != c.Enrolment {
		return nil, Refusal(CodeAgentNotFound, "tenant %q has no agent %q", c.GetTenant(), c.GetId())
	}
	if c.Crash == nil {
		return t.recordStall(old, c), nil
	}
	if !CrashDue(old, c.Crash.Instance, time.Unix(0, t.stamp)) {
		return unchanged(), nil
	}
	agent := proto.CloneOf(old)
	agent.CrashRecordedAt = t.stamp
	agent.Crash = &fsmpb.Crash{
		At: min(c.Crash.At, t.stamp), ExitCode: c.Crash.ExitCode, Signal: crashField(c.Crash.Signal), OomKilled: c.Crash.OomKilled,
		EnvoyVersion: crashField(c.Crash.EnvoyVersion), Instance: crashField(c.Crash.Instance),
	}
	if t.level >= LevelOperations {
		agent.Crash.Hang = crashField(c.Crash.Hang)
	}
	t.replaceAgent(old, agent)
	if !t.outbox.proxiesFull() {
		t.emit(&fsmpb.Event{Tenant: agent.Tenant, Fleet: agent.Fleet, Data: &fsmpb.Event_ProxyCrashed{
			ProxyCrashed: &fsmpb.ProxyCrashed{Proxy: agent.Id, Crash: agent.Crash},
		}})
	}
	return &fsmpb.Result{}, nil
}
