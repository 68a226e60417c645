//go:build linux && full

package main

import (
	"bytes"
	"errors"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// Deleting the directory is how people reset a machine. A forgotten Envoy would share its ports with
// the next one, and serve half of the connections with outdated configuration.
func TestDirectoryDeletedWhileRunning(t *testing.T) {
	t.Parallel()
	node, m := newFakeNode(t), newMachine(t)
	m.expect(0, "Joined", m.joinArgs(node.token.Encode())...)
	exited := make(chan int, 1)
	go func() { exited <- run(t.Context(), []string{"run", "--dir", m.dir}, nil, &m.output, &m.output) }()
	orphan := m.awaitEnvoy()
	defer must(os.FindProcess(orphan.PID)).Kill() //nolint:errcheck // it has normally exited
	testkit.Eventually(t, "the directory is deleted", func() error { return os.RemoveAll(m.dir) })
	testkit.Until(t, "the agent exits", func() bool { return len(exited) > 0 })

	m.expect(0, "Joined", m.joinArgs(node.token.Encode())...)
	m.runAgent()
	testkit.Until(t, "status names the remedy", func() bool {
		var out bytes.Buffer
		code := run(t.Context(), []string{"status", "--dir", m.dir}, nil, &out, &out)
		return code == 1 && strings.Contains(out.String(), "restart --allow-downtime")
	})
	m.expect(0, "Stopped Envoy", "stop", "--drain-time", "0")
	testkit.Until(t, "Envoy is gone", func() bool { return errors.Is(syscall.Kill(orphan.PID, 0), syscall.ESRCH) })
}
