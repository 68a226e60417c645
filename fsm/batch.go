package fsm

import (
	"slices"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// applyBatch applies several commands of one tenant as a unit. The first error rejects all of them,
// because command restores the previous state. The quota is checked once, after the last command.
// Each command emits its usual events, so subscribers and the archive need not know about batches.
func (t *transition) applyBatch(b *fsmpb.Batch) (*fsmpb.Result, *Error) {
	if err := t.needTenant(b.GetTenant()); err != nil {
		return nil, err
	}
	t.batched = true
	defer func() { t.batched = false }()
	out := &fsmpb.Result{}
	if _, exists := t.Fleet(b.Tenant, b.EnsureFleet); b.EnsureFleet != "" && !exists {
		if _, err := t.putFleet(&fsmpb.PutFleet{Tenant: b.Tenant, Name: b.EnsureFleet}); err != nil {
			return nil, err
		}
		out.Created = true
	}
	out.Unchanged = !out.Created
	var services []string // those whose endpoints change
	for i, c := range b.Commands {
		if !batchable(c) || tenantOf(c) != b.Tenant {
			return nil, Refusal(CodeInvalid, "command %d cannot be part of a batch for tenant %q", i, b.Tenant)
		}
		r, err := t.perform(c)
		if err != nil {
			return nil, err
		}
		if put := c.GetPutEndpoints(); put != nil && !r.Unchanged {
			services = append(services, put.Service)
		}
		out.Parts, out.Unchanged = append(out.Parts, r), out.Unchanged && r.Unchanged
	}
	if !out.Unchanged {
		t.markKept(b.Tenant, b.KeptCertificates, true)
		t.markKept(b.Tenant, b.ReleasableCertificates, false)
	}
	return out, t.requireOwnership(b.Tenant, b.Within, services)
}

// batchable reports whether a command may be part of a batch.
func batchable(c *fsmpb.Command) bool {
	switch c.GetOp().(type) {
	case *fsmpb.Command_ChangeFleet, *fsmpb.Command_PutEndpoints, *fsmpb.Command_PutSecret, *fsmpb.Command_DeleteSecret:
		return true
	}
	return false
}

// requireOwnership rejects a batch that changes the endpoints of a service unless the given fleets,
// and no others, use that service before or after the batch. No fleets means the whole tenant. An
// unused service has no owner: its endpoints would decide where its first user sends requests.
func (t *transition) requireOwnership(tenant string, fleets, services []string) *Error {
	if len(fleets) == 0 {
		return nil
	}
	before := t.before.FleetsUsing(tenant, fsmpb.Reference_ENDPOINTS, services)
	after := t.FleetsUsing(tenant, fsmpb.Reference_ENDPOINTS, services)
	for _, service := range services {
		users := slices.Concat(before[service], after[service])
		if len(users) == 0 {
			return Refusal(CodeForbidden, "no cluster in your fleets uses service %q: apply its endpoints together with "+
				"a cluster that uses them, or ask someone with the operator role for the whole tenant", service)
		}
		if slices.ContainsFunc(users, func(fleet string) bool { return !slices.Contains(fleets, fleet) }) {
			return Refusal(CodeForbidden, "other fleets also use service %q: "+
				"changing its endpoints requires the operator role for the whole tenant", service)
		}
	}
	return nil
}

// VersionNone is the expected version of endpoints or a secret that must not exist yet. Below
// [LevelOutcomes], it is an ordinary version, which nothing has.
const VersionNone = "none"

// isCreateOnly reports whether a write with this expected version requires its target to be absent.
func (t *transition) isCreateOnly(expected string) bool {
	return t.level >= LevelOutcomes && expected == VersionNone
}

// requireVersion rejects a conditional write of endpoints or a secret whose version has changed.
// Below LevelPreconditions the condition is ignored, as it is by older binaries.
func (t *transition) requireVersion(what, name, expected, actual string) *Error {
	if t.isCreateOnly(expected) {
		if actual != "" {
			return Refusal(CodeRevisionConflict, "%s %q already exists", what, name)
		}
		return nil
	}
	if t.level < LevelPreconditions || expected == "" || expected == actual {
		return nil
	}
	return Refusal(CodeRevisionConflict, "%s %q has changed since version %s", what, name, expected)
}

// requireSecrets rejects a change if a secret that it depends on has changed. Secrets change without a
// revision. The change's own batch may have replaced them, so the state before it counts.
func (t *transition) requireSecrets(c *fsmpb.ChangeFleet) *Error {
	if t.level < LevelSiteVersions {
		return nil
	}
	for _, expected := range c.GetExpectSecrets() {
		if x, _ := t.before.Secret(c.Tenant, expected.GetName()); x.GetVersion() != expected.GetVersion() {
			return Refusal(CodeRevisionConflict, "secret %q has changed in the meantime", expected.GetName())
		}
	}
	return nil
}
