package session

import (
	"iter"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/xds/content"
)

// world answers a session from maps.
type world struct {
	t      *testing.T
	state  *fsm.State
	live   map[string]*atomic.Pointer[content.Content] // by type URL
	subs   *content.Subscriptions
	view   *content.View
	stable *content.View // of a proxy that has just started
	now    time.Time
	ttl    time.Duration // of the resources in later revisions
	Session
}

func newWorld(t *testing.T, p content.Protocol) *world {
	t.Helper()
	w := &world{t: t, state: fsm.New(), live: map[string]*atomic.Pointer[content.Content]{}, subs: content.NewSubscriptions(), now: time.Unix(1000, 0)}
	w.apply(&fsmpb.Command{Op: &fsmpb.Command_PutFleet{PutFleet: &fsmpb.PutFleet{Tenant: "default", Name: "f"}}})
	config := &Config{
		GateTimeout: 5 * time.Second, WarmingGrace: time.Second, StartTime: time.Minute, MaxNames: 100, MaxNameBytes: 1 << 20,
		Encoder: &content.Encoder{Encoded: func() {}}, Subscriptions: w.subs,
	}
	w.Session = New(StreamInfo{Number: 1, Since: w.now, Protocol: p}, config, w, &content.Histories{})
	w.now = w.now.Add(time.Minute) // it is no new stream
	return w
}

func (w *world) apply(c *fsmpb.Command) {
	w.t.Helper()
	next, results, _ := w.state.Apply(w.state.Index()+1, &fsmpb.Entry{Commands: []*fsmpb.Command{c}})
	for _, r := range results {
		if err := fsm.ResultError(r); err != nil {
			w.t.Fatal(err)
		}
	}
	w.state = next
}

func (w *world) Join(k *content.Kind, sub *content.Subscription) *atomic.Pointer[content.Content] {
	w.live[k.URL] = &atomic.Pointer[content.Content]{}
	w.update(k, sub)
	return w.live[k.URL]
}

// update looks up the endpoints of all services.
func (w *world) update(k *content.Kind, sub *content.Subscription) {
	var all iter.Seq[string] = func(func(string) bool) {}
	w.live[k.URL].Store(content.Live(k, sub, w.live[k.URL].Load(), nil, all, func(name string, _ *content.Item) *content.Item {
		if e, ok := w.state.Endpoints("default", name); ok {
			return content.EndpointsItem(e)
		}
		return content.AbsentItem(name)
	}))
}

func (w *world) Leave(k *content.Kind, _ *content.Subscription) { delete(w.live, k.URL) }
func (w *world) Starting() bool                                 { return w.stable != nil }
func (w *world) Rejection(string) *fsmpb.Rejection              { return nil }
func (w *world) NamesOf(uint64, string) []string                { return nil }
func (w *world) RevisionsBelow(uint64) []*fsm.Revision          { return nil }
func (w *world) Stale() uint64                                  { return 0 }
func (w *world) Baseline(uint64) *Baseline                      { return nil }
func (w *world) RevisionBeforeCanary(uint64) *fsm.Revision      { return nil }
func (w *world) UsesCDS(bool) bool                              { return false }

func (w *world) NextView() *content.View {
	w.stable = nil
	return w.view
}

// resources reads "cluster a=1 b=2, listener l=1": types with names and contents. A cluster needs the endpoints of its name.
func resources(t *testing.T, text string) (out []*fsmpb.Resource) {
	t.Helper()
	for part := range strings.SplitSeq(text, ",") {
		words := strings.Fields(part)
		if len(words) == 0 {
			continue
		}
		for _, word := range words[1:] {
			name, value, _ := strings.Cut(word, "=")
			r := &fsmpb.Resource{TypeUrl: urlOf(t, words[0]), Name: name}
			r.Body = protowire.AppendString(protowire.AppendTag(nil, 1, protowire.BytesType), name)
			r.Body = protowire.AppendString(protowire.AppendTag(r.Body, 15_000, protowire.BytesType), value)
			if words[0] == "cluster" {
				r.References = []*fsmpb.Reference{{Kind: fsmpb.Reference_ENDPOINTS, Name: name}}
			}
			r.Hash = fsm.ResourceHash(r.Body, nil, 0)
			out = append(out, r)
		}
	}
	return out
}

func urlOf(t *testing.T, short string) string {
	t.Helper()
	for _, k := range content.WellKnown {
		if k.Name() == short {
			return k.URL
		}
	}
	t.Fatalf("%q is no type", short)
	return ""
}

// do runs one line of a script.
func (w *world) do(line string) (got string) {
	w.t.Helper()
	verb, rest, _ := strings.Cut(line, " ")
	words := strings.Fields(rest)
	switch verb {
	case "revision": // what the fleet has from now on
		upsert := resources(w.t, rest)
		for _, r := range upsert {
			r.TtlMs = w.ttl.Milliseconds()
		}
		w.apply(&fsmpb.Command{Op: &fsmpb.Command_ChangeFleet{ChangeFleet: &fsmpb.ChangeFleet{
			Tenant: "default", Fleet: "f", Mode: fsmpb.ChangeFleet_REPLACE, Upsert: upsert, Force: true,
		}}})
		r, _ := w.state.Revision("default", "f", 0)
		w.view = content.NewView(r, w.view)
	case "endpoints": // a service gets other endpoints
		for _, r := range resources(w.t, "endpoints "+rest) {
			w.apply(&fsmpb.Command{Op: &fsmpb.Command_PutEndpoints{PutEndpoints: &fsmpb.PutEndpoints{Tenant: "default", Service: r.Name, Body: r.Body, Hash: r.Hash}}})
		}
		if w.live[fsm.TypeEndpoints] != nil {
			w.update(content.KindOf(fsm.TypeEndpoints), w.Subscription(fsm.TypeEndpoints))
		}
	case "starts": // the proxy claims nothing, and the last revision is the stable one
		w.stable = w.view
	case "wait":
		w.now = w.now.Add(w.duration(rest))
	case "ttl": // the proxy supports TTLs, and later revisions use this one
		w.TTL, w.ttl = true, w.duration(rest)
	case "retry": // an operator asks for another attempt
		w.Retry("")
	case "distrust": // a rejection on an earlier stream becomes known
		w.Distrust(&fsmpb.Rejection{TypeUrl: urlOf(w.t, words[0]), Resources: words[1:]})
	case "state":
		return "state " + words[0] + " " + describeState(w.find(urlOf(w.t, words[0])))
	case "asks":
		w.request(&Request{TypeURL: urlOf(w.t, words[0]), Subscribe: words[1:], Names: words[1:]})
	case "accepts", "rejects":
		url := urlOf(w.t, words[0])
		_, n := w.InFlight(url)
		var names []string
		if sub := w.Subscription(url); sub.Wildcard {
			names = append(names, "*")
		} else {
			names = sub.Names
		}
		w.request(&Request{TypeURL: url, Nonce: n, Names: names, Rejected: verb == "rejects", RejectText: "no"})
	case "gets":
		view := w.view
		if w.stable != nil {
			view = w.stable
		}
		return line[:len(verb)+1] + w.sent(w.Next(view, w.now))
	case "learns":
		var facts []string
		for _, f := range w.Facts() {
			switch f := f.(type) {
			case Rejected:
				facts = append(facts, "rejected "+f.Kind.Name()+" "+strings.Join(f.Resources, " "))
			case Recovered:
				facts = append(facts, "recovered "+f.Kind.Name())
			case Started:
				facts = append(facts, "started")
			}
		}
		return strings.TrimSpace("learns " + strings.Join(facts, ", "))
	case "is":
		p := w.At(w.view, w.now).Sync(0)
		return strings.TrimSpace("is " + strings.ToLower(p.State.String()) + " " + p.WaitingFor)
	default:
		w.t.Fatalf("%q is no verb", verb)
	}
	return line
}

func (w *world) duration(text string) time.Duration {
	w.t.Helper()
	d, err := time.ParseDuration(text)
	if err != nil {
		w.t.Fatal(err)
	}
	return d
}

func (w *world) request(r *Request) {
	w.t.Helper()
	r.Delta = w.Protocol == content.Delta
	if r.Delta {
		r.Names = nil
	} else {
		r.Subscribe = nil
	}
	if _, err := w.Handle(r, w.now); err != nil {
		w.t.Fatal(err)
	}
}

// sent describes a response: its type, its resources, and with a minus what it removes.
func (w *world) sent(d Due) string {
	w.t.Helper()
	if d.Frame == nil {
		return "nothing"
	}
	out := []string{d.Frame.To.Kind.Name()}
	if w.Protocol == content.Delta {
		m := &discoveryv3.DeltaDiscoveryResponse{}
		if err := proto.Unmarshal(d.Frame.Body, m); err != nil {
			w.t.Fatal(err)
		}
		for _, r := range m.Resources {
			out = append(out, r.Name)
		}
		for _, name := range m.RemovedResources {
			out = append(out, "-"+name)
		}
		return strings.Join(out, " ")
	}
	m := &discoveryv3.DiscoveryResponse{}
	if err := proto.Unmarshal(d.Frame.Body, m); err != nil {
		w.t.Fatal(err)
	}
	for _, r := range m.Resources {
		if wrapper := (&discoveryv3.Resource{}); r.UnmarshalTo(wrapper) == nil { // a resource with a TTL
			r = wrapper.Resource
		}
		name, _ := protowire.ConsumeString(r.Value[1:])
		out = append(out, name)
	}
	return strings.Join(out, " ")
}

// Each script is a conversation: what the proxy says, what it gets, and what is learnt. Behind a bar stands what it gets in the state of
// the world, if that differs.
func TestConversations(t *testing.T) {
	t.Parallel()
	for name, script := range map[string]string{
		"make before break": `
			revision cluster a=1, listener l=1
			endpoints a=1
			asks cluster *
			gets cluster a
			accepts cluster
			asks endpoints a
			gets endpoints a
			accepts endpoints
			asks listener *
			gets listener l
			accepts listener
			is synced
			revision cluster b=1, listener l=2
			endpoints b=1
			gets cluster b | cluster a b
			gets nothing
			accepts cluster
			asks endpoints b
			gets endpoints b
			accepts endpoints
			gets listener l
			gets nothing
			accepts listener
			gets cluster -a | cluster b
			accepts cluster
			is synced
		`,
		"a rejected cluster": `
			revision cluster a=1 b=1
			endpoints a=1 b=1
			asks cluster *
			gets cluster a b
			accepts cluster
			asks endpoints a b
			gets endpoints a b
			accepts endpoints
			revision cluster a=2 b=1
			gets cluster a | cluster a b
			rejects cluster
			learns rejected cluster a
			is rejected cluster: a new version (the proxy rejected the current one)
			gets endpoints a
			accepts endpoints
			gets nothing
			revision cluster a=3 b=1
			is pending cluster: a new version (the proxy rejected the current one)
			gets cluster a | cluster a b
			accepts cluster
			learns recovered cluster
			gets endpoints a
			accepts endpoints
			is synced
		`,
		"no answer": `
			revision cluster a=1, listener l=1
			endpoints a=1
			asks cluster *
			asks listener *
			gets cluster a
			gets nothing
			wait 5s
			gets listener l
			accepts listener
			revision cluster a=2, listener l=1
			gets cluster a
		`,
		"a new proxy falls back on the stable revision": `
			revision cluster a=1
			endpoints a=1
			starts
			revision cluster a=2
			asks cluster *
			gets cluster a
			accepts cluster
			learns
			asks endpoints a
			gets endpoints a
			accepts endpoints
			gets cluster a
			learns started
		`,
	} {
		for _, p := range []content.Protocol{content.StateOfTheWorld, content.Delta} {
			t.Run(name+"/"+p.String(), func(t *testing.T) {
				t.Parallel()
				play(t, p, script)
			})
		}
	}
}

// play runs a script, and checks the invariants of every type after each line.
func play(t *testing.T, p content.Protocol, script string) {
	t.Helper()
	w := newWorld(t, p)
	for n, line := range strings.Split(script, "\n") {
		want := strings.TrimSpace(line)
		if want == "" {
			continue
		}
		if delta, sotw, both := strings.Cut(want, " | "); both {
			if want = delta; p == content.StateOfTheWorld {
				want = "gets " + sotw
			}
		}
		if got := w.do(want); got != want {
			t.Fatalf("line %d: want %q, got %q", n, want, got)
		}
		if broken := brokenInvariant(&w.Session); broken != "" {
			t.Fatalf("line %d: after %q: %s", n, want, broken)
		}
	}
	if unsettled := w.Close(); len(unsettled) != 0 {
		t.Errorf("%v", unsettled)
	}
	if subs, lists := w.subs.Len(); subs+lists+len(w.live) != 0 {
		t.Error("something is left")
	}
}
