package session

import (
	"time"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/xds/content"
)

// Types describes each type.
func (s *Session) Types() []*fsmpb.TypeReport {
	var out []*fsmpb.TypeReport
	for _, t := range s.types {
		out = append(out, t.report(s.Protocol))
	}
	return out
}

func (t *typeState) report(p content.Protocol) *fsmpb.TypeReport {
	r := &fsmpb.TypeReport{
		TypeUrl: t.kind.URL, Wildcard: t.sub.Wildcard, Names: uint32(len(t.sub.Names)),
		Sent: t.last.sentVersion, Acked: t.last.ackedVersion, SentAt: t.last.sentAt, AckedAt: unixNano(t.last.ackedAt),
		SentRevision: max(t.sentRevision, t.ackedRevision),
	}
	if !t.kind.Live {
		r.AckedRevision = t.revision()
		r.SentRevision = max(r.SentRevision, r.AckedRevision)
	}
	// If the proxy had everything and was sent nothing, what it has counts as sent.
	if t.last.sentVersion == "" && t.acked != nil {
		r.Sent = t.acked.Reported(p)
	}
	if t.last.ackedVersion == "" && t.acked != nil {
		r.Acked = t.acked.Reported(p)
	}
	if t.rejected != nil {
		r.RejectedVersion, r.RejectedDetail = t.rejected.version, t.rejected.detail
		r.RejectedAt = t.rejected.at.UnixNano()
	}
	return r
}

// Inspect describes each type with its resources.
func (m Moment) Inspect() []*fsmpb.TypeConfig {
	var out []*fsmpb.TypeConfig
	for _, t := range m.types {
		tc := &fsmpb.TypeConfig{
			TypeUrl: t.kind.URL, Wildcard: t.sub.Wildcard, Resources: t.inspect(t.current(m.view)),
			SentAt: t.last.sentAt, AckedAt: unixNano(t.last.ackedAt),
		}
		if t.rejected != nil {
			tc.RejectedDetail, tc.RejectedAt = t.rejected.detail, t.rejected.at.UnixNano()
		}
		out = append(out, tc)
	}
	return out
}

// inspect compares what the proxy should have with what it has. should is nil while it is not
// known.
func (t *typeState) inspect(should *content.Content) []*fsmpb.ResourceConfig {
	if should == nil {
		should = content.NamesOnly(t.kind, t.sub)
	}
	var out []*fsmpb.ResourceConfig
	has := t.proxyContent()
	content.Walk(has, should, func(had, want *content.Item) {
		if had.IsProbe() || want.IsProbe() {
			return
		}
		if want == nil && (!should.Exhaustive || !had.Accepted()) {
			return // unsubscribed or removed
		}
		out = append(out, t.inspectResource(had, want))
	})
	return out
}

// proxyContent returns what the proxy has accepted, or claimed at the start of the stream.
func (t *typeState) proxyContent() *content.Content {
	switch {
	case t.acked != nil:
		return t.acked
	case t.state() == stateInFlight:
		return t.inFlight.before
	default:
		return t.sent
	}
}

// inspectResource describes one resource. had is what the proxy has, want what it should have; nil
// for nothing.
func (t *typeState) inspectResource(had, want *content.Item) *fsmpb.ResourceConfig {
	r := &fsmpb.ResourceConfig{Status: fsmpb.ResourceConfig_NOT_SENT}
	wanted := want != nil && want.State == content.Present
	holds := had != nil && had.Accepted()
	if want != nil {
		r.Name, r.Should = want.Name, want.Version
	}
	if holds {
		r.Name, r.Acked = had.Name, had.Version
	}
	sent := t.sent.Find(r.Name)
	if sent != nil && sent.State == content.Present {
		r.Sent = sent.Version
	}
	waiting := t.state() == stateInFlight && t.inFlight.frame.Mentions(r.Name)
	rejected := !waiting && t.isParked() && t.parked.Mentions(r.Name)
	if rejected {
		r.Rejected, r.Sent = t.parked.To.VersionOf(r.Name), t.parked.To.VersionOf(r.Name)
	}
	switch {
	case rejected:
		r.Status = fsmpb.ResourceConfig_REJECTED
	case waiting && (wanted && sent != nil && sent.SameAs(want) || !wanted && (sent == nil || sent.State == content.Absent)):
		r.Status = fsmpb.ResourceConfig_PENDING
	case waiting || sent != nil && sent.State == content.Doubtful:
		// Unknown until the proxy has answered, or is sent what it should have.
	case wanted && holds && had.SameAs(want):
		r.Status = fsmpb.ResourceConfig_SYNCED
	case want != nil && want.State == content.Absent && !holds:
		r.Status = fsmpb.ResourceConfig_ABSENT
	}
	return r
}

func unixNano(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixNano()
}
