package requestlog

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/testkit"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

type wanted = trafficpb.RequestFilter

func paths(log wire.RequestLog) string {
	var out []string
	for _, r := range log.Items {
		out = append(out, r.Path)
	}
	return strings.Join(out, " ")
}

func TestFilters(t *testing.T) {
	f := newFixture(t, "a", "b")
	s := f.node("n")
	other := request("other.test.:8080", "/c", 404, "route_not_found")
	other.CommonProperties.DownstreamRemoteAddress = address("2001:db8::1", 1)
	f.send(s, "a", failure("shop.example.com", "/a/1"), request("shop.example.com", "/a/2", 503, "via_upstream"))
	f.now = f.now.Add(time.Hour)
	f.send(s, "a", request("blog.example.com", "/b", 403, "via_upstream"), other)
	f.send(s, "b", failure("shop.example.com", "/other-tenant"))
	for filter, want := range map[*wanted]string{
		{}: "/c /b /a/2 /a/1", {Limit: 1}: "/c", {Host: "SHOP.example.com"}: "/a/2 /a/1", {Host: "other.test"}: "/c",
		{MinStatus: 500, EndStatus: 501}: "/a/1", {PathPrefix: "/a/"}: "/a/2 /a/1", {RequestId: "id/b"}: "/b",
		{Clients: "2001:db8::/32"}: "/c", {Clients: "192.0.2.7/32", MinStatus: 400, EndStatus: 500}: "/b", {SinceMs: 60_000}: "/c /b",
	} {
		if got := paths(f.log(s, "a", filter)); got != want {
			t.Errorf("%v: got %q, want %q", filter, got, want)
		}
	}
}

func TestEntriesEndWithTheirTimeOrFleet(t *testing.T) {
	f := newFixture(t, "a", "b")
	s := f.node("n")
	f.send(s, "a", failure("shop.example.com", "/"))
	f.send(s, "b", failure("shop.example.com", "/"))
	old := f.open(s, "b")
	f.do(&fsmpb.Command{Op: &fsmpb.Command_DeleteFleet{DeleteFleet: &fsmpb.DeleteFleet{Tenant: "b", Name: "edge", Force: true}}})
	f.serve("b", "shop.example.com")
	if err := old.Add(f.batch(failure("shop.example.com", "/")), f.now); err == nil || len(f.log(s, "b", &wanted{}).Items) > 0 {
		t.Errorf("a new fleet inherits the log or the stream of a deleted one: %v", err)
	}
	old.Close()
	if s.sweep(f.now.Add(maxAge - time.Minute)); len(s.fleets) != 1 || paths(f.log(s, "a", &wanted{})) != "/" {
		t.Errorf("%d fleets before the entry expires", len(s.fleets))
	}
	if s.sweep(f.now.Add(maxAge + time.Minute)); len(s.fleets)+len(s.tenants)+s.bytes() != 0 {
		t.Errorf("%d fleets, %d tenants and %d bytes are left", len(s.fleets), len(s.tenants), s.bytes())
	}
}

// A follower sees each entry once, although pages are small and nodes miss queries.
func TestCursor(t *testing.T) {
	f := newFixture(t, "a")
	random := rand.New(rand.NewPCG(testkit.Seed(t), 0))
	nodes := []*Store{f.node("0"), f.node("1"), f.node("2")}
	var cursor *trafficpb.RequestCursor
	seen, sent := map[string]int{}, 0
	poll := func(absent int) int {
		var missing []wire.MissingNode
		asked, filter := nodes, &wanted{Limit: 4, After: cursor}
		if absent < len(nodes) {
			asked, missing = slices.Delete(slices.Clone(nodes), absent, absent+1), []wire.MissingNode{{Node: fmt.Sprint(absent)}}
		}
		var log wire.RequestLog
		log, cursor = Page(filter, f.ask("a", &trafficpb.RequestQuery{Entries: filter}, asked...), missing, f.now)
		for _, r := range log.Items {
			seen[r.Path]++
		}
		f.now = f.now.Add(time.Second)
		return len(log.Items)
	}
	poll(1)
	for round := range 100 {
		if round == 50 {
			nodes = append(nodes, f.node("3"))
		}
		for range random.IntN(8) {
			sent++
			f.send(nodes[random.IntN(len(nodes))], "a", failure("shop.example.com", fmt.Sprint("/", sent)))
		}
		poll(random.IntN(8))
	}
	for more := true; more; {
		more = poll(len(nodes)) > 0
	}
	for i := 1; i <= sent; i++ {
		if n := seen[fmt.Sprint("/", i)]; n != 1 {
			t.Errorf("entry %d was seen %d times", i, n)
		}
	}
}

func heapBytes() int {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}

func TestFloodDisplacesOnlyItsOwnKind(t *testing.T) {
	f := newFixture(t, "flooded", "quiet")
	s := f.node("n")
	s.limit = 8 << 20
	for _, tenant := range []string{"flooded", "quiet"} {
		f.send(s, tenant, failure("blog.example.com", "/blog"), request("shop.example.com", "/denied", 403, "via_upstream"))
	}
	before, start, long := heapBytes(), &trafficpb.RequestCursor{Others: s.position}, strings.Repeat("x", 300)
	const rounds, each = 20, 250
	for round := range rounds {
		var batch []*httpEntry
		for i := range each {
			batch = append(batch, failure("shop.example.com", "/"), request(fmt.Sprint(round, ".", i, long), "/"+long, 404, "route_not_found"))
		}
		f.send(s, "flooded", batch...)
	}
	used := heapBytes() - before
	t.Logf("%d bytes are used, %d estimated", used, s.bytes())
	if used > s.bytes() || s.bytes() > s.limit*3/4 {
		t.Error("the log exceeds its memory")
	}
	for _, tenant := range []string{"flooded", "quiet"} {
		if got := paths(f.log(s, tenant, &wanted{Host: "blog.example.com"})) + paths(f.log(s, tenant, &wanted{PathPrefix: "/d"})); got != "/blog/denied" {
			t.Errorf("tenant %s has %q left", tenant, got)
		}
	}
	if n := len(f.log(s, "flooded", &wanted{MinStatus: 500, EndStatus: 501, Host: "shop.example.com"}).Items); n != maxQueueEntries {
		t.Errorf("the flooded queue has %d entries", n)
	}
	sum := f.summary("flooded", time.Minute, s)
	if queues := len(s.tenants["flooded"].queues); queues != 4 || len(sum.Sites) != 2 || sum.Sites["shop.example.com"].Logged != rounds*each+1 {
		t.Errorf("%d queues, counts %+v", queues, sum)
	}
	if !f.log(s, "flooded", &wanted{After: start}).Incomplete || f.log(s, "flooded", &wanted{After: start, Host: "blog.example.com"}).Incomplete {
		t.Error("exactly the followers of the flood must learn that they missed entries")
	}
}

// Even if tenants use up the reserved memory and their counts, the limit holds and the smallest one
// loses nothing.
func TestManyTenantsStayWithinTheLimit(t *testing.T) {
	var tenants, domains []string
	var batch []*httpEntry
	for i := range 40 {
		tenants, domains = append(tenants, fmt.Sprint("t", i)), append(domains, fmt.Sprint("site", i))
		batch = append(batch, failure(domains[i], "/"))
	}
	f := newFixture(t, append(tenants, "quiet")...)
	s := f.node("n")
	s.limit = 256 << 10
	f.send(s, "quiet", failure("shop.example.com", "/first"))
	for _, tenant := range tenants {
		f.serve(tenant, domains...)
		if f.send(s, tenant, batch...); s.bytes() > s.limit {
			t.Fatalf("%d bytes", s.bytes())
		}
	}
	if f.send(s, "quiet", failure("shop.example.com", "/last")); paths(f.log(s, "quiet", &wanted{})) != "/last /first" {
		t.Error("the smallest tenant lost an entry")
	}
	if !f.summary("t39", time.Minute, s).Incomplete || f.summary("t0", time.Minute, s).Incomplete {
		t.Error("exactly the tenants with uncounted entries must have incomplete figures")
	}
}

func TestReadLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, "one", "many", "calm")
		s := f.node("n")
		const batch, seconds = 64 << 10, 8
		var (
			mu          sync.Mutex
			wg          sync.WaitGroup
			read, ended = map[string]int{}, map[string]int{}
		)
		proxy := func(tenant string, pause time.Duration) { // reconnects, as Envoy does
			for st := f.open(s, tenant); time.Since(f.now) < seconds*time.Second; time.Sleep(pause) {
				err := st.Wait(t.Context(), batch)
				mu.Lock()
				if err == nil {
					read[tenant] += batch
				} else {
					ended[tenant]++
					st = f.open(s, tenant)
				}
				mu.Unlock()
			}
		}
		wg.Go(func() { proxy("one", 0) })
		wg.Go(func() { proxy("calm", 300*time.Millisecond) })
		for range 10 {
			wg.Go(func() { proxy("many", time.Millisecond) })
		}
		wg.Wait()
		total := read["one"] + read["many"] + read["calm"]
		if share := float64(read["one"]) / float64(read["many"]); share < .9 || share > 1.1 || total/seconds < 7.8e6 || total/seconds > 8.3e6 {
			t.Errorf("read %v", read)
		}
		if ended["one"] != 1 || ended["many"] != 10 || ended["calm"] != 0 {
			t.Errorf("ended %v", ended)
		}
		if f.now = time.Now(); !f.log(s, "many", &wanted{}).Incomplete || f.log(s, "calm", &wanted{}).Incomplete {
			t.Error("exactly the tenants that fell behind must have an incomplete log")
		}
		if f.now = f.now.Add(time.Hour); f.log(s, "many", &wanted{SinceMs: 60_000}).Incomplete {
			t.Error("an earlier loss makes the last minute incomplete")
		}
	})
}

func TestStreamLimit(t *testing.T) {
	f := newFixture(t, "a")
	s := f.node("n")
	var last *Stream
	for range maxProxyStreams {
		last = f.open(s, "a")
	}
	if _, err := s.Open("a", "edge", "edge-1"); err == nil {
		t.Error("a stream beyond the limit was accepted")
	}
	last.Close()
	f.open(s, "a")
}
