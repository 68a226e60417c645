package node

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/archive"
	"github.com/org/envoy-control-plane/archive/rollup"
	"github.com/org/envoy-control-plane/cluster"
	"github.com/org/envoy-control-plane/cluster/backup"
	"github.com/org/envoy-control-plane/cluster/certificates"
	"github.com/org/envoy-control-plane/cluster/rollout"
	"github.com/org/envoy-control-plane/cluster/sources"
	"github.com/org/envoy-control-plane/cmd/envoy-control-plane/internal/config"
	"github.com/org/envoy-control-plane/cmd/envoy-control-plane/internal/metrics"
	"github.com/org/envoy-control-plane/internal/agent/agentserver"
	"github.com/org/envoy-control-plane/internal/agent/upgrade"
	"github.com/org/envoy-control-plane/internal/build"
	"github.com/org/envoy-control-plane/internal/departure"
	"github.com/org/envoy-control-plane/internal/keys/reseal"
	"github.com/org/envoy-control-plane/internal/outage"
	"github.com/org/envoy-control-plane/internal/outbound"
	"github.com/org/envoy-control-plane/internal/requestlog"
	"github.com/org/envoy-control-plane/internal/traffic"
	"github.com/org/envoy-control-plane/internal/traffic/sitecheck"
	"github.com/org/envoy-control-plane/xds"
)

// Run runs a node until ctx ends or one of its parts fails. It writes the log to w.
func Run(ctx context.Context, c *config.Config, w io.Writer) error {
	s, err := newServer(ctx, c, newLogger(c, w))
	if err != nil {
		return err
	}
	var tuning sync.WaitGroup
	defer tuning.Wait()
	tuningCtx, stop := context.WithCancel(ctx)
	defer stop()
	tuning.Go(func() { tuneGC(tuningCtx, s.xds.Streams) })
	tuning.Go(func() { releaseMemory(tuningCtx) })
	return s.run(ctx)
}

// server is a node with all its parts.
type server struct {
	cfg      *config.Config
	log      *slog.Logger
	registry *prometheus.Registry
	warnings []config.Warning
	group    *group

	// startedAt identifies this process in the records of its streams.
	startedAt time.Time

	cluster *cluster.Node
	xds     *xds.Server
	agents  *agentserver.Server
	archive *archive.Archive  // nil without a database
	metrics *rollup.Collector // of the proxies
	traffic *traffic.Store
	backup  *backup.Keeper // nil if no backups are made
	api     *api.Server
	reaper  *reaper

	requests *requestlog.Store
	outages  *outage.Corrector

	xdsAddresses atomic.Pointer[map[string]string] // by node ID; see watchAddresses

	guard     *outbound.Guard
	rollouts  *rollout.Driver
	siteCheck *sitecheck.Checker
	renewals  *certificates.Renewer
	sources   *sources.Driver
}

// run runs the node until ctx ends or a part fails, and then stops all parts in
// order. It returns the error of the part that failed.
func (s *server) run(ctx context.Context) error {
	s.log.Info("starting", "version", build.Version(), "http", s.cfg.Address(s.cfg.HTTPPort),
		"xds", s.cfg.Address(s.cfg.XDSPort), "metrics", s.cfg.Address(s.cfg.MetricsPort))
	if !s.cfg.Identity.Authenticates() {
		s.log.Warn("authentication is off: every client is an administrator")
	}
	if open := s.cfg.OpenPorts(); open != "" {
		s.log.Warn("only a firewall protects this node", "reason", open)
	}
	for _, weak := range s.cfg.Identity.Weak {
		s.log.Warn("insecure setting: the node would refuse to start if --bind were not a loopback address", "reason", weak)
	}
	if reason := s.cfg.CertificateProblem(); reason != "" {
		s.log.Warn("ecpctl and browsers will reject this node's certificate", "reason", reason)
	}
	for _, reason := range s.cfg.FileWarnings {
		s.log.Warn("the configuration file needs attention", "reason", reason)
	}
	for _, w := range s.warnings {
		s.log.Warn("a setting is unsafe", "setting", w.Setting, "reason", w.Text)
	}
	if s.archive == nil {
		s.log.Warn("no database is configured: events are not archived, and only recent ones are kept in memory")
	}
	if err := s.start(ctx); err != nil {
		s.stop()
		return err
	}
	var failure error
	select {
	case <-ctx.Done():
		s.log.Info("stopping")
	case failure = <-s.group.failed:
		s.log.Error("stopping", "error", failure)
	}
	s.stop()
	s.log.Info("stopped")
	return failure
}

// start starts the parts in this order:
//  1. metrics, so that the start of the others can be observed;
//  2. the cluster;
//  3. the parts that follow the state: the xDS server, the archive, backups;
//  4. the API, which reports on /ready why the node is not ready yet;
//  5. the xDS port. It opens when the node has caught up with the cluster, so that a
//     proxy that moves here from another node does not receive an older state. See
//     serveXDS for a node without a majority.
func (s *server) start(ctx context.Context) error {
	var lc net.ListenConfig
	listen := func(port int) (net.Listener, error) { return lc.Listen(ctx, "tcp", s.cfg.Address(port)) }
	metricsListener, err := listen(s.cfg.MetricsPort)
	if err != nil {
		return fmt.Errorf("metrics port: %w", err)
	}
	s.group.start(stageMetrics, "metrics", serveHTTP(metrics.NewServer(s.registry, s.log), metricsListener))
	apiListener, err := listen(s.cfg.HTTPPort)
	if err != nil {
		return fmt.Errorf("http port: %w", err)
	}
	if s.cfg.Identity.HTTP != nil {
		apiListener = tls.NewListener(apiListener, s.cfg.Identity.HTTP.Server())
	}
	xdsListener, err := listen(s.cfg.XDSPort)
	if err != nil {
		return errors.Join(fmt.Errorf("xds port: %w", err), apiListener.Close())
	}
	s.group.start(stageCluster, "cluster", s.cluster.Run)
	alive := &aliveFile{
		log: s.log, cluster: s.cluster, dir: s.cfg.DataDir, node: s.cfg.NodeID, start: s.startedAt, every: aliveInterval,
	}
	s.group.start(stageXDS, "sign of life", alive.Run)
	s.group.start(stageXDS, "freeze detector", s.outages.Run)
	s.group.start(stageXDS, "xds", s.xds.Run)
	s.group.start(stageAgents, "agents", s.agents.Run)
	s.group.start(stageCertificates, "certificates", s.watchCertificates)
	if s.archive != nil {
		s.group.start(stageArchive, "archive", s.archive.Run)
	} else {
		none := &withoutArchive{log: s.log, cluster: s.cluster, off: s.cfg.ArchiveOff}
		s.group.start(stageArchive, "archive", none.Run)
	}
	s.group.start(stageTelemetry, "metrics of proxies", s.metrics.Run)
	s.group.start(stageTelemetry, "request log", s.requests.Run)
	s.startLeaderJobs()
	if s.backup != nil {
		s.group.start(stageBackup, "backup", s.backup.Run)
	}
	s.group.start(stageAPI, "api", func(ctx context.Context) error { return s.api.Serve(ctx, apiListener) })
	s.group.start(stageXDSPort, "xds port", func(ctx context.Context) error { return s.serveXDS(ctx, xdsListener) })
	return nil
}

// startLeaderJobs starts the parts that act only while this node is the leader.
func (s *server) startLeaderJobs() {
	upgrades := upgrade.Driver{Log: s.log.With("part", "upgrades"), Cluster: s.cluster}
	resealer := &reseal.Resealer{Cluster: s.cluster, Keys: s.cfg.Keys, Log: s.log.With("part", "resealing")}
	retirer := &departure.Retirer{Log: s.log.With("part", "reaper"), Cluster: s.cluster}
	s.group.start(stageLeaderJobs, "reaper", s.reaper.Run)
	s.group.start(stageLeaderJobs, "retirements", retirer.Run)
	s.group.start(stageLeaderJobs, "rollouts", s.rollouts.Run)
	s.group.start(stageLeaderJobs, "site check", s.siteCheck.Run)
	s.group.start(stageLeaderJobs, "upgrades", upgrades.Run)
	s.group.start(stageLeaderJobs, "renewals", s.renewals.Run)
	s.group.start(stageLeaderJobs, "sources", s.sources.Run)
	s.group.start(stageLeaderJobs, "resealing", resealer.Run)
	s.group.start(stageLeaderJobs, "problems", func(ctx context.Context) error {
		return s.cluster.WhileLeading(ctx, func(ctx context.Context, _ uint64) error {
			s.api.WatchProblems(ctx)
			return nil
		})
	})
	s.group.start(stageLeaderJobs, "site health", func(ctx context.Context) error {
		return s.cluster.WhileLeading(ctx, func(ctx context.Context, _ uint64) error { s.api.WatchSites(ctx); return nil })
	})
}

// stage is a step of the shutdown. Every part belongs to one.
type stage int

// The stages stop in this order, so that clients which retry on another node lose nothing.
const (
	// The API finishes its requests while every part that they need is still running.
	stageAPI stage = iota
	// The leader's jobs end before leadership moves, so that they propose nothing meanwhile.
	stageLeaderJobs
	// Leadership moves first, so that writes and archiving continue on the new leader.
	stageArchive
	// xDS streams end gradually, so that the proxies do not all reconnect at the same time.
	stageXDSPort
	// The servers for agents and proxies outlive the port, which passes connections to them.
	stageAgents
	stageXDS
	// No more metrics or request logs arrive from proxies, so the last metrics can be written.
	stageTelemetry
	// The node leaves gossip and stops Raft and its stores, which the earlier stages needed.
	stageCluster
	// The loss of leadership has cancelled a running backup. Its target may hang, so this stage
	// gets at most a second.
	stageBackup
	// Certificates are reloaded for as long as any connection can use them.
	stageCertificates
	// Metrics are last, so that the shutdown can be observed.
	stageMetrics

	stageCount
)

// stop stops the parts that have started, stage by stage.
func (s *server) stop() {
	ctx, cancel := context.WithTimeout(context.Background(), s.cfg.StopTimeout)
	defer cancel()
	for st := range stageCount {
		s.stopStage(ctx, st)
	}
}

// stopStage hands over the work of a stage, and then stops its parts in the order of their start.
func (s *server) stopStage(ctx context.Context, st stage) {
	parts := s.group.parts[st]
	if len(parts) == 0 {
		return
	}
	switch st {
	case stageAPI:
		if err := s.api.Shutdown(ctx); err != nil {
			s.log.Warn("some requests were cancelled during shutdown", "error", err)
		}
	case stageArchive:
		if err := s.cluster.StepDown(ctx); err != nil {
			s.log.Warn("cannot transfer leadership", "error", err)
		}
	case stageXDSPort:
		s.xds.Drain(ctx)
	case stageCluster:
		if err := s.cluster.Leave(ctx); err != nil {
			s.log.Warn("the node did not leave the gossip pool cleanly", "error", err)
		}
	case stageBackup:
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Second)
		defer cancel()
	}
	for _, p := range parts {
		s.group.stop(ctx, p)
	}
}

// serveHTTP returns the function of a part that runs an HTTP server.
func serveHTTP(server *http.Server, ln net.Listener) func(context.Context) error {
	return func(ctx context.Context) error {
		served := make(chan error, 1)
		go func() { served <- server.Serve(ln) }()
		select {
		case err := <-served:
			return err
		case <-ctx.Done():
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
			defer cancel()
			err := server.Shutdown(ctx)
			if end := <-served; !errors.Is(end, http.ErrServerClosed) {
				err = errors.Join(err, end)
			}
			return err
		}
	}
}
