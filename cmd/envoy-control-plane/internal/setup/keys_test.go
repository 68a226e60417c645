//go:build full

package setup

import (
	"bytes"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/internal/keys/rotation"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// TestKeysRotateWithSystemd has two nodes, as after a theft, so each restart costs the quorum.
func TestKeysRotateWithSystemd(t *testing.T) {
	t.Parallel()
	h, second := newTestHost(t), newTestHost(t)
	m, _ := h.machine()
	var file bytes.Buffer
	wantError(t, m.newKeys(&file), "no node that was set up with init or join")
	_, err := h.init("--node-id=cp-0")
	noError(t, err)
	noError(t, second.join(h.invite("cp-1", time.Now())))
	m, _ = h.machine()
	noError(t, m.newKeys(&file))
	keys, err := rotation.Read(&file)
	noError(t, err)
	rotate := func(h *testHost, wait time.Duration, args ...string) (string, error) {
		m, out := h.machine(args...)
		err := (&rotator{machine: m, keys: keys, wait: wait, stdout: out}).rotate(t.Context())
		return out.String(), err
	}
	step := func(h *testHost, restarts int, want string, args ...string) {
		t.Helper()
		h.calls = []string{"enable"}
		out, err := rotate(h, testkit.Patience, args...)
		if err != nil || !strings.Contains(out, want) || len(h.calls)-1 != restarts {
			t.Fatalf("got %v after %v, want %d restarts and %q:\n%s", err, h.calls[1:], restarts, want, out)
		}
	}

	before := h.files()
	_, _ = h.systemctl(t.Context(), "stop")
	_, err = rotate(h, 0)
	wantError(t, err, "node cp-0 must be running")
	if !maps.Equal(before, h.files()) {
		t.Error("the files of a stopped node have changed")
	}
	_, _ = h.systemctl(t.Context(), "start")

	// The node has the new secrets key on disk before it has noticed the new CA.
	invitation := h.invite("cp-2", time.Now())
	step(h, 0, "Next, restart node cp-0", "--no-start")
	wantError(t, newTestHost(t).join(invitation), "key")
	step(h, 1, "has completed step 1 of 3")
	wantError(t, newTestHost(t).join(invitation), "no node can join")
	inviter, _ := h.machine()
	_, err = inviter.invite("cp-2", time.Now())
	wantError(t, err, "no node can join")
	step(h, 0, "Next, run this command on: cp-1")
	step(second, 1, "has completed step 1 of 3")

	step(h, 0, "Wrote the files of step 2", "--no-start")
	_, _ = h.systemctl(t.Context(), "stop")
	step(h, 1, "has completed step 2 of 3")
	step(second, 1, "has completed step 2 of 3")
	wantError(t, newTestHost(t).join(invitation), "key rotation")

	step(second, 1, "ECP_TOKEN=")
	step(h, 1, "What remains")
	step(h, 0, "What remains")
	noError(t, newTestHost(t).join(h.invite("cp-2", time.Now())))

	h.write(configFileName, before[configFileName]+"peer-ca: "+h.path(nodeCAFile)+"\n")
	_, err = rotate(h, 0)
	wantError(t, err, "the setting peer-ca")
}
