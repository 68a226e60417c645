package stream

import (
	"strconv"
	"strings"

	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
)

// Start is where a stream begins.
type Start struct {
	// Position is the last event that the client has seen. If nil, only new events are sent.
	Position *Position
	// ByIndex means that Position is a log index instead of an event number.
	ByIndex bool
}

// Position is an event number or a log index, and means the same on every node. Epoch is empty if
// the client did not give one.
//
// After a restore or a recovery the same number may denote another event, and browsers reconnect
// without involving the page. Positions sent to clients therefore always include the epoch.
type Position struct {
	Epoch  string
	Number uint64
}

// ParsePosition parses "4711" or "<epoch>/4711", the form of the IDs of server-sent events.
func ParsePosition(text string) (*Position, bool) {
	p := &Position{}
	digits := text
	if i := strings.LastIndexByte(text, '/'); i >= 0 {
		if p.Epoch, digits = text[:i], text[i+1:]; p.Epoch == "" {
			return nil, false
		}
	}
	var err error
	p.Number, err = strconv.ParseUint(digits, 10, 63)
	return p, err == nil
}

// String returns the position in the form that ParsePosition accepts.
func (p *Position) String() string {
	number := strconv.FormatUint(p.Number, 10)
	if p.Epoch == "" {
		return number
	}
	return p.Epoch + "/" + number
}

// Check returns a problem if a stream of the tenant's events cannot begin at s in the given state.
func (s Start) Check(state *fsm.State, tenant string) error {
	if _, ok := state.Tenant(tenant); !ok && tenant != "" {
		return problem.New(wire.CodeTenantNotFound, "there is no tenant %q", tenant)
	}
	if s.Position == nil {
		return nil
	}
	if given, current := s.Position.Epoch, state.Identity().GetEpoch(); given != "" && given != current {
		return problem.New(wire.CodeEpochChanged, "stream position %s is not in the current epoch %s: the cluster was restored; fetch the current state again", s.Position, current)
	}
	last := state.Seq()
	if tenant != "" {
		last = state.TenantSeq(tenant)
	}
	if !s.ByIndex && s.Position.Number > last {
		return problem.New(wire.CodeEpochChanged, "there is no event %s (the latest is event %d): the stream position belongs to another epoch or tenant", s.Position, last)
	}
	return nil
}
