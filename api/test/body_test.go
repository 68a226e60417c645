package api_test

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// TestDenseBodies: a body that is small as text, and large in memory, is refused before it takes that memory.
func TestDenseBodies(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy).withFleet()
	const asYAML = "application/yaml"
	hidden := `{"@type":"type.googleapis.com/envoy.config.cluster.v3.Cluster","name":"a","typed_extension_protocol_options":{"a":{
		"@type":"type.googleapis.com/envoy.config.bootstrap.v3.Bootstrap","static_resources":{"clusters":[%s{}]}}}}`
	for name, c := range map[string]struct{ body, media string }{
		"numbers":           {`{"upsert":[` + strings.Repeat("0,", 4<<20) + `0]}`, wire.MediaJSON},
		"numbers as YAML":   {`{"upsert":[` + strings.Repeat("0,", 4<<20) + `0]}`, asYAML},
		"dashes":            {"upsert:\n" + strings.Repeat("-\n", 4<<20), asYAML},
		"other line ends":   {"upsert:\n" + strings.Repeat("-\u0085", 3<<20), asYAML},
		"keys without text": {`{` + strings.Repeat("a,", 4<<20) + `a}`, asYAML},
		"large messages":    {upserts(fmt.Sprintf(hidden, strings.Repeat("{},", 100_000))), wire.MediaJSON},
	} {
		if p := r.post(changePath, c.body, "Content-Type", c.media).refused(wire.CodeBodyTooLarge); len(p.Errors) > 1 {
			t.Errorf("%s: %d mistakes, the first is %v", name, len(p.Errors), p.Errors[0])
		}
	}
}

// leaving are resources whose sender goes away while the first is decoded.
type leaving struct {
	plainResources

	leave   context.CancelFunc
	decoded atomic.Int32
	ended   chan struct{}
}

func (l *leaving) Decode(ctx context.Context, _ string, _ []byte) (*fsmpb.Resource, []wire.FieldError) {
	l.decoded.Add(1)
	l.leave()
	<-ctx.Done()
	close(l.ended)
	return nil, nil
}

// TestWorkEndsWithTheRequest: nothing is decoded for a client that has gone.
func TestWorkEndsWithTheRequest(t *testing.T) {
	t.Parallel()
	ctx, leave := context.WithCancel(t.Context())
	l := &leaving{leave: leave, ended: make(chan struct{})}
	r := newRig(t, func(_ *rig, _ *api.Config, d *api.Deps) { d.Resources = l }).withFleet()
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, r.url+changePath, strings.NewReader(upserts(cluster("a", ""), cluster("b", ""))))
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Content-Type", "application/json")
	if answer, err := uncheckedClient.Do(request); err == nil {
		_ = answer.Body.Close()
		t.Fatalf("there is an answer: %s", answer.Status)
	}
	<-l.ended
	r.get(fleetPath).is(200)
	if n := l.decoded.Load(); n != 1 {
		t.Errorf("%d resources were decoded", n)
	}
}

// blocked are resources that are decoded once the test ends.
type blocked struct {
	plainResources

	began, end chan struct{}
}

func (b *blocked) Decode(ctx context.Context, path string, raw []byte) (*fsmpb.Resource, []wire.FieldError) {
	close(b.began)
	<-b.end
	return b.plainResources.Decode(ctx, path, raw)
}

// TestSmallBodiesDoNotWait: while large bodies take all memory that there is for them, small ones are served.
func TestSmallBodiesDoNotWait(t *testing.T) {
	t.Parallel()
	b := &blocked{began: make(chan struct{}), end: make(chan struct{})}
	r := newRig(t, func(_ *rig, _ *api.Config, d *api.Deps) { d.Resources = b }).withFleet()
	large := upserts(cluster("a", `,"binds":[`+strings.Repeat(`"",`, wire.MaxBodyValues-1000)+`""]`))
	var posting sync.WaitGroup
	defer posting.Wait()
	defer close(b.end)
	posting.Go(func() { r.post(changePath, large).is(201) })
	<-b.began
	r.put(fleetPath, `{}`).is(200)
}
