package stream

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/org/envoy-control-plane/api/internal/feed"
	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
)

// liveBatch is the number of events that a stream reads from memory at a time.
const liveBatch = 64

// errExpired is the cause of a stream's context ending when the client's token expires.
var errExpired = errors.New("the token has expired")

// errSlow means that a write timed out, or that the client fell behind the events in memory.
var errSlow = errors.New("the client is reading too slowly")

// Stream sends events to one subscriber. It ends with too_slow when a write takes longer than
// Config.WriteTimeout, or when the next event has already been dropped from memory.
type Stream struct {
	server     *Server
	req        Request
	subscriber Subscriber
	// index is the log index at the time of the request. Without Follow, the stream ends there.
	index uint64
	// first is the number of the tenant's first event, or 0 if unknown. Older events belong to a
	// deleted tenant of the same name.
	first  uint64
	reader *feed.Reader
	// backlog is the next page from the archive. It is nil once the remaining events are in memory.
	backlog []wire.Event
}

// Close releases a stream that will not be served.
func (st *Stream) Close() { st.reader.Close() }

// sink writes events to a client.
type sink interface {
	// event writes one event. It may stay in a buffer until flush.
	event(number uint64, json []byte) error
	flush() error
	// ping sends a keepalive with the current position.
	ping(number uint64) error
	// end tells the client why the node is ending the stream. p is nil if the stream is complete.
	end(p *wire.Problem)
}

// seek moves the stream to its start, in memory or else in the archive.
func (st *Stream) seek(ctx context.Context, begin Start) error {
	if begin.Position == nil {
		return nil
	}
	if !begin.ByIndex {
		st.reader.Seek(begin.Position.Number)
	} else if err := st.seekIndex(ctx, begin.Position.Number); err != nil {
		return err
	}
	if st.reader.Position()+1 < st.first {
		st.reader.Seek(st.first - 1)
	}
	return st.readBacklog(ctx)
}

// seekIndex moves the stream past all events up to a log index.
func (st *Stream) seekIndex(ctx context.Context, index uint64) error {
	err := st.reader.SeekIndex(index)
	if err == nil {
		return nil
	}
	if g, ok := errors.AsType[*feed.Gone](err); ok && g.Oldest <= st.first {
		st.reader.Seek(st.first - 1) // only events of a deleted tenant of the same name are gone
		return nil
	}
	if st.server.cfg.Archive == nil {
		return st.readerError(err)
	}
	number, err := st.server.cfg.Archive.NumberAt(ctx, st.req.Tenant, index)
	if err != nil {
		return st.subscriber.ArchiveError(ctx, err)
	}
	st.reader.Seek(number)
	return nil
}

// readerError converts an error of the feed reader into a problem.
func (st *Stream) readerError(err error) error {
	if g, ok := errors.AsType[*feed.Gone](err); ok {
		return errEventsGone(g.Oldest)
	}
	if e, ok := errors.AsType[*feed.EpochChanged](err); ok {
		return problem.New(wire.CodeEpochChanged, "the cluster was restored and is now in epoch %s: fetch the current state again", e.Epoch)
	}
	return err
}

// run sends events until the client disconnects, the node ends the stream or, without Follow, all
// events have been sent. It closes the stream.
func (st *Stream) run(ctx context.Context, out sink) {
	defer st.Close()
	if at := st.req.Expires; !at.IsZero() {
		limited, cancel := context.WithDeadlineCause(ctx, at, errExpired)
		defer cancel()
		ctx = limited
	}
	err := st.catchUp(ctx, out)
	if err == nil {
		err = st.live(ctx, out)
	}
	if ctx.Err() != nil && !errors.Is(err, errSlow) {
		err = context.Cause(ctx)
	}
	var end *wire.Problem
	switch {
	case err == nil:
	case errors.Is(err, errExpired):
		end = problem.New(wire.CodeUnauthenticated, "%v", err)
	case errors.Is(err, errSlow):
		end = problem.New(wire.CodeTooSlow, "%v", err)
	case errors.As(err, &end):
	case errors.Is(err, errDisconnected), ctx.Err() != nil:
		return
	default:
		end = st.subscriber.Problem(err)
	}
	if end != nil {
		own := *end // the error may be shared
		own.RequestID, end = st.subscriber.RequestID(), &own
		st.server.cfg.Ended.WithLabelValues(string(end.Code)).Inc()
	}
	out.end(end)
}

// errFellBehind is [errSlow] for a stream whose next events are no longer in memory.
var errFellBehind = fmt.Errorf("%w", errSlow)

// errDisconnected marks the error of a write to a client that has disconnected.
var errDisconnected = errors.New("the client disconnected")

// live sends the events in memory, and then new ones.
func (st *Stream) live(ctx context.Context, out sink) error {
	ping := time.NewTicker(st.server.cfg.PingInterval)
	defer ping.Stop()
	for started := false; ; {
		more, caughtUp, err := st.batch(out)
		if errors.Is(err, errFellBehind) && !started {
			// The events were pruned just after the stream had found them, which is not the client's fault.
			if err := st.readBacklog(ctx); err != nil {
				return err
			}
			if err := st.catchUp(ctx, out); err != nil {
				return err
			}
			continue
		}
		if err != nil {
			return err
		}
		started = true
		if caughtUp && !st.req.Follow {
			return nil
		}
		select {
		case <-more:
		case <-ping.C:
			if err := out.ping(st.reader.Position()); err != nil {
				return err
			}
		case <-st.server.cfg.Draining:
			return errStopping()
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func errStopping() error {
	return problem.New(wire.CodeUnavailable, "the control plane node is shutting down; resume on another node")
}

// batch sends the next events. It returns a channel that is closed when there may be more, and
// reports whether all events up to st.index have been sent.
func (st *Stream) batch(out sink) (<-chan struct{}, bool, error) {
	var buffer [liveBatch]*feed.Entry
	events, index, more, err := st.reader.Next(buffer[:])
	if err := st.subscriber.Reauthorize(); err != nil { // second, so that its state is at least as new as the events
		return nil, false, err
	}
	if _, behind := errors.AsType[*feed.Gone](err); behind {
		return nil, false, errFellBehind
	}
	if err != nil {
		return nil, false, st.readerError(err)
	}
	sent := 0
	for _, e := range events {
		if !st.selects(fsm.EventKind(e.Event), e.Event.GetFleet()) {
			continue
		}
		raw, err := st.reader.JSON(e)
		if err != nil {
			return nil, false, err
		}
		if err := out.event(e.Number(), raw); err != nil {
			return nil, false, err
		}
		sent++
	}
	if len(events) == len(buffer) {
		more = closedChannel()
	}
	return more, len(events) < len(buffer) && index >= st.index, st.flush(out, sent)
}

// closedChannel returns a channel that is always ready.
func closedChannel() <-chan struct{} {
	c := make(chan struct{})
	close(c)
	return c
}

func (st *Stream) flush(out sink, sent int) error {
	if sent == 0 {
		return nil
	}
	st.server.cfg.Delivered.Add(float64(sent))
	return out.flush()
}

func (st *Stream) selects(kind, fleet string) bool {
	return (st.req.Fleet == "" || st.req.Fleet == fleet) && (st.req.Kinds == nil || slices.Contains(st.req.Kinds, kind))
}

// position formats the position of an event.
func (st *Stream) position(number uint64) string {
	return (&Position{Epoch: st.reader.Epoch(), Number: number}).String()
}

const (
	// maxCatchUps is the maximum number of a node's streams that read the archive concurrently.
	maxCatchUps = 4
	// catchUpPage is the number of events in one read from the archive.
	catchUpPage = 500
)

// catchUp sends the events that are only in the archive.
func (st *Stream) catchUp(ctx context.Context, out sink) error {
	for st.backlog != nil {
		if err := st.subscriber.Reauthorize(); err != nil {
			return err
		}
		sent := 0
		for _, ev := range st.backlog {
			st.reader.Seek(numberOf(ev))
			if !st.selects(ev.Kind, ev.Fleet) {
				continue
			}
			raw, err := json.Marshal(ev)
			if err != nil {
				return fmt.Errorf("encode event %d: %w", ev.Seq, err)
			}
			if err := out.event(numberOf(ev), raw); err != nil {
				return err
			}
			sent++
		}
		if err := st.flush(out, sent); err != nil {
			return err
		}
		select {
		case <-st.server.cfg.Draining:
			return errStopping()
		default:
		}
		if err := st.readBacklog(ctx); err != nil {
			return err
		}
	}
	return nil
}

// readBacklog reads the next page from the archive, unless all remaining events are in memory. If
// the archive has a gap, it returns a problem that names the oldest event after the gap.
func (st *Stream) readBacklog(ctx context.Context) error {
	st.backlog = nil
	at, oldest := st.reader.Position(), st.reader.Oldest()
	switch {
	case at+1 >= oldest:
		return nil
	case st.server.cfg.Archive == nil:
		return errEventsGone(oldest)
	}
	select {
	case st.server.catchUps <- struct{}{}:
		defer func() { <-st.server.catchUps }()
	case <-ctx.Done():
		return ctx.Err()
	}
	page, through, err := st.archivePage(ctx, at)
	if err != nil {
		return st.subscriber.ArchiveError(ctx, err)
	}
	before := slices.IndexFunc(page, func(ev wire.Event) bool { return numberOf(ev) > through || numberOf(ev) >= oldest })
	if before < 0 {
		before = len(page)
	}
	switch st.backlog = page[:before]; {
	case before > 0:
		return nil
	case through+1 >= oldest:
		st.reader.Seek(oldest - 1) // no event in between belongs to this stream
		st.backlog = nil
		return nil
	case len(page) > 0:
		oldest = min(oldest, numberOf(page[0]))
	}
	return errEventsGone(oldest)
}

// archivePage returns a page from the archive, and the number up to which the page has no gaps.
func (st *Stream) archivePage(ctx context.Context, at uint64) (page []wire.Event, through uint64, err error) {
	if st.req.Tenant == "" {
		return st.server.cfg.Archive.OwnEventsAfter(ctx, at, catchUpPage)
	}
	page, err = st.server.cfg.Archive.EventsAfter(ctx, st.req.Tenant, at, catchUpPage)
	for through = at; len(page) > int(through-at) && page[through-at].TenantSeq == through+1; { // a tenant's numbers are consecutive
		through++
	}
	return page, through, err
}

func numberOf(ev wire.Event) uint64 {
	if ev.Tenant == "" {
		return ev.Seq
	}
	return ev.TenantSeq
}

func errEventsGone(oldest uint64) *wire.Problem {
	p := problem.New(wire.CodeEventsGone, "the requested events are no longer available; the oldest is event %d: start with since=%d", oldest, oldest-1)
	p.Oldest = oldest
	return p
}
