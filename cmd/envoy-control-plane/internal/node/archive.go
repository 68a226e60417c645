package node

import (
	"context"
	"encoding/json"
	"log/slog"
	"path/filepath"

	"github.com/org/envoy-control-plane/archive"
	"github.com/org/envoy-control-plane/archive/rollup"
	"github.com/org/envoy-control-plane/cluster"
	"github.com/org/envoy-control-plane/cmd/envoy-control-plane/internal/config"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/resource"
	"github.com/org/envoy-control-plane/xds"
)

func newArchive(c *config.Config, s *server, messages *resource.Decoder) (*archive.Archive, error) {
	overflow := fsmpb.ArchiveSettings_BLOCK
	if c.ArchiveOverflow == "gap" {
		overflow = fsmpb.ArchiveSettings_GAP
	}
	return archive.New(archive.Config{
		DatabaseURL: c.DatabaseURL, ReadURL: c.DatabaseReadURL, Node: c.NodeID,
		AuditDir: filepath.Join(c.DataDir, "audit"),
		Overflow: overflow, ReplayWindow: c.ArchiveReplayWindow,
		Retention: c.ArchiveRetention, MetricsRetention: c.ProxyMetricsRetention,
		MaxMetricsBytes: int64(c.ProxyMetricsMaxGiB) << 30,
	}, archive.Deps{
		Log: s.log.With("part", "archive"), Registry: s.registry, Cluster: lateCluster{s},
		JSON: func(typeURL string, body []byte) (json.RawMessage, error) { return messages.JSON(typeURL, body) },
	})
}

// archiveReport returns nil without a database.
func (s *server) archiveReport() *fsmpb.ArchiveReport {
	if s.archive == nil {
		return nil
	}
	return s.archive.Report()
}

// withoutArchive replaces the archive on a node without a database. If the node
// becomes leader while events wait for an archive, it logs an error. With
// --database-url none it turns the archive off for the whole cluster instead.
type withoutArchive struct {
	log     *slog.Logger
	cluster *cluster.Node
	off     bool
}

// Run checks this each time the node becomes leader.
func (w *withoutArchive) Run(ctx context.Context) error {
	return w.cluster.WhileLeading(ctx, func(ctx context.Context, _ uint64) error {
		if !w.cluster.State().Archive().GetEnabled() {
			return nil
		}
		if !w.off {
			w.log.Error("events are waiting to be archived, but the leader has no --database-url: writes will stop when the " +
				"event buffer (outbox) is full; configure a database, or set --database-url none")
			return nil
		}
		_, err := w.cluster.Propose(ctx, &fsmpb.Command{By: "archive", Op: &fsmpb.Command_ConfigureArchive{
			ConfigureArchive: &fsmpb.ConfigureArchive{Settings: &fsmpb.ArchiveSettings{}},
		}})
		if err != nil {
			w.log.Warn("cannot turn off the archive; this node will retry the next time it becomes leader", "error", err)
			return nil
		}
		w.log.Info("the archive is turned off for the whole cluster")
		return nil
	})
}

// newMetrics receives the metrics of proxies, which rollouts and live traffic need even if none are stored.
func newMetrics(c *config.Config, s *server) (*rollup.Collector, error) {
	return rollup.New(rollup.Config{
		DatabaseURL: c.DatabaseURL, Node: c.NodeID, Allow: c.StoredMetrics(), Interval: c.ProxyMetricsInterval,
	}, rollup.Deps{
		Log: s.log.With("part", "metrics"), Registry: s.registry, Traffic: s.traffic,
		Cluster: func() string { return s.cluster.State().Identity().GetClusterId() },
	})
}

// metricsSink passes the metrics of proxies on.
type metricsSink struct{ collector *rollup.Collector }

// Open implements xds.Metrics.
func (m metricsSink) Open(tenant, fleet, proxy string) (xds.MetricStream, error) {
	return metricStream(m.collector.Open(tenant, fleet, proxy))
}

// OpenInstance implements xds.Metrics.
func (m metricsSink) OpenInstance(tenant, fleet, proxy string) (xds.MetricStream, error) {
	return metricStream(m.collector.OpenInstance(tenant, fleet, proxy))
}

func metricStream(stream *rollup.Stream, err error) (xds.MetricStream, error) {
	if err != nil {
		return nil, err //nolint:wrapcheck // the proxy receives it
	}
	return stream, nil
}
