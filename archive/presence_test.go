package archive_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// model computes what the digest of proxies must contain, in a simple and slow way: from every
// proxy's status over all of the time.
type model struct {
	proxies map[string]*modelled
	spent   map[string]map[bool]time.Duration // by day and build, day and fleet, or month and fleet
}

type modelled struct {
	fleet, build string
	connected    bool
	since        time.Time
}

func (m *model) pass(p *modelled, until time.Time) {
	for at := p.since; at.Before(until); {
		end := at.UTC().Truncate(24*time.Hour).AddDate(0, 0, 1)
		if until.Before(end) {
			end = until
		}
		day, month := at.UTC().Format("2006-01-02 "), at.UTC().Format("2006-01 ")
		for _, key := range []string{day + p.build, day + p.fleet, month + p.fleet} {
			if m.spent[key] == nil {
				m.spent[key] = map[bool]time.Duration{}
			}
			m.spent[key][p.connected] += end.Sub(at)
		}
		at = end
	}
	p.since = until
}

// TestPresenceIsExact lets proxies come and go at random over months, with
// writers that stop and start, and compares with the model.
func TestPresenceIsExact(t *testing.T) {
	t.Parallel()
	r := rand.New(rand.NewPCG(testkit.Seed(t), 0))
	began := time.Now().AddDate(0, 0, -75).Truncate(time.Microsecond)
	dsn, l := local.TestDatabase(t), newLogAt(t, "c", "e", began)
	m := &model{proxies: map[string]*modelled{}, spent: map[string]map[bool]time.Duration{}}
	w := l.start(dsn, 1)
	d := open(t, dsn)
	for step := range 300 {
		l.advance(time.Duration(r.Int64N(int64(10 * time.Hour))).Truncate(time.Microsecond))
		m.step(l, r)
		if step%50 == 49 {
			d.digested(l)
			w.stop()
			w = l.start(dsn, uint64(step))
		}
	}
	d.digested(l)
	w.reads()
	out, err := w.Proxies(t.Context(), "default", wire.ReportQuery{Since: began, Limit: 1000})
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range m.proxies {
		m.pass(p, out.AsOf)
	}
	n := 0
	for _, p := range everything(t, wire.ReportQuery{Since: began, Limit: 7}, w.Proxies) {
		n += m.compare(t, p.From.Format("2006-01-02 ")+p.Build, p.From, p.To, out.AsOf, p.Connected, p.Disconnected)
	}
	for _, p := range everything(t, wire.ReportQuery{Since: began, Limit: 2}, w.Availability) {
		n += m.compare(t, p.From.Format("2006-01 ")+p.Fleet, p.From, p.To, out.AsOf, p.Connected, p.Disconnected)
	}
	for _, p := range everything(t, wire.ReportQuery{Since: began, Interval: "day", Limit: 7}, w.Availability) {
		n += m.compare(t, p.From.Format("2006-01-02 ")+p.Fleet, p.From, p.To, out.AsOf, p.Connected, p.Disconnected)
	}
	if n != len(m.spent) {
		t.Fatalf("%d of %d sums are reported", n, len(m.spent))
	}
}

func (m *model) step(l *log, r *rand.Rand) {
	id := fmt.Sprint("p", r.IntN(8))
	p := m.proxies[id]
	at := l.stamp.Add(time.Millisecond).Truncate(time.Microsecond)
	row, _ := l.State().Proxy("default", id)
	switch {
	case len(row.GetStreams()) < 2 && r.IntN(2) == 0:
		fleet, build := fmt.Sprint("f", r.IntN(2)), fmt.Sprint("b", r.IntN(3))
		c := connected(id, uint64(r.Int64()))
		c.GetConnected().Fleet, c.GetConnected().Build = fleet, build
		l.report(c)
		if p == nil {
			p = &modelled{since: at}
			m.proxies[id] = p
		}
		m.pass(p, at)
		p.fleet, p.build, p.connected = fleet, build, true
	case len(row.GetStreams()) > 0:
		l.report(disconnected(id, row.Streams[0].Number))
		m.pass(p, at)
		p.connected = len(row.Streams) > 1
	case p != nil:
		l.do(&fsmpb.Command{Op: &fsmpb.Command_DeleteProxy{DeleteProxy: &fsmpb.DeleteProxy{Tenant: "default", Id: id}}})
		m.pass(p, at)
		delete(m.proxies, id)
	}
}

// compare compares the averages of a period with the model. It returns 1, the number of compared
// periods.
func (m *model) compare(t *testing.T, key string, from, to, asOf time.Time, connected, disconnected float64) int {
	t.Helper()
	want := m.spent[key]
	// The last period grows between two questions.
	length, slack := to.Sub(from), time.Millisecond
	if to.After(asOf) {
		slack += 10 * to.Sub(asOf)
	}
	for connected, average := range map[bool]float64{true: connected, false: disconnected} {
		spent := time.Duration(average * float64(length))
		if math.Abs(float64(spent-want[connected])) > float64(slack) {
			t.Errorf("%s: connected %v for %v, want %v", key, connected, spent, want[connected])
		}
	}
	return 1
}
