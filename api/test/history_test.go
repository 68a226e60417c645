package api_test

import (
	"errors"
	"net/url"
	"slices"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// TestHistoryWhileTheArchiveIsDown: the nodes answer with what they remember, and say from when on that is all.
func TestHistoryWhileTheArchiveIsDown(t *testing.T) {
	t.Parallel()
	l := newLedger()
	l.archiveOn()
	l.notes(5)
	l.forget()
	l.notes(4)
	a := &past{err: errors.New("connection refused")}
	r := newRigOn(t, newNode(l), func(_ *rig, _ *api.Config, d *api.Deps) { d.Archive = a })
	const path = "/api/v1/tenants/default/history"

	all := decoded[wire.History](r.get(path), 200)
	if all.Source != wire.SourceMemory || all.Archive != wire.ArchiveDown || len(all.Items) != 4 {
		t.Fatalf("history: %+v", all)
	}
	oldest := all.Items[3].At
	if all.CompleteSince == nil || all.CompleteSince.After(oldest) || all.CompleteSince.Before(oldest.Add(-time.Minute)) {
		t.Errorf("the history is complete since %v, its oldest event is of %v", all.CompleteSince, oldest)
	}
	if none := decoded[wire.History](r.get(path+"?by=nobody"), 200); len(none.Items) != 0 || none.CompleteSince == nil {
		t.Errorf("of nobody: %+v", none)
	}

	// Only the archive knows what was before.
	before := url.QueryEscape(all.CompleteSince.Format(time.RFC3339Nano))
	r.get(path + "?until=" + before).refused(wire.CodeArchiveUnavailable)

	// A list goes on where it began.
	page := decoded[wire.History](r.get(path+"?limit=3"), 200)
	a.err = nil
	ofArchive := decoded[wire.History](r.get(path), 200)
	rest := decoded[wire.History](r.get(path+"?limit=3&cursor="+page.Next), 200)
	if len(rest.Items) != 1 || rest.Items[0].Seq != all.Items[3].Seq || rest.Source != wire.SourceMemory || rest.Next != "" {
		t.Errorf("the second page: %+v", rest)
	}
	a.err = errors.New("connection refused")
	r.get(path + "?cursor=" + ofArchive.Next).refused(wire.CodeArchiveUnavailable)

	// Nothing is remembered.
	l.forget()
	l.archiveOn()
	r.get(path).refused(wire.CodeArchiveUnavailable)
}

type slowQueryError struct{ error }

func (slowQueryError) TimeoutDetail() string { return "the archive query timed out" }

func TestArchiveTimeoutIsNamed(t *testing.T) {
	t.Parallel()
	a := &past{err: slowQueryError{errors.New("SQLSTATE 57014")}}
	r := newRigOn(t, newNode(newLedger()), func(_ *rig, _ *api.Config, d *api.Deps) { d.Archive = a })
	p := r.get("/api/v1/tenants/default/history?until=2000-01-01T00:00:00Z").refused(wire.CodeArchiveUnavailable)
	if p.Detail != "the archive query timed out" {
		t.Errorf("got %q", p.Detail)
	}
}

// A proxy can move between fleets, and each fleet's viewers see only their part of its history.
func TestHistoryOfProxy(t *testing.T) {
	t.Parallel()
	r := newRig(t, withSecret)
	root := []string{"Authorization", mint(t, "root", "", "admin")}
	ann := []string{"Authorization", mint(t, "ann", "default", "viewer", func(c *api.Claims) { c.Fleet = "edge" })}
	var batch uint64
	send := func(proxyReport *fsmpb.ProxyReport) {
		batch++
		report(t, r.ledger, batch, proxyReport)
	}
	for i, visit := range []struct{ id, fleet string }{{"p1", "edge"}, {"p10", "edge"}, {"p1", "mesh"}} {
		stream := uint64(i + 1)
		connected := &fsmpb.ProxyReport_Connected_{Connected: &fsmpb.ProxyReport_Connected{Fleet: visit.fleet}}
		disconnected := &fsmpb.ProxyReport_Disconnected_{Disconnected: &fsmpb.ProxyReport_Disconnected{}}
		send(&fsmpb.ProxyReport{Tenant: "default", Id: visit.id, Stream: stream, Report: connected})
		send(&fsmpb.ProxyReport{Tenant: "default", Id: visit.id, Stream: stream, Report: disconnected})
	}

	const path = "/api/v1/tenants/default/history?proxy=p1"
	wantFleets := func(query string, who []string, want ...string) {
		t.Helper()
		var fleets []string
		for _, ev := range decoded[wire.History](r.get(path+query, who...), 200).Items {
			fleets = append(fleets, ev.Fleet)
		}
		if !slices.Equal(fleets, want) {
			t.Errorf("%q: events in %v, want %v", query, fleets, want)
		}
	}
	wantFleets("", root, "mesh", "mesh", "edge", "edge")
	wantFleets("&kind=proxy_connected", root, "mesh", "edge")
	wantFleets("&fleet=edge", ann, "edge", "edge")
	r.get(path, ann...).refused(wire.CodeForbidden)
	r.get(path+"&fleet=mesh", ann...).refused(wire.CodeFleetNotFound)
}
