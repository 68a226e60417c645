package archive_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/departure"
	"github.com/org/envoy-control-plane/internal/outage"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// world plays a fleet's history. It records what really happens to each proxy, and tells the log only
// what the nodes would, when they would.
type world struct {
	t   *testing.T
	r   *rand.Rand
	log *log
	now atomic.Int64 // the log time of every entry
	// pause may wait for the digest, so that a later correction meets sums that are already stored.
	pause   func()
	pods    []*pod
	started map[string]int64 // each node's process
	numbers uint64
}

type podState int

const (
	podUp podState = iota
	podDown
	podGone // not expected to return
)

type pod struct {
	id, zone, build string
	node            string
	stream          uint64
	truth           []podChange
}

type podChange struct {
	at    time.Time
	state podState
	build string
}

func (p *pod) state() podState { return p.truth[len(p.truth)-1].state }

var worldNodes = []string{"n1", "n2", "n3"}

func (w *world) time() time.Time { return time.Unix(0, w.now.Load()).UTC() }

func (w *world) wait(d time.Duration) { w.now.Add(int64(d)) }

func (w *world) waitUpTo(d time.Duration) {
	w.wait(time.Duration(w.r.Int64N(int64(d))).Truncate(time.Microsecond))
}

// note records the truth. A proxy that returns was never gone.
func (w *world) note(p *pod, state podState) {
	if len(p.truth) > 0 && p.state() == podGone {
		p.truth = p.truth[:len(p.truth)-1]
	}
	p.truth = append(p.truth, podChange{at: w.time(), state: state, build: p.build})
}

func (w *world) report(node string, r *fsmpb.ProxyReport) { w.log.do(w.batchOf(node, r)) }

func (w *world) batchOf(node string, r *fsmpb.ProxyReport) *fsmpb.Command {
	w.numbers++
	return &fsmpb.Command{By: "xds", Op: &fsmpb.Command_ReportProxies{ReportProxies: &fsmpb.ReportProxies{
		Node: node, NodeStart: w.started[node], Batch: w.numbers, Reports: []*fsmpb.ProxyReport{r},
	}}}
}

// open connects a pod to a node, and returns the node's report.
func (w *world) open(p *pod, node string) *fsmpb.ProxyReport {
	w.numbers++
	p.node = node
	p.stream = w.numbers
	w.note(p, podUp)
	r := connected(p.id, p.stream)
	r.QueuedAt = w.now.Load()
	r.GetConnected().Build = p.build
	r.GetConnected().Locality = &fsmpb.Locality{Zone: p.zone}
	return r
}

func (w *world) connect(p *pod, nodes ...string) {
	node := nodes[w.r.IntN(len(nodes))]
	w.report(node, w.open(p, node))
}

// restart connects a pod again, sometimes with another build.
func (w *world) restart(p *pod, nodes ...string) {
	if w.r.IntN(4) == 0 {
		p.build = fmt.Sprint("b", w.r.IntN(3))
	}
	w.connect(p, nodes...)
}

// end ends a pod's stream, and returns the node's report.
func (w *world) end(p *pod) *fsmpb.ProxyReport {
	w.note(p, podDown)
	r := disconnected(p.id, p.stream)
	r.QueuedAt = w.now.Load()
	return r
}

func (w *world) disconnect(p *pod) { w.report(p.node, w.end(p)) }

func (w *world) create(zone string) {
	p := &pod{id: fmt.Sprint("pod-", len(w.pods)), zone: zone, build: fmt.Sprint("b", w.r.IntN(3))}
	w.pods = append(w.pods, p)
	w.connect(p, worldNodes...)
}

// pick returns the pods in a state that match, in random order.
func (w *world) pick(state podState, match func(*pod) bool) []*pod {
	var pods []*pod
	for _, i := range w.r.Perm(len(w.pods)) {
		if p := w.pods[i]; p.state() == state && match(p) {
			pods = append(pods, p)
		}
	}
	return pods
}

func anyPod(*pod) bool { return true }

func inZone(zone string) func(*pod) bool { return func(p *pod) bool { return p.zone == zone } }

// kill ends the streams of nodes without a report, and returns their pods.
func (w *world) kill(nodes ...string) []*pod {
	pods := w.pick(podUp, func(p *pod) bool { return slices.Contains(nodes, p.node) })
	for _, p := range pods {
		w.note(p, podDown)
	}
	return pods
}

// drop records the loss of a node, which then starts again.
func (w *world) drop(node string, lastAlive time.Time) {
	w.log.do(&fsmpb.Command{Op: &fsmpb.Command_DropNode{DropNode: &fsmpb.DropNode{
		Node: node, ThroughStart: w.started[node], LastAlive: lastAlive.UnixNano(),
	}}})
	w.started[node]++
}

// leader lets a departure.Retirer use a log.
type leader struct{ *log }

func (leader) IsLeader() bool { return true }

func (leader) Gather(context.Context, *fsmpb.Query) ([]*fsmpb.Answer, map[string]error) {
	return nil, nil
}

// check runs the leader's check. The truth is that exactly the given pods are gone from now on.
func (w *world) check(gone ...*pod) {
	retirer := departure.Retirer{Cluster: leader{w.log}}
	if err := retirer.Check(w.t.Context(), w.time()); err != nil {
		w.t.Fatal(err)
	}
	for _, p := range gone {
		w.note(p, podGone)
	}
	w.pause()
}

func (w *world) redeploy() {
	for _, old := range w.pick(podUp, anyPod)[:1+w.r.IntN(6)] {
		w.create(old.zone)
		w.waitUpTo(time.Minute)
		w.disconnect(old)
		w.waitUpTo(5 * time.Second)
		w.check(old)
	}
}

// scaleDown removes pods of the small zone. One of them may return later, in returnAfterAll.
func (w *world) scaleDown() {
	for range 1 + w.r.IntN(3) {
		w.create("small")
	}
	w.wait(time.Hour)
	pods := w.pick(podUp, inZone("small"))
	pods = pods[:min(len(pods), 1+w.r.IntN(4))]
	for _, p := range pods {
		w.disconnect(p)
	}
	w.wait(14 * time.Minute)
	w.check()
	w.wait(time.Minute)
	w.check(pods...)
}

func (w *world) returnAfterAll() {
	if gone := w.pick(podGone, anyPod); len(gone) > 0 {
		w.restart(gone[0], worldNodes...)
	}
}

// losePods disconnects pods for hours, during which none may be retired. All but one return.
func (w *world) losePods(pods []*pod) {
	for _, p := range pods {
		w.disconnect(p)
		w.waitUpTo(time.Second)
	}
	w.wait(time.Hour)
	w.check()
	w.waitUpTo(20 * time.Hour)
	for _, p := range pods[1:] {
		w.restart(p, worldNodes...)
	}
	w.check(pods[0])
	w.wait(time.Hour)
	w.create(pods[0].zone)
}

func (w *world) loseZone() { w.losePods(w.pick(podUp, inZone("large"))) }

func (w *world) loseFleet() { w.losePods(w.pick(podUp, anyPod)) }

// reconnectAround reconnects pods before and after the loss of their nodes is recorded. Some move again.
func (w *world) reconnectAround(pods []*pod, alive, lost []string, lastAlive time.Time) {
	for len(pods) > 0 || len(lost) > 0 {
		w.waitUpTo(2 * time.Second)
		if len(lost) > 0 && (len(alive) == 0 || w.r.IntN(len(pods)+len(lost)) < len(lost)) {
			w.drop(lost[0], lastAlive)
			alive = append(alive, lost[0])
			lost = lost[1:]
			w.pause()
			continue
		}
		p := pods[0]
		pods = pods[1:]
		w.restart(p, alive...)
		if w.r.IntN(4) == 0 {
			w.waitUpTo(2 * time.Second)
			w.disconnect(p)
			pods = append(pods, p)
		}
	}
}

func (w *world) shuffledNodes() []string {
	nodes := slices.Clone(worldNodes)
	w.r.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	return nodes
}

func (w *world) loseNode() {
	nodes := w.shuffledNodes()
	w.reconnectAround(w.kill(nodes[0]), nodes[1:], nodes[:1], w.time())
}

func (w *world) loseAllNodes() {
	lastAlive := w.time()
	pods := w.kill(worldNodes...)
	w.waitUpTo(30 * time.Hour)
	w.reconnectAround(pods, nil, w.shuffledNodes(), lastAlive)
}

// loseQuorum moves all pods to the one remaining node, which can report them only hours later. Some
// pods are down for a while in between.
func (w *world) loseQuorum() {
	nodes := w.shuffledNodes()
	lastAlive := w.time()
	corrector, view := w.loseLeader()
	var queue []func()
	enqueue := func(r *fsmpb.ProxyReport) { queue = append(queue, func() { w.deliver(corrector, nodes[0], r) }) }
	for _, p := range w.kill(nodes[1:]...) {
		w.waitUpTo(time.Second)
		enqueue(w.open(p, nodes[0]))
	}
	for _, p := range w.pick(podUp, anyPod)[:3] {
		enqueue(w.end(p))
		w.waitUpTo(time.Hour)
		enqueue(w.open(p, nodes[0]))
	}
	for _, node := range nodes[1:] {
		queue = slices.Insert(queue, w.r.IntN(len(queue)+1), func() { w.drop(node, lastAlive) })
	}
	w.wait(time.Minute)
	w.waitUpTo(20 * time.Hour)
	w.elect(nodes[0])
	view.hasLeader = true
	for _, send := range queue {
		w.waitUpTo(time.Second)
		send()
		w.pause()
	}
}

// visitPartitionedNode has two pods try a node whose reports arrive hours later. Meanwhile, one of them
// has an outage, and the other is replaced. The old reports must change neither.
func (w *world) visitPartitionedNode() {
	nodes := w.shuffledNodes()
	pods := w.pick(podUp, anyPod)[:2]
	var late []*fsmpb.ProxyReport
	for _, p := range pods {
		w.disconnect(p)
		late = append(late, w.open(p, nodes[0]), w.end(p))
		w.connect(p, nodes[1:]...)
	}
	w.wait(time.Hour)
	w.create(pods[0].zone)
	w.disconnect(pods[0])
	w.check(pods[0])
	w.wait(time.Hour)
	w.disconnect(pods[1])
	w.waitUpTo(5 * time.Hour)
	w.connect(pods[1], nodes[1:]...)
	for _, r := range late {
		w.report(nodes[0], r)
	}
}

// nodeView is the cluster as one node sees it.
type nodeView struct {
	leader

	hasLeader bool
}

func (v *nodeView) LeaderID() string {
	if v.hasLeader {
		return v.State().Membership().GetLeader()
	}
	return ""
}

func (v *nodeView) Term() uint64 { return v.State().Membership().GetTerm() }

func (v *nodeView) ReadIndex(context.Context) (uint64, error) {
	if !v.hasLeader {
		return 0, errors.New("no leader")
	}
	return v.State().Index(), nil
}

func (v *nodeView) WaitApplied(context.Context, uint64) (*fsm.State, error) { return v.State(), nil }

// loseLeader returns the corrector of a node that has failed to report, and its view. The corrector has
// seen no sign of life, so it takes no jump of the time for a freeze.
func (w *world) loseLeader() (*outage.Corrector, *nodeView) {
	view := &nodeView{leader: leader{w.log}}
	c := &outage.Corrector{Cluster: view, Now: w.time}
	if _, err := c.Propose(w.t.Context(), &fsmpb.Command{}); err == nil {
		w.t.Fatal("a node without a leader has reported")
	}
	return c, view
}

// deliver is like report, for a node after an outage.
func (w *world) deliver(c *outage.Corrector, node string, r *fsmpb.ProxyReport) {
	if _, err := c.Propose(w.t.Context(), w.batchOf(node, r)); err != nil {
		w.t.Fatal(err)
	}
}

// elect records a leader in a new term.
func (w *world) elect(node string) {
	w.log.do(&fsmpb.Command{Op: &fsmpb.Command_RecordMembership{RecordMembership: &fsmpb.RecordMembership{
		Membership: &fsmpb.Membership{
			Leader: node, Term: w.log.State().Membership().GetTerm() + 1, Members: []*fsmpb.Member{{Node: node, ServerId: node}},
		},
	}}})
}

// isolateNode cuts a node off from the leader. It keeps its pods, and gains some that can reach no other
// node. All of them count as disconnected until the node is back.
func (w *world) isolateNode() {
	nodes := w.shuffledNodes()
	cutAt := w.time()
	pods := w.kill(nodes[0])
	corrector, view := w.loseLeader()
	if w.r.IntN(2) == 0 { // the node was the leader
		w.elect(nodes[1])
	}
	var queue []*fsmpb.ProxyReport
	elsewhere := w.pick(podUp, anyPod) // after an outage, one node may have had all pods
	for _, p := range elsewhere[:min(2, len(elsewhere))] {
		w.disconnect(p)
		w.waitUpTo(10 * time.Second)
		queue = append(queue, w.open(p, nodes[0]))
		w.note(p, podDown)
		pods = append(pods, p)
	}
	w.wait(20 * time.Second)
	w.drop(nodes[0], cutAt)
	w.started[nodes[0]]-- // it does not restart
	w.pause()
	w.waitUpTo(time.Hour)

	view.hasLeader = true
	arrived := pods[len(pods)-len(queue):]
	for i, r := range queue {
		w.note(arrived[i], podUp)
		w.deliver(corrector, nodes[0], r)
	}
	for _, p := range pods[:len(pods)-len(queue)] {
		w.connect(p, nodes[0]) // the node reports its open streams again
	}
}

// freezeAllNodes stops the nodes without ending them. The pods give up their streams, which the nodes
// notice only afterwards.
func (w *world) freezeAllNodes() {
	pods := w.kill(worldNodes...)
	view := &nodeView{leader: leader{w.log}, hasLeader: true}
	corrector := &outage.Corrector{Cluster: view, ProxyGrace: 10 * time.Second, Now: w.time}
	corrector.NoteAlive()
	w.wait(time.Minute)
	w.waitUpTo(time.Hour)
	for _, p := range pods {
		w.waitUpTo(100 * time.Millisecond)
		node, end := p.node, disconnected(p.id, p.stream)
		end.QueuedAt = w.now.Load()
		if w.r.IntN(2) == 0 { // a node defers the end until the pod has another stream
			w.connect(p, worldNodes...)
			w.deliver(corrector, node, end)
		} else {
			w.deliver(corrector, node, end)
			w.connect(p, worldNodes...)
		}
		w.pause()
	}
}

// sums returns what the reports must show up to a time.
func (w *world) sums(until time.Time) *model {
	m := &model{spent: map[string]map[bool]time.Duration{}}
	for _, p := range w.pods {
		for i, change := range p.truth {
			end := until
			if i+1 < len(p.truth) {
				end = p.truth[i+1].at
			}
			if change.state != podGone {
				m.pass(&modelled{fleet: "edge", build: change.build, connected: change.state == podUp, since: change.at}, end)
			}
		}
	}
	return m
}

// TestAvailabilityMatchesWhatHappened plays a random history across a month's end, and compares the
// reports with the truth to the millisecond.
func TestAvailabilityMatchesWhatHappened(t *testing.T) {
	t.Parallel()
	now := time.Now().UTC()
	until := time.Date(now.Year(), now.Month(), 1, 0, 0, 0, 0, time.UTC)
	began := until.AddDate(0, -1, -4)
	dsn := local.TestDatabase(t)
	w := &world{
		t: t, r: rand.New(rand.NewPCG(testkit.Seed(t), 0)), log: raised(t, "c", "e", began),
		started: map[string]int64{"n1": 1, "n2": 1, "n3": 1},
	}
	w.now.Store(began.Add(time.Second).UnixNano())
	w.log.refuse = func(*fsmpb.Command) error { // the writer's commands must not advance the time
		w.log.stamp = w.time().Add(-time.Millisecond)
		return nil
	}
	writer := w.log.start(dsn, 1)
	d := open(t, dsn)
	w.pause = func() {
		if w.r.IntN(12) == 0 {
			d.digested(w.log)
		}
	}
	w.elect("n1")
	for range 12 {
		w.create("large")
		w.create("other")
	}

	// At their longest, the three rounds end within a month.
	episodes := []func(){
		w.redeploy, w.scaleDown, w.returnAfterAll, w.loseZone, w.loseFleet, w.loseNode, w.loseAllNodes, w.loseQuorum,
		w.visitPartitionedNode, w.isolateNode, w.freezeAllNodes,
	}
	for range 3 {
		for _, i := range w.r.Perm(len(episodes)) {
			w.wait(time.Hour)
			w.waitUpTo(5 * time.Hour)
			episodes[i]()
		}
	}
	w.now.Store(until.UnixNano())
	w.log.putFleet("default", "edge", "ann")
	d.digested(w.log)
	writer.reads()

	m := w.sums(until)
	query := wire.ReportQuery{Since: began, Until: until, Limit: 1000}
	missing := maps.Clone(m.spent)
	for _, p := range everything(t, query, writer.Proxies) {
		key := p.From.Format("2006-01-02 ") + p.Build
		m.compare(t, key, p.From, p.To, until, p.Connected, p.Disconnected)
		delete(missing, key)
	}
	months := everything(t, query, writer.Availability)
	for _, p := range months {
		key := p.From.Format("2006-01 ") + p.Fleet
		m.compare(t, key, p.From, p.To, until, p.Connected, p.Disconnected)
		delete(missing, key)
	}
	days := everything(t, wire.ReportQuery{Since: began, Until: until, Interval: "day", Limit: 7}, writer.Availability)
	for _, p := range days {
		key := p.From.Format("2006-01-02 ") + p.Fleet
		m.compare(t, key, p.From, p.To, until, p.Connected, p.Disconnected)
		up, down := m.spent[key][true], m.spent[key][false]
		if want := float64(up) / float64(up+down); math.Abs(p.Availability-want) > 1e-8 {
			t.Errorf("%s: the availability is %v, want %v", key, p.Availability, want)
		}
		delete(missing, key)
	}
	wantDaysAddUp(t, days, months)
	if len(missing) > 0 {
		t.Errorf("the reports lack %v", missing)
	}
	if n := d.text(`SELECT count(*) FROM fleet_days WHERE connected_us < 0 OR disconnected_us < 0`); n != "0" {
		t.Errorf("%s daily sums are negative", n)
	}
	query.Until = until.Add(time.Second)
	for _, change := range everything(t, query, writer.Changes) {
		if change.Kind != "fleet_put" && change.Kind != "tenant_put" {
			t.Errorf("the changes include %s", change.Kind)
		}
	}
}

// wantDaysAddUp checks that the days of one fleet, weighted by their proxies' time, give its months.
func wantDaysAddUp(t *testing.T, days, months []wire.ReportedAvailability) {
	t.Helper()
	for _, month := range months {
		var up, down float64
		for _, day := range days {
			if day.From.Month() == month.From.Month() {
				up += day.Connected * day.To.Sub(day.From).Seconds()
				down += day.Disconnected * day.To.Sub(day.From).Seconds()
			}
		}
		if got := up / (up + down); math.IsNaN(got) || math.Abs(got-month.Availability) > 1e-12 {
			t.Errorf("the days from %s on add up to %v, but the month has %v", month.From, got, month.Availability)
		}
	}
}

// The console derives downtime from a row's average and length. The product must not depend on the
// part of the day in which the fleet had proxies, or on the events that the archive has missed.
func TestAvailabilityGivesTotalDowntime(t *testing.T) {
	t.Parallel()
	const outage = 62 * time.Second
	deleteProxy := &fsmpb.DeleteProxy{Tenant: "default", Id: "p1"}
	for _, test := range []struct {
		name              string
		lateArchive, ends bool
	}{
		{name: "the fleet starts at 10:00"},
		{name: "the fleet ends at 11:00", ends: true},
		{name: "the archive starts on a running cluster", lateArchive: true},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			midnight := time.Now().UTC().Truncate(24*time.Hour).AddDate(0, 0, -3)
			dsn, l := local.TestDatabase(t), newLogAt(t, "c", "e", midnight)
			if !test.lateArchive {
				l.start(dsn, 1)
			}
			l.putFleet("default", "edge", "ann")
			l.advance(10 * time.Hour)
			l.report(connected("p1", 1))
			if test.lateArchive {
				l.dropEvents()
				l.start(dsn, 1)
			}
			d := open(t, dsn)
			d.digested(l)

			l.advance(time.Hour - outage)
			l.report(disconnected("p1", 1))
			l.advance(outage)
			l.report(connected("p1", 2))
			if test.ends {
				l.report(disconnected("p1", 2))
				l.do(&fsmpb.Command{Op: &fsmpb.Command_DeleteProxy{DeleteProxy: deleteProxy}})
			}
			l.advance(24 * time.Hour)
			l.putFleet("default", "edge", "ann")
			d.digested(l)

			query := wire.ReportQuery{Since: midnight, Until: midnight.AddDate(0, 0, 1), Interval: "day"}
			days := everything(t, query, l.startReader(dsn).Availability)
			if len(days) != 1 {
				t.Fatalf("want one day: %+v", days)
			}
			day := days[0]
			down := day.Disconnected * day.To.Sub(day.From).Seconds()
			if math.Abs(down-outage.Seconds()) > 0.1 {
				t.Errorf("the proxy was down for %v, but %+v means %.1f s", outage, day, down)
			}
		})
	}
}

func TestAvailabilityIntervals(t *testing.T) {
	t.Parallel()
	dsn, l := local.TestDatabase(t), newLog(t, "c", "e")
	w := l.start(dsn, 1)
	l.putFleet("default", "edge", "ann")
	open(t, dsn).digested(l)
	w.reads()
	until := time.Now().UTC().Truncate(24 * time.Hour)
	for interval, days := range map[string]int{"": 365, "month": 365, "day": 30} {
		report, err := w.Availability(t.Context(), "default", wire.ReportQuery{Interval: interval, Until: until})
		if err != nil || !report.Since.Equal(until.AddDate(0, 0, -days)) {
			t.Errorf("interval %q: %+v, %v; want %d days", interval, report, err, days)
		}
	}
	for _, q := range []wire.ReportQuery{{Interval: "hour"}, {Interval: "day", Since: until.AddDate(0, 0, -367)}} {
		if _, err := w.Availability(t.Context(), "default", q); fsm.CodeOf(err) != fsm.CodeInvalid {
			t.Errorf("%+v: %v", q, err)
		}
	}
}

// After a gap, the digest copies the proxies from envoy_proxies, which lists retired ones as disconnected.
func TestRetiredProxiesStayRetiredInNewEpoch(t *testing.T) {
	t.Parallel()
	dsn := local.TestDatabase(t)
	l := raised(t, "c", "e", time.Now().Add(-time.Hour))
	l.start(dsn, 1)
	d := open(t, dsn)
	l.report(connected("stays", 1), connected("crashed", 2), connected("retired", 3))
	l.report(disconnected("crashed", 2), disconnected("retired", 3))
	l.do(&fsmpb.Command{Op: &fsmpb.Command_RetireProxies{RetireProxies: &fsmpb.RetireProxies{
		Tenant: "default", Fleet: "edge", Ids: []string{"retired"}, Index: l.State().Index(),
	}}})
	d.digested(l)
	l.restore(l.State(), "e2")
	d.digested(l)
	if got := d.text(`SELECT string_agg(proxy, ' ' ORDER BY proxy) FROM proxy_status WHERE epoch = 'e2'`); got != "crashed stays" {
		t.Errorf("the new epoch counts %q", got)
	}
}
