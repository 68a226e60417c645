package xds

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/cputime"
	"github.com/org/envoy-control-plane/xds/content"
	"github.com/org/envoy-control-plane/xds/session"
)

// sink encodes responses as gRPC does, and drops them.
type sink struct {
	wire
	parts mem.BufferSlice
}

func (s *sink) SendMsg(v any) (err error) {
	s.parts, err = s.codec.Marshal(v)
	return err
}

// herd is a fleet with 100 services and many streams. All streams are up to date.
type herd struct {
	b        *testing.B
	server   *Server
	protocol content.Protocol
	state    *fsm.State
	list     []byte // encoded names of the services
	streams  []*stream
	inboxes  []*inbox
	changes  uint32
}

func newHerd(b *testing.B, p content.Protocol, streams int) *herd {
	h := &herd{b: b, server: New(Config{NodeID: "n"}, Deps{}), protocol: p, state: fsm.New()}
	var clusters []*fsmpb.Resource
	for i := range 100 {
		name := fmt.Sprintf("service-%04d", i)
		clusters = append(clusters, cluster(b, name, 1))
		h.list = textField(h.list, stateNames, name)
		h.put(i)
	}
	h.do(&fsmpb.Command{Op: &fsmpb.Command_PutFleet{PutFleet: &fsmpb.PutFleet{Tenant: "default", Name: "web"}}})
	h.do(&fsmpb.Command{Op: &fsmpb.Command_ChangeFleet{ChangeFleet: &fsmpb.ChangeFleet{
		Tenant: "default", Fleet: "web", Mode: fsmpb.ChangeFleet_REPLACE, Upsert: clusters, Force: true,
	}}})
	h.server.hub.update(changes{state: h.state, all: true})
	for range streams {
		h.join()
	}
	return h
}

func (h *herd) do(c *fsmpb.Command) {
	h.state, _, _ = h.state.Apply(h.state.Index()+1, &fsmpb.Entry{Stamp: time.Now().UnixNano(), Commands: []*fsmpb.Command{c}})
}

func (h *herd) put(i int) liveKey {
	h.changes++
	name := fmt.Sprintf("service-%04d", i)
	body := marshal(h.b, assignment(name, h.changes))
	h.do(&fsmpb.Command{Op: &fsmpb.Command_PutEndpoints{PutEndpoints: &fsmpb.PutEndpoints{
		Tenant: "default", Service: name, Body: body, Hash: fsm.ResourceHash(body, nil, 0),
	}}})
	return liveKey{fsm.TypeEndpoints, "default", name}
}

// join adds a stream and sends what a proxy would send.
func (h *herd) join() {
	s := h.server
	st := joined(s, &sink{wire: wire{codec: newCodec()}}, "p", session.StreamInfo{Number: s.lastNumber.Add(1), Protocol: h.protocol})
	h.streams = append(h.streams, st)
	h.inboxes = append(h.inboxes, &inbox{server: s, stream: st, delta: h.protocol == content.Delta})
	i := len(h.streams) - 1
	h.handle(i, h.request(fsm.TypeCluster, session.Nonce{}, nil))
	h.handle(i, h.request(fsm.TypeCluster, h.nonce(i, fsm.TypeCluster), nil))
	h.handle(i, h.request(fsm.TypeEndpoints, session.Nonce{}, h.list))
	h.handle(i, h.ack(i))
}

func (h *herd) leave() {
	last := len(h.streams) - 1
	h.streams[last].close()
	h.streams, h.inboxes = h.streams[:last], h.inboxes[:last]
}

func (h *herd) request(url string, n session.Nonce, list []byte) []byte {
	var b []byte
	typeField, nonceField := protowire.Number(stateType), protowire.Number(stateNonce)
	if h.protocol == content.Delta {
		typeField, nonceField = deltaType, deltaNonce
	} else if n.Number != 0 {
		b = textField(b, stateVersion, "0123456789abcdef01234567")
	}
	b = append(b, list...)
	b = textField(b, typeField, url)
	if n.Number != 0 {
		b = textField(b, nonceField, string(n.Append(nil)))
	}
	return b
}

// nonce returns that of the response in flight.
func (h *herd) nonce(i int, url string) session.Nonce {
	_, n := h.streams[i].session.InFlight(url)
	return n
}

// ack returns the ACK for the endpoints in flight.
func (h *herd) ack(i int) []byte {
	list := h.list
	if h.protocol == content.Delta {
		list = nil
	}
	return h.request(fsm.TypeEndpoints, h.nonce(i, fsm.TypeEndpoints), list)
}

// handle does what a stream's reader does with a request.
func (h *herd) handle(i int, b []byte) {
	in := h.inboxes[i]
	check(h.b, in.newRequest().Decode(b))
	now := time.Now()
	check(h.b, h.streams[i].handle(&in.request.Request, now))
	in.release()
	h.streams[i].pumpAt(now, true)
}

// sendChange sends one change to all streams.
func (h *herd) sendChange() {
	key := h.put(int(h.changes % 100))
	affected, _ := h.server.hub.update(changes{state: h.state, live: map[liveKey]struct{}{key: {}}})
	for _, st := range affected {
		st.pump(false)
	}
}

func (h *herd) acks() [][]byte {
	acks := make([][]byte, len(h.streams))
	for i := range acks {
		acks[i] = h.ack(i)
	}
	return acks
}

var herdSizes = []int{1, 1_000, 10_000}

// One operation is one ACK.
func BenchmarkAck(b *testing.B) {
	herds(b, func(b *testing.B, h *herd) {
		for n := 0; n < b.N; {
			b.StopTimer()
			h.sendChange()
			acks := h.acks()
			b.StartTimer()
			for i := 0; i < len(acks) && n < b.N; i++ {
				h.handle(i, acks[i])
				n++
			}
			b.StopTimer()
			for i, st := range h.streams {
				if f, _ := st.session.InFlight(fsm.TypeEndpoints); f != nil {
					h.handle(i, acks[i])
				}
			}
		}
	})
}

// One operation is one response. The change itself is part of the time, once for each fan-out.
func BenchmarkFanOut(b *testing.B) {
	herds(b, func(b *testing.B, h *herd) {
		for n := 0; n < b.N; n += len(h.streams) {
			h.sendChange()
			b.StopTimer()
			for i, ack := range h.acks() {
				h.handle(i, ack)
			}
			b.StartTimer()
		}
	})
}

// One operation is the whole life of a stream.
func BenchmarkJoinLeave(b *testing.B) {
	herds(b, func(b *testing.B, h *herd) {
		for range b.N {
			h.join()
			h.leave()
		}
	})
}

func herds(b *testing.B, run func(*testing.B, *herd)) {
	for _, p := range []content.Protocol{content.Delta, content.StateOfTheWorld} {
		for _, n := range herdSizes {
			b.Run(fmt.Sprintf("%v/%d", p, n), func(b *testing.B) {
				h := newHerd(b, p, n)
				b.ReportAllocs()
				b.ResetTimer()
				run(b, h)
				b.StopTimer()
				for len(h.streams) > 0 {
					h.leave()
				}
			})
		}
	}
}

// BenchmarkChangeForManyGroups changes one service that is in a thousand subscriptions of a
// thousand names.
func BenchmarkChangeForManyGroups(b *testing.B) {
	s := New(Config{NodeID: "n"}, Deps{})
	st, index := fsm.New(), uint64(1)
	put := func(name string, port int) {
		body := marshal(b, assignment(name, uint32(port)))
		index++
		st, _, _ = st.Apply(index, &fsmpb.Entry{Commands: []*fsmpb.Command{{Op: &fsmpb.Command_PutEndpoints{PutEndpoints: &fsmpb.PutEndpoints{
			Tenant: "default", Service: name, Body: body, Hash: fsm.ResourceHash(body, nil, 0),
		}}}}})
	}
	names := make([]string, 1000)
	for i := range names {
		names[i] = fmt.Sprintf("service-%04d", i)
		put(names[i], 1)
	}
	s.hub.update(changes{state: st, all: true})
	for i := range 1000 {
		stream := &stream{server: s, id: Identity{"default", "web", "p"}}
		own := append(slices.Clone(names), fmt.Sprintf("zone-%04d", i))
		s.hub.joinGroup(content.KindOf(fsm.TypeEndpoints), s.subs.Intern(false, own), stream)
	}
	b.ReportAllocs()
	for n := 2; b.Loop(); n++ {
		put(names[0], n)
		affected, _ := s.hub.update(changes{state: st, live: map[liveKey]struct{}{{fsm.TypeEndpoints, "default", names[0]}: {}}})
		if len(affected) != 1000 {
			b.Fatal(len(affected))
		}
	}
}

// BenchmarkAnswerFleet measures one node's third of the status of 10,000 proxies.
func BenchmarkAnswerFleet(b *testing.B) {
	h := newHerd(b, content.Delta, 3333)
	for i, st := range h.streams {
		st.id.Proxy = fmt.Sprint("proxy-", i*7919%10_000)
	}
	time.Sleep(h.server.config.WarmingGrace) // newer streams need more checks
	cputime.Loop(b, func() {
		a := h.server.answerFleet(b.Context(), &fsmpb.FleetQuery{Tenant: "default", Fleet: "web"})
		if len(a.Proxies) != len(h.streams) || a.Proxies[0].State != fsmpb.ProxySync_SYNCED {
			b.Fatal(len(a.Proxies), a.Proxies[0])
		}
	})
}
