package fleetstate

import (
	"time"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// A proxy is in a restart loop if it has restarted loopRestarts times within loopPeriod.
const loopRestarts, loopPeriod = 3, 10 * time.Minute

// IsLooping reports whether a proxy has recently restarted several times since its fleet's last rollback.
func IsLooping(f *fsmpb.Fleet, row *fsmpb.Proxy, now time.Time) bool {
	restarts := row.GetRecentRestarts()
	if len(restarts) < loopRestarts {
		return false
	}
	first := restarts[len(restarts)-loopRestarts].GetAt()
	return first > f.GetExperiment().GetJudgedUntil() && now.Sub(time.Unix(0, first)) < loopPeriod
}
