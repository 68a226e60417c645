package main

import (
	"net/http"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

// TestHistoryWhileTheArchiveIsDown: what the nodes remember is printed, and from when on that is all.
func TestHistoryWhileTheArchiveIsDown(t *testing.T) {
	t.Parallel()
	c := newCanned(t)
	since := time.Date(2026, 12, 15, 10, 0, 0, 0, time.UTC)
	c.onFunc("GET /tenants/default/history", func(w http.ResponseWriter, r *http.Request, _ []byte) {
		page := wire.History{
			Items:  []wire.Event{{Seq: 7, At: since.Add(time.Hour), Kind: "fleet_put", By: r.URL.Query().Get("by"), Data: []byte(`{}`)}},
			Source: wire.SourceMemory, CompleteSince: &since,
		}
		if r.URL.Query().Get("cursor") == "" {
			page.Next, page.Archive = "more", wire.ArchiveDown
		}
		reply(w, http.StatusOK, page)
	})
	const said = "the archive is unreachable: showing only the events that the control plane keeps in memory, complete since 2026-12-15T10:00:00Z"
	ecpctl(t, c.url, "", "history").exits(cli.ExitDone).prints("fleet_put").complains(said)
	ecpctl(t, c.url, "", "history", "--by", "alice", "--limit", "0").exits(cli.ExitDone).prints("alice", "token:alice").complains(said)
	r := ecpctl(t, c.url, "", "history", "--limit", "0", "-o", "json").exits(cli.ExitDone).complains(said)
	if got := decode[wire.History](r); got.Archive != wire.ArchiveDown || got.CompleteSince == nil || !got.CompleteSince.Equal(since) || len(got.Items) != 2 {
		t.Errorf("printed %s", r.out)
	}
}

func TestHistoryOfProxy(t *testing.T) {
	t.Parallel()
	c := newCanned(t)
	c.onFunc("GET /tenants/default/history", func(w http.ResponseWriter, r *http.Request, _ []byte) {
		page := wire.History{Source: wire.SourceArchive}
		if r.URL.Query().Get("proxy") == "a&b" {
			page.Items = []wire.Event{
				{Seq: 4, Kind: "rollout_moved", Data: []byte(`{"proxies": 2, "step": 1, "steps": 2, "to": 3}`)}, // not a batch
				{Seq: 3, Kind: "proxies_retired", Data: []byte(`{"proxies": ["c", "d", "e", "a&b"]}`)},
				{Seq: 2, Kind: "proxies_retired", Data: []byte(`{"proxies": ["a&b"]}`)},
				{Seq: 1, Kind: "proxy_connected", Data: []byte(`{"proxy": "a&b", "stream": {"node": "n1"}}`)},
			}
		}
		reply(w, http.StatusOK, page)
	})
	ecpctl(t, c.url, "", "history", "--proxy", "a&b").exits(cli.ExitDone).
		prints("proxies_retired  4 proxies", "proxies_retired  proxy a&b", "proxy_connected  proxy a&b, node n1").
		prints("revision 3, step 1 of 2\n")
}
