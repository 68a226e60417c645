package fsm

import (
	"bytes"
	"encoding/binary"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// A stored response is evicted when it reaches either of these limits. The count is per tenant;
// below LevelBudget, it is for all tenants together.
const (
	maxRemembered = 100_000
	// maxRememberedFor is the lifetime of an Idempotency-Key. After that, a repeated request is
	// treated as a new one.
	maxRememberedFor = int64(24 * 3600 * 1e9)
)

// answers holds the results of recent writes that carried an idempotency key, also of those that were refused.
type answers struct {
	last     uint64                    // order of the newest
	byKey    *table[*fsmpb.Remembered] // tenant, subject, key
	order    *table[*fsmpb.Remembered] // order of arrival
	byTenant *table[uint64]            // tenant, order of arrival
}

func newAnswers() answers {
	return answers{byKey: newTable[*fsmpb.Remembered](), order: newTable[*fsmpb.Remembered](), byTenant: newTable[uint64]()}
}

func (m *answers) add(r *fsmpb.Remembered) {
	m.last++
	m.byKey = m.byKey.Insert(key(r.Tenant, r.Subject, r.Key), r)
	m.order = m.order.Insert(numberKey(m.last), r)
	m.byTenant = m.byTenant.Insert(append(prefix(r.Tenant), numberKey(m.last)...), m.last)
}

// remember keeps an answer, and drops older ones to make room.
func (t *transition) remember(r *fsmpb.Remembered) {
	t.answers.add(r)
	t.budget.charge(r.Tenant, t.answerUsage(r))
	if t.level < LevelBudget {
		return
	}
	whole := t.Bounds().Answers
	part := t.orBefore(whole/tenantPart, t.before.UsedBy(r.Tenant).Answers)
	for u := t.UsedBy(r.Tenant); u.answers > maxRemembered || u.Answers > part; u = t.UsedBy(r.Tenant) {
		t.forgetAnswer(r.Tenant)
	}
	for t.budget.used.Answers > t.orBefore(whole, t.before.budget.used.Answers) {
		most, tenant := uint64(0), ""
		for name, u := range t.budget.all() {
			if u.Answers > most {
				most, tenant = u.Answers, name
			}
		}
		t.forgetAnswer(tenant)
	}
}

// forgetAnswer drops a tenant's oldest answer.
func (t *transition) forgetAnswer(tenant string) {
	if n, ok := first(t.answers.byTenant, prefix(tenant)); ok {
		t.dropAnswer(n)
	}
}

func (t *transition) dropAnswer(n uint64) {
	r, _ := t.answers.order.Get(numberKey(n))
	t.answers.order = t.answers.order.Delete(numberKey(n))
	t.answers.byKey = t.answers.byKey.Delete(key(r.Tenant, r.Subject, r.Key))
	t.answers.byTenant = t.answers.byTenant.Delete(append(prefix(r.Tenant), numberKey(n)...))
	t.budget.free(r.Tenant, t.answerUsage(r))
}

// trimAnswers drops the answers that are too old at the log time.
func (t *transition) trimAnswers() {
	for k, oldest := range allRows(t.answers.order) { // of the table as it is now
		crowded := t.level < LevelBudget && t.answers.order.Len() > maxRemembered
		if !crowded && t.stamp-oldest.At < maxRememberedFor {
			return
		}
		t.dropAnswer(binary.BigEndian.Uint64(k))
	}
}

// recall returns the answer that a repeated command gets, nil for a new one.
func (m *answers) recall(tenant string, c *fsmpb.Command) *fsmpb.Result {
	r, ok := m.byKey.Get(key(tenant, c.By, c.GetIdempotency().GetKey()))
	if !ok {
		return nil
	}
	if !bytes.Equal(r.RequestHash, c.Idempotency.RequestHash) {
		return Refusal(CodeIdempotencyMismatch,
			"idempotency key %q was used for another request", r.Key).result()
	}
	again := proto.CloneOf(r.Result)
	again.Replayed = true
	return again
}

// remembers reports whether retries get the same result: the command was applied, or
// refused for a reason that does not pass.
func remembers(r *fsmpb.Result) bool {
	switch Code(r.Code) {
	case CodeOutboxFull, CodeReadOnly, CodeIdempotencyMismatch, CodeQuotaExceeded, CodeApplyFailed, CodeTranslationStale:
		return false
	}
	return true
}
