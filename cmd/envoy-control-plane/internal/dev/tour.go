package dev

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/launch"
)

// printTour prints all addresses and some commands to try.
func (c *cluster) printTour() {
	leader := c.leader()
	c.say("")
	for _, n := range c.nodes {
		role := ""
		if n.ID == leader {
			role = "  leader"
		}
		c.say("  %-10s REST %s  xDS %s  metrics http://127.0.0.1:%d/metrics  pid %d%s",
			n.ID, n.URL(), n.XDS(), n.Ports.Metrics, n.Pid(), role)
	}
	for _, e := range c.envoys {
		c.say("  %-10s %s  admin http://%s  pid %d", filepath.Base(filepath.Dir(e.LogFile())), c.routed(), e.Admin, e.Pid())
	}
	if c.noEnvoy != nil {
		c.say("  %-10s %s", "Envoy", c.noEnvoy)
	}
	for i, u := range c.upstreams {
		c.say("  %-10s http://%s  pid %d", fmt.Sprintf("upstream %d", i+1), launch.Loopback(c.port(upstreamPort)+i), u.Pid())
	}
	if c.database != "" {
		c.say("  %-10s %s", "archive", c.database)
	} else {
		c.say("  %-10s none: only recent history, in memory", "archive")
	}
	c.say("  %-10s %s", "data, logs", c.Dir)
	if c.postgres != nil && !strings.HasPrefix(c.postgres.Dir, c.Dir) {
		c.say("  %-10s %s", "Postgres", c.postgres.Dir)
	}
	c.say("")
	c.say("Open %s/ in a browser, or try in another terminal:", c.nodes[0].URL())
	c.say("  export ECP_SERVER=%s", c.servers())
	ecpctl := c.command()
	if c.Envoys > 0 {
		c.say("  curl -i %s", c.routed())
		c.say("  curl -i %s", c.siteURL())
	}
	c.say("  %s sites                # every site's health; some pages of %s fail on purpose", ecpctl, sampleHost)
	c.say("  %s logs --fleet %s    # failed and slow requests, each with its reason", ecpctl, fleet)
	c.say("  %s apply -f %s --fleet %s --wait", ecpctl, wire.ShellWord(c.change()), fleet)
	c.say("  %s proxies", ecpctl)
	c.say("  %s top --fleet %s     # live traffic by backend; each site gets one sample request per second", ecpctl, fleet)
	c.say("  %s history", ecpctl)
	c.say("  %s endpoints get %s  # the running upstreams, from service discovery", ecpctl, discoveredService)
	c.say("  kill %d           # stop an upstream: service discovery removes it, and Envoy retries on the other one",
		c.upstreams[upstreams-1].Pid())
	for _, n := range c.nodes {
		if n.ID == leader && len(c.nodes) > 2 {
			c.say("  kill -9 %d        # kill the leader; it is restarted after %s", n.Pid(), restartWait)
		}
	}
	c.say("")
	c.say("Ctrl-C stops everything; the data is kept.")
}

// command returns how a shell in any folder starts ecpctl.
func (c *cluster) command() string {
	if found, err := exec.LookPath("ecpctl"); err == nil && found == c.ecpctl {
		return "ecpctl"
	}
	return wire.ShellWord(c.ecpctl)
}

// leader asks the first node for the leader's id. It returns "" if that is unknown.
func (c *cluster) leader() string {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, c.nodes[0].URL()+"/api/v1/cluster", http.NoBody)
	if err != nil {
		return ""
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return ""
	}
	defer resp.Body.Close()
	var answer struct{ Leader string }
	if json.NewDecoder(resp.Body).Decode(&answer) != nil {
		return ""
	}
	return answer.Leader
}
