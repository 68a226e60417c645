package client

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
)

// maxSilence is how long a stream may be silent. Nodes send a ping every 15 s.
const maxSilence = time.Minute

// EventQuery selects events of the client's tenant.
type EventQuery struct {
	// Cluster selects cluster events instead of the tenant's events.
	Cluster bool
	// Since starts the stream after the event with this ID or tenant_seq (seq if Cluster is set).
	// If it is empty, the stream starts with the next event.
	Since string
	// SinceIndex, if not zero, starts the stream after this log index instead.
	SinceIndex uint64
	// Kinds and Fleet filter the events. Empty values match all events.
	Kinds []string
	Fleet string
	// Once ends the stream after the latest event instead of waiting for more.
	Once bool
}

// Events yields each event exactly once, as it is committed. If the stream breaks, it resumes at
// the next server. With [Options.TokenFunc], it also resumes when the token expires. The iteration
// ends after yielding an error.
func (c *Client) Events(ctx context.Context, q EventQuery) iter.Seq2[wire.Event, error] {
	path := c.ofTenant("events")
	if q.Cluster {
		path = pathOf("cluster", "events")
	}
	query := queryOf("fleet", q.Fleet, "kind", strings.Join(q.Kinds, ","), "since", q.Since, "since_index", number(q.SinceIndex))
	if q.Once {
		query.Set("follow", "false")
	}
	return func(yield func(wire.Event, error) bool) {
		s := &eventStream{yield: yield}
		for barren := 0; ; barren++ {
			place, before := c.current.Load(), s.events
			err := c.do(ctx, &request{method: http.MethodGet, path: path, query: query, stateless: true, endless: true}, s)
			switch {
			case s.stopped, err == nil && s.cut == nil && q.Once:
				return
			case ctx.Err() != nil:
				err = context.Cause(ctx)
			case err == nil && (goesOn(s.cut) || c.tokenFunc != nil && CodeOf(s.cut) == wire.CodeUnauthenticated):
				if s.last != "" {
					query.Del("since_index")
					query.Set("since", s.last)
				}
				c.current.CompareAndSwap(place, (place+1)%int64(len(c.servers)))
				if s.events > before {
					barren = 0
				}
				if sleep(ctx, pauseAfter(barren)) {
					continue
				}
				err = context.Cause(ctx)
			}
			yield(wire.Event{}, cmp.Or(err, s.cut))
			return
		}
	}
}

// goesOn reports whether another stream can continue after this error.
func goesOn(cut error) bool {
	e, told := errors.AsType[*Error](cut)
	return !told || e.Code == wire.CodeTooSlow || e.Status > http.StatusInternalServerError
}

// eventStream yields the events of one stream after the other.
type eventStream struct {
	yield func(wire.Event, error) bool
	// last is the newest id; events counts.
	last   string
	events int
	// stopped: the caller wants no more events. cut is why the stream ended, nil when the
	// node has closed it.
	stopped bool
	cut     error
}

// take reads a stream to its end.
func (s *eventStream) take(server string, answer *http.Response) error {
	silence := time.AfterFunc(maxSilence, func() { _ = answer.Body.Close() })
	defer silence.Stop()
	lines := bufio.NewReader(answer.Body)
	// An id counts once its event is complete: the connection may break before.
	var id, data, kind string
	for s.cut = nil; ; {
		line, err := lines.ReadString('\n')
		if err != nil {
			if !errors.Is(err, io.EOF) {
				s.cut = fmt.Errorf("read events from %s: %w", server, err)
			}
			return nil
		}
		silence.Reset(maxSilence)
		switch field, value, _ := strings.Cut(strings.TrimRight(line, "\r\n"), ": "); field {
		case "id":
			id = value
		case "event":
			kind = value
		case "data":
			data = value
		case "":
			if kind == "error" {
				e := answerError(server, answer, []byte(data))
				e.Status = e.Code.Status()
				s.cut = e
				return nil
			}
			if data != "" && !s.hand(data) {
				return nil
			}
			s.last = cmp.Or(id, s.last)
			id, data, kind = "", "", ""
		}
	}
}

// hand yields an event and reports whether more are wanted.
func (s *eventStream) hand(data string) bool {
	var ev wire.Event
	if err := json.Unmarshal([]byte(data), &ev); err != nil {
		s.stopped = true
		s.yield(ev, fmt.Errorf("invalid event in the stream: %s", excerpt([]byte(data))))
		return false
	}
	s.events++
	s.stopped = !s.yield(ev, nil)
	return !s.stopped
}

// HistoryQuery selects events of the client's tenant.
type HistoryQuery = wire.HistoryQuery

// History returns one page of the tenant's past events, newest first.
func (c *Client) History(ctx context.Context, q HistoryQuery) (*wire.History, error) {
	return fetch[wire.History](ctx, c, c.ofTenant("history"), queryOf("fleet", q.Fleet, "kind", q.Kind, "by", q.By,
		"proxy", q.Proxy, "since", instant(q.Since), "until", instant(q.Until), "limit", pageLimit(q.Limit), "cursor", q.Cursor))
}
