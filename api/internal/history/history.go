package history

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/proxyevent"
)

// Kinds of cursors. A list goes on where it began.
const (
	historyOfArchive = "history of the archive"
	historyOfMemory  = "history of memory"
)

// listHistory shows a tenant's events, newest first: those in the archive, or without an
// archive that answers those that the state still holds.
func (s *Service) listHistory(c *rest.Call, st *fsm.State) (any, error) {
	if _, err := rest.TenantOf(c, st); err != nil {
		return nil, err
	}
	p, err := c.Page(historyOfMemory)
	fromArchive := s.deps.Archive != nil && (err != nil || p.After == "")
	if fromArchive {
		p, err = c.Page(historyOfArchive)
	}
	if err != nil {
		return nil, err
	}
	q := wire.HistoryQuery{
		Fleet: c.Query.Get("fleet"), Kind: c.Query.Get("kind"), By: c.Query.Get("by"), Proxy: c.Query.Get("proxy"),
		Cursor: p.After, Limit: p.Limit,
	}
	if q.Since, err = c.QueryTime("since"); err != nil {
		return nil, err
	}
	if q.Until, err = c.QueryTime("until"); err != nil {
		return nil, err
	}
	var out *wire.History
	if fromArchive {
		out, err = s.archivedHistory(c, st, q)
	} else {
		out, err = RecentHistory(st, c.Param("tenant"), q)
	}
	if err != nil {
		return nil, err
	}
	if out.Archive == wire.ArchiveDown {
		p.Kind = historyOfMemory
	}
	if out.Next != "" {
		out.Next = p.Cursor(out.Next)
	}
	return out, nil
}

// maxHistory is the timeout for querying an archive that is behind or down. It must stay below the
// 12 s after which clients try another node.
const maxHistory = 5 * time.Second

// archivedHistory returns a page from the archive. If the archive does not answer, a new list
// comes from the state, unless only the archive can have what is asked for.
func (s *Service) archivedHistory(c *rest.Call, st *fsm.State, q wire.HistoryQuery) (*wire.History, error) {
	ctx, tenant := c.Ctx, c.Param("tenant")
	q.Until = s.limitEntries(c, q.Until)
	if s.deps.Archive.Status().State != wire.ArchiveOK {
		limited, cancel := context.WithTimeout(ctx, maxHistory)
		defer cancel()
		ctx = limited
	}
	out, err := s.deps.Archive.History(ctx, tenant, q)
	if err == nil {
		return out, nil
	}
	refusal := s.node.ArchiveError(c, err)
	if problem.From(refusal).Code != wire.CodeArchiveUnavailable || q.Cursor != "" {
		return nil, refusal
	}
	if out, err = RecentHistory(st, tenant, q); err != nil {
		return nil, err
	}
	if since := out.CompleteSince; since == nil || !q.Until.IsZero() && !q.Until.After(*since) {
		return nil, refusal
	}
	out.Archive = wire.ArchiveDown
	return out, nil
}

// RecentHistory returns a page of the events that a state still holds, newest first: the
// history without an archive.
func RecentHistory(st *fsm.State, tenant string, q wire.HistoryQuery) (*wire.History, error) {
	limit := cmp.Or(q.Limit, wire.DefaultLimit)
	before, _ := strconv.ParseUint(q.Cursor, 10, 64) // "" is from the newest
	own, _ := st.Tenant(tenant)                      // what is older belongs to a former tenant of the name
	out := &wire.History{Items: []wire.Event{}, Source: wire.SourceMemory}
	var events []*fsmpb.Event
	for ev := range st.EventSummaries(max(1, own.GetFirstSeq()) - 1) {
		if out.CompleteSince == nil {
			first := rest.Time(ev.GetAt())
			out.CompleteSince = &first
		}
		if before > 0 && ev.GetSeq() >= before {
			break
		}
		selected := ev.GetTenant() == tenant && q.Selects(ev.GetFleet(), fsm.EventKind(ev), ev.GetBy(), time.Unix(0, ev.GetAt()))
		if selected && proxyevent.Selects(q.Proxy, ev) {
			events = append(events, ev)
		}
	}
	size := 0
	for _, ev := range slices.Backward(events) {
		item, err := eventJSON(ev)
		if err != nil {
			return nil, err
		}
		size += len(item.Data)
		if n := len(out.Items); n == limit || n > 0 && size > wire.MaxPageBytes {
			out.Next = strconv.FormatUint(out.Items[n-1].Seq, 10)
			break
		}
		out.Items = append(out.Items, item)
	}
	return out, nil
}

// EncodeEvent returns an event as JSON. Streams and history show the same.
func EncodeEvent(ev *fsmpb.Event) ([]byte, error) {
	j, err := eventJSON(ev)
	if err != nil {
		return nil, err
	}
	return json.Marshal(j)
}

func eventJSON(ev *fsmpb.Event) (wire.Event, error) {
	data, err := fsm.EventData(ev)
	if err != nil {
		return wire.Event{}, fmt.Errorf("encode event %d as JSON: %w", ev.GetSeq(), err)
	}
	return wire.Event{
		Seq: ev.GetSeq(), TenantSeq: ev.GetTenantSeq(), Index: ev.GetIndex(), At: rest.Time(ev.GetAt()),
		Tenant: ev.GetTenant(), Fleet: ev.GetFleet(), Kind: fsm.EventKind(ev), By: ev.GetBy(),
		Data: json.RawMessage(data),
	}, nil
}
