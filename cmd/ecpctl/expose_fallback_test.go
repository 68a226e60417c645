package main

import (
	"testing"

	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/revision"
)

// A cold start must not reopen a blocked path, but other changes keep their fallback.
func TestBlockedPathIsAnAccessRule(t *testing.T) {
	t.Parallel()
	p := shopWithProxy(t)
	latest := func() *fsm.Revision {
		r, _ := p.node.State().Revision("default", "edge", 0)
		return r
	}
	for _, c := range []struct {
		change string
		want   bool
	}{
		{"shop.test --respond /x=403", true},
		{"other.test --respond /x=404", true},
		{"other.test 10.0.0.7:80 --no-tls", false},
		{"other.test --respond /x=410", false},
		{"other.test --path /x/open=10.0.0.8:80", false},
		{"other.test --without path=/x/open", true},
		{"other.test --respond /x=200", false},
		{"other.test --respond /x=503", true},
		{"other.test --without respond=/x", false},
		{"new.example.com 10.0.0.9:80 --accept-terms", false},
		{"other.test --maintenance " + write(t, map[string]string{"page.html": "Back soon"}) + "/page.html", true},
	} {
		before := latest()
		p.run("", "expose "+c.change).exits(cli.ExitDone).omits("no difference")
		if got := new(revision.Fallbacks).HasNewAccessRules(latest(), before); got != c.want {
			t.Errorf("expose %s: new access rules: %v", c.change, got)
		}
	}
}
