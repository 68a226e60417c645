//go:build linux

package main

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/org/envoy-control-plane/internal/agent/agentapi"
)

func TestJoinWaitsForAnEphemeralID(t *testing.T) {
	taken := func(silent int64) error {
		return &agentapi.Error{Code: agentapi.CodeIDTaken, HolderSilentSeconds: silent}
	}
	for name, c := range map[string]struct {
		respond func(second int64) error
		takes   time.Duration
		joins   bool
	}{
		"not ephemeral": {respond: func(int64) error { return taken(0) }},
		"still syncing": {respond: func(second int64) error { return taken(1 + second%30) }, takes: 30 * time.Second},
		"never freed":   {respond: func(second int64) error { return taken(1 + second) }, takes: idTimeout},
		"departs": {takes: 3 * time.Minute, joins: true, respond: func(second int64) error {
			if second < 180 {
				return taken(max(1, second-2)) // by a clock that is behind
			}
			return nil
		}},
	} {
		synctest.Test(t, func(t *testing.T) {
			var out strings.Builder
			began := time.Now()
			err := (&app{out: &out}).awaitID(t.Context(), func() error { return c.respond(int64(time.Since(began).Seconds())) })
			if time.Since(began) != c.takes || (err == nil) != c.joins || strings.Contains(out.String(), "Waiting") != (c.takes > 0) {
				t.Errorf("%s: got %v after %s, and the output %q", name, err, time.Since(began), &out)
			}
		})
	}
}
