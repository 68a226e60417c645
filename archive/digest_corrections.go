package archive

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/org/envoy-control-plane/archive/internal/pgtext"
)

// The digest counts each event from its log time. Three events also say something about the time before:
//
//   - A lost node's stream ended with the node's last sign of life.
//   - A stream that was reported late opened or ended earlier. Its node decides which time counts, because
//     only the node can tell a loss of the quorum from its own isolation or freeze (package outage).
//   - A retired proxy has returned, so it was absent after all.
//
// Each corrects the sums for that period, even on a past day. A proxy is connected while it has any
// stream, so the first two change only the parts of the period that no other stream covers.

// correction has the fields of a stream's events that the corrections read.
type correction struct {
	Stream        streamID  `json:"stream"`
	EndedAt       time.Time `json:"ended_at"`
	OpenedAt      time.Time `json:"opened_at"`
	OtherStreams  int       `json:"other_streams"`
	RetiredAt     time.Time `json:"retired_at"`
	PreviousBuild string    `json:"previous_build"`
}

type streamID struct {
	Node      string `json:"node"`
	NodeStart string `json:"node_start"`
	Number    uint64 `json:"number"`
}

// period includes its start, and excludes its end.
type period struct{ from, to time.Time }

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// happenedAt returns when an event's stream really opened or ended, with the precision of Postgres.
func (ev *digested) happenedAt() time.Time {
	if at := later(ev.data.OpenedAt, ev.data.EndedAt); !at.IsZero() {
		return at.Truncate(time.Microsecond)
	}
	return ev.at
}

// corrections applies the corrections of one page.
type corrections struct {
	// floor is where the timeline begins. The time before it may have been counted from other events.
	floor time.Time
	// history has the recent stream events of each proxy that has a late one, in order.
	history map[proxyKey][]*digested
}

// recentStreamEvents selects the stream events through the sequence $3, from the log time $4 on, of the
// proxies that are keys of $5. No index has the time, so it searches backwards for the first sequence.
const recentStreamEvents = `
SELECT seq, at, tenant, fleet, kind, data FROM fleet_events
WHERE cluster = $1 AND epoch = $2 AND seq <= $3 AND at >= $4
    AND seq > coalesce((SELECT seq FROM fleet_events WHERE cluster = $1 AND epoch = $2 AND seq <= $3 AND at < $4
        ORDER BY seq DESC LIMIT 1), 0)
    AND kind IN ('proxy_connected', 'proxy_disconnected', 'proxy_collapsed') AND $5::jsonb ? (data->>'proxy')
ORDER BY seq`

// prepareCorrections reads the history that a page's late events need. Most pages have none.
func (d *digest) prepareCorrections(ctx context.Context, pos position, events []*digested) (*corrections, error) {
	c := &corrections{floor: pos.first, history: map[proxyKey][]*digested{}}
	last := events[len(events)-1]
	from := last.at
	ids := map[string]bool{}
	for _, ev := range events {
		if at := later(ev.happenedAt(), c.floor); at.Before(ev.at) {
			from = earlier(from, at)
			ids[ev.data.Proxy] = true
		}
	}
	if len(ids) == 0 {
		return c, nil
	}
	keys, err := json.Marshal(ids)
	if err != nil {
		return nil, fmt.Errorf("encode proxy IDs: %w", err)
	}
	rows, err := d.tx.Query(ctx, recentStreamEvents, d.span.clusterID, d.span.epoch, int64(last.seq), from, pgtext.JSON(keys))
	if err != nil {
		return nil, fmt.Errorf("read recent streams: %w", err)
	}
	recent, err := pgx.CollectRows(rows, scanDigested)
	if err != nil {
		return nil, fmt.Errorf("read recent streams: %w", err)
	}
	for _, ev := range recent {
		k := proxyKey{ev.tenant, ev.data.Proxy}
		c.history[k] = append(c.history[k], ev)
	}
	return c, nil
}

// apply corrects the time before an event. It runs before the event changes the proxy's status.
func (c *corrections) apply(l *statusTimes, ev *digested) {
	k := proxyKey{ev.tenant, ev.data.Proxy}
	if !ev.data.RetiredAt.IsZero() && l.proxies[k] == nil {
		absentSince := later(ev.data.RetiredAt.Truncate(time.Microsecond), c.floor)
		l.proxies[k] = &status{fleet: ev.fleet, build: ev.buildBefore(ev.data.Build), since: absentSince}
	}

	p := period{from: later(ev.happenedAt(), c.floor), to: ev.at}
	current := l.proxies[k]
	if current == nil || !p.from.Before(p.to) {
		return
	}
	opened := ev.kind == "proxy_connected"
	if current.fleet != ev.fleet || !opened && !current.connected {
		return // an earlier event is missing
	}
	l.settle(k, ev.at) // so that no stored sum is negative
	p, history := c.historyBefore(k, ev, p)
	for _, gap := range uncovered(p, history, ev) {
		for _, part := range splitByBuild(gap, history, current.build) {
			by := fleetBuild{k.tenant, current.fleet, part.build}
			l.add(by, part.period, opened, 1)
			l.add(by, part.period, !opened, -1)
		}
	}
}

// buildBefore returns a proxy's build before an event, given its build after the event.
func (ev *digested) buildBefore(after string) string {
	if ev.data.PreviousBuild != "" {
		return ev.data.PreviousBuild
	}
	return after
}

// historyBefore returns the events of a proxy's streams in a period that ends with ev. It shortens the
// period to the part after any collapsed events, and to the part in which ev's stream was counted.
func (c *corrections) historyBefore(k proxyKey, ev *digested, p period) (period, []*digested) {
	var history []*digested
	for _, past := range c.history[k] {
		if past.seq >= ev.seq {
			break
		}
		switch {
		case past.at.Before(p.from):
		case past.kind == "proxy_collapsed":
			p.from = past.at
			history = nil
		default:
			if past.data.Stream == ev.data.Stream {
				p.from = later(p.from, past.happenedAt())
			}
			history = append(history, past)
		}
	}
	return p, history
}

// uncovered returns the parts of a period in which a proxy had no stream other than that of the late
// event. history has the proxy's events in that period.
func uncovered(p period, history []*digested, late *digested) []period {
	var covered []period
	open := map[streamID]time.Time{}
	for _, ev := range history {
		if ev.data.Stream == late.data.Stream {
			continue
		}
		if ev.kind == "proxy_connected" {
			open[ev.data.Stream] = ev.happenedAt()
			continue
		}
		// The zero time stands for a stream that opened before the period.
		covered = append(covered, period{from: open[ev.data.Stream], to: ev.happenedAt()})
		delete(open, ev.data.Stream)
	}
	stillOpen := late.data.OtherStreams + late.data.StreamsLeft // each kind of event has one of them
	if stillOpen > len(open) {
		return nil // a stream was open throughout
	}
	for _, since := range open {
		covered = append(covered, period{from: since, to: p.to})
	}

	slices.SortFunc(covered, func(a, b period) int { return a.from.Compare(b.from) })
	var gaps []period
	for _, stream := range covered {
		if p.from.Before(stream.from) {
			gaps = append(gaps, period{from: p.from, to: earlier(stream.from, p.to)})
		}
		p.from = later(p.from, stream.to)
	}
	return append(gaps, p) // an empty period adds no time
}

// buildPeriod is a period in which a proxy had one build.
type buildPeriod struct {
	period
	build string
}

// splitByBuild divides a period at the events that changed a proxy's build. build is the one after them.
func splitByBuild(p period, history []*digested, build string) []buildPeriod {
	var parts []buildPeriod
	for _, ev := range slices.Backward(history) {
		if before := ev.buildBefore(build); before != build {
			parts = append(parts, buildPeriod{period: period{from: later(p.from, ev.at), to: p.to}, build: build})
			p.to = earlier(p.to, ev.at)
			build = before
		}
	}
	return append(parts, buildPeriod{period: p, build: build})
}
