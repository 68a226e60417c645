package setup

import (
	"compress/gzip"
	"io"
	"os"
	"strings"
	"testing"
)

func TestInitRestoreListsPausedFleets(t *testing.T) {
	t.Parallel()
	const released = "../../../../internal/test/released/data/17-88eb33a/"
	h := newTestHost(t)
	h.write("secrets-key", readText(t, released+"test-secrets.key"))
	_, err := h.init("--node-id=cp-0")
	noError(t, err)
	_, err = h.systemctl(t.Context(), "stop")
	noError(t, err)
	noError(t, os.RemoveAll(h.data()))
	compressed, err := gzip.NewReader(strings.NewReader(readText(t, released+"state.snapshot.gz")))
	noError(t, err)
	backup, err := io.ReadAll(compressed)
	noError(t, err)
	h.write("backup", string(backup))

	for _, restores := range []bool{true, false} { // a repeated init restores nothing
		m, out := h.machine()
		_, err = m.initialize(t.Context(), h.path("backup"))
		noError(t, err)
		if strings.Contains(out.String(), "rollout resume --fleet") != restores {
			t.Errorf("want paused fleets: %t, got:\n%s", restores, out)
		}
	}
}
