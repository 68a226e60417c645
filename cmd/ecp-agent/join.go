//go:build linux

package main

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/cmd/ecp-agent/internal/agent"
	"github.com/org/envoy-control-plane/cmd/ecp-agent/internal/config"
	"github.com/org/envoy-control-plane/cmd/ecp-agent/internal/host"
	"github.com/org/envoy-control-plane/cmd/internal/loopback"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
	"github.com/org/envoy-control-plane/internal/envoy/systemca"
	"github.com/org/envoy-control-plane/internal/wait"
)

const (
	maxAttempts = 4
	// connectTimeout is how long join waits for Envoy.
	connectTimeout = time.Minute
)

func (a *app) joinCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "join TOKEN",
		Short: "Enrol this machine in a fleet and start Envoy",
		Long: `Enrol this machine with a token from "ecpctl join-tokens create", start the agent as a systemd
service, and wait until Envoy has connected. If TOKEN is -, it is read from standard input, which
keeps it out of the process list and the shell history.

Envoy must be installed first. The flags are saved in /etc/ecp-agent/config.yaml. It is safe to run
the command again: it keeps the settings that you do not specify, and does not interrupt Envoy.

With --dir or --no-start, nothing is started; use "ecp-agent run".`,
		Example: `  sudo ecp-agent join TOKEN
  sudo ecp-agent join - --zone eu-1a --label stage=canary < token.txt
  ecp-agent join TOKEN --dir edge-1 --id edge-1`,
		Args: func(_ *cobra.Command, args []string) error { return agentapi.CheckTokenArgs(args) },
	}
	flags := &joinFlags{}
	flags.register(cmd.Flags())
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		token, err := a.readToken(args[0])
		if err != nil {
			return fmt.Errorf("%w. Nothing was changed", err)
		}
		return a.join(cmd.Context(), token, flags)
	}
	return cmd
}

func (a *app) readToken(arg string) (agentapi.Token, error) {
	if arg == "-" {
		return agentapi.ReadToken(a.in, agentapi.ParseJoinToken)
	}
	return agentapi.ParseJoinToken(arg)
}

// join does everything that can fail locally before it redeems the token.
func (a *app) join(ctx context.Context, token agentapi.Token, flags *joinFlags) error {
	unused := func(err error) error { return fmt.Errorf("%w\nThe token was not used", err) }
	if err := a.needRoot(); err != nil {
		return unused(err)
	}
	c, err := flags.config(a.dir)
	if err == nil && a.wantsUnit(flags) {
		err = host.CheckSandbox(c)
	}
	if err == nil && a.system() {
		err = a.host().CreateUser(ctx)
	}
	if err != nil {
		return unused(err)
	}
	layout, err := a.layout(c)
	if err != nil {
		return unused(err)
	}
	turn, err := a.lockCommands(ctx, layout)
	if err != nil {
		return unused(err)
	}
	defer turn.Close()
	j := &joining{app: a, token: token, flags: flags, config: c, layout: layout}
	if err := j.prepare(ctx); err != nil {
		return unused(err)
	}
	if err := j.redeem(ctx); err != nil {
		return err
	}
	if err := j.store(ctx); err != nil {
		return err
	}
	turn.Close() // The agent waits for this lock.
	if err := j.start(ctx); err != nil {
		return fmt.Errorf("%w\nThe machine is enrolled. Fix the problem, and run the same command again", err)
	}
	return nil
}

// joining is one run of join.
type joining struct {
	*app

	token  agentapi.Token
	flags  *joinFlags
	config config.Config
	layout config.Layout

	client *agentapi.Client
	spec   agent.Spec
	// previous is the enrolment before this run, if there was one.
	previous, enrolment agent.Enrolment
	// refusal is set if the nodes no longer accept the token with which the machine joined before.
	refusal error
	// agentRunning is set if an agent was running already.
	agentRunning bool
	// serves is set if the fleet has a configuration.
	serves bool
}

// wantsUnit reports whether the agent is to run as a systemd service.
func (a *app) wantsUnit(flags *joinFlags) bool {
	return a.system() && !flags.noStart && a.host().HasSystemd()
}

func (j *joining) prepare(ctx context.Context) error {
	j.previous, _ = agent.LoadEnrolment(j.layout) // A missing or corrupt file is replaced.
	if err := j.previous.CheckClone(); err != nil {
		return err
	}
	if was := j.previous.Identity; was.ID != "" {
		switch {
		case !j.previous.Trusts(j.token):
			return fmt.Errorf("the token belongs to another cluster than the one that this machine has joined (%s), "+
				"or a key rotation has made the token or the machine's CA obsolete. To join anyway, first run: %s", strings.Join(j.previous.Addresses, ", "), j.commandLine("leave"))
		case j.flags.given.ID != "" && j.flags.given.ID != was.ID:
			return fmt.Errorf("this machine has already joined as %s. To change its ID, first run: %s", was.ID, j.commandLine("leave"))
		}
	}
	key, err := agent.IdentityKey(j.layout)
	if err != nil {
		return err
	}
	if j.client, err = j.token.Client(key); err != nil {
		return err
	}
	if j.spec, err = agent.Prepare(ctx, j.config, j.layout); err == nil {
		j.warnIfUnsupported(j.spec.Version)
		if warning := systemca.Check(os.DirFS("/")); warning != "" {
			fmt.Fprintf(j.errOut, "warning: %s\n", warning)
		}
	}
	return err
}

func (a *app) warnIfUnsupported(version string) {
	if envoyfile.OlderThan(version, envoyfile.OldestSupported) {
		fmt.Fprintf(a.errOut, "warning: Envoy %s is not supported, and may reject or ignore the fleet's settings; "+
			"upgrade to Envoy %s or later\n", version, envoyfile.OldestSupported)
	}
}

// redeem exchanges the token for an enrolment.
func (j *joining) redeem(ctx context.Context) error {
	machine := agent.ThisMachine()
	request := agentapi.JoinRequest{
		Secret: j.token.Secret, ID: j.flags.given.ID, DefaultID: cmp.Or(j.previous.Identity.ID, j.config.ID, machine.Hostname),
	}
	hash := fmt.Sprintf("%x", sha256.Sum256(j.token.Secret))
	var response *agentapi.JoinResponse
	err := j.awaitID(ctx, func() (err error) {
		response, err = j.client.Join(ctx, request)
		return err
	})
	code := agentapi.CodeOf(err)
	switch {
	case err == nil:
		j.enrolment = agent.Enrolment{
			Identity: response.Identity, Cluster: response.Cluster, Addresses: j.token.Addresses, TokenSHA256: hash,
			Machine: machine, Moved: j.previous.MayBeClone(),
		}
	case strings.HasPrefix(string(code), "token_") && j.previous.TokenSHA256 == hash:
		// Configuration management repeats the command long after the token has expired.
		j.enrolment, j.refusal = j.previous, j.explain(err)
	default:
		return j.explain(err)
	}
	return nil
}

// retry repeats an idempotent request during an election or a rate limit, or after a lost response.
func retry(ctx context.Context, request func() error) error {
	err := request()
	for n := 1; transient(err) && n < maxAttempts && wait.Sleep(ctx, time.Duration(n)*time.Second); n++ {
		err = request()
	}
	return err
}

func transient(err error) bool {
	code := agentapi.CodeOf(err)
	return code == agentapi.CodeUnavailable || code == agentapi.CodeRateLimited ||
		errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET)
}

// explain adds the next step to an error from redeeming the token.
func (j *joining) explain(err error) error {
	next := "The machine is ready for another attempt"
	switch code := agentapi.CodeOf(err); {
	case errors.Is(err, agentapi.ErrUntrusted), errors.Is(err, agentapi.ErrClock):
		next = "The token was not sent to that server. " + next
	case code == "" && loopback.Only(j.token.Addresses):
		next = "The token has only loopback addresses. On the node's own machine, check that the node is running. " +
			"For another machine, first run this on the node, and then create a new token: " +
			"sudo envoy-control-plane init --advertise HOST --bind 0.0.0.0"
	case code == "" || transient(err):
		next = "Check that the nodes are running and that this machine can reach their xDS port. " +
			"It is safe to run the same command again"
	}
	return fmt.Errorf("cannot join: %w\n%s", err, next)
}

// store writes the enrolment, the configuration and Envoy's certificate. A running agent pauses
// meanwhile, and Envoy keeps serving.
func (j *joining) store(ctx context.Context) error {
	incomplete := func(err error) error {
		return fmt.Errorf("%w\nThe nodes have enrolled this machine, but its setup is incomplete. "+
			"Fix the problem, and run the same command again", err)
	}
	lock, running, err := takeOver(ctx, j.layout, agent.PathReload)
	if err != nil {
		return incomplete(err)
	}
	defer lock.Close()
	id := j.enrolment.Identity
	j.agentRunning, j.config.ID = running, id.ID
	// Saving would drop the operator's comments, so a repeated command leaves the file alone.
	if saved, err := config.Load(j.dir); err != nil || !saved.Equal(j.config) {
		if err := j.config.Save(j.dir); err != nil {
			return incomplete(err)
		}
		j.say("Wrote %s.", config.Path(j.dir))
	}
	fleet, err := agent.New(j.config, j.layout, slog.New(slog.DiscardHandler)).
		Enrol(ctx, j.enrolment, j.spec, j.flags.set.Changed("envoy"))
	switch {
	case j.refusal != nil && errors.Is(err, agent.ErrRemoved):
		return j.refusal
	case err != nil:
		return incomplete(err)
	case id == j.previous.Identity:
		j.say("This machine has already joined fleet %s as %s.", fleetName(id.Tenant, id.Fleet), id.ID)
	default:
		j.say("Joined fleet %s as %s.", fleetName(id.Tenant, id.Fleet), id.ID)
		j.say("Stored the machine's key, Envoy's certificate and a copy of Envoy in %s.", j.layout.Root)
	}
	if j.serves = fleet.Revision > 0; fleet.StableRevision == 0 && !j.config.NoCache {
		j.say("The fleet has no stable revision yet. The agent caches one as soon as a proxy has accepted it.")
	}
	return nil
}

// start sets up the host, starts the agent if that is wanted and possible, and prints the next step.
func (j *joining) start(ctx context.Context) error {
	h := j.host()
	if j.system() {
		h.EnableMigration()
	}
	switch {
	case j.wantsUnit(j.flags) && (h.HasUnit() || !j.agentRunning):
		executable, err := os.Executable()
		if err == nil {
			err = h.InstallUnit(executable, j.layout.Root)
		}
		if err == nil {
			err = cmp.Or(host.Systemctl(ctx, "daemon-reload"), host.Systemctl(ctx, "enable", "--now", host.Unit))
		}
		if err != nil {
			return err
		}
		j.say("%s is enabled and running.", host.Unit)
	case !j.agentRunning:
		if j.system() && !j.flags.noStart {
			j.say("This machine does not run systemd, so nothing was started.")
		}
		j.say("Next, start the agent: %s", j.commandLine("run"))
		return nil
	}
	status, err := j.waitForEnvoy(ctx)
	if err != nil {
		return err
	}
	j.say("Envoy %s (PID %d) is connected.", status.Active().Version, status.Active().PID)
	for _, rejection := range status.Rejections {
		fmt.Fprintf(j.errOut, "warning: %s\n", rejection)
	}
	j.suggestRestart(status)
	j.say("Next, check it: %s", j.commandLine("status"))
	return nil
}

// waitForEnvoy waits until Envoy has connected. If the fleet has a configuration, it also gives Envoy
// a few seconds to open its listeners.
func (j *joining) waitForEnvoy(ctx context.Context) (agent.Status, error) {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	var last agent.Status
	for patience := 50; wait.Sleep(ctx, 200*time.Millisecond); {
		s, err := agent.ReadStatus(ctx, j.config, j.layout)
		if err != nil || s.AgentPID == 0 {
			continue
		}
		last = s
		switch active := s.Active(); {
		case active == nil:
		case s.RestartNeeded && !active.Connected:
			return s, fmt.Errorf("the running Envoy has the previous settings; to replace it, run: %s", j.commandLine("restart"))
		case active.Connected:
			if patience--; !j.serves || patience == 0 || s.Facts.Envoy != nil && hasStarted(s.Facts) {
				return s, nil
			}
		}
	}
	if last.AgentPID == 0 {
		return last, errors.New("the agent did not start; see: journalctl -u ecp-agent")
	}
	j.printStatus(last)
	if e := last.Facts.Envoy; e != nil && e.State == agent.Unresponsive {
		return last, j.unresponsive(j.config)
	}
	return last, errors.New("no connection from Envoy to the control plane was established; see the status above")
}

// hasStarted reports whether Envoy serves and, unless it is drained, its health URL says so.
func hasStarted(f agentapi.Facts) bool {
	serving := f.Health != nil && f.Health.State == agentapi.HealthServing
	return serving || f.Envoy.State == "draining"
}

// fleetName omits the default tenant.
func fleetName(tenant, fleet string) string {
	if tenant == "default" {
		return fleet
	}
	return tenant + "/" + fleet
}
