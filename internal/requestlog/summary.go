package requestlog

import (
	"cmp"

	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

// Summary is what a fleet's log says about a window of time, on all nodes.
type Summary struct {
	// Sites has the sites with entries. Requests for unknown hosts are not counted.
	Sites map[string]*Counts
	// If fewer proxies are Reporting than Connected, the counts are scaled up, and so are estimates.
	Reporting, Connected int
	// Incomplete is set if a node lost entries, so that the counts are too low.
	Incomplete bool

	routes map[countKey][]*trafficpb.RequestCount // the keys have no outcome
	bySite map[string][]*trafficpb.RequestCount
}

// Counts are numbers of a site's requests.
type Counts struct {
	// Requests, Errors and ClientErrors are missing from the route statistics, and must be added to
	// their responses, 5xx and 4xx.
	Requests, Errors, ClientErrors float64
	// Slow requests waited at least a second for the response headers.
	Slow float64
	// Logged counts all entries, whether or not the route statistics have them too.
	Logged float64
	// Top is the most frequent outcome of all entries. TopError and TopClientError are those of the
	// errors and of the 4xx.
	Top, TopError, TopClientError Outcome
}

// Outcome is a cause, with the reason and the number of the requests that had it.
type Outcome struct {
	Cause, Reason string
	Count         float64
}

// Summarize sums the nodes' answers to a query with a window, by fleet.
func Summarize(answers []*trafficpb.Answer) map[string]Summary {
	shares := map[string][]*trafficpb.FleetRequests{}
	for _, a := range answers {
		for _, f := range a.GetRequests().GetFleets() {
			shares[f.Name] = append(shares[f.Name], f)
		}
	}
	out := map[string]Summary{}
	for name, parts := range shares {
		out[name] = summarize(parts)
	}
	return out
}

func summarize(parts []*trafficpb.FleetRequests) Summary {
	out := Summary{Sites: map[string]*Counts{}, routes: map[countKey][]*trafficpb.RequestCount{}}
	sites := map[string][]*trafficpb.RequestCount{}
	for _, p := range parts {
		out.Reporting, out.Connected = out.Reporting+int(p.Reporting), out.Connected+int(p.Connected)
		out.Incomplete = out.Incomplete || p.Incomplete
		for _, c := range p.Counts {
			key := countKey{site: c.Site, route: c.Route}
			sites[c.Site], out.routes[key] = append(sites[c.Site], c), append(out.routes[key], c)
		}
	}
	out.bySite = sites
	for site, counts := range sites {
		out.Sites[site] = out.sum(counts)
	}
	return out
}

// OfRoutes is like Sites, for those routes of a site that have one of the distinct names. It returns
// nil if they have no entries.
func (s *Summary) OfRoutes(site string, names ...string) *Counts {
	var counts []*trafficpb.RequestCount
	for _, name := range names {
		counts = append(counts, s.routes[countKey{site: site, route: name}]...)
	}
	if counts == nil {
		return nil
	}
	return s.sum(counts)
}

func (s *Summary) sum(counts []*trafficpb.RequestCount) *Counts {
	out, sums := &Counts{}, map[outcome]float64{}
	for _, c := range counts {
		sums[outcome{c.Cause, c.Reason, effect(c.Effect)}] += c.Count
	}
	for o, n := range sums {
		if s.Reporting > 0 {
			n *= float64(s.Connected) / float64(s.Reporting)
		}
		out.add(o, n)
	}
	return out
}

func (c *Counts) add(o outcome, n float64) {
	candidate := Outcome{o.cause, o.reason, n}
	c.Logged += n
	c.Top.keepMoreFrequent(candidate)
	if o.has(isError) {
		c.TopError.keepMoreFrequent(candidate)
	}
	if o.has(isClientError) {
		c.TopClientError.keepMoreFrequent(candidate)
	}
	if o.has(isSlow) {
		c.Slow += n
	}
	if o.has(addsRequest) {
		c.Requests += n
	}
	if o.has(addsFailure | isError) {
		c.Errors += n
	}
	if o.has(addsFailure | isClientError) {
		c.ClientErrors += n
	}
}

func (o *Outcome) keepMoreFrequent(other Outcome) {
	if cmp.Or(cmp.Compare(other.Count, o.Count), cmp.Compare(o.Reason, other.Reason)) > 0 {
		*o = other
	}
}
