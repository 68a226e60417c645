package fsm

import (
	"iter"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// DefaultBudget is the state budget: the memory available for the configuration of all tenants. A
// write that exceeds it gets quota_exceeded. --state-budget changes it.
//
// The default suits nodes with 2 GB of memory.
const DefaultBudget = 256 << 20

// These divisors derive the other quotas from the budget: the shares of one tenant or fleet, and
// the allowances for data other than current configuration. No single tenant can exhaust any of
// them.
const (
	// tenantPart is one tenant's maximum share of the budget, and of each allowance below. A
	// configuration write that exceeds it gets quota_exceeded.
	tenantPart   = 2
	reservedPart = 4 // added to the cluster's content and proxy quotas, and split equally among tenants
	// historyPart is the additional allowance for previous revisions, endpoints and secrets, as a
	// fraction of the budget. The oldest are evicted first.
	historyPart  = 2
	fleetHistory = 4 // one fleet's share of the cluster's history allowance
	// proxiesPart is the additional allowance for proxy records, as a fraction of the budget.
	// The oldest records of disconnected proxies are evicted first. Beyond that, proxies are served,
	// but neither listed nor protected by rollouts.
	proxiesPart = 4
	// answersPart is the additional allowance for stored responses to writes with an
	// Idempotency-Key, as a fraction of the budget. The oldest are evicted first, and their keys
	// expire.
	answersPart = 4
)

// Usage is how much memory rows take, in bytes.
type Usage struct {
	Content  uint64 // resources of current revisions, endpoints, secrets
	History  uint64 // resources that only old revisions have
	Proxies  uint64
	Answers  uint64 // to writes with an idempotency key
	answers  uint64 // their number
	retained uint64 // the part of History that is retained outside the fleets' histories
	past     uint64 // the part of History that earlier endpoints and secrets take

	bindings, tokens uint64 // their numbers
}

func (u Usage) plus(o Usage) Usage {
	return Usage{
		u.Content + o.Content, u.History + o.History, u.Proxies + o.Proxies, u.Answers + o.Answers, u.answers + o.answers,
		u.retained + o.retained, u.past + o.past, u.bindings + o.bindings, u.tokens + o.tokens,
	}
}

func (u Usage) minus(o Usage) Usage {
	return Usage{
		u.Content - o.Content, u.History - o.History, u.Proxies - o.Proxies, u.Answers - o.Answers, u.answers - o.answers,
		u.retained - o.retained, u.past - o.past, u.bindings - o.bindings, u.tokens - o.tokens,
	}
}

// budget counts what tenants use. All of it follows from the rows, so snapshots do not have it.
type budget struct {
	bytes   uint64 // 0 for DefaultBudget
	used    Usage
	tenants *table[Usage] // tenant
	// histories names the fleets that have old revisions: tenant, what these take from most to least, fleet.
	histories *table[string]
}

func newBudget() budget {
	return budget{tenants: newTable[Usage](), histories: newTable[string]()}
}

// Budget returns how much memory the tenants' content may take, in bytes. The leader's --state-budget sets it.
// It is part of the state, so that nodes with different flags still apply every entry alike.
func (s *State) Budget() uint64 {
	if s.budget.bytes == 0 {
		return DefaultBudget
	}
	return s.budget.bytes
}

// Bounds returns how much the rows of all tenants may take.
func (s *State) Bounds() Usage {
	b := s.Budget()
	return Usage{Content: b, History: b / historyPart, Proxies: b / proxiesPart, Answers: b / answersPart}
}

// Used returns how much the rows of all tenants take.
func (s *State) Used() Usage { return s.budget.used }

// UsedBy returns how much a tenant's rows take.
func (s *State) UsedBy(tenant string) Usage {
	u, _ := s.budget.tenants.Get(key(tenant))
	return u
}

// MostUsedByTenant returns, for each kind, how much the tenant with the most takes. A tenant may
// have half of what Bounds returns.
func (s *State) MostUsedByTenant() (most Usage) {
	for _, u := range s.budget.all() {
		most = Usage{
			Content: max(most.Content, u.Content), History: max(most.History, u.History),
			Proxies: max(most.Proxies, u.Proxies), Answers: max(most.Answers, u.Answers),
		}
	}
	return most
}

// charge counts rows that come.
func (b *budget) charge(tenant string, u Usage) { b.replace(tenant, Usage{}, u) }

// free counts rows that go.
func (b *budget) free(tenant string, u Usage) { b.replace(tenant, u, Usage{}) }

// replace counts rows that take the place of others.
func (b *budget) replace(tenant string, old, now Usage) {
	if old == now {
		return
	}
	have, _ := b.tenants.Get(key(tenant))
	b.set(tenant, have.minus(old).plus(now))
	b.used = b.used.minus(old).plus(now)
}

// all yields what each tenant uses.
func (b *budget) all() iter.Seq2[string, Usage] {
	return func(yield func(string, Usage) bool) {
		for k, u := range allRows(b.tenants) {
			if !yield(string(k), u) {
				return
			}
		}
	}
}

func (b *budget) set(tenant string, u Usage) {
	if u == (Usage{}) {
		b.tenants = b.tenants.Delete(key(tenant))
		return
	}
	b.tenants = b.tenants.Insert(key(tenant), u)
}

// replaceContent counts content that takes the place of other content. It refuses growth beyond
// the tenant's bound or the cluster's; what makes the state smaller always passes. From LevelBounds
// on, refuseGrowth does that when the whole command has been applied.
func (t *transition) replaceContent(tenant string, old, now uint64) *Error {
	t.budget.replace(tenant, Usage{Content: old}, Usage{Content: now})
	if now <= old || t.level < LevelBudget || t.level >= LevelBounds {
		return nil
	}
	whole := t.Bounds().Content
	if used := t.UsedBy(tenant).Content; used > whole/tenantPart {
		return Refusal(CodeQuotaExceeded, "the content of tenant %q would take %d bytes, at most %d are allowed; delete some, or raise --state-budget",
			tenant, used, whole/tenantPart)
	}
	if used := t.budget.used.Content; used > whole {
		return Refusal(CodeQuotaExceeded, "the content of all tenants would take %d bytes, at most %d are allowed; delete some, or raise --state-budget",
			used, whole)
	}
	return nil
}

// replaceRow counts a row that takes the place of another one, which levels below LevelBounds do not.
func (t *transition) replaceRow(tenant string, old, now uint64) {
	if t.level >= LevelBounds {
		t.budget.replace(tenant, Usage{Content: old}, Usage{Content: now})
	}
}

// contentLoad returns what counts against the bound of content: also the history above its own bound, such as the
// newest rollouts of very many fleets, which cannot make room. Retained revisions do not count: they would keep
// a large fleet from getting smaller. Nor does the past of endpoints and secrets, which always makes room.
func contentLoad(u Usage, history uint64) uint64 {
	return u.Content + max(u.History-u.retained-u.past, history) - history
}

// refuseGrowth refuses a command that has made a tenant's configuration larger than the tenant's bound, or that
// of the cluster, allows. A tenant above a bound keeps what it has. refuseGrowth looks at the tenant
// after the whole command, so a new kind of row needs no check of its own, only to be counted.
func (t *transition) refuseGrowth(tenant string) *Error {
	const advice = "delete fleets, resources, endpoints or secrets, make them or their labels smaller, or raise --state-budget"
	bounds := t.Bounds()
	part := bounds.Content / tenantPart
	was := contentLoad(t.before.UsedBy(tenant), bounds.History/tenantPart)
	now, all := contentLoad(t.UsedBy(tenant), bounds.History/tenantPart), contentLoad(t.budget.used, bounds.History)
	if now > was && (now > part || all > bounds.Content) && t.UsedBy(tenant).Content <= part {
		// What was there when the level rose may be above the bound of the history: the oldest of
		// it is dropped.
		t.trimTenant(tenant, bounds.History/tenantPart)
		t.trimCluster(bounds.History)
		now, all = contentLoad(t.UsedBy(tenant), bounds.History/tenantPart), contentLoad(t.budget.used, bounds.History)
	}
	switch {
	case now <= was:
	case now > part:
		return Refusal(CodeQuotaExceeded, "the configuration of tenant %q would take %d bytes, at most %d are allowed; "+advice, tenant, now, part)
	case all > bounds.Content && now > t.share(bounds.Content):
		return Refusal(CodeQuotaExceeded, "the configuration of all tenants would take %d bytes, at most %d are allowed; "+advice, all, bounds.Content)
	}
	return nil
}

// share returns what each tenant may have of something, however much the others have. So two tenants that
// take all they can get leave room for a third one.
func (s *State) share(bound uint64) uint64 {
	return bound / reservedPart / uint64(max(1, s.tenants.Len()))
}

// overProxies reports whether records of a tenant's proxies may not grow.
func (s *State) overProxies(tenant string) bool {
	whole, used := s.Bounds().Proxies, s.UsedBy(tenant).Proxies
	switch {
	case s.level < LevelBudget:
		return false
	case used > whole/tenantPart:
		return true
	case s.level >= LevelBounds && used <= s.share(whole):
		return false
	}
	return s.budget.used.Proxies > whole
}

// recount counts all rows anew, after they were taken from somewhere else. What Apply counts must be counted here
// too, and alike: nodes that have read a snapshot would otherwise refuse other writes than the rest. The random tests
// compare both.
func (s *State) recount() {
	size := s.budget.bytes
	s.budget = newBudget()
	s.budget.bytes = size
	for f := range values(s.fleets, nil, "") {
		s.budget.charge(f.Tenant, s.fleetUsage(f))
		s.budget.moveHistory(f.Tenant, f.Name, 0, s.history(f.Tenant, f.Name))
	}
	for e := range values(s.endpoints, nil, "") {
		s.budget.charge(e.Tenant, Usage{Content: s.endpointsBytes(e)})
	}
	for x := range values(s.secrets, nil, "") {
		s.budget.charge(x.Tenant, Usage{Content: s.secretBytes(x)})
	}
	for row := range values(s.past.rows, nil, "") {
		tenant, _ := prefixOf(row)
		s.budget.countPast(tenant, 0, s.pastBytes(row))
	}
	for p := range s.AllProxies() {
		s.budget.charge(p.Tenant, Usage{Proxies: s.proxyBytes(p)})
	}
	for r := range values(s.answers.order, nil, "") {
		s.budget.charge(r.Tenant, s.answerUsage(r))
	}
	if s.level < LevelBounds {
		return
	}
	for row := range s.Tenants("") {
		s.budget.charge(row.Name, Usage{Content: tenantBytes(row)})
	}
	for b := range s.access.Bindings("") {
		s.budget.charge(b.Grant.Tenant, s.bindingUsage(b))
	}
	for k := range s.access.Tokens("") {
		s.budget.charge(k.Grant.Tenant, s.tokenUsage(k))
	}
	for _, r := range s.access.allRevocations() {
		s.budget.charge("", s.revocationUsage(r))
	}
	for a := range values(s.accounts, nil, "") {
		s.budget.charge(a.Tenant, Usage{Content: accountBytes(a)})
	}
	for i := range values(s.issuers, nil, "") {
		s.budget.charge(i.Tenant, Usage{Content: issuerBytes(i)})
	}
	for c := range values(s.certificates, nil, "") {
		s.budget.charge(c.Tenant, Usage{Content: certificateBytes(c)})
	}
	for x := range values(s.sources, nil, "") {
		s.budget.charge(x.Tenant, Usage{Content: sourceBytes(x)})
	}
	for k := range values(s.access.joinTokens, nil, "") {
		s.budget.charge(k.Tenant, joinTokenUsage(k))
	}
	for agent := range s.access.AllAgents() {
		s.budget.charge(agent.Tenant, agentUsage(agent))
	}
	for u := range s.Upgrades() {
		s.budget.charge(u.Tenant, upgradeUsage(u))
	}
}

// fleetUsage returns what a fleet and its revisions take.
func (s *State) fleetUsage(f *fsmpb.Fleet) Usage {
	u := Usage{Content: rowBytes, History: s.history(f.Tenant, f.Name)}
	if s.level >= LevelBounds {
		u.Content = fleetBytes(f)
	}
	if now, ok := s.Revision(f.Tenant, f.Name, 0); ok {
		u.Content += s.counted(now.size)
	}
	for r := range values(s.retained, prefix(f.Tenant, f.Name), "") {
		u.History, u.retained = u.History+s.counted(r.size), u.retained+s.counted(r.size)
	}
	for r := range values(s.rollouts, prefix(f.Tenant, f.Name), "") {
		u.History += s.rolloutBytes(r)
	}
	return u
}

func (t *transition) setBudget(c *fsmpb.SetBudget) (*fsmpb.Result, *Error) {
	if c.GetBytes() == 0 {
		return nil, Refusal(CodeInvalid, "a budget needs a number of bytes")
	}
	if c.Bytes == t.Budget() {
		return unchanged(), nil
	}
	smaller := c.Bytes < t.Budget()
	t.budget.bytes = c.Bytes
	if smaller && t.level >= LevelBounds {
		t.trimHistories()
	}
	t.emit(&fsmpb.Event{Data: &fsmpb.Event_BudgetSet{BudgetSet: &fsmpb.BudgetSet{Bytes: c.Bytes}}})
	return &fsmpb.Result{}, nil
}
