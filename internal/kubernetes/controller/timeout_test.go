package controller

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
)

func TestObjectThatTimesOutIsHeld(t *testing.T) {
	const routes, slow = 8, "HTTPRoute/infra/route-0005"
	var outage atomic.Bool
	var revision atomic.Uint64
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(r.Body); outage.Load() || bytes.Contains(body, []byte(`"route-0005"`)) {
			w.Header().Set("Content-Type", wire.MediaProblem)
			w.WriteHeader(http.StatusServiceUnavailable)
			_ = json.NewEncoder(w).Encode(wire.Problem{Status: http.StatusServiceUnavailable, Code: wire.CodeTimeout})
			return
		}
		_ = json.NewEncoder(w).Encode(wire.Changed{Revision: revision.Add(1)})
	}))
	defer node.Close()
	f := harmedFleet(t, routes)
	var err error
	if f.API, err = client.New(client.Options{Servers: []string{node.URL}, RetryFor: time.Nanosecond}); err != nil {
		t.Fatal(err)
	}
	f.stored, f.endpoints, f.secrets = f.base, &mirror[string]{}, &mirror[storedSecret]{}
	f.needs.Store(&needs{})
	f.plan.view.unlisted = nil // there is no API server to ask for CRDs

	outage.Store(true)
	if err := f.write(t.Context(), progress{}, f.nextChanges()[:1]); client.CodeOf(err) != wire.CodeTimeout || len(f.holds.byFingerprint) > 0 {
		t.Fatalf("an outage gave %v and the holds %v", err, f.holds)
	}

	outage.Store(false)
	view, gateway := f.plan.view, f.base["Gateway/infra/edge"]
	for changes := f.nextChanges(); len(changes) > 0; changes = f.nextChanges() {
		f.plan.gateway = gateway
		if err := f.write(t.Context(), progress{}, changes); err != nil {
			t.Fatal(err)
		}
		f.plan = &plan{selection: selectDocuments(view, gateway, f.base, acceptNone)}
		for _, h := range f.holds.byFingerprint {
			f.holds.current = map[string]heldObject{h.id: {f.plan.postponed[h.id], h.hold}}
		}
	}
	if held := f.holds.current[slow]; len(f.holds.byFingerprint) != 1 || !strings.Contains(held.message, "timed out") || len(f.stored) != routes {
		t.Errorf("got the holds %v and %d documents, want the Gateway and all other routes", f.holds.byFingerprint, len(f.stored))
	}
}
