//go:build full

package e2e

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

const (
	jobCluster = `{"upsert": [{"@type": "type.googleapis.com/envoy.config.cluster.v3.Cluster", "name": %q, "type": "STATIC" %s}]}`
	// missingCAFile makes Envoy reject a cluster.
	missingCAFile = `, "transport_socket": {"name": "tls", "typed_config": {
  "@type": "type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext",
  "common_tls_context": {"validation_context": {"trusted_ca": {"filename": "/nonexistent/ca.pem"}}}}}`
)

// deployJob adds one cluster through one node.
type deployJob struct {
	api      *client.Client
	cluster  string
	bad      bool
	revision uint64
	// mustSurvive means that no other job's rejection may undo the change.
	mustSurvive bool
}

func (j *deployJob) write(t *testing.T) error {
	extra := ""
	if j.bad {
		extra = missingCAFile
	}
	var set wire.ChangeSet
	if err := json.Unmarshal(fmt.Appendf(nil, jobCluster, j.cluster, extra), &set); err != nil {
		return err
	}
	changed, err := j.api.Change(t.Context(), "edge", set, client.ChangeOptions{})
	if err == nil {
		j.revision = changed.Revision
	}
	return err
}

// check compares the job's outcome with the clusters of the Envoys.
func (j *deployJob) check(t *testing.T, f *edgeFleet) error {
	status, err := j.api.FleetStatus(t.Context(), "edge", client.StatusQuery{Revision: j.revision, Wait: time.Second})
	if err != nil {
		return err
	}
	undone := status.Outcome == wire.OutcomeUndone
	if (undone || j.bad) && status.Converged {
		t.Errorf("%s has converged: %+v", j.cluster, status)
	}
	if undone && status.Proxies.Rejected == 0 {
		t.Errorf("no proxy rejects %s: %+v", j.cluster, status)
	}
	if undone && j.mustSurvive {
		t.Errorf("%s was undone: %+v", j.cluster, status.Undone)
	}
	if !undone && !status.Converged {
		return fmt.Errorf("%+v", status)
	}
	for _, envoy := range f.proxies {
		clusters, err := read("http://" + envoy.Admin + "/clusters")
		if err != nil {
			return err
		}
		if served := strings.Contains(string(clusters), j.cluster+"::"); served == undone {
			return fmt.Errorf("the outcome is %s, but the presence of the cluster is %v", status.Outcome, served)
		}
	}
	return nil
}

func TestOutcomesOfConcurrentWriters(t *testing.T) {
	t.Parallel()
	f := startEdgeFleet(t, 3, "", "")
	f.converged(2)
	runDeployJobs(t, f, wire.ChangesDependent)
	runDeployJobs(t, f, wire.ChangesIndependent)
}

func runDeployJobs(t *testing.T, f *edgeFleet, changes string) {
	t.Helper()
	admin, err := client.New(client.Options{Servers: f.urls})
	if err != nil {
		t.Fatal(err)
	}
	defer admin.Close()
	if _, err := admin.PatchFleet(t.Context(), "edge", wire.FleetPatch{Settings: &wire.FleetSettingsPatch{Changes: &changes}}); err != nil {
		t.Fatal(err)
	}
	var jobs []*deployJob
	// The good rounds push the first round's rollouts out of the list.
	for round, hasBadJob := range []bool{true, false, false, true, false} {
		var writers sync.WaitGroup
		for n := range 10 {
			api, err := client.New(client.Options{Servers: []string{f.urls[n%len(f.urls)]}})
			if err != nil {
				t.Fatal(err)
			}
			job := &deployJob{api: api, cluster: fmt.Sprintf("job-%s-%d-%d", changes, round, n), bad: hasBadJob && n%4 == 2}
			job.mustSurvive = !job.bad && changes == wire.ChangesIndependent
			jobs = append(jobs, job)
			writers.Go(func() {
				if err := job.write(t); err != nil {
					t.Error(err)
				}
			})
		}
		writers.Wait()
		spareEarlierJobs(jobs[len(jobs)-10:])
		for _, job := range jobs {
			testkit.Eventually(t, "the outcome of "+job.cluster+" agrees with the proxies", func() error { return job.check(t, f) })
		}
	}
}

// spareEarlierJobs expects the jobs of a round that precede its first bad one to survive.
func spareEarlierJobs(round []*deployJob) {
	for _, job := range round {
		isSpared := !slices.ContainsFunc(round, func(other *deployJob) bool { return other.bad && other.revision <= job.revision })
		job.mustSurvive = job.mustSurvive || isSpared
	}
}
