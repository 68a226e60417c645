package xds

import (
	"slices"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

func TestUnrecordedProxyIsReportedAgain(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newRollouts(t)
		f.replace(cluster(t, "web", 1))
		f.do(&fsmpb.Command{Op: &fsmpb.Command_SetBudget{SetBudget: &fsmpb.SetBudget{Bytes: 8}}}) // room for one record
		first := f.connectAs(adsDelta, node("first", "web", ""))
		first.subscribe(fsm.TypeCluster)
		first.accept("cluster web")
		second := f.connectAs(adsDelta, node("second", "web", ""))
		second.subscribe(fsm.TypeCluster)
		second.nack(second.want("cluster web"), "invalid")
		time.Sleep(2 * allTypesAfter)

		index := f.server.reporter.state.Load().Index()
		time.Sleep(10 * conflictCheck)
		if now := f.server.reporter.state.Load().Index(); now != index || f.proxy("second") != nil {
			t.Fatalf("without room, the log has grown by %d entries, and the record is %v", now-index, f.proxy("second"))
		}

		first.close()
		testkit.Until(t, "the second proxy has a record", func() bool { return f.proxy("second") != nil })
		if p := f.proxy("second"); len(p.Rejections) != 1 || !slices.Equal(p.Types, []string{fsm.TypeCluster}) {
			t.Errorf("the record is %v", p)
		}
	})
}
