package main

import (
	"context"
	"errors"
	"slices"
	"time"
)

const (
	// smallFleetProxies is the size of the additional fleet in the small-fleet phase.
	smallFleetProxies = 10
	// smallFleetDelay lets the big push get under way before the small fleet changes.
	smallFleetDelay = 100 * time.Millisecond
	// constantChurnEvery is far less than a push to thousands of proxies takes, so pushes never pause.
	constantChurnEvery = 100 * time.Millisecond
	// busyFleetEvery is the time between two revisions in the busy-fleet phase.
	busyFleetEvery = 50 * time.Millisecond
)

// push changes every fleet's endpoints, and records the time until the last proxy has them.
func (r *scaleRun) push(ctx context.Context) error {
	began := time.Now()
	if err := r.changeEndpoints(ctx); err != nil {
		return err
	}
	if err := r.awaitProxies(ctx); err != nil {
		return err
	}
	r.deliveries = append(r.deliveries, r.counts.LastEndpoints.Sub(began))
	return nil
}

// churnConstantly changes endpoints without waiting for the proxies, and then times one more change.
func (r *scaleRun) churnConstantly(ctx context.Context) error {
	for until := time.Now().Add(r.options.lasting); time.Now().Before(until); {
		if err := errors.Join(r.changeEndpoints(ctx), pause(ctx, constantChurnEvery)); err != nil {
			return err
		}
	}
	return r.push(ctx)
}

// reviseConstantly times revisions of the first fleet with the default strategy. They accumulate until they
// are stable, which must not make the later ones more expensive.
func (r *scaleRun) reviseConstantly(ctx context.Context) error {
	usedBefore, _, err := r.usedCPU()
	if err != nil {
		return err
	}
	ticker := time.NewTicker(busyFleetEvery)
	defer ticker.Stop()
	var took []float64
	before := r.revisions[0]
	for until := time.Now().Add(r.options.lasting); len(took) == 0 || time.Now().Before(until); {
		<-ticker.C
		r.markers.Cluster++
		began := time.Now()
		if err := r.putClusters(ctx, 0, nil, 0); err != nil {
			return err
		}
		took = append(took, micros(time.Since(began))/1000)
	}
	used, _, err := r.usedCPU()
	if err != nil {
		return err
	}
	if rollbacks := int(r.revisions[0]-before) - len(took); rollbacks > 0 {
		r.violate(violatedRollback, "fleet %s had %d rollbacks although no proxy rejected anything", fleetName(0), rollbacks)
	}
	slices.Sort(took)
	r.add("a revision, p50", "ms", quantile(took, 0.5))
	r.add("a revision, p99", "ms", quantile(took, 0.99))
	r.add("node CPU per revision", "us", micros(used-usedBefore)/float64(len(took)))
	return nil
}

// pushBesideSmallFleet times a change to the small fleet during a push to all others.
func (r *scaleRun) pushBesideSmallFleet(ctx context.Context) error {
	if err := errors.Join(r.changeEndpoints(ctx), pause(ctx, smallFleetDelay)); err != nil {
		return err
	}
	began := time.Now()
	if err := r.putEndpoints(ctx, r.load.fleets*r.load.clusters); err != nil {
		return err
	}
	received, err := r.awaitSmallFleet(ctx)
	if err != nil {
		return err
	}
	r.deliveries = append(r.deliveries, received.Sub(began))
	return r.awaitProxies(ctx)
}

// connectSmallFleet adds the small fleet, before any change. Its proxies have a process of their own
// at normal priority, so that their time is not spent waiting for the other simulated proxies.
func (r *scaleRun) connectSmallFleet(ctx context.Context, a *app) (err error) {
	fleet := r.load.fleets
	if err := r.putFleet(ctx, fleet); err != nil {
		return err
	}
	// With one process for each fleet, a process runs exactly the proxies of that fleet.
	o := r.load
	o.fleets++
	o.streams = o.fleets * smallFleetProxies
	o.nice = 0
	o.loops = loops{}
	if r.smallFleet, err = r.startClients(ctx, a, &o, fleet, o.fleets); err != nil {
		return err
	}
	if _, err := r.smallFleet.do(command{Do: "connect"}); err != nil {
		return err
	}
	_, err = r.awaitSmallFleet(ctx)
	return err
}

// awaitSmallFleet returns when the small fleet's last proxy received the current endpoints.
func (r *scaleRun) awaitSmallFleet(ctx context.Context) (received time.Time, err error) {
	expected := markers{Endpoints: r.markers.Endpoints} // its clusters never change
	if _, err := r.smallFleet.do(command{Do: "expect", Markers: expected}); err != nil {
		return received, err
	}
	err = poll(ctx, func() (string, error) {
		a, err := r.smallFleet.do(command{Do: "count"})
		if err == nil && a.Proxies.Pending > 0 {
			return "the small fleet is out of date", nil
		}
		received = a.Proxies.LastEndpoints
		return "", err
	})
	return received, err
}

// addDeliveries adds the times of the phase's pushes, if it has timed any.
func (r *scaleRun) addDeliveries() {
	if n := len(r.deliveries); n > 0 {
		slices.Sort(r.deliveries)
		r.add("until the last proxy has a change, p50", "ms", micros(r.deliveries[n/2])/1000)
		r.add("until the last proxy has a change, max", "ms", micros(r.deliveries[n-1])/1000)
	}
}
