package main

import (
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

func TestWaitCountsHeldProxies(t *testing.T) {
	t.Parallel()
	s, l := startAPI(t, "")
	experiment := &fsmpb.Experiment{}
	hold := func(id string) {
		experiment = &fsmpb.Experiment{
			Version: experiment.Version + 1, Subjects: []*fsmpb.Experiment_Subject{{Proxy: id, Role: fsmpb.Experiment_Subject_HELD}},
		}
		l.apply(t, &fsmpb.Command{Op: &fsmpb.Command_StepRollouts{StepRollouts: &fsmpb.StepRollouts{Verdicts: []*fsmpb.RolloutVerdict{{
			Tenant: "default", Fleet: "edge", Action: fsmpb.RolloutVerdict_EXPERIMENT, Experiment: experiment,
		}}}}})
	}
	first := quickstart(t)
	second := strings.Replace(first, "connect_timeout: 1s", "connect_timeout: 2s", 1)
	ecpctl(t, s, "", "create", "fleet", "edge").exits(cli.ExitDone)
	l.connected(t, 4)
	l.proxies[0].State, l.proxies[0].Revision = fsmpb.ProxySync_PENDING, 1
	ecpctl(t, s, first, "apply", "-f", "-", "--fleet", "edge", "--wait=false").exits(cli.ExitDone)
	l.verdict(t, fsmpb.RolloutVerdict_ADVANCE, "")
	ecpctl(t, s, second, "apply", "-f", "-", "--fleet", "edge", "--wait=false").exits(cli.ExitDone)
	hold("p1")
	for range 2 {
		l.verdict(t, fsmpb.RolloutVerdict_ADVANCE, "")
	}
	ecpctl(t, s, second, "apply", "-f", "-", "--fleet", "edge", "--wait=5s").exits(cli.ExitDone).
		prints("revision 2: 3 of 4 connected proxies synced, 1 held on an earlier revision after repeated restarts\n").
		omits("all synced")
	ecpctl(t, s, "", "rollout", "status", "--fleet", "edge").exits(cli.ExitDone).prints("1 proxy held on an earlier revision")

	hold("p2")
	hold("p3")
	ecpctl(t, s, second, "apply", "-f", "-", "--fleet", "edge", "--wait=100ms").exits(cli.ExitWait).prints("3 held")

	ecpctl(t, s, "", "rollout", "promote", "--fleet", "edge").exits(cli.ExitDone)
	ecpctl(t, s, "", "rollout", "status", "--fleet", "edge").exits(cli.ExitDone).omits("held")
}
