package controller

import (
	"io"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/org/envoy-control-plane/api/client"
)

func TestFleetWithoutPlanDelaysNoRevocation(t *testing.T) {
	var removed atomic.Bool
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		removed.CompareAndSwap(false, r.Method == http.MethodDelete)
		_, _ = io.WriteString(w, "{}")
	}))
	defer node.Close()
	f := policyFleet(t)
	var err error
	if f.API, err = client.New(client.Options{Servers: []string{node.URL}}); err != nil {
		t.Fatal(err)
	}
	f.name, f.fleetQueue = "planned", f.discovery.queue
	f.fleets = map[string]*fleet{f.name: f, "stuck": {leader: f.leader, name: "stuck"}}
	for _, needed := range []credentialNeeds{{}, {"shop/users": {".htpasswd"}}} {
		f.credentialNeeds.Store(&needed)
		err := f.syncCredentials(t.Context(), "shop/users", &storedCredentials{fleets: "planned,stuck"})
		if err != nil || removed.Load() != (len(needed) > 0) {
			t.Errorf("with the needs %v, the secret of a deleted Secret is removed: %t, %v", needed, removed.Load(), err)
		}
	}
}
