package api_test

import (
	"encoding/json"
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// heap returns the memory that is in use.
func heap() uint64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}

// TestOperatorsStayWithinTheirBudget: who operates one tenant, and makes fleets with the largest labels, is
// refused before they take more memory than the tenant may have. Others go on.
//
// It is not parallel, because it measures the heap of the whole process.
func TestOperatorsStayWithinTheirBudget(t *testing.T) {
	r := newRig(t, withSecret)
	const budget = 16 << 20
	r.ledger.apply(&fsmpb.Command{Op: &fsmpb.Command_SetBudget{SetBudget: &fsmpb.SetBudget{Bytes: budget}}})
	for _, tenant := range []string{"acme", "other"} {
		r.ledger.apply(&fsmpb.Command{Op: &fsmpb.Command_PutTenant{PutTenant: &fsmpb.PutTenant{Name: tenant}}})
	}
	labels := map[string]string{}
	for i := range 64 {
		labels[fmt.Sprintf("%0128d", i)] = strings.Repeat("x", 1024)
	}
	body, err := json.Marshal(map[string]any{"labels": labels})
	if err != nil {
		t.Fatal(err)
	}
	eve, bea := mint(t, "eve", "acme", "operator"), mint(t, "bea", "other", "operator")
	before := heap()
	made := 0
	for ; made < 400; made++ {
		if a := r.put(fmt.Sprintf("/api/v1/tenants/acme/fleets/f%d", made), string(body), "Authorization", eve); a.status != 201 {
			a.refused(wire.CodeQuotaExceeded)
			break
		}
	}
	after := heap()
	if grown := after - min(before, after); made == 400 || grown > budget {
		t.Errorf("%d fleets take %d bytes of a budget of %d", made, grown, budget)
	}
	r.put("/api/v1/tenants/other/fleets/edge", string(body), "Authorization", bea).is(201)
}
