package xds

import (
	"bytes"
	"slices"
	"time"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
)

// offersAgentALPN reports whether a ClientHello comes from an agent. It searches for the
// length-prefixed protocol name instead of parsing the message. A wrong guess is harmless: agents
// and proxies have separate TLS configurations, and each one rejects the other's ALPN.
func offersAgentALPN(hello []byte) bool {
	return bytes.Contains(hello, []byte(string(rune(len(agentapi.ALPN)))+agentapi.ALPN))
}

// While an agent replaces Envoy, two processes have the same proxy ID. The agent declares the
// upgrade candidate, and later the draining process, to be on standby. A standby stream is served
// like any other, but the cluster treats it as disconnected: it is absent from the proxy's record,
// from rollout verdicts and from restart detection. Otherwise a draining Envoy, which ACKs listeners
// without opening them, could vouch for a bad revision or hide a crash of its successor.

// standbyTTL is how long a standby list applies unless the agent repeats it. Expiry ensures that a
// lost update cannot exclude a serving Envoy for good.
const standbyTTL = 4 * agentapi.SyncInterval

// standbyList has the standby instances of one proxy.
type standbyList struct {
	instances []string
	hung      string
	expiry    *time.Timer
}

// setStandby replaces a proxy's standby list.
func (s *Server) setStandby(q *fsmpb.StandbyQuery) {
	key, r := proxyKey{q.GetTenant(), q.GetProxy()}, s.reporter
	r.mu.Lock()
	if old := r.standby[key]; old != nil {
		old.expiry.Stop()
		delete(r.standby, key)
	}
	if len(q.GetInstances()) > 0 {
		list := &standbyList{instances: q.GetInstances(), hung: q.GetHung()}
		list.expiry = time.AfterFunc(standbyTTL, func() {
			r.mu.Lock()
			if r.standby[key] == list {
				delete(r.standby, key)
			}
			r.mu.Unlock()
			s.applyStandby(key)
		})
		r.standby[key] = list
	}
	r.mu.Unlock()
	s.applyStandby(key)
}

// applyStandby updates a proxy's open streams from its standby list.
func (s *Server) applyStandby(key proxyKey) {
	for _, st := range s.hub.streamsOf(key.tenant, []string{key.proxy}) {
		s.refreshStandby(st)
	}
}

// refreshStandby makes a stream enter or leave standby, if that is due.
func (s *Server) refreshStandby(st *stream) {
	st.mu.Lock() // keeps the held verdicts ahead of new ones
	for url, verdict := range s.reporter.updateStandby(st) {
		s.reporter.queueVerdict(st, url, verdict)
	}
	st.mu.Unlock()
	st.fleet.waiters.tell(st, false)
}

// updateStandby reports an open stream again if it has entered or left standby. In the latter case,
// it returns the verdicts that were held back.
func (r *reporter) updateStandby(st *stream) (held map[string]*fsmpb.ProxyReport) {
	r.mu.Lock()
	defer r.mu.Unlock()
	standby := r.onStandby(st)
	if r.open[st.session.Number] == nil || standby == st.standby.Load() {
		return nil
	}
	r.markStandby(st, standby)
	if list := r.standby[proxyKey{st.id.Tenant, st.id.Proxy}]; list.has(st.instance) && list.hung == st.instance {
		// Its successor starts beside it, but must count as a restart, or no hang would fail a rollout.
		p := reportOf(st)
		p.Report = &fsmpb.ProxyReport_Disconnected_{Disconnected: &fsmpb.ProxyReport_Disconnected{Reason: "Envoy hung", Last: true}}
		r.enqueue(p)
	} else {
		r.register(st)
	}
	if !standby {
		held, st.heldVerdicts = st.heldVerdicts, map[string]*fsmpb.ProxyReport{}
	}
	return held
}

// onStandby reports whether the agent has put the stream's Envoy on standby, or its proxy ID is
// taken (report_conflict.go); r.mu is held.
func (r *reporter) onStandby(st *stream) bool {
	return st.instance != "" && r.standby[proxyKey{st.id.Tenant, st.id.Proxy}].has(st.instance) || r.idTaken(st.id)
}

// markStandby changes the state of a stream; r.mu is held.
func (r *reporter) markStandby(st *stream, standby bool) {
	st.standby.Store(standby)
	key := proxyKey{st.id.Tenant, st.id.Proxy}
	if standby {
		r.standbyStreams[key]++
		if st.heldVerdicts == nil {
			st.heldVerdicts = map[string]*fsmpb.ProxyReport{}
		}
	} else if r.standbyStreams[key]--; r.standbyStreams[key] == 0 {
		delete(r.standbyStreams, key)
	}
}

// holdVerdict keeps a standby stream's recoveries in case its Envoy becomes the active one, so that an
// upgrade resolves its predecessor's rejections. Rejections are dropped: a failed candidate can leave
// the list before its stream ends, and must not roll the fleet back. A proxy without an agent has no
// candidates, so its rejections are kept. r.mu is held.
func (st *stream) holdVerdict(url string, verdict *fsmpb.ProxyReport) {
	if verdict.GetRecovered() != nil || st.instance == "" {
		st.heldVerdicts[url] = verdict
	} else {
		delete(st.heldVerdicts, url)
	}
}

// isStandby reports whether an instance of a proxy is on standby.
func (r *reporter) isStandby(id Identity, instance string) bool {
	if instance == "" {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.standby[proxyKey{id.Tenant, id.Proxy}].has(instance)
}

func (l *standbyList) has(instance string) bool {
	return l != nil && slices.Contains(l.instances, instance)
}
