//go:build full

package faults

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/internal/test/history"
	"github.com/org/envoy-control-plane/internal/test/load"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// attemptTime exceeds a node's wait for a leader, so that clients also see the writes that it refuses.
const attemptTime = 6 * time.Second

// clients is the number of concurrent clients.
const clients = 8

// Each round injects every fault of the nodes once while clients write and read on all of them.
// Another client rotates tokens, and Postgres has faults at the same time. Then the round checks everything.
func TestFaults(t *testing.T) {
	seed, length, dir := settings(t)
	t.Logf("seed %d, files in %s", seed, dir)
	steps := history.NewTrace()
	t.Cleanup(func() { keep(t, steps, dir, seed) }) // after everything has been stopped
	c := newCluster(t, dir, steps, size)
	c.requireTokens()
	c.boot()
	h := history.New()
	users := make([]*load.Client, clients)
	for i := range users {
		users[i] = load.New(load.Options{ID: i, Seed: seed, URLs: c.urls, History: h, AttemptTime: attemptTime, Broken: func(format string, args ...any) {
			t.Errorf(format, args...)
			c.trace.Note(format, args...)
		}})
		users[i].Token = c.signToken(fmt.Sprint("user-", i), time.Now().AddDate(0, 0, 30))
	}
	for round, end := 0, time.Now().Add(length); !t.Failed(); round++ {
		tokens := &tokenClient{c: c, round: round}
		run(c, users, round, func() {
			defer tokens.start(seed)()
			archived := make(chan struct{})
			go func() {
				defer close(archived)
				c.suffer(schedule(seed+1, round, only(t, databaseFaults())), false)
			}()
			c.suffer(schedule(seed, round, only(t, nodeFaults())), true)
			<-archived
		})
		if !t.Failed() {
			tokens.check()
		}
		if time.Now().After(end) {
			break
		}
	}
}

// settings reads the environment.
func settings(t *testing.T) (seed uint64, length time.Duration, dir string) {
	if text := os.Getenv("ECP_FAULTS_FOR"); text != "" {
		var err error
		if length, err = time.ParseDuration(text); err != nil {
			t.Fatal("ECP_FAULTS_FOR:", err)
		}
	}
	return testkit.Seed(t), length, folder(t)
}

// folder returns a folder that is kept when the test fails, unlike t.TempDir.
func folder(t *testing.T) string {
	dir := os.Getenv("ECP_FAULTS_DIR")
	if dir == "" {
		dir = filepath.Join(os.TempDir(), "ecp-faults-"+strconv.FormatUint(rand.Uint64(), 36))
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	return dir
}

// run runs one round: faults under load, then a check.
func run(c *cluster, users []*load.Client, round int, faults func()) {
	k := load.KeysOfRound(round)
	for _, fleet := range k.Fleets {
		c.putFleet(fleet)
	}
	ctx, cancel := context.WithCancel(c.t.Context())
	defer cancel()
	loaded := make(chan struct{})
	go func() {
		defer close(loaded)
		load.Run(ctx, k, users)
	}()
	faults()
	cancel()
	<-loaded
	if c.t.Failed() {
		return
	}
	check(c, k, round, users[0].History)
}

// only returns the faults whose names match ECP_FAULTS_ONLY.
func only(t *testing.T, faults []fault) []fault {
	names, err := regexp.Compile(os.Getenv("ECP_FAULTS_ONLY"))
	if err != nil {
		t.Error("ECP_FAULTS_ONLY:", err)
	}
	return slices.DeleteFunc(faults, func(f fault) bool { return err != nil || !names.MatchString(f.name) })
}

func (c *cluster) putFleet(name string) {
	err := within(patience, "make a fleet", func() error { return c.http.PutFleet(context.Background(), c.url(0), name) })
	if err != nil {
		c.t.Fatal(err)
	}
}

// suffer runs a schedule. After each fault of a node, the cluster must recover
// completely.
func (c *cluster) suffer(steps []step, nodes bool) {
	for _, s := range steps {
		if c.t.Failed() {
			return
		}
		target := s.target
		if nodes && target == leading {
			var err error
			if target, err = c.leader(); err != nil {
				c.t.Errorf("before %s: %v", s, err)
				return
			}
		}
		c.trace.Note("%s: begins at %d", s, target)
		err := s.fault.do(c, target, s.hold, rand.New(rand.NewPCG(s.salt, 0)))
		c.trace.Note("%s: has ended", s)
		if err == nil && nodes {
			err = c.steady()
			c.trace.Note("the cluster is whole")
		}
		if err != nil {
			c.t.Errorf("%s (node %d): %v", s, target, err)
			return
		}
		time.Sleep(s.rest)
	}
}

// keep keeps all files if the test has failed, and logs where they are.
func keep(t *testing.T, steps *history.Trace, dir string, seed uint64) {
	if err := steps.Save(filepath.Join(dir, "trace.log")); err != nil {
		t.Error(err)
	}
	switch {
	case t.Failed():
		t.Logf("failed with ECP_SEED=%d; history, trace and logs are in %s", seed, dir)
	case os.Getenv("ECP_FAULTS_DIR") == "":
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	}
}
