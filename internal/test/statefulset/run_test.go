//go:build full

package statefulset

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/internal/test/history"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// secretText is the secret that operators create themselves; the chart does not
// render it.
const secretText = `
---
apiVersion: v1
kind: Secret
metadata: {name: envoy-control-secrets, namespace: envoy-control}
stringData: {JWT_SECRET: ` + jwtSecret + `}
`

const jwtSecret = "the-driver's-own-secret-of-more-than-32-bytes"

// rendered returns the manifests as kubectl applies them.
func rendered(t *testing.T) *objects {
	t.Helper()
	files, err := filepath.Glob("../../../deploy/k8s-plaintext/*.yaml")
	if err != nil || len(files) == 0 {
		t.Fatal("no manifests", err)
	}
	var all strings.Builder
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		all.WriteString("\n---\n" + string(text))
	}
	o, err := parse([]byte(all.String() + secretText))
	if err != nil {
		t.Fatal(err)
	}
	// Old revisions give way when the budget is used up, and the tests look for all of them.
	o.data["ConfigMap/envoy-control-config"]["STATE_BUDGET"] = "4096"
	return o
}

// runSet runs a set until the test ends. It keeps logs and trace if the test
// fails. The DNS server caches answers for ttl.
func runSet(t *testing.T, o *objects, ttl time.Duration) *set {
	t.Helper()
	dir, err := os.MkdirTemp("", "ecp-statefulset-") //nolint:usetesting // it stays after a failure
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	bin, err := local.Binaries(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	image, err := readImage("../../../Dockerfile", bin)
	if err != nil {
		t.Fatal(err)
	}
	s := newSet(o, image, dir, hub, history.NewTrace())
	dns, err := startResolver(s.resolve, ttl)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		s.run(ctx)
	}()
	t.Cleanup(func() {
		cancel()
		<-done
		dns.close()
		if err := s.trace.Save(filepath.Join(dir, "trace.log")); err != nil {
			t.Error(err)
		}
		if t.Failed() {
			t.Logf("trace and logs are in %s", dir)
		} else if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	return s
}

// rolledOut waits until the set is in the wanted state. Pods follow one after the
// other, so each may take as long as an event.
func (s *set) rolledOut(t *testing.T) {
	t.Helper()
	for most, whole := 0, false; !whole; {
		testkit.Eventually(t, "the set is rolled out", func() error {
			pods, err := s.done()
			if whole = err == nil; whole || pods > most {
				most = pods
				return nil
			}
			return err
		})
	}
}
