package xds

import (
	"time"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/xds/session"
)

// overdueAfter is how long a stream may owe an ACK or NACK before its proxy has a problem.
const overdueAfter = time.Minute

// overdueOf returns the ACK or NACK that a stream has owed for too long, or nil.
func overdueOf(at session.Moment) *fsmpb.Overdue {
	url, owed := at.LongestOwed()
	if owed < overdueAfter {
		return nil
	}
	return &fsmpb.Overdue{TypeUrl: url, OwedMs: owed.Milliseconds()}
}

// answerOverdue names only the exceptions, and allocates nothing for the other streams.
func (s *Server) answerOverdue(q *fsmpb.OverdueQuery) *fsmpb.OverdueAnswer {
	a := &fsmpb.OverdueAnswer{}
	now := time.Now()
	for _, st := range s.hub.streams(q.GetTenant(), "") {
		if st.isOverdue(now) {
			a.Proxies = append(a.Proxies, &fsmpb.ProxyKey{Tenant: st.id.Tenant, Id: st.id.Proxy})
		}
	}
	return a
}

func (st *stream) isOverdue(now time.Time) bool {
	st.mu.Lock()
	defer st.mu.Unlock()
	return !st.closed && !st.standby.Load() && overdueOf(st.at(now)) != nil
}
