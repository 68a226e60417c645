//go:build full

package e2e

import (
	"fmt"
	"regexp"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// tableCommand matches a table row whose last cell is a command.
var tableCommand = regexp.MustCompile("(?m)^\\| .+ \\| `([^`]+)` \\|$")

// tryClusterTable runs the commands of the README's table in order, and checks what each row promises.
func (s *terminal) tryClusterTable() {
	s.t.Helper()
	rows := []func(command string){
		func(write string) {
			s.must(write, "is a follower")
			s.must("bin/ecpctl endpoints get api --strong", "10080")
		},
		s.tryFailover,
		func(addNode string) {
			s.must(addNode, "node-3 has joined as a nonvoter")
			s.eventually("curl localhost:8083/api/v1/tenants/default/endpoints/api", "10080")
		},
		s.trySimulatedProxies,
		func(report string) { s.eventually(report, "say hello", "service api") },
		func(restore string) {
			s.must(restore, "restored the snapshot")
			s.must("! bin/ecpctl endpoints get api --strong", "not_found")
			s.eventually("curl localhost:8080/api/v1/tenants/default/fleets/edge/rollout", `"spread"`)
			s.eventually("curl localhost:10000/hello", "Hello from Envoy")
		},
	}
	commands := tableCommand.FindAllStringSubmatch(readText(s.t, readme), -1)
	if len(commands) != len(rows) {
		s.t.Fatalf("the README's table has %d commands, but this test checks %d", len(commands), len(rows))
	}
	for i, try := range rows {
		try(commands[i][1])
	}
}

func (s *terminal) tryFailover(command string) {
	s.t.Helper()
	before := readClusterStatus(s.t)
	out, err := s.command(command).CombinedOutput()
	step := guideStep{command: command, output: []string{"killed the leader, " + before.Leader, "a write succeeded"}}
	if err := step.check(string(out), err); err != nil {
		s.t.Fatal(err)
	}
	requests := regexp.MustCompile(`(\d+) of (\d+) requests`).FindStringSubmatch(string(out))
	if requests == nil || requests[1] != requests[2] {
		s.t.Errorf("traffic did not continue:\n%s", out)
	}
	if after := readClusterStatus(s.t); after.Term <= before.Term {
		s.t.Errorf("there was no election: the term was %d, and is %d", before.Term, after.Term)
	}
}

// trySimulatedProxies uses fewer proxies than a reader does, but enough that chance leaves no node without.
func (s *terminal) trySimulatedProxies(command string) {
	s.t.Helper()
	stop := s.start("export PROXIES=100\nexec "+command, "100 of 100 proxies connected")
	testkit.Eventually(s.t, "all four nodes have simulated proxies", func() error {
		nodes := readClusterStatus(s.t).Nodes
		busy := 0
		for _, node := range nodes {
			if node.Streams > 1 { // one stream may be the real Envoy's
				busy++
			}
		}
		if busy != 4 {
			return fmt.Errorf("the nodes are %+v", nodes)
		}
		return nil
	})
	if err := says("Deleted fleet")(stop()); err != nil {
		s.t.Fatalf("%v:\n%s", err, stop())
	}
}

// readClusterStatus returns the status of the cluster of `make run`, once it has a leader.
func readClusterStatus(t *testing.T) wire.Cluster {
	t.Helper()
	var status wire.Cluster
	testkit.Until(t, "the cluster has a leader", func() bool {
		return get("http://127.0.0.1:8080/api/v1/cluster", &status) == nil && status.Leader != ""
	})
	return status
}
