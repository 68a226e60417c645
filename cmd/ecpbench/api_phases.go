package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpbench/internal/threenodes"
)

const (
	// maxLatency is the target for the p99 while all nodes are up.
	maxLatency = 100 * time.Millisecond
	// profileSeconds is the length of one CPU profile. A phase has several, because its length is
	// unknown and its nodes may stop. "go tool pprof" merges them.
	profileSeconds = 3
)

// apiPhase is a load under which requests are timed.
type apiPhase struct {
	name string
	run  func(*scaleRun, context.Context) error
	// steady phases are repeated until --for has passed, and have a latency target.
	steady bool
}

func apiPhases() []apiPhase {
	return []apiPhase{
		{"rest", func(*scaleRun, context.Context) error { return nil }, true},
		{"churn", (*scaleRun).churn, true},
		{"constant-churn", (*scaleRun).churnConstantly, true},
		{smallFleetPhase, (*scaleRun).pushBesideSmallFleet, true},
		{"rollout", (*scaleRun).rollOut, true},
		{"restart", (*scaleRun).restartNodes, false},
		{"kill", (*scaleRun).killLeader, false},
		{"busy-fleet", (*scaleRun).reviseConstantly, true}, // it leaves revisions that are not stable
	}
}

func apiPhaseNames() (names []string) {
	for _, p := range apiPhases() {
		names = append(names, p.name)
	}
	return append(names, archivePhase)
}

// measureProxies starts a cluster and runs the selected phases.
func (o *apiOptions) measureProxies(ctx context.Context, run *clusterRun, kind string, proxies int) (_ scaleSample, err error) {
	r := &scaleRun{options: &o.scaleOptions}
	r.kind = kind
	r.members = threenodes.Members
	r.load = o.load
	r.load.streams = proxies
	if kind == withLoops {
		r.load.loops = o.loopsFor(proxies)
	}
	defer func() { err = errors.Join(err, r.stop(ctx)) }()
	if err := r.start(ctx, run, o.processes); err != nil {
		return r.scaleSample, err
	}
	if slices.Contains(o.phases, smallFleetPhase) {
		if err := r.connectSmallFleet(ctx, run.app); err != nil {
			return r.scaleSample, err
		}
	}
	phases := []scalePhase{{"connect", r.connect, true}}
	if o.load.metrics > 0 {
		phases = append(phases, scalePhase{"metrics", r.awaitMetrics, false})
	}
	for _, p := range apiPhases() {
		if slices.Contains(o.phases, p.name) {
			phases = append(phases, scalePhase{p.name, func(ctx context.Context) error { return r.timeRequests(ctx, p) }, true})
		}
	}
	err = r.runPhases(ctx, run.app, phases)
	return r.scaleSample, err
}

// awaitMetrics waits until the live traffic includes every steady proxy.
func (r *scaleRun) awaitMetrics(ctx context.Context) error {
	return r.eachFleet(ctx, func(ctx context.Context, fleet int) error {
		return poll(ctx, func() (string, error) {
			live, err := r.api.FleetTraffic(ctx, fleetName(fleet), client.TrafficOptions{})
			if err != nil || live.ReportingProxies >= r.load.steadyProxies() {
				return "", err
			}
			return fmt.Sprintf("%d proxies of fleet %s send metrics", live.ReportingProxies, live.Fleet), nil
		})
	})
}

// timeRequests sends requests for as long as a phase runs, and adds their figures.
func (r *scaleRun) timeRequests(ctx context.Context, p apiPhase) error {
	running, stop := context.WithCancel(ctx)
	defer stop()
	var (
		group   errgroup.Group
		timings []apiTiming
	)
	group.Go(func() error {
		timings = newBalancer(r.nodes.URLs()).offer(running, apiRequests(), r.options.rate)
		return nil
	})
	if r.load.profile != "" {
		for i, url := range r.nodes.URLs() {
			prefix := filepath.Join(r.load.profile, fmt.Sprintf("%s-%d-%s-node-%d", r.kind, r.load.streams, r.phase, i+1))
			group.Go(func() error { return recordProfiles(running, running.Done(), url, prefix) })
		}
	}
	until := time.Now().Add(r.options.lasting)
	err := p.run(r, ctx)
	for err == nil && p.steady && time.Now().Before(until) {
		if err = pause(ctx, time.Second); err == nil {
			err = p.run(r, ctx)
		}
	}
	stop()
	err = errors.Join(err, group.Wait())
	if r.options.skipMissingRoutes {
		timings = slices.DeleteFunc(timings, r.lacksRoute)
	}
	r.addLatencies(timings, p.steady)
	r.addDeliveries()
	r.addFailures(timings)
	used, errMemory := r.usedMemory()
	r.add("peak memory of a node since its start", "MB", float64(used.peak)/1e6)
	return errors.Join(err, errMemory)
}

// lacksRoute reports whether a request went to a release that predates its route.
func (r *scaleRun) lacksRoute(t apiTiming) bool {
	return r.kind == release && errors.Is(t.err, errNoRoute)
}

// recordProfiles writes consecutive CPU profiles of a node to files whose paths start with prefix. It
// starts none after done is closed, and abandons the current one when ctx ends.
func recordProfiles(ctx context.Context, done <-chan struct{}, url, prefix string) error {
	api, err := client.New(client.Options{Servers: []string{url}, RetryFor: time.Second})
	if err != nil {
		return err
	}
	defer api.Close()
	for part := 1; ; part++ {
		wait := time.Duration(0)
		p, err := api.Profile(ctx, wire.ProfileCPU, client.ProfileOptions{Seconds: profileSeconds})
		if err != nil {
			wait = pollEvery // the node is down, or the phase is over
		} else if err := os.WriteFile(fmt.Sprintf("%s-%03d.pprof", prefix, part), p.Data, 0o600); err != nil {
			return err
		}
		select {
		case <-done:
			return nil
		default:
			time.Sleep(wait)
		}
	}
}

// addLatencies adds the quantiles of each class of requests. Failed requests count too.
func (r *scaleRun) addLatencies(timings []apiTiming, steady bool) {
	byClass, byPath := map[string][]float64{}, map[string][]float64{}
	for _, t := range timings {
		ms := micros(t.took) / 1000
		byClass[t.class] = append(byClass[t.class], ms)
		byPath[t.path] = append(byPath[t.path], ms)
		if t.path == tenantPath+"/fleets/"+fleetName(0)+"/status" {
			byClass[classStatus] = append(byClass[classStatus], ms)
		} else if t.class == classRead {
			byClass[classOtherReads] = append(byClass[classOtherReads], ms)
		}
	}
	for _, class := range []string{classHealth, classRead, classOtherReads, classStatus, classWrite} {
		took := slices.Sorted(slices.Values(byClass[class]))
		p99 := quantile(took, 0.99)
		r.add(class+", p50", "ms", quantile(took, 0.5))
		r.add(class+", p99", "ms", p99)
		hasTarget := steady && (class == classRead || class == classWrite)
		if hasTarget && p99 >= float64(maxLatency.Milliseconds()) {
			r.violate(violatedLatency, "the p99 of %s is %.0f ms; the target is %v", class, p99, maxLatency)
		}
	}
	r.add("GET routes and writes under 100 ms", "%", percentOnTime(timings))
	if !steady {
		return
	}
	for _, path := range proxyReads() {
		took := slices.Sorted(slices.Values(byPath[tenantPath+path]))
		r.add(path+", p50", "ms", quantile(took, 0.5))
		r.add(path+", max", "ms", quantile(took, 1))
	}
}

// percentOnTime returns the share of the reads and writes that have succeeded within maxLatency.
func percentOnTime(timings []apiTiming) float64 {
	all, onTime := 0, 0
	for _, t := range timings {
		if t.class == classHealth {
			continue
		}
		all++
		if t.err == nil && t.took < maxLatency {
			onTime++
		}
	}
	return 100 * float64(onTime) / float64(max(1, all))
}

func (r *scaleRun) addFailures(timings []apiTiming) {
	var failed []error
	lost := 0
	for _, t := range timings {
		switch {
		case t.err == nil:
		case t.server == r.killed && !errors.Is(t.err, errResponse):
			lost++
		default:
			failed = append(failed, t.err)
		}
	}
	r.add("requests", "", float64(len(timings)))
	r.add("failed requests", "", float64(len(failed)))
	if r.killed != "" {
		r.add("requests in flight on the killed node", "", float64(lost))
	}
	if len(failed) > 0 {
		r.violate(violatedAvailability, "%d of %d requests failed; the first: %v", len(failed), len(timings), failed[0])
	}
}
