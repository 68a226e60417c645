// Package registrytest watches a service registry in the tests of each kind of source.
package registrytest

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/org/envoy-control-plane/cluster/sources/registry"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/outbound"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// Follower holds a registry's latest result for each service.
type Follower struct {
	// Failures receives the first error that ended a watch.
	Failures chan error

	t       testing.TB
	mu      sync.Mutex
	answers map[string]registry.Answer
}

// Follow watches a registry on loopback until the test ends, and reconnects after a failure.
func Follow(t testing.TB, open func(registry.Target) (registry.Registry, error), spec *fsmpb.SourceSpec, credential *fsmpb.Credential) *Follower {
	t.Helper()
	loopback, err := outbound.ParseNetworks([]string{"127.0.0.0/8"})
	if err != nil {
		t.Fatal(err)
	}
	target := registry.Target{Spec: spec, Credential: credential, Guard: outbound.New(loopback, func(netip.AddrPort) bool { return false })}
	f := &Follower{t: t, answers: map[string]registry.Answer{}, Failures: make(chan error, 1)}
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		for ctx.Err() == nil {
			r, err := open(target)
			if err == nil {
				err = r.Follow(ctx, f.tell)
			}
			select {
			case f.Failures <- err:
			default:
			}
		}
	}()
	t.Cleanup(func() { stop(); <-done })
	return f
}

func (f *Follower) tell(answers ...registry.Answer) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, a := range answers {
		f.answers[a.Service] = a
	}
}

// Answered returns the number of services that have a result.
func (f *Follower) Answered() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.answers)
}

// Late returns the number of services whose updates are delayed.
func (f *Follower) Late() (n int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, a := range f.answers {
		if a.Late != "" {
			n++
		}
	}
	return n
}

// Until waits until the latest result for a service matches want, which is either an error or a
// list of endpoints such as "10.0.0.1:80 weight 5, 10.0.0.2:80 priority 1 zone a".
func (f *Follower) Until(service, want string) {
	f.t.Helper()
	testkit.Eventually(f.t, service, func() error {
		f.mu.Lock()
		defer f.mu.Unlock()
		a, answered := f.answers[service]
		if got := text(a); got != want || !answered {
			return fmt.Errorf("it is %q, want %q", got, want)
		}
		return nil
	})
}

// UntilMentions waits until a service's latest result has a text in its notes, or in its excluded or
// unverified addresses.
func (f *Follower) UntilMentions(service, want string) {
	f.t.Helper()
	testkit.Eventually(f.t, service, func() error {
		f.mu.Lock()
		defer f.mu.Unlock()
		a := f.answers[service]
		if got := fmt.Sprint(a.Notes, " excluded ", a.Excluded, " unverified ", a.Unverified); !strings.Contains(got, want) {
			return fmt.Errorf("%q does not mention %q", got, want)
		}
		return nil
	})
}

func text(a registry.Answer) string {
	if a.Err != nil {
		return a.Err.Error()
	}
	var out []string
	for _, e := range a.Endpoints {
		one := e.Address.String()
		if e.Weight > 0 {
			one += fmt.Sprint(" weight ", e.Weight)
		}
		if e.Priority > 0 {
			one += fmt.Sprint(" priority ", e.Priority)
		}
		if e.Region != "" {
			one += " region " + e.Region
		}
		if e.Zone != "" {
			one += " zone " + e.Zone
		}
		out = append(out, one)
	}
	slices.Sort(out)
	return strings.Join(out, ", ")
}
