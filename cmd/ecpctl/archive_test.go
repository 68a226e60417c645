package main

import (
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

func TestArchiveStatus(t *testing.T) {
	t.Parallel()
	s, _ := startAPI(t, "")
	ecpctl(t, s, "", "archive", "status").exits(cli.ExitDone).prints(
		"ALARM: 3 rows of fleet_events are in the default partition",
		"archive off, 0 of 1 event,", "overflow policy: block",
		"last error 2001-09-09T01:46:40Z: out of connections",
		"monthly partitions are created 3 months in advance (2026-12 will be created on 2026-09-01)",
		"and kept for 24h0m0s after the month ends (2026-11 will be dropped on 2026-12-02)",
		"cursor 41, written by cp-0 in term 2 at 2026-11-01T00:00:00Z",
		"0 events missing, in 0 gaps; 0 rejected by Postgres and quarantined", "reports as of 2026-11-01",
		"fleet_events  fleet_events_2026_11  2026-11-01  2026-12-01  ~1200  65536",
		"fleet_events  fleet_events_default  -           -           3      8192",
	)
	got := decode[wire.Archive](ecpctl(t, s, "", "archive", "status", "-o", "json").exits(cli.ExitDone))
	if got.Database == nil || got.Database.Tables[0].DefaultRows != 3 || got.MonthsAhead != 3 {
		t.Errorf("%+v", got)
	}
}
