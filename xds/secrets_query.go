package xds

import (
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// answerSecrets counts the streams that have accepted certain versions of secrets. A stream's sync
// state cannot tell that, because it ignores secrets that are in flight.
func (s *Server) answerSecrets(q *fsmpb.SecretsQuery) *fsmpb.SecretsAnswer {
	hashes := map[string]bool{}
	for _, version := range q.GetVersions() {
		hashes[fsm.VersionHash(version)] = true
	}
	a := &fsmpb.SecretsAnswer{}
	for _, st := range s.hub.streams(q.GetTenant(), q.GetFleet()) {
		switch subscribed, accepted := st.countSecrets(q.GetNames(), hashes); {
		case accepted < subscribed:
			a.Waiting++
		case accepted > 0:
			a.Accepted++
		}
	}
	return a
}

// countSecrets counts the named secrets that the stream subscribes to, and those of them that its
// proxy has accepted with one of the hashes.
func (st *stream) countSecrets(names []string, hashes map[string]bool) (subscribed, accepted int) {
	st.mu.Lock()
	defer st.mu.Unlock()
	sub := st.session.Subscription(fsm.TypeSecret)
	for _, name := range names {
		if sub == nil || !sub.Has(name) {
			continue
		}
		subscribed++
		if hashes[fsm.VersionHash(st.session.AcceptedVersion(fsm.TypeSecret, name))] {
			accepted++
		}
	}
	return subscribed, accepted
}
