package xds

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net/http"
	"runtime"
	"strings"
	"testing"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/test/testkit"
	"github.com/org/envoy-control-plane/xds/session"
)

// victim is a normal proxy beside a hostile one.
type victim struct {
	*client
	f    *fixture
	port uint32
}

func (f *fixture) victim() *victim {
	f.replace(cluster(f.t, "a", 1), listener(f.t, "l", 80), route(f.t, "r", "a"))
	f.endpoints("a", 1)
	v := &victim{client: f.connectOn(f.dial(f.address), adsDelta, node("victim", "web", "")), f: f, port: 1}
	v.subscribeAll([]string{"a"}, []string{"r"})
	return v
}

// wantUpdates checks that changes still reach the victim.
func (v *victim) wantUpdates() {
	v.t.Helper()
	for range 5 {
		v.port++
		v.f.endpoints("a", v.port)
		v.accept("endpoints a")
	}
}

// heap returns the size of the live heap.
func heap() int {
	runtime.GC()
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}

// wantHeapGrowth fails the test if the heap has grown by more than `most` bytes. This includes the
// client side of the test.
func wantHeapGrowth(t *testing.T, before, most int) {
	t.Helper()
	if got := heap() - before; got > most {
		t.Fatalf("%d KiB stay, want at most %d", got>>10, most>>10)
	}
}

// Each stored field of a node is bounded, and invalid UTF-8 does not get into commands.
func TestNodesAreBounded(t *testing.T) {
	simulated(t, func(t *testing.T) {
		huge := strings.Repeat("ä", 100_000)
		n := node("p1", "web", "")
		n.UserAgentName = "x" + huge // cut inside a character
		n.UserAgentVersionType = &corev3.Node_UserAgentVersion{UserAgentVersion: "xy" + huge}
		n.Locality = &corev3.Locality{Region: "x" + huge, Zone: huge, SubZone: huge}
		labels := map[string]*structpb.Value{"long": structpb.NewStringValue(huge), huge: structpb.NewStringValue("x"), "number": structpb.NewNumberValue(1)}
		for i := range 1000 {
			labels[fmt.Sprintf("l%d", i)] = structpb.NewStringValue("x")
		}
		n.Metadata = &structpb.Struct{Fields: map[string]*structpb.Value{"labels": structpb.NewStructValue(&structpb.Struct{Fields: labels})}}
		f := newFixture(t)
		c := f.connectAs(adsDelta, n)
		c.subscribe(fsm.TypeCluster)
		if err := c.end(); status.Code(err) != codes.InvalidArgument || !strings.Contains(err.Error(), "1048576") {
			t.Fatalf("a node of more than 1 MiB: ended with %v", err)
		}
		n.Locality.SubZone, n.Locality.Zone = "", strings.Repeat("z", 300)
		c = f.connectAs(adsDelta, n)
		c.subscribe(fsm.TypeCluster)
		testkit.Until(t, "registered", func() bool { return f.streamsOf("p1") == 1 })
		p := f.proxy("p1")
		if len(p.Build) > 2*maxLabelBytes+1 || len(p.Locality.Region) > maxLabelBytes || len(p.Locality.Zone) > maxLabelBytes || len(p.Labels) > maxLabels {
			t.Fatalf("%d %d %d %d", len(p.Build), len(p.Locality.Region), len(p.Locality.Zone), len(p.Labels))
		}
		marshal(t, p) // fails if a string is not UTF-8
	})
}

// Invalid bytes end the stream with a status that says so.
func TestInvalidRequests(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t)
		v := f.victim()
		for name, b := range map[string][]byte{
			"noise":          bytes.Repeat([]byte{0xff}, 100),
			"large noise":    bytes.Repeat([]byte{0xff}, largeRequest+1),
			"a type in 0xff": {4<<3 | 2, 1, 0xff},
			"a node of junk": {2<<3 | 2, 3, 0xff, 0xff, 0xff, 1<<3 | 2, 3, 0xff, 0xff, 0xff},
			"deep metadata":  nil,
		} {
			for node, method := range map[byte]string{stateNode: adsState, deltaNode: adsDelta} {
				if name == "deep metadata" {
					b = deepMetadata(node)
				}
				ctx, cancel := context.WithCancel(context.Background())
				s, err := f.conn.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, method, grpc.ForceCodec(rawCodec{}))
				check(t, err)
				check(t, s.SendMsg(b))
				if err := s.RecvMsg(&b); status.Code(err) != codes.InvalidArgument {
					t.Errorf("%s: ended with %v", name, err)
				}
				cancel()
			}
		}
		v.wantUpdates()
	})
}

// rawCodec passes bytes through.
type rawCodec struct{}

func (rawCodec) Marshal(v any) ([]byte, error)   { return v.([]byte), nil }
func (rawCodec) Unmarshal(b []byte, v any) error { *v.(*[]byte) = b; return nil }
func (rawCodec) Name() string                    { return "raw" }

// deepMetadata returns a request with a node whose metadata has 12,000 nested messages.
func deepMetadata(node byte) []byte {
	var b []byte
	for range 4_000 { // Value.struct_value of Struct.fields' value
		for _, field := range []byte{5, 1, 2} {
			b = append(binary.AppendUvarint([]byte{field<<3 | 2}, uint64(len(b))), b...)
		}
	}
	for _, field := range []byte{1, 3, node} { // Struct.fields, Node.metadata
		b = append(binary.AppendUvarint([]byte{field<<3 | 2}, uint64(len(b))), b...)
	}
	return b
}

func (r *response) count() int { return len(r.names) + len(r.removed) }

// flood sends up to n messages, or until the stream ends, and ignores the responses.
func (c *client) flood(n int, next func(i int)) {
	for i := range n {
		next(i)
		for len(c.responses) > 0 {
			c.ack(<-c.responses)
		}
	}
}

// Endless changes of subscriptions leave nothing in memory.
func TestAFloodOfSubscriptions(t *testing.T) {
	alone(t, func(t *testing.T) {
		f := newFixture(t)
		v := f.victim()
		names := manyNames(300)
		before := heap()
		c := f.connect(adsDelta)
		for _, url := range []string{fsm.TypeEndpoints, fsm.TypeRoute, fsm.TypeVirtualHost, fsm.TypeCluster} {
			c.flood(3000, func(i int) {
				name := names[i%len(names)] + fmt.Sprintf("%d", i)
				c.send(&discoveryv3.DeltaDiscoveryRequest{
					TypeUrl: url, ResourceNamesSubscribe: []string{name, "*"}, ResourceNamesUnsubscribe: []string{"*", names[0] + "0"},
				})
				c.send(&discoveryv3.DeltaDiscoveryRequest{TypeUrl: url, ResourceNamesUnsubscribe: []string{name}})
			})
			v.wantUpdates()
		}
		if n := subscribed(f.server); n > 20 {
			t.Errorf("%d subscriptions are left", n)
		}
		wantHeapGrowth(t, before, 32<<20)

		d := f.connect(adsState)
		d.flood(3000, func(i int) {
			d.send(&discoveryv3.DiscoveryRequest{TypeUrl: fsm.TypeEndpoints, ResourceNames: []string{"a", fmt.Sprintf("%d", i)}, ResponseNonce: "x.1"})
		})
		v.wantUpdates()
		wantHeapGrowth(t, before, 32<<20)
	})
}

// Endless rejections are reported at a limited rate.
func TestAFloodOfRejections(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newFixture(t)
		v := f.victim()
		c := f.connect(method)
		text := strings.Repeat("no ", session.MaxRejectText)
		c.subscribe(fsm.TypeRoute, "r")
		began := time.Now()
		const n = 300
		for range n {
			r := c.next()
			c.nack(r, text, "r")
			if c.delta {
				c.subscribe(fsm.TypeRoute, "r") // asks for another attempt
				continue
			}
			f.replace(cluster(t, "a", 1), listener(t, "l", 80), route(t, "r", fmt.Sprintf("%v", r.nonce)))
			v.accept("route r")
		}
		v.wantUpdates()
		testkit.Until(t, "written down", func() bool { return f.server.reporter.idle() })
		most := paceBurst + int(time.Since(began)/paceInterval) + 2
		written := 0
		for e := range f.current().Events(0) {
			if x := e.GetProxyRejected(); x != nil {
				written++
				if len(x.Rejection.Detail) != session.MaxRejectText {
					t.Fatalf("a text of %d bytes", len(x.Rejection.Detail))
				}
			}
		}
		if written > most || written < paceBurst {
			t.Fatalf("%d of %d rejections are written down, want %d at most", written, n, most)
		}
	})
}

// An incomplete request holds only the bytes received, and only for a limited time. This holds for the
// first request of a stream and for later ones.
func TestIncompleteRequest(t *testing.T) {
	alone(t, func(t *testing.T) {
		f := newFixture(t)
		v := f.victim()
		for _, complete := range []int{0, 1} {
			before, began := heap(), time.Now()
			transport := &http.Transport{Protocols: unencrypted(), DialContext: f.network.Dial}
			body, w := io.Pipe()
			req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+f.address+adsState, body)
			check(t, err)
			req.Header.Set("Content-Type", "application/grpc")
			req.Header.Set("Te", "trailers")
			go func() {
				first := marshal(t, &discoveryv3.DiscoveryRequest{Node: node("p1", "web", ""), TypeUrl: fsm.TypeRuntime})
				for range complete {
					_, _ = w.Write(append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(first))), first...))
				}
				_, _ = w.Write(binary.BigEndian.AppendUint32([]byte{0}, 64<<20))
				_, _ = w.Write(make([]byte, 1<<20)) // the rest never comes
			}()
			response, err := transport.RoundTrip(req)
			check(t, err)
			v.wantUpdates()
			wantHeapGrowth(t, before, 16<<20)
			_, err = io.Copy(io.Discard, response.Body)
			check(t, err)
			check(t, response.Body.Close())
			if got := response.Trailer.Get("Grpc-Status") + response.Header.Get("Grpc-Status"); got != fmt.Sprintf("%d", codes.DeadlineExceeded) {
				t.Fatalf("ended with %q", got)
			}
			if took := time.Since(began); took > maxArrival+time.Second {
				t.Errorf("it was held for %v", took)
			}
			v.wantUpdates()
			transport.CloseIdleConnections()
		}
	})
}

func unencrypted() *http.Protocols {
	p := &http.Protocols{}
	p.SetUnencryptedHTTP2(true)
	return p
}

// Only a limited number of streams can be open on one connection. The others wait in the client.
func TestThousandsOfStreamsOnOneConnection(t *testing.T) {
	alone(t, func(t *testing.T) {
		f := newFixture(t)
		v := f.victim()
		before := heap()
		conn := f.dial(f.address)
		ctx, cancel := context.WithCancel(context.Background())
		defer cancel()
		ended := make(chan struct{})
		const streams = 3 * streamsPerConn
		for i := range streams {
			go func() {
				defer func() { ended <- struct{}{} }()
				s, err := conn.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, adsDelta)
				if err != nil {
					return
				}
				_ = s.SendMsg(&discoveryv3.DeltaDiscoveryRequest{Node: node(fmt.Sprintf("p%d", i), "web", ""), TypeUrl: fsm.TypeCluster})
				for s.RecvMsg(&discoveryv3.DeltaDiscoveryResponse{}) == nil {
				}
			}()
		}
		testkit.Until(t, "as many as are allowed", func() bool { return f.server.Streams() == streamsPerConn+1 })
		v.wantUpdates()
		if n := f.server.Streams(); n != streamsPerConn+1 {
			t.Fatalf("%d streams", n)
		}
		wantHeapGrowth(t, before, 200<<20)
		cancel()
		for range streams {
			<-ended
		}
		v.wantUpdates()
	})
}

// A client that opens streams and resets them at once delays nobody, and leaves nothing behind (CVE-2023-44487).
func TestRapidReset(t *testing.T) {
	alone(t, func(t *testing.T) {
		f := newFixture(t)
		v := f.victim()
		before := heap()
		conn, err := f.network.Dial(t.Context(), "tcp", f.address)
		check(t, err)
		defer conn.Close()
		go func() { _, _ = io.Copy(io.Discard, conn) }()
		_, err = io.WriteString(conn, http2.ClientPreface)
		check(t, err)
		var head bytes.Buffer
		encoder, frames := hpack.NewEncoder(&head), http2.NewFramer(conn, nil)
		check(t, frames.WriteSettings())
		ask := marshal(t, &discoveryv3.DeltaDiscoveryRequest{Node: node("p1", "web", ""), TypeUrl: fsm.TypeCluster})
		ask = append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(ask))), ask...)
		for id := uint32(1); id < 40_000; id += 2 {
			head.Reset()
			for _, h := range [][2]string{
				{":method", "POST"}, {":scheme", "http"}, {":path", adsDelta}, {":authority", "x"}, {"content-type", "application/grpc"}, {"te", "trailers"},
			} {
				check(t, encoder.WriteField(hpack.HeaderField{Name: h[0], Value: h[1]}))
			}
			check(t, frames.WriteHeaders(http2.HeadersFrameParam{StreamID: id, BlockFragment: head.Bytes(), EndHeaders: true}))
			check(t, frames.WriteData(id, false, ask))
			check(t, frames.WriteRSTStream(id, http2.ErrCodeCancel))
			if n := runtime.NumGoroutine(); n > 2*streamsPerConn {
				t.Fatalf("%d goroutines after %d streams", n, id/2)
			}
		}
		v.wantUpdates()
		wantHeapGrowth(t, before, 16<<20)
	})
}
