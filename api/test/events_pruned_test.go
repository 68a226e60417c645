package api_test

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"

	"github.com/org/envoy-control-plane/api"
)

// flushHook calls a function after the head of a stream has been sent.
type flushHook struct {
	http.ResponseWriter

	afterFlush func()
}

func (h *flushHook) Flush() {
	_ = http.NewResponseController(h.ResponseWriter).Flush()
	h.afterFlush()
}

func (h *flushHook) Unwrap() http.ResponseWriter { return h.ResponseWriter }

// A client that has not been sent any event is not slow, and the archive has the events.
func TestEventsThatArePrunedWhileAStreamOpens(t *testing.T) {
	t.Parallel()
	l, archive := newLedger(), &archived{}
	l.archiveOn()
	l.notes(5)
	archive.store(t, l)
	r := newRigOn(t, newNode(l), func(_ *rig, _ *api.Config, d *api.Deps) { d.Archive = archive })
	pruned := make(chan struct{})
	wait := sync.OnceFunc(func() { <-pruned })
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		r.server.Handler().ServeHTTP(&flushHook{w, wait}, q)
	}))
	t.Cleanup(server.Close)
	s, err := subscribe(t.Context(), server.URL+eventPath+"?since=0&follow=false")
	if err != nil {
		t.Fatal(err)
	}
	defer s.close()

	l.forget()
	l.notes(1)
	remaining(t, r.events("?follow=false")) // the node has taken it in
	close(pruned)
	if got := numbers(t, remaining(t, s)); !slices.Equal(got, upTo(1, 6)) {
		t.Errorf("the events are %v", got)
	}
}
