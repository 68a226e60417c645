package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpbench/internal/threenodes"
)

// Parts of the names of the figures that have targets.
const (
	nodeCPU    = "node CPU per proxy"
	nodeMemory = "node memory per proxy"
	readPrefix = "reads: "
)

// readSamples is how often each read is timed.
const readSamples = 41

// errPhaseTimeout is the cause of a phase's context when --phase-timeout expires.
var errPhaseTimeout = errors.New("--phase-timeout expired")

// scaleRun measures one size in one round.
type scaleRun struct {
	scaleCluster
	scaleSample
	options *scaleOptions
	idle    memory // of the nodes before any proxy connected

	// Of the current phase.
	phase          string
	counts         proxyCounts
	stoppedLeaders uint64
	killed         string          // the URL of the killed node
	deliveries     []time.Duration // of the timed pushes

	mu sync.Mutex // guards violations while fleets are polled
}

// measureSize starts a cluster and runs all phases, up to the first that does not converge.
func measureSize(ctx context.Context, run *clusterRun, o *scaleOptions, proxies int) (_ scaleSample, err error) {
	r := &scaleRun{options: o}
	r.kind = threenodes.ECP
	r.members = scaleNodes
	r.load = o.load
	r.load.streams, r.load.fleets = proxies, proxies*o.load.fleets/o.load.streams
	defer func() { err = errors.Join(err, r.stop(ctx)) }()
	if err := r.start(ctx, run, o.processes); err != nil {
		return r.scaleSample, err
	}
	if r.idle, err = r.usedMemory(); err != nil {
		return r.scaleSample, err
	}
	err = r.runPhases(ctx, run.app, []scalePhase{
		{"connect", r.connect, true},
		{"rest", func(ctx context.Context) error { return pause(ctx, o.rest) }, true},
		{"reads", r.readAtRest, false},
		{"rollout", r.rollOut, true},
		{"churn", r.churn, true},
		{"kill", r.killLeader, true},
		{"restart", r.restartNodes, true},
		{"archive", r.checkArchive, false},
	})
	return r.scaleSample, err
}

// scalePhase is one step of a run.
type scalePhase struct {
	name string
	run  func(context.Context) error
	// cost says whether the phase's time and CPU are figures.
	cost bool
}

// runPhases runs phases up to the first that does not converge.
func (r *scaleRun) runPhases(ctx context.Context, a *app, phases []scalePhase) error {
	for _, phase := range phases {
		r.killed = ""
		r.deliveries = nil
		r.phase, r.counts, r.stoppedLeaders = phase.name, proxyCounts{}, 0
		began, known := time.Now(), len(r.violations)
		err := r.measurePhase(ctx, phase.run, phase.cost)
		a.note("%d proxies, %s: %s", r.load.streams, phase.name, seconds(time.Since(began)))
		for _, v := range r.violations[known:] {
			a.note("violation (%s): %s", v.Kind, v.Detail)
		}
		// The figures of the earlier phases are still worth printing.
		if errors.Is(err, errPhaseTimeout) || errors.Is(err, errTimeout) || errors.Is(err, errRolledBack) {
			r.violate(violatedConvergence, "%v", err)
			break
		}
		if err != nil {
			return fmt.Errorf("%s: %w", phase.name, err)
		}
	}
	return nil
}

func (r *scaleRun) add(name, unit string, value float64) {
	r.Figures = append(r.Figures, figure{Name: r.phase + ": " + name, Unit: unit, Value: value})
}

func (r *scaleRun) violate(kind, format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	where := fmt.Sprintf("%d proxies, %s", r.load.streams, r.phase)
	if r.kind == withLoops {
		where += " with loops"
	}
	r.violations = append(r.violations, violation{kind, where + ": " + fmt.Sprintf(format, args...)})
}

// measurePhase runs a phase, checks for elections, and adds the figures that all phases have.
func (r *scaleRun) measurePhase(ctx context.Context, run func(context.Context) error, cost bool) error {
	limited, cancel := context.WithTimeoutCause(ctx, r.options.limit, errPhaseTimeout)
	defer cancel()
	_, term, err := r.leader(ctx)
	if err != nil {
		return err
	}
	nodes, clients, err := r.usedCPU()
	if err != nil {
		return err
	}
	began := time.Now()
	failed := run(limited)
	if cause := context.Cause(limited); failed != nil && !errors.Is(failed, cause) {
		failed = errors.Join(cause, failed)
	}
	took := time.Since(began)
	nodesNow, clientsNow, errCPU := r.usedCPU()
	_, termNow, errTerm := r.leader(ctx)
	if termNow > term+r.stoppedLeaders {
		r.violate(violatedElection, "the Raft term rose by %d; stopped leaders explain %d", termNow-term, r.stoppedLeaders)
	}
	if err := errors.Join(errCPU, errTerm, r.count()); err != nil || !cost {
		return errors.Join(failed, err)
	}
	r.add("time", "s", took.Seconds())
	r.add(nodeCPU, "us", micros(nodesNow-nodes)/float64(r.load.streams))
	r.add("client CPU per proxy", "us", micros(clientsNow-clients)/float64(r.load.streams))
	r.add("reconnections", "", float64(len(r.counts.Outages)))
	r.add("failed attempts", "", float64(r.counts.Failed))
	if r.load.loops.perFleet > 0 {
		r.add("restarts of looping proxies", "", float64(r.counts.Restarts))
	}
	if r.stoppedLeaders > 0 {
		r.Figures = append(r.Figures, quantiles(r.phase+": a proxy without a stream", "s", time.Second,
			[]proxyCounts{r.counts}, func(c proxyCounts) []time.Duration { return c.Outages })...)
	}
	return failed
}

// count adds the client processes' counts to those of the phase.
func (r *scaleRun) count() error {
	r.counts.Pending = 0
	for _, process := range r.clients {
		a, err := process.do(command{Do: "count"})
		if err != nil {
			return err
		}
		r.counts.Pending += a.Proxies.Pending
		r.counts.Failed += a.Proxies.Failed
		r.counts.Restarts += a.Proxies.Restarts
		r.counts.Outages = append(r.counts.Outages, a.Proxies.Outages...)
		r.counts.LastError = cmp.Or(a.Proxies.LastError, r.counts.LastError)
		if a.Proxies.LastEndpoints.After(r.counts.LastEndpoints) {
			r.counts.LastEndpoints = a.Proxies.LastEndpoints
		}
	}
	return nil
}

// awaitProxies waits until every steady proxy is connected and has received the latest changes.
func (r *scaleRun) awaitProxies(ctx context.Context) error {
	if err := r.tell(command{Do: "expect", Markers: r.markers}); err != nil {
		return err
	}
	return poll(ctx, func() (string, error) {
		if err := r.count(); err != nil || r.counts.Pending == 0 {
			return "", err
		}
		return fmt.Sprintf("%d proxies are disconnected or out of date; %d attempts failed (last error: %s)",
			r.counts.Pending, r.counts.Failed, cmp.Or(r.counts.LastError, "none")), nil
	})
}

// errRolledBack ends the wait for a configuration that will never arrive.
var errRolledBack = errors.New("a fleet was rolled back")

// awaitFleets waits until the nodes report that every fleet's rollout has ended, and that all of
// its proxies are synced, apart from as many as loop.
func (r *scaleRun) awaitFleets(ctx context.Context) error {
	size := r.load.steadyProxies()
	return r.eachFleet(ctx, func(ctx context.Context, fleet int) error {
		return poll(ctx, func() (string, error) {
			f, err := r.api.GetFleet(ctx, fleetName(fleet))
			switch {
			case err != nil:
				return "", err
			case f.State == wire.RolloutDegraded || f.Revision > r.revisions[fleet]:
				r.violate(violatedRollback, "fleet %s was rolled back although no proxy rejected anything: %s", f.Name, f.Reason)
				return "", errRolledBack
			case f.Connected < size || f.Stable != r.revisions[fleet] && r.markers.Cluster > 0:
				return fmt.Sprintf("fleet %s has %d of %d proxies, and its rollout is %s: %s", f.Name, f.Connected, size, f.State, f.Reason), nil
			}
			status, err := r.api.FleetStatus(ctx, f.Name, client.StatusQuery{})
			if err != nil || status.Proxies.Synced >= size {
				return "", err
			}
			return fmt.Sprintf("the status of fleet %s is %+v", f.Name, status.Proxies), nil
		})
	})
}

// converge waits until the nodes and the proxies agree that all have the latest changes.
func (r *scaleRun) converge(ctx context.Context) error {
	if err := r.awaitFleets(ctx); err != nil {
		return err
	}
	return r.awaitProxies(ctx)
}

func (r *scaleRun) connect(ctx context.Context) error {
	if err := r.tell(command{Do: "connect"}); err != nil {
		return err
	}
	if err := r.awaitProxies(ctx); err != nil {
		return err
	}
	return r.awaitFleets(ctx)
}

// readAtRest measures the nodes' memory and the latency of API reads.
func (r *scaleRun) readAtRest(ctx context.Context) error {
	m, err := r.usedMemory()
	if err != nil {
		return err
	}
	r.Figures = append(r.Figures, figure{
		Name: "rest: " + nodeMemory, Unit: "KB", Value: (float64(m.resident) - float64(r.idle.resident)) / 1000 / float64(r.load.streams),
	})
	web := &http.Client{Transport: &http.Transport{}}
	defer web.CloseIdleConnections()
	for _, read := range []struct{ name, before, after string }{
		{"first page of proxies", "proxies", ""},
		{"first page of a fleet's proxies", "proxies?fleet=", "&limit=100"},
		{"a fleet's status", "fleets/", "/status"},
	} {
		var took []float64
		for i := range readSamples {
			path := read.before
			if read.after != "" {
				path += fleetName(i*r.load.fleets/readSamples) + read.after
			}
			began := time.Now()
			if err := discard(ctx, web, r.nodes.Nodes[i%scaleNodes].URL()+"/api/v1/tenants/"+tenantName+"/"+path); err != nil {
				return err
			}
			took = append(took, micros(time.Since(began))/1000)
		}
		slices.Sort(took)
		r.add(read.name+", p50", "ms", quantile(took, 0.5))
	}
	return nil
}

// discard reads a URL to the end of the response.
func discard(ctx context.Context, web *http.Client, url string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		return err
	}
	resp, err := web.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("GET %s: %s", url, resp.Status)
	}
	_, err = io.Copy(io.Discard, resp.Body)
	return err
}

func (r *scaleRun) rollOut(ctx context.Context) error {
	if err := r.startRollouts(ctx, r.options.bake); err != nil {
		return err
	}
	return r.converge(ctx)
}

func (r *scaleRun) churn(ctx context.Context) error {
	for range r.load.changes {
		if err := r.push(ctx); err != nil {
			return err
		}
	}
	return nil
}

// killLeader kills the leader during a rollout, and changes endpoints while its proxies reconnect.
func (r *scaleRun) killLeader(ctx context.Context) error {
	if err := r.startRollouts(ctx, r.options.bake); err != nil {
		return err
	}
	leader, _, err := r.leader(ctx)
	if err != nil {
		return err
	}
	began := time.Now()
	r.nodes.Nodes[leader].Kill()
	r.killed = r.nodes.URLs()[leader]
	r.stoppedLeaders++
	if err := r.changeEndpoints(ctx); err != nil {
		return err
	}
	r.add("until every fleet's endpoints are written", "s", time.Since(began).Seconds())
	if err := r.converge(ctx); err != nil {
		return err
	}
	return r.startNode(ctx, leader)
}

func (r *scaleRun) startNode(ctx context.Context, i int) error {
	if err := r.nodes.StartNode(i); err != nil {
		return err
	}
	return r.nodes.Nodes[i].WaitReady(ctx)
}

// restartNodes restarts one node after another, the first during a rollout. After each, it waits
// until every proxy has reconnected.
func (r *scaleRun) restartNodes(ctx context.Context) error {
	if err := r.startRollouts(ctx, r.options.bake); err != nil {
		return err
	}
	var peak uint64
	for i, node := range r.nodes.Nodes {
		m, err := r.usedMemory()
		if err != nil {
			return err
		}
		peak = max(peak, m.peak)
		leader, _, err := r.leader(ctx)
		if err != nil {
			return err
		}
		if leader == i {
			r.stoppedLeaders++
		}
		if err := node.Stop(ctx); err != nil {
			return err
		}
		if err := r.startNode(ctx, i); err != nil {
			return err
		}
		if i == 0 {
			err = r.awaitFleets(ctx)
		}
		if err = cmp.Or(err, r.awaitProxies(ctx)); err != nil {
			return err
		}
	}
	r.add("highest memory of a node so far", "MB", float64(peak)/1e6)
	if err := r.changeEndpoints(ctx); err != nil {
		return err
	}
	return r.converge(ctx)
}

// checkArchive waits until the archive has caught up, and checks that Postgres has every event.
func (r *scaleRun) checkArchive(ctx context.Context) error {
	var last uint64
	if err := poll(ctx, func() (string, error) {
		status, err := r.api.Cluster(ctx)
		if err != nil {
			return "", err
		}
		if last = cmp.Or(last, status.Archive.LastSeq); status.Archive.ArchivedSeq < last {
			return fmt.Sprintf("the archive has %d of %d events: %s", status.Archive.ArchivedSeq, last, status.Archive.Reason), nil
		}
		return "", nil
	}); err != nil {
		return err
	}
	db, err := pgx.Connect(ctx, r.postgres.URL)
	if err != nil {
		return err
	}
	defer db.Close(ctx)
	var stored, collapsed uint64
	if err := db.QueryRow(ctx, "SELECT count(DISTINCT seq), count(*) FILTER (WHERE kind = 'proxy_collapsed') FROM fleet_events WHERE seq <= $1",
		last).Scan(&stored, &collapsed); err != nil {
		return fmt.Errorf("count the archived events: %w", err)
	}
	if stored != last {
		r.violate(violatedArchive, "Postgres has %d of %d events", stored, last)
	}
	if collapsed > 0 {
		r.violate(violatedArchive, "%d events replace connections and disconnections that did not fit into the queue", collapsed)
	}
	r.add("events", "", float64(stored))
	return nil
}
