package xds

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/short"
	"github.com/org/envoy-control-plane/xds/content"
)

// model runs two nodes with one fleet, and the clients of modelpeer_test.go, which do no more than
// the protocol demands. Its schedule is random: changes, subscriptions, late answers, NACKs, new
// streams and time that passes.
type model struct {
	t     *testing.T
	rnd   *rand.Rand
	mu    sync.Mutex // guards state and modelNode.pending
	state *fsm.State
	nodes []*modelNode
	peers []*modelPeer
	log   []string
	// past are the bodies of each resource, oldest first. "" means that it did not exist.
	past map[string][]string
	// absentFor counts the consecutive revisions without each cluster. It is not reset once the
	// cluster is forgotten.
	absentFor map[string]int
	ends      []func()

	// rejects: some content is invalid. partial: clients may apply part of what they reject. moves:
	// clients reconnect. slow: time passes before answers.
	rejects, partial, moves, slow, ttl bool
}

// modelNode is a server, and the states that it has not seen yet.
type modelNode struct {
	server  *Server
	state   *fsm.State // newest that it has seen
	pending []func()
}

const modelTTL = 20 * time.Second

func newModel(t *testing.T, seed uint64) *model {
	m := &model{t: t, rnd: rand.New(rand.NewPCG(seed, 7)), state: fsm.New(), past: map[string][]string{}}
	m.absentFor = map[string]int{}
	switch seed / 2 % 6 {
	case 0:
		m.moves = true
	case 1:
		m.rejects = true
	case 2:
		m.moves, m.slow = true, true
	case 3:
		m.rejects, m.partial = true, true
	case 4:
		m.ttl = true
	case 5:
		m.rejects, m.partial, m.moves, m.slow, m.ttl = true, true, true, true, true
	}
	m.note("rejects %v partial %v moves %v slow %v ttl %v", m.rejects, m.partial, m.moves, m.slow, m.ttl)
	for i := range 2 {
		m.startNode(i)
	}
	m.do(&fsmpb.Command{Op: &fsmpb.Command_PutFleet{PutFleet: &fsmpb.PutFleet{Tenant: "default", Name: "web"}}})
	m.change()
	p := content.Protocol(seed % 2)
	m.peers = []*modelPeer{
		newPeer(m, "ads", p, ""),
		newPeer(m, "ads by name", p, ""), newPeer(m, "clusters", p, fsm.TypeCluster), newPeer(m, "endpoints", p, fsm.TypeEndpoints),
	}[:1+m.rnd.IntN(4)]
	for _, p := range m.peers[1:] {
		p.byName = true
	}
	return m
}

func (m *model) startNode(i int) {
	c := Config{NodeID: strconv.Itoa(i), FirstRequestTimeout: time.Hour}
	if !m.slow {
		c.GateTimeout, c.WarmingGrace = time.Hour, time.Hour // so that the order holds even with late answers
	}
	d := Deps{}
	if m.partial && m.moves {
		d.Cluster = m // nodes learn about each other's rejections
	}
	n := &modelNode{server: New(c, d)}
	m.mu.Lock() // a running node may call Propose
	m.nodes = append(m.nodes, n)
	m.mu.Unlock()
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() { defer close(done); _ = n.server.Run(ctx) }()
	m.ends = append(m.ends, func() { cancel(); <-done })
}

func (m *model) note(format string, args ...any) { m.log = append(m.log, fmt.Sprintf(format, args...)) }

func (m *model) fail(format string, args ...any) {
	m.t.Helper()
	m.t.Fatalf("%s\nafter:\n%s", fmt.Sprintf(format, args...), strings.Join(m.log[max(0, len(m.log)-200):], "\n"))
}

func (m *model) do(c *fsmpb.Command) {
	r, _ := m.Propose(m.t.Context(), c)
	check(m.t, fsm.ResultError(r))
}

// Propose implements Proposer. Nodes see the result when they catch up.
func (m *model) Propose(_ context.Context, c *fsmpb.Command) (*fsmpb.Result, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	next, results, events := m.state.Apply(m.state.Index()+1, &fsmpb.Entry{Commands: []*fsmpb.Command{c}})
	if events == nil {
		events = []*fsmpb.Event{}
	}
	m.state = next
	for _, n := range m.nodes {
		n.pending = append(n.pending, func() {
			n.state = next
			n.server.Applied(next, events)
		})
	}
	return results[0], nil
}

// newest returns the newest state. Servers may propose at any time.
func (m *model) newest() *fsm.State {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.state
}

// behind returns how many states a node has not seen yet.
func (m *model) behind(n *modelNode) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(n.pending)
}

// catchUp shows a node some of the states that it has not seen, or all of them if it must reach an
// index.
func (m *model) catchUp(n *modelNode, some int) {
	m.mu.Lock()
	now := n.pending[:some]
	n.pending = n.pending[some:]
	m.mu.Unlock()
	for _, apply := range now {
		apply()
	}
	synctest.Wait()
}

// badTimeout marks clusters that clients reject.
const badTimeout = 13

// change creates a revision. Its routes need only clusters that exist. Schedules that check the
// order always have routes, because the state of the world cannot remove them.
func (m *model) change() {
	var rs []*fsmpb.Resource
	var clusters []string
	for _, name := range []string{"a", "b", "c", "d"} {
		if m.rnd.IntN(2) == 0 || name == "d" && len(clusters) == 0 {
			timeout := 1 + m.rnd.IntN(3)
			if m.rejects && len(m.log) > 5 && m.rnd.IntN(4) == 0 {
				timeout = badTimeout
			}
			clusters = append(clusters, name)
			rs = append(rs, m.withTTL(cluster(m.t, name, timeout)))
			if !m.forgotten(name) {
				m.absentFor[name] = 0
			}
		} else {
			m.absentFor[name]++
		}
	}
	for _, name := range []string{"l", "m"} {
		if m.rnd.IntN(3) > 0 {
			rs = append(rs, m.withTTL(listener(m.t, name, 80+m.rnd.IntN(3)+int(name[0]-'l')*10)))
		}
	}
	for _, name := range []string{"r", "s"} {
		rs = append(rs, m.withTTL(route(m.t, name, clusters[m.rnd.IntN(len(clusters))])))
	}
	var text []string
	for _, r := range rs {
		text = append(text, r.Name+":"+fmt.Sprintf("%.4x", r.Hash))
	}
	m.note("change to %s", strings.Join(text, " "))
	m.do(&fsmpb.Command{Op: &fsmpb.Command_ChangeFleet{ChangeFleet: &fsmpb.ChangeFleet{
		Tenant: "default", Fleet: "web", Mode: fsmpb.ChangeFleet_REPLACE, Upsert: rs, Force: true,
	}}})
	m.remember(fsm.TypeCluster, fsm.TypeListener, fsm.TypeRoute)
}

// forgotten reports whether a cluster was ever missing from all the revisions that a node searches.
func (m *model) forgotten(cluster string) bool { return m.absentFor[cluster] > maxHistoryRevisions }

// settle creates a last revision without invalid content.
func (m *model) settle() {
	rejects := m.rejects
	m.rejects = false
	m.change()
	m.rejects = rejects
}

// withTTL sets a time to live at random.
func (m *model) withTTL(r *fsmpb.Resource) *fsmpb.Resource {
	if m.ttl && m.rnd.IntN(2) == 0 {
		withTTL(r, modelTTL*time.Duration(1+m.rnd.IntN(3)))
	}
	return r
}

func (m *model) changeEndpoints() {
	name := string(rune('a' + m.rnd.IntN(4)))
	if _, ok := m.newest().Endpoints("default", name); ok && m.rnd.IntN(3) == 0 {
		m.note("delete endpoints %s", name)
		m.do(&fsmpb.Command{Op: &fsmpb.Command_DeleteEndpoints{DeleteEndpoints: &fsmpb.DeleteEndpoints{Tenant: "default", Service: name}}})
	} else {
		port := uint32(1 + m.rnd.IntN(5))
		m.note("endpoints %s %d", name, port)
		body := marshal(m.t, assignment(name, port))
		m.do(&fsmpb.Command{Op: &fsmpb.Command_PutEndpoints{PutEndpoints: &fsmpb.PutEndpoints{
			Tenant: "default", Service: name, Body: body, Hash: fsm.ResourceHash(body, nil, 0),
		}}})
	}
	m.remember(fsm.TypeEndpoints)
}

var modelNames = []string{"a", "b", "c", "d", "l", "m", "r", "s", "x"}

// remember records the current bodies of some types.
func (m *model) remember(urls ...string) {
	for _, url := range urls {
		now := m.wanted(url)
		for _, name := range modelNames {
			key := url + " " + name
			if past := m.past[key]; len(past) == 0 || past[len(past)-1] != now[name] {
				m.past[key] = append(past, now[name])
			}
		}
	}
}

// wanted returns the bodies of a type in the newest state, by name.
func (m *model) wanted(url string) map[string]string {
	want := map[string]string{}
	if url == fsm.TypeEndpoints {
		for e := range m.newest().EndpointsOf("default", "") {
			want[e.Service] = string(e.Body)
		}
	} else if rev, ok := m.newest().Revision("default", "web", 0); ok {
		for r := range rev.Resources(url) {
			want[r.Name] = string(r.Body)
		}
	}
	return want
}

// pass lets time pass. With times to live, clients answer before and after that.
func (m *model) pass() {
	most := 4000
	if m.ttl {
		most = 9000 // less than the time between heartbeats
	}
	d := time.Duration(m.rnd.IntN(most)) * time.Millisecond
	m.note("%v pass", d)
	if m.ttl && !m.slow {
		m.drain()
	}
	time.Sleep(d)
	synctest.Wait()
	if m.ttl && !m.slow {
		m.drain()
		for _, p := range m.peers {
			p.checkTTLs()
		}
	}
}

// drain lets all clients answer until nothing is left to answer.
func (m *model) drain() {
	rounds := 0
	for again := true; again; rounds++ {
		again = false
		for _, p := range m.peers {
			again = p.step() || again
		}
		if rounds > 100 {
			m.fail("it goes on for ever")
		}
	}
}

func (m *model) act() {
	p := m.peers[m.rnd.IntN(len(m.peers))]
	n := m.nodes[m.rnd.IntN(len(m.nodes))]
	switch k := m.rnd.IntN(20); {
	case k < 3:
		m.change()
	case k < 5:
		m.changeEndpoints()
	case k < 8:
		m.catchUp(n, m.rnd.IntN(m.behind(n)+1))
	case k < 9 && (m.slow || m.ttl):
		m.pass()
	case k < 11 && m.moves:
		p.connect(m.rnd.IntN(len(m.nodes)))
	case k < 13 && p.byName && (!m.slow || !m.partial):
		// Otherwise a client could unsubscribe and subscribe again while a response that it will
		// reject stays unanswered for longer than GateTimeout.
		p.resubscribe()
	default:
		p.step()
	}
}

func (m *model) run(steps int) {
	m.catchUp(m.nodes[0], m.behind(m.nodes[0]))
	for _, p := range m.peers {
		p.connect(0)
	}
	for range steps {
		m.act()
		for _, p := range m.peers {
			p.checkOneInFlight()
		}
	}
	m.settle()
	for _, n := range m.nodes {
		m.catchUp(n, m.behind(n))
	}
	m.converge()
	m.checkNothingIsSent()
	for i, p := range m.peers {
		p.checkReconnect(1 - p.node)
		m.note("peer %d has returned", i)
	}
	for _, p := range m.peers {
		p.disconnect()
	}
}

// converge lets the clients answer until they have what they should have. Time passes only if
// something may wait for it.
func (m *model) converge() {
	m.drain()
	if m.slow {
		for range 3 {
			time.Sleep(7 * time.Second)
			synctest.Wait()
			for _, n := range m.nodes {
				m.catchUp(n, m.behind(n))
			}
			m.drain()
		}
	}
	for _, p := range m.peers {
		p.checkConverged()
	}
}

// checkNothingIsSent checks that nothing is sent when all is up to date, even if a node processes
// its state again.
func (m *model) checkNothingIsSent() {
	for _, n := range m.nodes {
		n.server.Applied(n.state, nil)
	}
	synctest.Wait()
	for _, p := range m.peers {
		if r := p.next(); r != nil {
			m.fail("%s: settled, yet sent %s", p.name, r)
		}
	}
}

// TestModel runs random schedules. To repeat one of them, use -run 'TestModel/seed=7$'.
func TestModel(t *testing.T) {
	seeds := []uint64{ // these have found bugs
		203, 299, 1246, 1247, 1571, 1675, 1697, 3202, 3477, 3850, 5242, 6815, 10385, 32999,
		791038571, 853659755, 853670819, 900002921,
	}
	schedules := short.Tiers{Quick: 10, Full: 250, Soak: 14000}
	seeds = slices.AppendSeq(seeds, schedules.Seeds(t))
	for _, seed := range seeds {
		t.Run("seed="+strconv.FormatUint(seed, 10), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				m := newModel(t, seed)
				defer func() {
					for _, p := range m.peers {
						p.disconnect()
					}
					for _, end := range slices.Backward(m.ends) {
						end()
					}
				}()
				m.run(60 + m.rnd.IntN(60))
			})
		})
	}
}
