// Package preflight decides which backends a change must have probed, and what the results mean.
//
// A new backend is judged beside its predecessor: whatever served the same path before. Only a change
// that loses something which works is down or suspect, so a new site, or a fix during an outage, is
// never held. Only a loop is always down, since it harms the proxy's other sites.
//
// Planning reads two revisions and contacts nobody. Package probe sends the requests. There is no shared
// state, so any goroutine may call these functions.
package preflight

import (
	"slices"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/probe"
	"github.com/org/envoy-control-plane/internal/revision"
)

// MaxRequests is the number of backend addresses that one write has probed, including the previous
// ones. Further rules are not probed.
const MaxRequests = 100

// Fleet is the configuration of a fleet's proxies at one time.
type Fleet struct {
	Tenant, Name string
	// State has the endpoints and the connected proxies.
	State *fsm.State
	// Revision is nil for a fleet without resources.
	Revision *fsm.Revision
}

// Latest returns a fleet with its latest revision in a state.
func Latest(st *fsm.State, tenant, name string) Fleet {
	rev, _ := st.Revision(tenant, name, 0)
	return Fleet{Tenant: tenant, Name: name, State: st, Revision: rev}
}

// Change is a change of a fleet's revision, of endpoints, or of both.
type Change struct {
	Before, After Fleet
	// Services and Secrets name the endpoints and secrets that the change writes.
	Services, Secrets []string
}

// Plan has the requests of one probe, and the questions that their results answer.
type Plan struct {
	fleet Fleet
	limit int
	// sampleSize is the number of addresses to probe for each backend.
	sampleSize int
	trials     []trial
	// requests has no duplicates, so that a backend gets one request however many trials need it.
	requests []probe.Request
	targets  []string
	indexes  map[requestKey]int
	// planned has the rules so far. A site usually has the same rule on several listeners.
	planned map[ruleKey]bool
	// full is set once a rule has exceeded the limit.
	full bool
	// passed is set by Run.
	passed []string
	// probed is set by Run and Results.
	probed []ProbedBackend
}

// trial compares one new backend of a rule with the rule's predecessor.
type trial struct {
	rule    probe.Rule
	cluster string
	backend []attempt
	// isAuthServer is set for an authorization server, whose status says nothing about its health.
	isAuthServer bool
	path         string
	// ownPath is set if the rule serves the requested path. Otherwise, a 404 means nothing.
	ownPath bool
	// predecessor has the attempts at all of its backends, and is empty if there is none.
	predecessor []attempt
	// oldAuthServer has the attempts at the predecessor's authorization server, if that is replaced.
	oldAuthServer []attempt
}

// attempt is the request to one address.
type attempt struct {
	address string
	// request is an index into Plan.requests. A loop and a service without endpoints get none.
	request        int
	loop           loopRisk
	isEmptyService bool
}

func newPlan(f Fleet, limit int) *Plan {
	return &Plan{fleet: f, limit: limit, sampleSize: maxAddresses, indexes: map[requestKey]int{}, planned: map[ruleKey]bool{}}
}

// ForChange plans at most limit requests to the backends that a change adds or alters. It returns nil
// if there are none.
func ForChange(change Change, limit int) *Plan {
	return forRules(change, limit, func(probe.Rule) bool { return true })
}

func forRules(change Change, limit int, wanted func(probe.Rule) bool) *Plan {
	changed, mayMatter := changedClusters(change)
	if !mayMatter {
		return nil
	}
	var focus *revision.Focus
	if len(change.Services) == 0 { // a focus knows nothing of endpoints
		focus = revision.FocusOn(change.Before.Revision, change.After.Revision)
	}
	before := newConfig(change.Before, focus)
	after := newConfig(change.After, focus)
	after.changedSecrets = changedSecrets(change)
	p := newPlan(change.After, limit)
	for _, h := range touchedHosts(before, after, changed) {
		for _, r := range after.rules(h) {
			if p.needs(r) && wanted(r.id) {
				p.addRule(r, before.predecessor(r))
			}
		}
		if p.full {
			break
		}
	}
	if len(p.trials) == 0 {
		return nil
	}
	return p
}

// Targets returns the probed addresses, for the log.
func (p *Plan) Targets() []string {
	return slices.Compact(slices.Sorted(slices.Values(p.targets)))
}

func (p *Plan) needs(r *rule) bool { return r.forwards() && !p.planned[r.key()] && !p.full }

// addRule adds a trial for each of a rule's backends that its predecessor, which may be nil, lacks.
func (p *Plan) addRule(r, old *rule) {
	p.planned[r.key()] = true
	path := r.probePath()
	oldBackends := old.backends(path)
	oldAuthServer := old.authServer()

	var fresh []*backend
	for _, b := range r.backends(path) {
		if !b.isAmong(oldBackends) && !b.isEmptied(oldBackends) {
			fresh = append(fresh, b)
		}
	}
	authServer := r.authServer()
	if authServer != nil && (oldAuthServer == nil || !authServer.isAmong([]*backend{oldAuthServer})) {
		fresh = append(fresh, authServer)
	}
	if len(fresh) == 0 {
		return
	}

	// A trial without its predecessor would mean nothing, so a rule is planned whole or not at all.
	requestsBefore := len(p.requests)
	var predecessor []attempt
	for _, b := range oldBackends {
		predecessor = append(predecessor, p.attempts(b, fresh)...)
	}
	var trials []trial
	for _, b := range fresh {
		t := trial{rule: r.id, isAuthServer: b == authServer, path: b.path, ownPath: r.serves(path), predecessor: predecessor}
		t.cluster = b.name
		t.backend = p.attempts(b, append(slices.Clip(oldBackends), oldAuthServer))
		if t.isAuthServer && oldAuthServer != nil {
			t.oldAuthServer = p.attempts(oldAuthServer, fresh)
		}
		trials = append(trials, t)
	}
	p.keep(trials, requestsBefore)
}

// keep adds a rule's trials, or else drops its requests if they have exceeded the limit.
func (p *Plan) keep(trials []trial, requestsBefore int) {
	if len(p.requests) > p.limit || len(p.trials) >= p.limit {
		p.requests = p.requests[:requestsBefore]
		p.targets = p.targets[:requestsBefore]
		p.full = true
		return
	}
	p.trials = append(p.trials, trials...)
}

// attempts adds the requests for a sample of a backend's addresses. others are the backends on the
// other side of the change.
func (p *Plan) attempts(b *backend, others []*backend) []attempt {
	if len(b.addresses) == 0 {
		return []attempt{{address: "service " + b.service, isEmptyService: true}}
	}
	var out []attempt
	for _, a := range b.sample(others, p.sampleSize) {
		if loop := b.loopThrough(a); loop != noLoop {
			out = append(out, attempt{address: a.label, loop: loop})
			continue
		}
		key := b.requestKey(a)
		index, known := p.indexes[key]
		if !known {
			index = len(p.requests)
			p.indexes[key] = index
			p.requests = append(p.requests, b.request(a))
			p.targets = append(p.targets, a.label)
		}
		out = append(out, attempt{address: a.label, request: index})
	}
	return out
}
