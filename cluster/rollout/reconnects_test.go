package rollout

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

func TestManyConnectionsAreEvaluatedTogether(t *testing.T) {
	driven(t, func(t *testing.T, f *fake) {
		f.do(&fsmpb.Command{Op: &fsmpb.Command_PutFleet{PutFleet: &fsmpb.PutFleet{
			Tenant: "default", Name: "edge", Settings: &fsmpb.FleetSettings{Strategy: fsm.Preset("canary")},
		}}})
		f.change("2")
		time.Sleep(2 * connectionWindow)
		synctest.Wait()
		f.queries.Store(0)

		for n := uint64(100); n < 300; n++ {
			f.report(n, &fsmpb.ProxyReport{
				Tenant: "default", Id: fmt.Sprint("p", n), Stream: n,
				Report: &fsmpb.ProxyReport_Connected_{Connected: &fsmpb.ProxyReport_Connected{Fleet: "edge"}},
			})
		}
		if n := f.queries.Swap(0); n != connectionBurst {
			t.Errorf("200 connections caused %d queries, want %d", n, connectionBurst)
		}

		f.report(300, &fsmpb.ProxyReport{
			Tenant: "default", Id: "p100", Stream: 100,
			Report: &fsmpb.ProxyReport_Disconnected_{Disconnected: &fsmpb.ProxyReport_Disconnected{}},
		})
		if f.queries.Swap(0) == 0 {
			t.Error("the loss of a proxy was not evaluated immediately")
		}

		time.Sleep(connectionWindow)
		synctest.Wait()
		if n := f.queries.Load(); n != 1 {
			t.Errorf("the end of the window caused %d queries, want 1", n)
		}
	})
}
