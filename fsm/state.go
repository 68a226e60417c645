package fsm

import (
	"iter"
	"strings"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// DefaultTenant exists from the start and cannot be deleted.
const DefaultTenant = "default"

// State is one immutable version of everything that is replicated. All its
// methods are safe for concurrent use; what they return is shared and must
// not be modified.
type State struct {
	index uint64
	stamp int64
	// rewound is the total of all rewinds of stamp.
	rewound int64
	level   uint32
	// levelIndex is where the state came to its level; 0 for BaseLevel.
	levelIndex uint64
	identity   *fsmpb.Identity

	tenants     *table[*fsmpb.Tenant]    // name
	fleets      *table[*fsmpb.Fleet]     // tenant, name
	revisions   *table[*Revision]        // tenant, fleet, number
	retained    *table[*Revision]        // the same; retained, but no longer in the history
	rollouts    *table[*fsmpb.Rollout]   // tenant, fleet, revision
	haltedIndex *table[uint64]           // the revisions of the halted rollouts, under the same keys
	endpoints   *table[*fsmpb.Endpoints] // tenant, service
	secrets     *table[*fsmpb.Secret]    // tenant, name
	proxies     *table[*fsmpb.Proxy]     // tenant, id
	byFleet     *table[*fsmpb.Proxy]     // tenant, fleet, id
	nodes       *table[*fsmpb.NodeStart] // node
	access      *Access
	past        past

	// evictedCertificateSeenAt is all that remains of evicted proxy records.
	evictedCertificateSeenAt int64

	invitations *table[*fsmpb.Invitation] // id
	upgrades    *table[*fsmpb.Upgrade]    // tenant, fleet
	restoredAt  int64                     // log time of the last restore or rewind, from LevelAgents on

	accounts     *table[*fsmpb.Account]            // tenant
	issuers      *table[*fsmpb.Issuer]             // tenant, name
	sources      *table[*fsmpb.Source]             // tenant, name
	certificates *table[*fsmpb.ManagedCertificate] // tenant, name

	outbox  outbox
	answers answers
	budget  budget
	// unfinished are commands of which parts are missing, oldest first.
	unfinished []*fsmpb.Unfinished

	readOnly   *fsmpb.ReadOnly   // nil while tenants may write
	membership *fsmpb.Membership // nil until a leader has recorded it
}

// New returns the empty state: the default tenant and nothing else.
func New() *State {
	s := blank()
	s.tenants = s.tenants.Insert(key(DefaultTenant), &fsmpb.Tenant{Name: DefaultTenant})
	return s
}

// blank returns a state without any row.
func blank() *State {
	return &State{
		level:       BaseLevel,
		tenants:     newTable[*fsmpb.Tenant](),
		fleets:      newTable[*fsmpb.Fleet](),
		revisions:   newTable[*Revision](),
		retained:    newTable[*Revision](),
		rollouts:    newTable[*fsmpb.Rollout](),
		haltedIndex: newTable[uint64](),
		endpoints:   newTable[*fsmpb.Endpoints](),
		secrets:     newTable[*fsmpb.Secret](),
		proxies:     newTable[*fsmpb.Proxy](),
		byFleet:     newTable[*fsmpb.Proxy](),
		nodes:       newTable[*fsmpb.NodeStart](),
		access:      newAccess(),
		past:        newPast(),
		accounts:    newTable[*fsmpb.Account](),
		issuers:     newTable[*fsmpb.Issuer](),
		sources:     newTable[*fsmpb.Source](),
		outbox:      newOutbox(),
		answers:     newAnswers(),

		certificates: newTable[*fsmpb.ManagedCertificate](),
		budget:       newBudget(),
		invitations:  newTable[*fsmpb.Invitation](),
		upgrades:     newTable[*fsmpb.Upgrade](),
	}
}

// Index returns the log index of the last entry applied.
func (s *State) Index() uint64 { return s.index }

// Stamp returns the log time of the last entry applied, in nanoseconds since
// the Unix epoch. It decreases only through the command RewindTime.
func (s *State) Stamp() int64 { return s.stamp }

// Identity returns the cluster and epoch that the state belongs to, nil
// before the cluster's first command.
func (s *State) Identity() *fsmpb.Identity { return s.identity }

// Tenant returns a tenant by name.
func (s *State) Tenant(name string) (*fsmpb.Tenant, bool) { return s.tenants.Get(key(name)) }

// Tenants yields the tenants whose names lie after the given one, in order.
func (s *State) Tenants(after string) iter.Seq[*fsmpb.Tenant] {
	return values(s.tenants, nil, after)
}

// Fleet returns a fleet of a tenant.
func (s *State) Fleet(tenant, fleet string) (*fsmpb.Fleet, bool) {
	return s.fleets.Get(key(tenant, fleet))
}

// Fleets yields a tenant's fleets whose names lie after the given one, in
// order.
func (s *State) Fleets(tenant, after string) iter.Seq[*fsmpb.Fleet] {
	return values(s.fleets, prefix(tenant), after)
}

// Revision returns a fleet's revision by number, the current one for 0. It is
// absent when there is none yet or it is no longer kept in memory.
func (s *State) Revision(tenant, fleet string, n uint64) (*Revision, bool) {
	if n == 0 {
		f, ok := s.Fleet(tenant, fleet)
		if !ok {
			return nil, false
		}
		n = f.Revision
	}
	if r, ok := s.revisions.Get(revisionKey(tenant, fleet, n)); ok {
		return r, true
	}
	return s.retained.Get(revisionKey(tenant, fleet, n))
}

// Content returns the bytes of a resource in a version. It finds current endpoints, and the Envoy
// resources of the fleet's revisions in memory, but never secrets or documents.
func (s *State) Content(tenant, fleet string, k *fsmpb.ResourceKey, version string) ([]byte, bool) {
	if !IsServed(k.GetTypeUrl()) {
		return nil, false
	}
	hash := VersionHash(version)
	if k.GetTypeUrl() == TypeEndpoints {
		e, ok := s.Endpoints(tenant, k.GetName())
		if !ok || VersionHash(e.Version) != hash {
			return nil, false
		}
		if IsMerged(version) {
			body, _ := ServedEndpoints(e)
			return body, true
		}
		return e.Body, true
	}
	hash, _, _ = strings.Cut(hash, variantSeparator)
	for r := range s.Revisions(tenant, fleet, 0) {
		row := r.row(k.GetTypeUrl(), k.GetName())
		if row != nil && VersionHash(row.head.Version) == hash {
			return row.whole().Body, true
		}
	}
	return nil, false
}

// Revisions yields a fleet's revisions below the given number, newest first;
// from the newest for 0.
func (s *State) Revisions(tenant, fleet string, before uint64) iter.Seq[*Revision] {
	return func(yield func(*Revision) bool) {
		f, ok := s.Fleet(tenant, fleet)
		if !ok {
			return
		}
		if before == 0 || before > f.Revision {
			before = f.Revision + 1
		}
		for n := before - 1; n > 0; n-- {
			r, ok := s.Revision(tenant, fleet, n)
			if !ok || !yield(r) {
				return
			}
		}
	}
}

// Endpoints returns the endpoints of a tenant's service.
func (s *State) Endpoints(tenant, service string) (*fsmpb.Endpoints, bool) {
	return s.endpoints.Get(key(tenant, service))
}

// EndpointsOf yields a tenant's endpoints whose service names lie after the
// given one, in order.
func (s *State) EndpointsOf(tenant, after string) iter.Seq[*fsmpb.Endpoints] {
	return values(s.endpoints, prefix(tenant), after)
}

// Secret returns a tenant's secret by name.
func (s *State) Secret(tenant, name string) (*fsmpb.Secret, bool) {
	return s.secrets.Get(key(tenant, name))
}

// SecretsOf yields a tenant's secrets whose names lie after the given one, in
// order.
func (s *State) SecretsOf(tenant, after string) iter.Seq[*fsmpb.Secret] {
	return values(s.secrets, prefix(tenant), after)
}

// Proxy returns a tenant's proxy by id.
func (s *State) Proxy(tenant, id string) (*fsmpb.Proxy, bool) { return s.proxies.Get(key(tenant, id)) }

// Proxies yields a tenant's proxies whose ids lie after the given one, in
// order.
func (s *State) Proxies(tenant, after string) iter.Seq[*fsmpb.Proxy] {
	return values(s.proxies, prefix(tenant), after)
}

// ProxiesOf yields a fleet's proxies, by id.
func (s *State) ProxiesOf(tenant, fleet string) iter.Seq[*fsmpb.Proxy] {
	return s.ProxiesOfAfter(tenant, fleet, "")
}

// ProxiesOfAfter yields a fleet's proxies whose ids sort after the given one, by id.
func (s *State) ProxiesOfAfter(tenant, fleet, after string) iter.Seq[*fsmpb.Proxy] {
	return values(s.byFleet, prefix(tenant, fleet), after)
}

// Forgettable reports whether ForgetProxies would delete a proxy or an ephemeral agent that has been
// disconnected since before a log time, in nanoseconds since the Unix epoch.
func (s *State) Forgettable(before int64) bool {
	for range s.expiredAgents(before) {
		return true
	}
	for p := range s.AllProxies() {
		if disconnectedSince(p, before) {
			return true
		}
	}
	return s.evictedExpired(before)
}

// AllProxies yields the proxies of all tenants, by tenant and id.
func (s *State) AllProxies() iter.Seq[*fsmpb.Proxy] { return values(s.proxies, nil, "") }

// NodeStart returns the newest process of a node that has reported.
func (s *State) NodeStart(node string) (*fsmpb.NodeStart, bool) { return s.nodes.Get(key(node)) }
