//go:build linux

package envoy

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func rejectionLine(at time.Time, message, reason string) string {
	return fmt.Sprintf("[%s][7][warning][config] [a.cc:1] gRPC config for type.googleapis.com/v3.%s rejected: %s\n",
		at.Format("2006-01-02 15:04:05.000"), message, reason)
}

func TestRejections(t *testing.T) {
	type stats = map[string]uint64
	const base = 1_800_000_000_000
	at := func(ms int64) time.Time { return time.UnixMilli(base + ms) }
	const cds = "cluster_manager.cds.update_"
	const ecds = "extension_config_discovery.http_filter.a."
	type check struct {
		stats     stats
		log, want string
	}
	// The checks are at 1000 ms, 2000 ms and so on.
	for name, checks := range map[string][]check{
		"rejected after an update, then corrected": {
			{stats{cds + "rejected": 1, cds + "time": base + 10}, rejectionLine(at(11), "Cluster", "bad"), "clusters: bad"},
			{stats{cds + "rejected": 1, cds + "time": base + 10}, "", "clusters: bad"},
			{stats{cds + "rejected": 1, cds + "time": base + 2500}, "", ""},
		},
		"corrected before the check": {
			{stats{cds + "rejected": 1, cds + "time": base + 12}, rejectionLine(at(11), "Cluster", "bad"), ""},
		},
		"a probe is withdrawn in the same millisecond": {
			{stats{cds + "rejected": 1, cds + "time": base + 11}, rejectionLine(at(11), "Cluster", "ecp_probe_tmp_a_0: bad"), ""},
		},
		"without a log, the resend decides": {
			{stats{cds + "rejected": 1, cds + "time": base + 10}, "", ""},
			{stats{cds + "rejected": 2, cds + "time": base + 10}, "", "clusters: its log has no reason"},
		},
		"partly accepted": {{
			stats{"http.a.rds.a.update_rejected": 1, "http.a.rds.a.update_time": base + 5, "http.a.rds.b.update_rejected": 1},
			strings.Repeat("x", 2*maxTail) + "\n" + rejectionLine(at(5), "RouteConfiguration", "bad"), "routes: bad",
		}},
		"the port is taken between bind and listen": {{
			stats{"listener_manager.listener_create_failure": 1, "listener_manager.lds.update_time": base},
			at(5).Format("[2006-01-02 15:04:05.000]") + "[7][error][config] final pre-worker listener init for listener 'a' failed",
			"listeners: listener 'a' failed",
		}},
		"removed with its cluster": {
			{stats{"cluster.a.update_rejected": 1}, rejectionLine(at(5), "ClusterLoadAssignment", "bad"), "endpoints: bad"},
			{stats{"cluster.a.update_rejected": 1, cds + "time": base + 1500}, "", ""},
		},
		"an extension is repeated, then corrected": {
			{
				stats{ecds + "update_rejected": 1, ecds + "update_time": base + 9, ecds + "config_reload": 1},
				rejectionLine(at(5), "TypedExtensionConfig", "bad"), "configuration: bad",
			},
			{stats{ecds + "update_rejected": 1, ecds + "update_time": base + 1500, ecds + "config_reload": 2}, "", ""},
		},
		"another secret is accepted": {
			{stats{"sds.a.update_rejected": 1, "sds.b.update_time": base + 9}, rejectionLine(at(5), "Secret", "bad"), "secrets: bad"},
			{stats{"sds.a.update_rejected": 1, "sds.a.update_time": base + 1500}, "", ""},
		},
	} {
		var r Rejections
		log := Log{Path: filepath.Join(t.TempDir(), "envoy.log")}
		for n, c := range checks {
			if err := os.WriteFile(log.Path, []byte(c.log), 0o600); err != nil {
				t.Fatal(err)
			}
			got := strings.Join(r.observe(c.stats, log, at(int64(n+1)*1000)), "\n")
			if strings.TrimPrefix(got, "Envoy rejected its ") != c.want {
				t.Errorf("%s, check %d: got %q, want %q", name, n, got, c.want)
			}
		}
	}
}
