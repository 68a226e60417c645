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
	"os"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/archive"
	"github.com/org/envoy-control-plane/archive/rollup"
	"github.com/org/envoy-control-plane/cluster"
	"github.com/org/envoy-control-plane/cluster/backup"
	"github.com/org/envoy-control-plane/cluster/certificates"
	"github.com/org/envoy-control-plane/cluster/outbound"
	"github.com/org/envoy-control-plane/cluster/rollout"
	"github.com/org/envoy-control-plane/cluster/sources"
	"github.com/org/envoy-control-plane/cmd/build"
	"github.com/org/envoy-control-plane/cmd/envoy-control-plane/internal/config"
	"github.com/org/envoy-control-plane/cmd/envoy-control-plane/internal/metrics"
	"github.com/org/envoy-control-plane/internal/agent/agentserver"
	"github.com/org/envoy-control-plane/internal/agent/upgrade"
	"github.com/org/envoy-control-plane/internal/keys/reseal"
	"github.com/org/envoy-control-plane/internal/requestlog"
	"github.com/org/envoy-control-plane/internal/traffic"
	"github.com/org/envoy-control-plane/xds"
)

// Run runs a node until ctx ends or one of its parts fails. It writes the log to w.
func Run(ctx context.Context, c *config.Config, w io.Writer) error {
	s, err := newServer(ctx, c, newLogger(c, w))
	if err != nil {
		return err
	}
	defer holdHeap()()
	return s.run(ctx)
}

// server is a node with all its parts.
type server struct {
	cfg      *config.Config
	log      *slog.Logger
	registry *prometheus.Registry
	warnings []config.Warning
	group    *group

	cluster *cluster.Node
	xds     *xds.Server
	agents  *agentserver.Server
	archive *archive.Archive  // nil without a database
	metrics *rollup.Collector // of the proxies
	traffic *traffic.Store
	backup  *backup.Keeper // nil if no backups are made
	api     *api.Server
	reaper  *reaper
	grpc    *grpc.Server

	requests *requestlog.Store

	xdsAddresses atomic.Pointer[map[string]string] // by node ID; see watchAddresses

	guard    *outbound.Guard
	rollouts *rollout.Driver
	renewals *certificates.Renewer
	sources  *sources.Driver

	// In the order in which they stop.
	apiPart, reaperPart, rolloutPart, upgradePart, renewalPart, sourcePart, archivePart, xdsPart, grpcPart, agentsPart, rollupPart, requestsPart, clusterPart, backupPart, certificatesPart, metricsPart *part

	resealPart *part
}

// run runs the node until ctx ends or a part fails, and then stops all parts in
// order. It returns the error of the part that failed.
func (s *server) run(ctx context.Context) error {
	s.log.Info("starting", "version", build.Version(), "http", s.cfg.Address(s.cfg.HTTPPort),
		"xds", s.cfg.Address(s.cfg.XDSPort), "metrics", s.cfg.Address(s.cfg.MetricsPort))
	if !s.cfg.Identity.Authenticates() {
		s.log.Warn("authentication is off: every client is an administrator")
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
	s.metricsPart = s.group.start("metrics", serveHTTP(metrics.NewServer(s.registry, s.log), metricsListener))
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
	s.clusterPart = s.group.start("cluster", s.cluster.Run)
	s.xdsPart = s.group.start("xds", s.xds.Run)
	s.agentsPart = s.group.start("agents", s.agents.Run)
	s.certificatesPart = s.group.start("certificates", func(ctx context.Context) error { return s.watchCertificates(ctx) })
	if s.archive != nil {
		s.archivePart = s.group.start("archive", s.archive.Run)
	} else {
		none := &withoutArchive{log: s.log, cluster: s.cluster, off: s.cfg.ArchiveOff}
		s.archivePart = s.group.start("archive", none.Run)
	}
	s.rollupPart = s.group.start("metrics of proxies", s.metrics.Run)
	s.requestsPart = s.group.start("request log", s.requests.Run)
	s.reaperPart = s.group.start("reaper", s.reaper.Run)
	s.rolloutPart = s.group.start("rollouts", s.rollouts.Run)
	s.upgradePart = s.group.start("upgrades", upgrade.Driver{Log: s.log.With("part", "upgrades"), Cluster: s.cluster}.Run)
	s.renewalPart = s.group.start("renewals", s.renewals.Run)
	s.sourcePart = s.group.start("sources", s.sources.Run)
	resealer := &reseal.Resealer{Cluster: s.cluster, Keys: s.cfg.Keys, Log: s.log.With("part", "resealing")}
	s.resealPart = s.group.start("resealing", resealer.Run)
	if s.backup != nil {
		s.backupPart = s.group.start("backup", s.backup.Run)
	}
	s.apiPart = s.group.start("api", func(ctx context.Context) error { return s.api.Serve(ctx, apiListener) })
	s.grpcPart = s.group.start("xds port", func(ctx context.Context) error { return s.serveXDS(ctx, xdsListener) })
	return nil
}

// stop stops the parts in this order, so that clients which retry on another node
// lose nothing:
//  1. the API finishes its requests and accepts no more;
//  2. leadership moves to another node, so that writes continue there;
//  3. the archive's writer ends: the new leader's takes over;
//  4. xDS streams end gradually, and the proxies connect to other nodes;
//  5. the last metrics of the proxies are written;
//  6. the node leaves gossip and stops Raft and its stores;
//  7. backups stop: the loss of leadership has cancelled a running one. Its target may
//     hang, so stop waits for at most a second;
//  8. metrics.
func (s *server) stop() {
	ctx, cancel := context.WithTimeout(context.Background(), s.cfg.StopTimeout)
	defer cancel()
	if s.apiPart != nil {
		if err := s.api.Shutdown(ctx); err != nil {
			s.log.Warn("some requests were cancelled during shutdown", "error", err)
		}
	}
	s.group.stop(ctx, s.apiPart)
	s.group.stop(ctx, s.reaperPart)
	s.group.stop(ctx, s.rolloutPart)
	s.group.stop(ctx, s.upgradePart)
	s.group.stop(ctx, s.renewalPart)
	s.group.stop(ctx, s.sourcePart)
	s.group.stop(ctx, s.resealPart)
	if err := s.cluster.StepDown(ctx); err != nil {
		s.log.Warn("cannot transfer leadership", "error", err)
	}
	s.group.stop(ctx, s.archivePart)
	if s.grpcPart != nil {
		s.xds.Drain(ctx)
	}
	s.group.stop(ctx, s.grpcPart)
	s.group.stop(ctx, s.agentsPart)
	s.group.stop(ctx, s.xdsPart)
	s.group.stop(ctx, s.rollupPart)
	s.group.stop(ctx, s.requestsPart)
	if s.clusterPart != nil {
		if err := s.cluster.Leave(ctx); err != nil {
			s.log.Warn("the node did not leave the gossip pool cleanly", "error", err)
		}
	}
	s.group.stop(ctx, s.clusterPart)
	soon, cancelSoon := context.WithTimeout(ctx, time.Second)
	defer cancelSoon()
	s.group.stop(soon, s.backupPart)
	s.group.stop(ctx, s.certificatesPart)
	s.group.stop(ctx, s.metricsPart)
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

// newLogger writes to w in the configured format and level.
func newLogger(c *config.Config, w io.Writer) *slog.Logger {
	var level slog.Level
	_ = level.UnmarshalText([]byte(c.LogLevel)) // checked with the rest of the configuration
	options := &slog.HandlerOptions{Level: level}
	var handler slog.Handler = slog.NewJSONHandler(w, options)
	if c.LogFormat == "text" {
		handler = slog.NewTextHandler(w, options)
	}
	return slog.New(handler).With("node", c.NodeID)
}

// heapFloor is the size in bytes of an allocation that is never used. It makes the
// garbage collector run less often while the state is small: otherwise it runs
// dozens of times a second under load and takes a tenth of the node's CPU. The
// allocation itself uses no memory, but garbage may grow to this size.
const heapFloor = 64 << 20

// holdHeap keeps the allocation until release is called. It does nothing if the
// operator has configured the garbage collector.
func holdHeap() (release func()) {
	if os.Getenv("GOGC") != "" || os.Getenv("GOMEMLIMIT") != "" {
		return func() {}
	}
	floor := make([]byte, heapFloor)
	return func() { runtime.KeepAlive(&floor[0]) }
}
