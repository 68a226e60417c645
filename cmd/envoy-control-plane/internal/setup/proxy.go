package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/envoy-control-plane/internal/config"
	"github.com/org/envoy-control-plane/cmd/internal/loopback"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
)

const (
	// defaultFleet is the fleet that init --proxy creates.
	defaultFleet = "edge"
	// proxyTokenName is fixed, so that a repeated command replaces the token of an interrupted one.
	proxyTokenName = "init-proxy"
	proxyTokenTTL  = "10m"
)

// NodeRunner runs a node until ctx ends, and writes its log. It is node.Run, whose package imports
// this one.
type NodeRunner func(ctx context.Context, c *config.Config, log io.Writer) error

// localProxy is the part of init that makes this machine a proxy of the cluster.
type localProxy struct {
	*machine

	agent  *localAgent
	status agentStatus // as last seen
	// nodeRuns is set if the node runs without this command's help.
	nodeRuns bool
}

// checkProxy verifies, without writing anything, that this machine's agent can join the cluster.
func (m *machine) checkProxy(ctx context.Context) error {
	agent, err := m.findAgent()
	if err != nil {
		return err
	}
	s := agent.status(ctx)
	if s.joined() && !slices.ContainsFunc(s.CAKeyHashes, m.trusts) {
		return fmt.Errorf("this machine is already proxy %s of fleet %s in another cluster (%s), so nothing was changed; "+
			"omit --proxy, or first stop that proxy and remove it from its cluster: %s",
			s.ID, s.Fleet, strings.Join(s.Nodes, ", "), agent.command("leave"))
	}
	m.proxy = &localProxy{machine: m, agent: agent, status: s}
	return nil
}

// keepProxyConnected gives the agent the node's new address, if init without --proxy has cut it off.
func (m *machine) keepProxyConnected(ctx context.Context, c *config.Config) error {
	changed := m.file.existing && m.restart
	ownAgent := changed && m.checkProxy(ctx) == nil
	if !ownAgent || !m.proxy.status.stranded(c) {
		return nil
	}
	if m.startsService() && m.proxy.status.running() {
		return m.proxy.setUp(ctx, c)
	}
	m.sayf("\nWarning: this machine's proxy knows only the node's old address, and gets no more changes. "+
		"Once the node has restarted, run:\n  %s", m.command("init --proxy"))
	return nil
}

// setUp joins the agent. If init starts the service, it must have done so.
func (p *localProxy) setUp(ctx context.Context, c *config.Config) error {
	api, err := localClient(c)
	if err != nil {
		return err
	}
	defer api.Close()
	_, err = api.Ready(ctx)
	p.nodeRuns = p.startsService() || err == nil
	switch {
	case p.nodeRuns:
		if err = waitReady(ctx, c, func() bool { return false }); err != nil {
			return fmt.Errorf("the node is not ready: %w\nfix the cause and repeat this command", err)
		}
		err = p.enrol(ctx, c, api)
	case p.status.complete() && !p.status.stranded(c) && !p.restart:
		p.sayf("This machine is already proxy %s of fleet %s.", p.status.ID, p.status.Fleet)
		return nil
	default:
		err = p.withTemporaryNode(ctx, c, func() error { return p.enrol(ctx, c, api) })
	}
	if err != nil {
		return fmt.Errorf("the node is set up, but the proxy is not: %w", err)
	}
	return nil
}

// withTemporaryNode runs the node in this process during a call. Without systemd, nothing would
// supervise a node that init left running.
func (p *localProxy) withTemporaryNode(ctx context.Context, c *config.Config, call func() error) error {
	// The node outlives an interrupt, so that the call can still revoke its token.
	running, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	exited := make(chan error, 1)
	go func() {
		exited <- p.runNode(running, c, io.Discard)
		stop()
	}()
	notReady := waitReady(ctx, c, func() bool { return running.Err() != nil })
	var err error
	if notReady == nil {
		err = call()
	}
	stop()
	if failure := <-exited; notReady != nil {
		err = fmt.Errorf("cannot run the node: %w\nif it is running with older settings, restart it; "+
			"otherwise, fix the cause. Then repeat this command", cmp.Or(failure, notReady))
	}
	return errors.Join(err, inheritOwner(c.DataDir))
}

// enrol joins the agent, unless its proxy is already connected.
func (p *localProxy) enrol(ctx context.Context, c *config.Config, api *client.Client) error {
	address := net.JoinHostPort(localHost(c), strconv.Itoa(c.XDSPort))
	p.status = p.agent.status(ctx)
	api = api.InTenant(cmp.Or(p.status.Tenant, fsm.DefaultTenant))
	if p.isSetUp(ctx, api, address) {
		p.sayf("Proxy %s of fleet %s is already connected.", p.status.ID, p.status.Fleet)
		return nil
	}
	fleet, err := p.chooseFleet(ctx, api)
	if err != nil {
		return err
	}
	if err := p.joinFleet(ctx, api, fleet, address); err != nil {
		return err
	}
	p.status = p.agent.status(ctx)
	if p.status.connected() && p.nodeRuns {
		p.sayf("Proxy %s of fleet %s is connected.", p.status.ID, fleet)
		return nil
	}
	if p.startsService() {
		return fmt.Errorf("its Envoy is not connected; see `%s`, and repeat this command", p.agent.command("status"))
	}
	p.sayf("This machine is proxy %s of fleet %s.", p.status.ID, fleet)
	return nil
}

// isSetUp reports whether the proxy is connected, and will also connect after a restart of the node
// or a reboot.
func (p *localProxy) isSetUp(ctx context.Context, api *client.Client, address string) bool {
	if !p.status.connected() || !slices.Contains(p.status.Nodes, address) {
		return false
	}
	if p.startsService() {
		if _, disabled := p.systemctl(ctx, "is-enabled", agentProgram); disabled != nil {
			return false
		}
	}
	_, removed := api.GetAgent(ctx, p.status.ID)
	return removed == nil
}

// chooseFleet never moves the agent, and never adds a second fleet to a tenant, because commands
// without --fleet would then stop working.
func (p *localProxy) chooseFleet(ctx context.Context, api *client.Client) (string, error) {
	if p.status.joined() {
		return p.status.Fleet, nil
	}
	var names []string
	for fleet, err := range api.Fleets(ctx) {
		if err != nil {
			return "", fmt.Errorf("list the fleets: %w", err)
		}
		names = append(names, fleet.Name)
	}
	switch {
	case len(names) == 0 || slices.Contains(names, defaultFleet):
		return defaultFleet, nil
	case len(names) == 1:
		return names[0], nil
	}
	ecpctl := "sudo ecpctl"
	if !p.system {
		ecpctl = "ecpctl"
	}
	return "", fmt.Errorf("the cluster has %d fleets, and none is named %s; choose one yourself:\n"+
		"  %s join-tokens create NAME --fleet FLEET | %s", len(names), defaultFleet, ecpctl, p.agent.command("join -"))
}

// joinFleet runs the agent's join command with a token that exists only meanwhile.
func (p *localProxy) joinFleet(ctx context.Context, api *client.Client, fleet, address string) error {
	request := wire.JoinTokenPut{TTL: proxyTokenTTL}
	if p.restoring && !p.agent.configured { // the backup has the agent of the machine that this one replaces
		request.Proxy = p.setting("node-id")
	}
	created, err := api.CreateJoinToken(ctx, fleet, proxyTokenName, request)
	if err != nil {
		return fmt.Errorf("create a join token: %w", err)
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
		defer cancel()
		if _, err := api.RevokeJoinToken(ctx, fleet, proxyTokenName); err != nil {
			p.sayf("Warning: cannot revoke join token %s, which expires in %s: %v", proxyTokenName, proxyTokenTTL, err)
		}
	}()
	if created.FleetCreated {
		p.sayf("Created fleet %s", fleet)
	}
	token, err := agentapi.ParseJoinToken(created.Token)
	if err != nil {
		return err
	}
	// The agent keeps the token's addresses besides those that it learns from the nodes, so it always
	// reaches this node without DNS. Addresses in the request would keep it from learning any others.
	token.Addresses = []string{address}
	args := []string{"join", "-"}
	if !p.agent.configured {
		args = append(args, "--id", p.setting("node-id"))
	}
	if p.noStart {
		args = append(args, "--no-start")
	}
	progress, problems, err := p.agent.run(ctx, token.Encode(), args...)
	if err != nil {
		fmt.Fprintf(p.out, "%s%s", progress, problems)
		return fmt.Errorf("ecp-agent join: %w; fix the cause above and repeat this command", err)
	}
	fmt.Fprintf(p.out, "%s", problems)
	return nil
}

// printNextSteps ends the output of init.
func (p *localProxy) printNextSteps() {
	if loopback.Is(p.setting("advertise")) && p.setting("bind") == "" {
		p.sayf("\nThe node still listens on all addresses. If no other machine uses it, close its ports:\n  %s",
			p.command("init --proxy --bind "+loopback.IP(p.setting("advertise"))))
	}
	var start []string
	if !p.nodeRuns {
		start = append(start, p.serveCommand())
	} else if p.restart && !p.startsService() {
		p.sayf("\nRestart the node to apply its new settings:\n  %s", p.serveCommand())
	}
	if !p.status.running() {
		start = append(start, p.agent.command("run"))
	}
	if len(start) > 0 {
		p.sayf("\nNext, start and keep running, each in its own terminal or service:\n  %s", strings.Join(start, "\n  "))
	}
	if p.system {
		p.sayf("\nTo serve a site and open the console:\n" +
			"  sudo ecpctl expose shop.example.com 127.0.0.1:3000 --accept-terms\n  sudo ecpctl console")
		return
	}
	ports := ""
	if os.Geteuid() != 0 {
		p.sayf("\nWithout root, Envoy usually cannot listen on ports 80 and 443, so give sites other ports.")
		ports = " --http-port 8000"
	}
	p.sayf("\nTo serve a site and open the console, in a shell with the export line:\n"+
		"  ecpctl expose shop.localhost 127.0.0.1:3000 --no-tls%s\n  ecpctl console", ports)
}

func (p *localProxy) serveCommand() string {
	self, _ := os.Executable() // without a path, the name is printed
	line := programWord(serviceName, self) + " serve --config " + wire.ShellWord(p.path(configFileName))
	if p.system {
		return "sudo " + line
	}
	return line
}
