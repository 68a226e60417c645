package placement

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/test/short"
)

// inRegions is like statusesOf, but the first letter of a zone is its region. The mark * is for a
// preferred leader.
func inRegions(s string) []Server {
	servers := statusesOf(s)
	for i, server := range servers {
		servers[i].Preferred = strings.Contains(server.Zone, "*")
		servers[i].Zone = strings.Trim(server.Zone, "*")
		servers[i].Region = servers[i].Zone[:min(1, len(servers[i].Zone))]
		servers[i].Willing = server.Willing && server.Alive
	}
	return servers
}

// atRest applies all steps of the plan.
func atRest(t *testing.T, servers []Server) []Server {
	t.Helper()
	steps := 0
	for s := Plan(servers); s.Change != Nothing; s = Plan(servers) {
		if steps++; steps > 30 || !QuorumWithout(after(servers, s)) {
			t.Fatalf("step %d is %q: %+v", steps, s.String(), servers)
		}
		servers = after(servers, s)
	}
	return servers
}

// voterZones returns the sorted zones of the voters, with "?" for none.
func voterZones(servers []Server) string {
	var zones []string
	for _, s := range servers {
		if s.Voter {
			zones = append(zones, cmp.Or(s.Zone, "?"))
		}
	}
	slices.Sort(zones)
	return strings.Join(zones, " ")
}

func TestPlanAcrossRegions(t *testing.T) {
	for _, c := range []struct{ servers, voters, why string }{
		{"La1 Va2 Va3 Vb1 Vb2 Nc1 Nc2", "a1 a2 b1 b2 c1", ""},
		{"La Na Nb Nc", "a b c", "one more node is needed"},
		{"La Va Va Nb Nc", "a b c", "5 voters would give region a a quorum"},
		{"La Va Va Vb Vc", "a b c", "5 voters would give region a a quorum"},
		{"La Va Va Va Va Nb Nc", "a b c", "would give region a a quorum"},
		{"La Vb Vc Na Nb", "a a b b c", ""},
		{"La Va Vb Vb Vc Nd", "a a b c d", ""},
		{"La Va Va Vb Vb Vc Vc", "a a b b c", ""}, // bootstrapped with seven
		{"La1 Va1 Vb1 Vb2 Vc1 Na2", "a1 a2 b1 b2 c1", ""},
		// Nodes without a region, whose zone is empty too.
		{"La Va Va Vb Vc N-", "a b c", "5 voters would give region a a quorum"},
		{"La Vb Vc Na N", "a b c", "n5 has no region"},
		{"La Vb Vc N N", "a b c", "n4 has no region"},
		{"La Vb Vc Na Nb N", "a a b b c", ""},
		{"V Lb Vc Na Na", "a b c", "n1 has no region"},
		{"L Vb Vc Na Na", "? b c", "5 voters could give region a a quorum, because n1 has no region"},
		{"La Va Vb V Vc", "? a a b c", ""},
		{"La Va Vb V Vc Na", "? a a b c", ""},
		{"La Va Vb V Vc Nb", "a a b b c", ""},
		{"La Vb vcx N Nc", "a b c", "n4 has no region"},
		{"La Vb vcx N", "? a b", ""},
		{"La Vb vcx N Na Na", "? a b", "would give region a a quorum"},
		{"La Vb Nc V Na Na", "a b c", "would give region a a quorum"},
		{"La Vb vc N", "a b c", "n4 has no region"},
		// Not by region.
		{"La Va Vb N N", "? ? a a b", ""},
		{"La Va Va Vb Vb", "a a a b b", ""},
		{"La Va Va Vb Vb Nc-", "a a a b b", ""},
		// Outages.
		{"La Vb vc Na Na", "a b c", "would give region a a quorum"},
		{"La Vb vcx Na", "a b c", "n3 has failed, but replacing it would give region a a quorum"},
		{"La Vb vcx Na Na", "a b c", "if it is lost for good, remove it"},
		{"La Vb vcx Nc", "a b c", ""},
		{"La Vb vcx Na Nd", "a a b c d", "n3 has failed"},
		{"La Va Vb Vb vcx Na Nb", "a a b b c", "n5 has failed, but"},
		{"La Va vbx vbx Vc Na Nc", "a a b c c", "has failed, but"},
		{"La Va Va Vb vc", "a a a b c", "only once n5 is healthy"},
		{"La Va Va Vb Vc nb", "a a a b c", "only once n6 is healthy"},
		{"La Va Va Vb Vc Nb~", "a a a b c", "only once n6 is healthy"},
		{"La Vb Vc Na Na n", "a b c", ""}, // a new member has not reported its region yet
		// Unwilling voters.
		{"La- Vb Vc Na", "a b c", ""},
		{"La Va Vb Vb- Vc Na", "a b c", ""},
	} {
		servers := atRest(t, inRegions(c.servers))
		due := Plan(servers)
		if got := voterZones(servers); got != c.voters || !strings.Contains(due.Why, c.why) {
			t.Errorf("%s: the voters are %q, and the plan is %q", c.servers, got, due.Why)
		}
	}
}

func TestPreferredLeadersGetVotesAmongEquals(t *testing.T) {
	for _, layout := range []string{"Lb Vc Na Na*", "Lb Vc Va Va*", "Lb Vc Va Va Va*", "L V N N*", "L V V V*"} {
		servers := atRest(t, inRegions(layout))
		if !servers[len(servers)-1].Voter {
			t.Errorf("%s: %+v", layout, servers)
		}
	}
}

// The digest is that of the last release without regions.
func TestPlanWithoutRegionsIsUnchanged(t *testing.T) {
	const want = "f85fafb420fab3a080e5b627b77c73818194797e47876d3450d76ddb80406712"
	digest := sha256.New()
	for seed := range uint64(3000) {
		servers := randomStatuses(rand.New(rand.NewPCG(seed, 4)))
		for {
			s := Plan(servers)
			fmt.Fprintln(digest, s.Change, s.ServerID, s.Why)
			// Two regions make no difference, whether or not all nodes have one.
			two, partial := slices.Clone(servers), slices.Clone(servers)
			for i := range servers {
				two[i].Region = fmt.Sprint(i % 2)
				partial[i].Region = []string{"a", "b", ""}[i%3]
			}
			if Plan(two) != s || Plan(partial) != s {
				t.Fatalf("regions change %q: %+v", s.String(), servers)
			}
			if s.Change == Nothing {
				break
			}
			servers = after(servers, s)
		}
	}
	if got := fmt.Sprintf("%x", digest.Sum(nil)); got != want {
		t.Errorf("the steps have the digest %s", got)
	}
}

func randomRegion(rng *rand.Rand) string {
	return []string{"a", "a", "a", "b", "b", "c", "d"}[rng.IntN(7)]
}

// From any state, the steps end, keep the quorum and do not depend on the order of the servers.
func TestPlanAcrossRegionsComesToRest(t *testing.T) {
	for seed := range short.Count(uint64(10000)) {
		rng := rand.New(rand.NewPCG(seed, 5))
		servers := randomStatuses(rng)
		for i := range servers {
			if seed%2 == 0 || rng.IntN(4) > 0 {
				servers[i].Region = randomRegion(rng)
			}
			servers[i].Preferred = rng.IntN(4) == 0
		}
		s := Plan(servers)
		rng.Shuffle(len(servers), func(i, j int) { servers[i], servers[j] = servers[j], servers[i] })
		if other := Plan(servers); other != s {
			t.Fatalf("%v in one order, %v in another: %+v", s, other, servers)
		}
		servers = atRest(t, servers)
		if voters := serverList(servers).voters(); voters > maxVoters || voters == 4 {
			t.Fatalf("ends with %d voters: %+v", voters, servers)
		}
	}
}

// wantedVoters is the largest number of voters of which no region needs to hold a quorum, or 0 for
// fewer than three regions.
func wantedVoters(regions []string) int {
	nodes, usable := map[string]int{}, 0
	for _, region := range regions {
		if nodes[region]++; nodes[region] <= 2 {
			usable++
		}
	}
	switch {
	case len(nodes) < 3:
		return 0
	case usable < 5:
		return 3
	}
	return 5
}

// requireSpread checks the number of voters, and that no region has a quorum of them.
func requireSpread(t *testing.T, when string, servers []Server, want int) {
	t.Helper()
	votes, total := map[string]int{}, 0
	for _, s := range servers {
		if s.Voter {
			votes[s.Region]++
			total++
		}
	}
	for _, held := range votes {
		if total != want || 2*held > total {
			t.Fatalf("%s, the votes are %v, want %d in all: %+v", when, votes, want, servers)
		}
	}
}

func TestOutagesKeepTheVotersSpread(t *testing.T) {
	for seed := range short.Count(uint64(3000)) {
		rng := rand.New(rand.NewPCG(seed, 6))
		var (
			servers []Server
			regions []string
		)
		for i := range 3 + rng.IntN(8) {
			regions = append(regions, randomRegion(rng))
			servers = append(servers, Server{
				ServerID: fmt.Sprintf("n%d/1", i), Region: regions[i], Zone: fmt.Sprint(rng.IntN(3)),
				Voter: i == 0 || i < 7 && rng.IntN(2) == 0, Leader: i == 0, Alive: true, Willing: true, CaughtUp: true,
			})
		}
		want := wantedVoters(regions)
		if want == 0 {
			continue
		}
		servers = atRest(t, servers)
		requireSpread(t, "at first", servers, want)
		for range 5 {
			next, lost := slices.Clone(servers), randomRegion(rng)
			for i, s := range next {
				up := s.Leader || s.Region != lost && rng.IntN(6) > 0
				next[i].Alive, next[i].Willing, next[i].CaughtUp = up, up, up
				next[i].Gone, next[i].Failed = !up, !up && rng.IntN(4) > 0
			}
			if QuorumWithout(next) {
				servers = atRest(t, next)
				requireSpread(t, "in an outage", servers, want)
			}
		}
	}
}

// The nodes get their regions one by one, and then lose them again, both in a random order.
func TestRegionsAreAddedAndRemovedNodeByNode(t *testing.T) {
	for seed := range short.Count(uint64(2000)) {
		rng := rand.New(rand.NewPCG(seed, 7))
		var (
			servers []Server
			regions []string
		)
		for i := range 3 + rng.IntN(7) {
			regions = append(regions, randomRegion(rng))
			servers = append(servers, Server{
				ServerID: fmt.Sprintf("n%d/1", i), Voter: i == 0, Leader: i == 0, Alive: true, Willing: true, CaughtUp: true,
			})
		}
		servers = atRest(t, servers)
		withoutRegions := serverList(servers).voters()
		for _, i := range rng.Perm(len(servers)) {
			servers = withRegion(t, servers, i, regions[i])
		}
		if want := wantedVoters(regions); want > 0 {
			requireSpread(t, "with all regions", servers, want)
		}
		for _, i := range rng.Perm(len(servers)) {
			servers = withRegion(t, servers, i, "")
		}
		if voters := serverList(servers).voters(); voters != withoutRegions {
			t.Fatalf("%d voters without regions, want %d: %+v", voters, withoutRegions, servers)
		}
	}
}

// withRegion changes the region of one healthy server, and applies the plan. While three regions remain, no
// node without one may get a vote, and none of them may hold a quorum.
func withRegion(t *testing.T, servers []Server, changed int, region string) []Server {
	t.Helper()
	servers[changed].Region = region
	next := atRest(t, servers)
	if voters := serverList(next).voters(); voters != 3 && voters != maxVoters {
		t.Fatalf("%d voters: %+v", voters, next)
	}
	nodes, votes := map[string]int{}, map[string]int{}
	promoted := false
	for i, s := range next {
		if s.Region == "" {
			promoted = promoted || s.Voter && !servers[i].Voter
			continue
		}
		nodes[s.Region]++
		if s.Voter {
			votes[s.Region]++
		}
	}
	if len(nodes) < minRegions {
		return next
	}
	if promoted || 2*slices.Max(slices.Collect(maps.Values(votes))) > serverList(next).voters() {
		t.Fatalf("%+v became %+v", servers, next)
	}
	return next
}
