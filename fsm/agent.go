package fsm

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"iter"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// An agent enrols its machine with a join token, and authenticates with its registered key from then
// on. Its certificates carry the record's enrolment ID, so they are valid only while the record
// exists. Signing and renewal therefore need no write.

// maxAgentIDBytes is the maximum length of an agent's proxy ID. A longer ID gets invalid_argument.
const maxAgentIDBytes = 253

// DepartedAfter is the time without a join, sync or xDS stream after which an ephemeral agent has
// departed. Until then, another machine that joins with its proxy ID gets id_taken.
const DepartedAfter = 2 * time.Minute

// Agent returns the agent of a tenant's proxy.
func (a *Access) Agent(tenant, id string) (*fsmpb.Agent, bool) { return a.agents.Get(key(tenant, id)) }

// AgentByKey returns the agent whose public key has the given SHA-256 hash.
func (a *Access) AgentByKey(hash []byte) (*fsmpb.Agent, bool) { return a.agentsByKey.Get(hash) }

// Agents yields a tenant's agents whose IDs sort after the given one, in order.
func (a *Access) Agents(tenant, after string) iter.Seq[*fsmpb.Agent] {
	return values(a.agents, prefix(tenant), after)
}

// AllAgents yields the agents of all tenants, ordered by tenant and ID.
func (a *Access) AllAgents() iter.Seq[*fsmpb.Agent] { return values(a.agents, nil, "") }

// Enrolled reports whether a certificate that was issued to an agent is still trusted.
func (a *Access) Enrolled(tenant, fleet, id, enrolment string) bool {
	agent, ok := a.Agent(tenant, id)
	return ok && agent.Fleet == fleet && agent.Enrolment == enrolment
}

func (a *Access) insertAgent(agent *fsmpb.Agent) {
	a.agents = a.agents.Insert(key(agent.Tenant, agent.Id), agent)
	a.agentsByKey = a.agentsByKey.Insert(agent.KeyHash, agent)
	a.agentsByFleet = a.agentsByFleet.Insert(key(agent.Tenant, agent.Fleet, agent.Id), agent)
}

// replaceAgent deletes old and stores agent. Either may be nil.
func (t *transition) replaceAgent(old, agent *fsmpb.Agent) {
	access := *t.access
	if old != nil {
		access.agents = access.agents.Delete(key(old.Tenant, old.Id))
		access.agentsByKey = access.agentsByKey.Delete(old.KeyHash)
		access.agentsByFleet = access.agentsByFleet.Delete(key(old.Tenant, old.Fleet, old.Id))
		t.budget.free(old.Tenant, agentUsage(old))
	}
	if agent != nil {
		access.insertAgent(agent)
		t.budget.charge(agent.Tenant, agentUsage(agent))
	}
	t.access = &access
}

// CheckAgentID returns an error unless an agent may use id as its proxy ID. xDS accepts only printable
// IDs, and Apply cannot use Unicode's definition of that, because it changes between Go versions.
func CheckAgentID(id string) *Error {
	invalid := func(r rune) bool { return r <= ' ' || r > '~' || r == '/' }
	if id == "" || id == "." || id == ".." || len(id) > maxAgentIDBytes || strings.ContainsFunc(id, invalid) {
		return Refusal(CodeInvalid, "%+.80q is not a valid proxy ID: use 1 to %d printable ASCII characters, "+
			"without spaces or slashes", id, maxAgentIDBytes)
	}
	return nil
}

func (t *transition) joinAgent(c *fsmpb.JoinAgent) (*fsmpb.Result, *Error) {
	if len(c.GetKeyHash()) != sha256.Size || c.Enrolment == "" {
		return nil, Refusal(CodeInvalid, "an agent needs the hash of its key and an enrolment ID")
	}
	// A retry must succeed even though the first attempt may have used up the token.
	self, enrolled := t.access.AgentByKey(c.KeyHash)
	if enrolled && bytes.Equal(self.TokenHash, c.TokenHash) && cmp.Or(c.Id, self.Id) == self.Id {
		return &fsmpb.Result{Unchanged: true, Agent: self}, nil
	}
	k, err := t.usableJoinToken(c)
	if err != nil {
		return nil, err
	}
	switch {
	case enrolled && self.Tenant == k.Tenant && self.Fleet == k.Fleet && cmp.Or(c.Id, k.Proxy, self.Id) == self.Id:
		return &fsmpb.Result{Unchanged: true, Agent: self}, nil
	case enrolled:
		return nil, Refusal(CodeIDTaken, "this machine's key is already enrolled as proxy %q of fleet %q; run `ecp-agent leave` first, "+
			"or delete the agent's data directory if this machine is a clone", self.Id, self.Fleet)
	}
	id := cmp.Or(c.Id, k.Proxy, c.DefaultId)
	err = cmp.Or(CheckAgentID(id), t.checkIDFree(k, id, c.Departed), t.refuseTenant(k.Tenant), t.writableForTraffic())
	if err != nil {
		return nil, err
	}
	if old, ok := t.access.Agent(k.Tenant, id); ok {
		t.dropAgent(old, fsmpb.AgentRemoved_REPLACED, "")
	}
	used := proto.CloneOf(k)
	used.Used++
	t.replaceJoinToken(k, used)
	agent := &fsmpb.Agent{
		Tenant: k.Tenant, Fleet: k.Fleet, Id: id, KeyHash: c.KeyHash, Enrolment: c.Enrolment,
		Ephemeral: k.Ephemeral, Xds: k.Xds, JoinToken: k.Name, TokenHash: k.Hash, Index: t.index, At: t.stamp,
	}
	t.replaceAgent(nil, agent)
	t.emit(&fsmpb.Event{Tenant: k.Tenant, Fleet: k.Fleet, Data: &fsmpb.Event_AgentJoined{AgentJoined: &fsmpb.AgentJoined{
		Proxy: id, Enrolment: c.Enrolment, JoinToken: k.Name, Ephemeral: k.Ephemeral,
	}}})
	// Only the token names the tenant, so attempt cannot check the quota.
	return &fsmpb.Result{Created: true, Agent: agent}, t.refuseGrowth(k.Tenant)
}

// usableJoinToken returns the token of a join, unless it does not admit the machine.
func (t *transition) usableJoinToken(c *fsmpb.JoinAgent) (*fsmpb.JoinToken, *Error) {
	k, ok := t.access.JoinTokenByHash(c.TokenHash)
	if !ok {
		return nil, Refusal(CodeTokenNotFound, "the join token is unknown: it was revoked or replaced, expired long ago, "+
			"predates a restore, or belongs to another cluster; create a new one with `ecpctl join-tokens create`")
	}
	if err := unusable(k, t.stamp); err != nil {
		return nil, err
	}
	if k.Proxy != "" && cmp.Or(c.Id, k.Proxy) != k.Proxy {
		return nil, Refusal(CodeForbidden, "join token %q is only for proxy %q, not %.80q; join with --id %s", k.Name, k.Proxy, c.Id, k.Proxy)
	}
	_, err := t.fleet(k.Tenant, k.Fleet) // a restore may have removed it
	return k, err
}

// checkIDFree returns an error if the bearer of a token may not enrol with a proxy ID. The messages
// name no other fleet, since the bearer has no role in it.
func (t *transition) checkIDFree(k *fsmpb.JoinToken, id, departed string) *Error {
	holder, held := t.access.Agent(k.Tenant, id)
	p, known := t.Proxy(k.Tenant, id)
	switch {
	case held && holder.Fleet != k.Fleet:
		return Refusal(CodeIDTaken, "proxy ID %q belongs to an agent of another fleet; choose another ID with --id, "+
			"or run `%s agents remove %[1]s`", id, ecpctl(k.Tenant))
	case held && k.Proxy == "" && !t.replacesDeparted(k, holder, departed):
		return Refusal(CodeIDTaken, "proxy ID %q belongs to another machine; choose another ID with --id, or replace that machine: "+
			"run `%s agents remove %[1]s`, or join with a token from `%[3]s --proxy %[1]s`", id, ecpctl(k.Tenant), createCommand(k))
	case !held && known && p.Fleet != k.Fleet && p.Enrolment == "": // a removed agent's proxy does not keep the ID
		return Refusal(CodeIDTaken, "proxy ID %q belongs to a proxy of another fleet; choose another ID with --id, "+
			"or stop that proxy and run `%s delete proxy %[1]s`", id, ecpctl(k.Tenant))
	}
	return nil
}

// replacesDeparted reports whether a token may replace an agent of its fleet. Syncs are not in the
// log, so the proposer names the enrolment that it found silent. The agent may have connected or
// been replaced since.
func (t *transition) replacesDeparted(k *fsmpb.JoinToken, holder *fsmpb.Agent, departed string) bool {
	return t.level >= LevelCanaries && k.Ephemeral && holder.Ephemeral && holder.Enrolment == departed &&
		t.stamp-t.AgentLastActive(holder, t.stamp) >= int64(DepartedAfter)
}

// AgentLastActive returns the log time of an agent's last recorded activity: its join, a crash report
// or the end of its proxy's last stream. It returns now if the proxy is or may be connected.
func (s *State) AgentLastActive(agent *fsmpb.Agent, now int64) int64 {
	p, known := s.Proxy(agent.Tenant, agent.Id)
	if len(p.GetStreams()) > 0 || !known && s.overProxies(agent.Tenant) { // see expiredAgents
		return now
	}
	return max(agent.At, agent.CrashRecordedAt, p.GetChangedAt())
}

// removeAgent, like every revocation, works while the cluster is read-only or the outbox is full.
func (t *transition) removeAgent(c *fsmpb.RemoveAgent) (*fsmpb.Result, *Error) {
	agent, ok := t.access.Agent(c.GetTenant(), c.GetId())
	if !ok || cmp.Or(c.Enrolment, agent.Enrolment) != agent.Enrolment {
		return nil, Refusal(CodeAgentNotFound, "tenant %q has no agent %q", c.GetTenant(), c.GetId())
	}
	cause := fsmpb.AgentRemoved_REMOVED
	if c.Left {
		cause = fsmpb.AgentRemoved_LEFT
	}
	t.dropAgent(agent, cause, c.Message)
	return &fsmpb.Result{}, nil
}

// dropAgent deletes an agent. Every deletion has an event, because the archive replays these events
// in a cluster that was restored from an older backup.
func (t *transition) dropAgent(agent *fsmpb.Agent, cause fsmpb.AgentRemoved_Cause, message string) {
	t.replaceAgent(agent, nil)
	t.emit(&fsmpb.Event{Tenant: agent.Tenant, Fleet: agent.Fleet, Data: &fsmpb.Event_AgentRemoved{
		AgentRemoved: &fsmpb.AgentRemoved{Proxy: agent.Id, Enrolment: agent.Enrolment, Cause: cause, Message: message},
	}})
}

// agentsOf returns the agents of a fleet, or of the whole tenant if fleet is empty.
func (s *State) agentsOf(tenant, fleet string) []*fsmpb.Agent {
	return slices.Collect(values(s.access.agentsByFleet, scope(tenant, fleet), ""))
}

// dropEnrolment deletes the agents, join tokens and upgrade of a fleet, or of the whole tenant if
// fleet is empty, so that the next owner of the name does not inherit them.
func (t *transition) dropEnrolment(tenant, fleet string) {
	t.dropUpgrades(tenant, fleet)
	for _, agent := range t.agentsOf(tenant, fleet) {
		t.dropAgent(agent, fsmpb.AgentRemoved_DELETED, "")
	}
	for k := range t.access.JoinTokens(tenant, fleet) {
		t.replaceJoinToken(k, nil)
	}
}

// dropRevokedAgent removes the agent whose proxy used a revoked certificate, since the agent would
// otherwise obtain a new one. The certificate must have been issued to this agent: anyone with a
// fleet-wide certificate can claim the same proxy ID.
func (t *transition) dropRevokedAgent(c *fsmpb.RevokeCertificate) {
	for agent := range t.access.AllAgents() {
		p, _ := t.Proxy(agent.Tenant, agent.Id)
		revoked := func(s *fsmpb.Stream) bool { return s.Certificate == c.Fingerprint && s.Enrolment == agent.Enrolment }
		last := &fsmpb.Stream{Certificate: p.GetCredential().GetFingerprint(), Enrolment: p.GetEnrolment()}
		if revoked(last) || slices.ContainsFunc(p.GetStreams(), revoked) {
			t.dropAgent(agent, fsmpb.AgentRemoved_REVOKED, c.Message)
		}
	}
}

// expiredAgents yields the ephemeral agents whose proxies have been disconnected since before a log
// time, or have not connected since they joined before that time.
func (s *State) expiredAgents(before int64) iter.Seq[*fsmpb.Agent] {
	return func(yield func(*fsmpb.Agent) bool) {
		for agent := range s.access.AllAgents() {
			if !agent.Ephemeral || agent.At >= before {
				continue
			}
			// While the quota for proxy records is exhausted, a proxy without one may be connected.
			p, known := s.Proxy(agent.Tenant, agent.Id)
			gone := known && disconnectedSince(p, before) || !known && !s.overProxies(agent.Tenant)
			if gone && !yield(agent) {
				return
			}
		}
	}
}

// dropOrphanedEnrolment deletes the agents and join tokens of tenants that an in-place restore has
// deleted, or replaced by another tenant of the same name. All others stay, even if the backup lacks
// their fleet: a restore must neither undo a removal nor lock machines out.
func (t *transition) dropOrphanedEnrolment() {
	for was := range t.before.Tenants("") {
		if now, ok := t.Tenant(was.Name); !ok || now.CreatedIndex != was.CreatedIndex {
			t.dropEnrolment(was.Name, "")
		}
	}
}
