package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
)

const (
	// progressEvery is the time between two updates of the progress line.
	progressEvery = 2 * time.Second
	// concurrentConnects is how many proxies make their first attempt at the same time.
	concurrentConnects = 64
	// The start fails if the first proxy has tried every node and extraAttempts more, or is not
	// configured after firstProxyTimeout.
	extraAttempts     = 4
	firstProxyTimeout = time.Minute
)

// simulation is one run of the proxies command.
type simulation struct {
	app             *app
	options         *simulationOptions
	apiOptions      client.Options
	connectionFlags string

	fleet   *simulatedFleet
	clients *clients
}

// run connects the proxies until the user stops it, and then deletes what it has created.
func (s *simulation) run(ctx context.Context) error {
	stop, abort, release := watchSignals(ctx)
	defer release()
	api, err := client.New(s.apiOptions)
	if err != nil {
		return misuse("--server: %w", err)
	}
	defer api.Close()
	cluster, err := api.Cluster(stop)
	if err != nil {
		return explainAPIError(err, s.apiOptions.Servers)
	}
	if s.options.cleanUp != "" {
		s.fleet = &simulatedFleet{api: api, name: s.options.cleanUp}
		return s.cleanUpEarlierRun(stop)
	}

	addresses := s.xdsAddresses(cluster)
	if len(addresses) == 0 {
		return errors.New("only cluster administrators can see the nodes' xDS addresses; specify them with --xds")
	}
	s.fleet = newSimulatedFleet(api)
	s.clients, err = newSimulatedProxies(s.options, s.fleet, addresses)
	if err != nil {
		return err
	}
	// The first signal does not cancel these writes, which could otherwise land after the clean-up.
	err = s.fleet.create(abort, s.options.strategy())
	if err == nil {
		s.print("Created fleet %s. Connecting %d proxies to %s.",
			s.fleet.name, s.options.proxies, strings.Join(addresses, ", "))
		err = s.simulate(stop)
		if stop.Err() != nil {
			err = nil // the user has ended the run, possibly before the first proxy connected
		}
	}
	if !s.fleet.mayExist {
		return err
	}
	return errors.Join(err, s.cleanUp(abort))
}

// explainAPIError adds the next step to an error of the first request.
func explainAPIError(err error, servers []string) error {
	at := strings.Join(servers, ", ")
	if client.CodeOf(err) == wire.CodeUnauthenticated {
		return fmt.Errorf("%w; specify a valid token with --token, --token-file or ECP_TOKEN", err)
	}
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return fmt.Errorf("%w; specify the cluster's CA certificate with --ca", err)
	}
	if _, ok := errors.AsType[*net.OpError](err); ok {
		return fmt.Errorf(`no cluster responds at %s: %w; start one with "make run", or specify one with --server`, at, err)
	}
	return fmt.Errorf("list the nodes of the cluster at %s: %w", at, err)
}

// xdsAddresses returns where the proxies connect. Like a bootstrap, it includes nodes that are down.
func (s *simulation) xdsAddresses(cluster *wire.Cluster) []string {
	if len(s.options.xds) > 0 {
		return s.options.xds
	}
	var addresses []string
	for _, node := range cluster.Nodes {
		if node.XDSAddress != "" {
			addresses = append(addresses, node.XDSAddress)
		}
	}
	return addresses
}

// simulate keeps the proxies connected until the context ends. It returns after all have disconnected.
func (s *simulation) simulate(stop context.Context) error {
	c := s.clients
	defer c.running.Wait()
	ctx, cancel := context.WithCancel(stop)
	defer cancel()

	// One proxy goes first, so that a wrong address or certificate does not cause thousands of failures.
	c.connect(ctx, c.all[:1], 1)
	if err := s.awaitFirstProxy(ctx); err != nil {
		return err
	}
	s.suggestCommands()
	c.running.Go(func() { c.connect(ctx, c.all[1:], concurrentConnects) })
	s.reportProgress(ctx)
	return nil
}

// reportProgress prints a line whenever the counts change, until the context ends.
func (s *simulation) reportProgress(ctx context.Context) {
	var previous string
	for pause(ctx, progressEvery) == nil {
		line := s.progress(ctx)
		if line != previous && ctx.Err() == nil {
			s.print("%s  %s", time.Now().Format(time.TimeOnly), line)
		}
		previous = line
	}
}

func (s *simulation) awaitFirstProxy(ctx context.Context) error {
	ctx, cancel := context.WithTimeoutCause(ctx, firstProxyTimeout, errors.New("timed out"))
	defer cancel()
	remaining := len(s.clients.nodes) + extraAttempts
	err := poll(ctx, func() (string, error) {
		if s.clients.all[0].isConnected() {
			return "", nil
		}
		counts := s.clients.count()
		remaining -= counts.Failed
		if remaining <= 0 {
			return "", errors.New(describeFailure(counts.lastFailure))
		}
		return "no configuration has arrived", nil
	})
	if err == nil {
		return nil
	}
	advice := "if the nodes require mTLS, specify --pki-dir"
	if s.options.pkiDir != "" {
		advice = "check that the nodes accept TLS and trust the CA in --pki-dir"
	}
	return fmt.Errorf("a proxy cannot connect: %w; %s; if they have other addresses, specify --xds", err, advice)
}

// describeFailure says why an attempt to connect has failed, in the node's words if it has sent any.
func describeFailure(err error) string {
	if ended, ok := errors.AsType[*streamEndedError](err); ok && ended.reason != "" {
		return fmt.Sprintf("%v: %s", err, ended.reason)
	}
	return err.Error()
}

func (s *simulation) suggestCommands() {
	s.print(`
Open the console, or try in another terminal:
  ecpctl proxies --fleet %[1]s%[2]s
  ecpctl expose simulated.localhost 127.0.0.1:10080 --no-tls --fleet %[1]s%[2]s  # starts a rollout
  ecpctl rollout status --fleet %[1]s%[2]s

While this fleet exists, commands for the tenant's other fleets need --fleet too. Ctrl-C deletes it.
`, s.fleet.name, s.connectionFlags)
}

// progress describes the connections as the proxies see them, and the fleet as the cluster sees it.
func (s *simulation) progress(ctx context.Context) string {
	status, err := s.fleet.api.FleetStatus(ctx, s.fleet.name, client.StatusQuery{})
	connected := 0
	for _, p := range s.clients.all {
		if p.isConnected() {
			connected++
		}
	}
	line := fmt.Sprintf("%d of %d proxies connected", connected, len(s.clients.all))
	counts := s.clients.count()
	if counts.Failed > 0 && connected < len(s.clients.all) {
		line += fmt.Sprintf(" (%s)", describeFailure(counts.lastFailure))
	}
	if err != nil {
		return fmt.Sprintf("%s; the fleet's status is unavailable: %v", line, err)
	}
	return fmt.Sprintf("%s; revision %d: %d synced, %d pending, %d rejected",
		line, status.Revision, status.Proxies.Synced, status.Proxies.Pending, status.Proxies.Rejected)
}

func (s *simulation) cleanUpEarlierRun(ctx context.Context) error {
	if _, err := s.fleet.checkOwner(ctx); err != nil {
		return fmt.Errorf("%w; nothing was deleted", err)
	}
	return s.cleanUp(ctx)
}

func (s *simulation) cleanUp(ctx context.Context) error {
	name := s.fleet.name
	s.print("Deleting fleet %s and its proxy records. The nodes need about 10 seconds to record the disconnects.", name)
	if err := s.fleet.delete(ctx); err != nil {
		left := fmt.Sprintf("fleet %s and its proxy records may remain (%d were deleted)", name, s.fleet.deletedRecords.Load())
		return fmt.Errorf("the clean-up did not finish: %w; %s; to delete them, run: ecpbench proxies --clean-up %s%s",
			err, left, name, s.connectionFlags)
	}
	s.print("Deleted fleet %s and %d proxy records.", name, s.fleet.deletedRecords.Load())
	return nil
}

// print prints a line on standard output.
func (s *simulation) print(format string, args ...any) {
	_, _ = fmt.Fprintf(s.app.out, format+"\n", args...)
}
