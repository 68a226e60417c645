package xds

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sort"
	"sync"
	"testing/synctest"
	"time"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	statuspb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/xds/content"
)

// pipe is a stream without a connection.
type pipe struct {
	codec codec
	ctx   context.Context
	in    chan []byte

	mu   sync.Mutex
	sent [][]byte
}

func (p *pipe) SendMsg(v any) error {
	s, err := p.codec.Marshal(v)
	if err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.sent = append(p.sent, s.Materialize())
	return p.ctx.Err()
}

func (p *pipe) RecvMsg(v any) error {
	select {
	case b := <-p.in:
		return p.codec.Unmarshal(mem.BufferSlice{mem.SliceBuffer(b)}, v)
	case <-p.ctx.Done():
		return p.ctx.Err()
	}
}

func (p *pipe) Context() context.Context     { return p.ctx }
func (p *pipe) SetHeader(metadata.MD) error  { return nil }
func (p *pipe) SendHeader(metadata.MD) error { return nil }
func (p *pipe) SetTrailer(metadata.MD)       {}

var _ grpc.ServerStream = (*pipe)(nil)

// modelPeer is a client with one stream at a time, either aggregated or of a single service. It
// applies responses as Envoy does.
type modelPeer struct {
	m        *model
	name     string
	protocol content.Protocol
	only     string
	byName   bool // subscribes to clusters and routes by name, and changes the names at times
	node     int
	seen     uint64 // index of the newest state from which it may have something

	pipe  *pipe
	end   func()
	inbox []*response // not processed yet

	subs  map[string]*wish
	done  chan error
	asked map[string]bool // types asked for on this stream
	// named are the types for which it has given names or "*" on this stream.
	named map[string]bool
	nonce map[string]string
	// known are the names that it has subscribed to or was sent, by type and name.
	known map[string]bool

	have         map[string]map[string]string // applied: bodies by type and name
	lastAccepted map[string]map[string]string // the same, after the last accepted response
	versions     map[string]map[string]string // accepted, delta
	accepted     map[string]string            // version_info by type, in the state of the world
	expires      map[string]time.Time         // by type and name
}

// wish is what a client wants to subscribe to.
type wish struct {
	all   bool
	names []string
}

func newPeer(m *model, name string, p content.Protocol, only string) *modelPeer {
	c := &modelPeer{m: m, name: name, protocol: p, only: only, end: func() {}}
	c.subs = map[string]*wish{
		fsm.TypeCluster: {all: true}, fsm.TypeListener: {all: true}, fsm.TypeEndpoints: {}, fsm.TypeRoute: {names: []string{"r", "s"}},
	}
	if only == fsm.TypeEndpoints {
		c.subs[only].names = []string{"a", "x"}
	}
	c.known, c.accepted, c.expires = map[string]bool{}, map[string]string{}, map[string]time.Time{}
	c.have, c.lastAccepted, c.versions = map[string]map[string]string{}, map[string]map[string]string{}, map[string]map[string]string{}
	for _, url := range modelTypes {
		c.have[url], c.lastAccepted[url], c.versions[url] = map[string]string{}, map[string]string{}, map[string]string{}
	}
	return c
}

var modelTypes = []string{fsm.TypeCluster, fsm.TypeEndpoints, fsm.TypeListener, fsm.TypeRoute}

func (p *modelPeer) types() []string {
	if p.only != "" {
		return []string{p.only}
	}
	return modelTypes
}

func (p *modelPeer) wants(url, name string) bool {
	return p.subs[url].all || slices.Contains(p.subs[url].names, name)
}

func (p *modelPeer) disconnect() {
	p.end()
	p.end = func() {}
	if p.pipe == nil {
		return
	}
	for _, r := range p.unread() { // the node cannot know whether these have arrived
		for _, name := range r.names {
			p.known[r.url+" "+name] = true
		}
	}
}

// connect opens a stream and claims what was accepted on the last one. The node has caught up to
// everything that the client may have seen.
func (p *modelPeer) connect(node int) {
	p.disconnect()
	n := p.m.nodes[node]
	for n.state == nil || n.state.Index() < p.seen {
		p.m.catchUp(n, 1)
	}
	p.m.note("%s connects to node %d at %d", p.name, node, n.state.Index())
	ctx, cancel := context.WithCancel(context.Background())
	pipe := &pipe{codec: newCodec(), ctx: ctx, in: make(chan []byte)}
	p.node, p.pipe, p.inbox, p.done = node, pipe, nil, make(chan error, 1)
	p.asked, p.named, p.nonce = map[string]bool{}, map[string]bool{}, map[string]string{}
	go func() { p.done <- n.server.serve(pipe, p.protocol, p.only) }()
	p.end = func() {
		cancel()
		if err := <-p.done; err != nil && ctx.Err() == nil {
			p.m.fail("%s: stream ended with %v", p.name, err)
		}
	}

	for _, url := range p.types() {
		// The client does not claim what it applied of a rejected response.
		if !p.m.partial || !p.m.moves {
			p.have[url] = maps.Clone(p.lastAccepted[url])
		}
		maps.DeleteFunc(p.have[url], func(name, _ string) bool { return !p.wants(url, name) })
	}
	order := slices.Clone(p.types())
	if p.m.rejects || p.accepted[fsm.TypeRoute] != "" || len(p.versions[fsm.TypeRoute]) > 0 { // otherwise as Envoy does: clusters first
		p.m.rnd.Shuffle(len(order), func(i, j int) { order[i], order[j] = order[j], order[i] })
	}
	for _, url := range order {
		if w := p.subs[url]; !w.all && len(w.names) == 0 {
			continue
		}
		p.begin(url)
	}
}

// list returns the names for a subscription. There are two forms of a wildcard.
func (p *modelPeer) list(url string) []string {
	w := p.subs[url]
	if w.all && (len(w.names) > 0 || p.m.rnd.IntN(2) == 0 && !p.asked[url]) {
		return append([]string{"*"}, w.names...)
	}
	return slices.Clone(w.names)
}

func (p *modelPeer) begin(url string) {
	p.expect(url)
	names := p.list(url)
	p.asked[url], p.named[url] = true, len(names) > 0
	if p.protocol == content.Delta {
		p.send(&discoveryv3.DeltaDiscoveryRequest{TypeUrl: url, ResourceNamesSubscribe: names, InitialResourceVersions: maps.Clone(p.versions[url])})
	} else {
		p.send(&discoveryv3.DiscoveryRequest{TypeUrl: url, ResourceNames: names, VersionInfo: p.accepted[url]})
	}
}

// expect records which names responses may now have.
func (p *modelPeer) expect(url string) {
	for _, name := range p.subs[url].names {
		p.known[url+" "+name] = true
	}
	p.known[url] = p.known[url] || p.subs[url].all
}

func (p *modelPeer) send(m proto.Message) {
	n := node(p.name, "web", "")
	if p.m.ttl {
		n.ClientFeatures = []string{featureTTL, featureWrapped}
	}
	switch m := m.(type) {
	case *discoveryv3.DiscoveryRequest:
		m.Node = n
	case *discoveryv3.DeltaDiscoveryRequest:
		m.Node = n
	}
	select {
	case p.pipe.in <- marshal(p.m.t, m):
	case err := <-p.done:
		p.done <- err
		p.m.fail("%s: stream ended with %v", p.name, err)
	}
	synctest.Wait()
}

// unread returns the responses that the client has not processed.
func (p *modelPeer) unread() []*response {
	p.pipe.mu.Lock()
	defer p.pipe.mu.Unlock()
	for _, b := range p.pipe.sent {
		p.inbox = append(p.inbox, p.decode(b))
	}
	p.pipe.sent = nil
	return p.inbox
}

func (p *modelPeer) next() *response {
	if left := p.unread(); len(left) > 0 {
		return left[0]
	}
	return nil
}

// step processes the next response.
func (p *modelPeer) step() bool {
	r := p.next()
	if r == nil {
		return false
	}
	p.inbox = p.inbox[1:]
	p.seen = max(p.seen, p.m.nodes[p.node].state.Index())
	bad := p.m.rejects && r.has(badTimeout)
	p.m.note("%s reads %s, bad %v", p.name, r, bad)
	p.checkNames(r)
	if !bad {
		p.apply(r, func() bool { return true })
		p.recordAccepted(r)
	} else if p.m.partial {
		p.apply(r, func() bool { return p.m.rnd.IntN(2) == 0 })
	}
	p.nonce[r.url] = r.nonce
	p.answer(r, bad)
	if r.url == fsm.TypeCluster && p.only == "" {
		p.follow()
	}
	if p.ordered() {
		p.checkRoutes()
	}
	return true
}

func (p *modelPeer) answer(r *response, bad bool) {
	var detail *statuspb.Status
	if bad {
		detail = &statuspb.Status{Code: 3, Message: "bad"}
	}
	if p.protocol == content.Delta {
		p.send(&discoveryv3.DeltaDiscoveryRequest{TypeUrl: r.url, ResponseNonce: r.nonce, ErrorDetail: detail})
		return
	}
	p.send(&discoveryv3.DiscoveryRequest{
		TypeUrl: r.url, ResponseNonce: r.nonce, ErrorDetail: detail, VersionInfo: p.accepted[r.url], ResourceNames: p.repeat(r.url),
	})
}

// repeat returns the names for a later state-of-the-world request. A wildcard without "*" holds
// only as long as no names were given.
func (p *modelPeer) repeat(url string) []string {
	w := p.subs[url]
	if w.all && p.named[url] {
		return append([]string{"*"}, w.names...)
	}
	return slices.Clone(w.names)
}

// recordAccepted records a response that the client accepted.
func (p *modelPeer) recordAccepted(r *response) {
	p.accepted[r.url], p.lastAccepted[r.url] = r.version, maps.Clone(p.have[r.url])
	for name, version := range r.versions {
		if p.have[r.url][name] != "" {
			p.versions[r.url][name] = version
		}
	}
	for _, name := range r.removed {
		delete(p.versions[r.url], name)
	}
	for _, name := range r.names {
		delete(p.expires, r.url+" "+name)
		if ttl := r.ttls[name]; ttl > 0 && p.have[r.url][name] != "" {
			p.expires[r.url+" "+name] = time.Now().Add(ttl)
		}
	}
}

func (p *modelPeer) decode(b []byte) *response {
	r := &response{bodies: map[string]proto.Message{}, versions: map[string]string{}, ttls: map[string]time.Duration{}}
	if p.protocol == content.StateOfTheWorld {
		x := &discoveryv3.DiscoveryResponse{}
		check(p.m.t, proto.Unmarshal(b, x))
		r.url, r.nonce, r.version = x.TypeUrl, x.Nonce, x.VersionInfo
		for _, a := range x.Resources {
			r.add("", a)
		}
		return r
	}
	x := &discoveryv3.DeltaDiscoveryResponse{}
	check(p.m.t, proto.Unmarshal(b, x))
	r.url, r.nonce, r.removed = x.TypeUrl, x.Nonce, x.RemovedResources
	for _, a := range x.Resources {
		if a.Ttl != nil {
			r.ttls[a.Name] = a.Ttl.AsDuration()
		}
		r.versions[a.Name] = a.Version
		if a.Resource == nil {
			r.names = append(r.names, a.Name)
			continue
		}
		r.add(a.Name, a.Resource)
	}
	return r
}

func (r *response) has(timeout int64) bool {
	for _, b := range r.bodies {
		if c, ok := b.(*clusterv3.Cluster); ok && c.ConnectTimeout.GetSeconds() == timeout {
			return true
		}
	}
	return false
}

// apply does what Envoy does with a response. If the client rejects it, take decides which valid
// resources are still applied.
func (p *modelPeer) apply(r *response, take func() bool) {
	have := p.have[r.url]
	whole := p.protocol == content.StateOfTheWorld && (r.url == fsm.TypeCluster || r.url == fsm.TypeListener)
	for _, name := range slices.Sorted(maps.Keys(have)) {
		if (whole && r.bodies[name] == nil || slices.Contains(r.removed, name)) && take() {
			delete(have, name)
			delete(p.expires, r.url+" "+name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(r.bodies)) {
		b := r.bodies[name]
		if !p.wants(r.url, name) {
			continue // unsubscribed while the response was on its way
		}
		if p.m.rejects && (&response{bodies: map[string]proto.Message{"": b}}).has(badTimeout) {
			continue
		}
		if take() {
			body := string(marshal(p.m.t, b))
			p.checkForward(r.url, name, have[name], body)
			have[name] = body
		}
	}
}

// follow subscribes to the endpoints of the clusters that the client has.
func (p *modelPeer) follow() {
	p.want(fsm.TypeEndpoints, &wish{names: slices.Sorted(maps.Keys(p.have[fsm.TypeCluster]))})
}

// resubscribe changes the names that the client subscribes to.
func (p *modelPeer) resubscribe() {
	var names []string
	pool := []string{"a", "b", "c", "d", "x"}
	url := fsm.TypeCluster
	if p.only == fsm.TypeEndpoints {
		url = p.only
	}
	for _, name := range pool {
		if p.m.rnd.IntN(3) == 0 {
			names = append(names, name)
		}
	}
	w := &wish{names: names, all: url == fsm.TypeCluster && p.m.rnd.IntN(2) == 0}
	if (p.protocol == content.StateOfTheWorld || p.only == "") && len(names) == 0 {
		w.names = []string{"x"} // an empty list could mean a wildcard, and without clusters, other types would wait for GateTimeout
	}
	p.want(url, w)
}

// want changes a subscription. The client forgets what it no longer wants.
func (p *modelPeer) want(url string, w *wish) {
	old := p.subs[url]
	if slices.Equal(old.names, w.names) && old.all == w.all {
		return
	}
	p.subs[url] = w
	if len(content.Without(old.names, w.names)) > 0 || old.all && !w.all {
		for _, r := range p.unread() {
			if r.url == url {
				r.version = "" // it may drop a part of this response, so it must not claim the whole
			}
		}
	}
	for name := range p.have[url] {
		if !p.wants(url, name) {
			p.accepted[url] = "" // otherwise it would claim what it forgets
			delete(p.have[url], name)
			delete(p.lastAccepted[url], name)
			delete(p.versions[url], name)
			delete(p.expires, url+" "+name)
		}
	}
	if !p.asked[url] {
		if w.all || len(w.names) > 0 {
			p.m.note("%s asks for %s %v %v", p.name, fsm.ShortType(url), w.all, w.names)
			p.begin(url)
		}
		return
	}
	p.m.note("%s asks for %s %v %v after %v %v", p.name, fsm.ShortType(url), w.all, w.names, old.all, old.names)
	p.expect(url)
	if p.protocol == content.Delta {
		r := &discoveryv3.DeltaDiscoveryRequest{
			TypeUrl: url, ResourceNamesSubscribe: content.Without(w.names, old.names), ResourceNamesUnsubscribe: content.Without(old.names, w.names),
		}
		if w.all && !old.all {
			r.ResourceNamesSubscribe = append(r.ResourceNamesSubscribe, "*")
		}
		if old.all && !w.all {
			r.ResourceNamesUnsubscribe = append(r.ResourceNamesUnsubscribe, "*")
		}
		p.send(r)
		return
	}
	p.named[url] = true
	p.send(&discoveryv3.DiscoveryRequest{TypeUrl: url, ResourceNames: p.repeat(url), VersionInfo: p.accepted[url], ResponseNonce: p.nonce[url]})
}

// ordered reports whether make before break is guaranteed for the stream.
func (p *modelPeer) ordered() bool {
	return p.only == "" && !p.m.rejects && !p.m.slow && !p.byName
}

// checkRoutes checks make before break: routes need their clusters.
func (p *modelPeer) checkRoutes() {
	for name, body := range p.have[fsm.TypeRoute] {
		r := &routev3.RouteConfiguration{}
		check(p.m.t, proto.Unmarshal([]byte(body), r))
		to := r.VirtualHosts[0].Name
		// After a reconnection, a node knows only a digest of a state-of-the-world client's clusters.
		unknown := p.protocol == content.StateOfTheWorld && p.m.moves && p.m.forgotten(to)
		if p.have[fsm.TypeCluster][to] == "" && !unknown {
			p.m.fail("%s: route %s leads to cluster %s, which it does not have", p.name, name, to)
		}
	}
}

// checkOneInFlight checks that at most one response of each type has no answer, if answers come in
// time.
func (p *modelPeer) checkOneInFlight() {
	if p.m.slow {
		return
	}
	seen := map[string]int{}
	for _, r := range p.unread() {
		if seen[r.url]++; seen[r.url] > 1 {
			p.m.fail("%s: two responses of %s in flight", p.name, r.url)
		}
	}
}

// checkNames checks that the type of a response, and all names in it, were subscribed to or sent
// before.
func (p *modelPeer) checkNames(r *response) {
	p.checkHeartbeat(r)
	if !p.asked[r.url] {
		p.m.fail("%s was never asked for: %s", p.name, r)
	}
	for _, name := range r.names {
		if !p.known[r.url] && !p.known[r.url+" "+name] {
			p.m.fail("%s never asked for what it is sent: %s", p.name, r)
		}
		p.known[r.url+" "+name] = true
	}
	for _, name := range r.removed {
		if !p.known[r.url+" "+name] {
			p.m.fail("%s never knew what is removed: %s", p.name, r)
		}
	}
}

// checkForward checks that no node replaces a resource by an older version, if answers come in
// time. Otherwise a resource that is to be removed may stay as it was last accepted.
func (p *modelPeer) checkForward(url, name, had, now string) {
	past := p.m.past[url+" "+name]
	from, to := slices.Index(past, had), -1
	for i, body := range past {
		if body == now {
			to = i
		}
	}
	empty := p.protocol == content.StateOfTheWorld && url == fsm.TypeEndpoints && now == string(textField(nil, 1, name))
	if !p.m.partial && !p.m.slow && had != "" && from >= 0 && to < from && !empty {
		p.m.fail("%s: %s went back from its state %d to %d", p.name, name, from, to)
	}
}

// checkHeartbeat checks that a heartbeat without bodies only has resources that the client has, or
// has dropped while it was unsubscribed for a moment.
func (p *modelPeer) checkHeartbeat(r *response) {
	for name, version := range r.versions {
		had, has := p.versions[r.url][name]
		if r.bodies[name] == nil && (r.ttls[name] == 0 || !p.m.rejects && has && had != version) {
			p.m.fail("%s: heartbeat of %s %s, which it does not have", p.name, name, version)
		}
	}
}

// checkTTLs checks that nothing that the client has accepted expires, if it answers in time.
func (p *modelPeer) checkTTLs() {
	for name, at := range p.expires {
		if !p.m.rejects && time.Now().After(at) {
			p.m.fail("%s: %s has died", p.name, name)
		}
	}
}

// checkConverged compares what the client has with what it should have.
func (p *modelPeer) checkConverged() {
	if len(p.asked) == 0 {
		return // the server does not know the stream yet
	}
	for _, url := range p.types() {
		want := p.m.wanted(url)
		maps.DeleteFunc(want, func(name, _ string) bool { return !p.wants(url, name) })
		if p.protocol == content.StateOfTheWorld && url == fsm.TypeEndpoints {
			for _, name := range p.subs[url].names {
				if want[name] == "" {
					want[name] = string(textField(nil, 1, name))
				}
			}
		}
		if !maps.Equal(p.have[url], want) {
			p.m.fail("%s, %s: has %v, want %v; it waits for %q", p.name, url, keys(p.have[url]), keys(want), p.serverStream().report(time.Now()).WaitingFor)
		}
	}
	rev, _ := p.m.newest().Revision("default", "web", 0)
	r := p.serverStream().report(time.Now())
	// Only an aggregated stream shows at once whether the client subscribes to what it needs.
	if r.Revision != rev.Info.Revision || p.only == "" && (r.WaitingFor != "" || r.Sync != fsmpb.ProxySync_SYNCED) {
		p.m.fail("%s: converged, yet the record says %v", p.name, r)
	}
}

// serverStream returns the server's record of the client's stream.
func (p *modelPeer) serverStream() *stream {
	for _, st := range p.m.nodes[p.node].server.tracked() {
		if st.rpc == p.pipe {
			return st
		}
	}
	p.m.fail("%s has no stream", p.name)
	return nil
}

// checkReconnect opens a stream to another node when all is up to date, and checks that nothing is
// sent again. In the state of the world that requires a version_info for exactly the current
// subscription.
func (p *modelPeer) checkReconnect(node int) {
	if len(p.asked) == 0 {
		return
	}
	settled := map[string]bool{}
	s := &p.serverStream().session
	for url := range s.Subscriptions() {
		settled[url] = !p.m.rejects && (p.protocol == content.Delta || p.accepted[url] == s.Sent(url).Digest())
	}
	if clusters, asked := settled[fsm.TypeCluster]; asked && !clusters {
		settled[fsm.TypeEndpoints] = false // they are sent again with their clusters
	}
	p.connect(node)
	for _, r := range p.unread() {
		if len(r.bodies) > 0 && settled[r.url] && len(r.ttls) == 0 {
			p.m.fail("%s: settled before it came back, yet sent %s", p.name, r)
		}
	}
}

func keys(m map[string]string) []string {
	out := []string{}
	for k, v := range m {
		out = append(out, fmt.Sprintf("%s(%x)", k, v))
	}
	sort.Strings(out)
	return out
}
