package placement

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/test/short"
)

// statusesOf reads one server from each word: V voter, N non-voter, L leader, in lower
// case if it is silent; then its zone; then marks: x failed, ! lost, - unwilling, ~ not
// caught up.
func statusesOf(s string) []Server {
	var out []Server
	for i, word := range strings.Fields(s) {
		kind, marks := word[0], word[1:]
		out = append(out, Server{
			ServerID: fmt.Sprintf("n%d/1", i+1), Voter: strings.ContainsRune("VvL", rune(kind)), Leader: kind == 'L', Alive: kind < 'a',
			Willing: !strings.Contains(marks, "-"), CaughtUp: !strings.Contains(marks, "~"),
			Failed: strings.Contains(marks, "x"), Lost: strings.Contains(marks, "!"), Zone: strings.Trim(marks, "x!-~"),
		})
	}
	return out
}

func TestPlan(t *testing.T) {
	for _, c := range []struct {
		servers string
		what    Change
		id      string
		why     string
	}{
		// The number of voters.
		{"L", Nothing, "", ""},
		{"L N", Nothing, "", "one more node is needed to reach 3 voters"},
		{"L N N", Promote, "n2", ""},
		{"L V N", Promote, "n3", ""},
		{"L V", Nothing, "", "one more node is needed to reach 3 voters"},
		{"L V V", Nothing, "", ""},
		{"L V V N", Nothing, "", "one more node is needed to reach 5 voters"},
		{"L V V N n", Nothing, "", "one more node is needed to reach 5 voters"},
		{"L V V N N~", Nothing, "", "n5 has to catch up"},
		{"L V V N-", Nothing, "", ""},
		{"L V V N N", Promote, "n4", ""},
		{"L V V V N", Promote, "n5", ""},
		{"L V V V", Demote, "n4", "odd number"},
		{"V V V L", Demote, "n3", "odd number"},
		{"L V v V", Demote, "n3", "odd number"}, // the silent one
		{"L V V V V N N", Nothing, "", ""},
		{"L V V V V V V", Demote, "n7", "odd number"}, // bootstrapped with seven
		{"N V V V V L N N N N N", Nothing, "", ""},
		// Failed voters.
		{"L V v N", Nothing, "", ""},
		{"L V vx", Nothing, "", "n3 has failed, and no node"},
		{"L V vx N~", Nothing, "", "n3 has failed, and no node"},
		{"L V vx N-", Nothing, "", "n3 has failed, and no node"},
		{"L V vx N", Promote, "n4", "to replace n3"},
		{"L V vx V", Demote, "n3", "has been unreachable"},
		{"L V nx V", Nothing, "", ""},
		{"L V V V vx N", Promote, "n6", "to replace n5"},
		{"L V V V vx V", Demote, "n5", "has been unreachable"},
		{"L V V V vx", Nothing, "", "n5 has failed, and no node"},
		{"L V V vx vx N", Promote, "n6", "to replace n4"},
		{"L V V vx vx V", Demote, "n4", "has been unreachable"},
		{"L V V n!", Remove, "n4", "has been unreachable"},
		{"L V v!x", Nothing, "", "n3 has failed, and no node"}, // a voter is never removed
		// Unwilling voters.
		{"L V V- N", Promote, "n4", "to replace n3"},
		{"L V V- V", Demote, "n3", "is configured as a non-voter"},
		{"L V V-", Demote, "n3", "is configured as a non-voter"},
		{"L v V-", Nothing, "", "no quorum without it"},
		{"L v V- N", Promote, "n4", "to replace n3"},
		{"L-", Nothing, "", "no quorum without it"},
		{"L- N", Promote, "n2", "to replace n1"},
		{"L- V", Demote, "n1", "is configured as a non-voter"},
		{"L- V V- V", Demote, "n3", "is configured as a non-voter"}, // the leader comes last
		{"L v V- vx V", Nothing, "", "n4 has failed"},               // three of five are alive: n3 is needed
		{"L V V- V vx", Demote, "n3", "is configured as a non-voter"},
		// Zones.
		{"La Va Vb Na Nb Nc", Promote, "n6", ""},
		{"La Vb Vc Na Nb", Promote, "n4", ""}, // the lowest id if all else is equal
		{"La Va Va Nb", Promote, "n4", "to balance voters"},
		{"La Va Va Vb", Demote, "n3", "spread across zones"},
		{"Va Va La Vb", Demote, "n2", "spread across zones"},
		{"La Va Vb Nc", Promote, "n4", "to balance voters"},
		{"La Va Vb Nb", Nothing, "", ""}, // a replacement would not help
		{"La Va va Nb", Nothing, "", ""}, // not while one is silent
		{"La Va Va Nb~", Nothing, "", ""},
		{"La Va Va Vb Vc Nb Nc", Promote, "n6", ""},
		{"La Va Va Vb Vb Nc", Promote, "n6", "to balance voters"},
		{"La Va Va Vb Vb Vc", Demote, "n3", "spread across zones"},
		{"La Vb vcx Na Nc", Promote, "n5", "to replace n3"},
	} {
		s := Plan(statusesOf(c.servers))
		if s.Change != c.what || NodeOf(s.ServerID) != c.id || !strings.Contains(s.Why, c.why) || (c.what != Nothing && s.Why == "") {
			t.Errorf("%s: %q, want %v %s: %q", c.servers, s.String(), c.what, c.id, c.why)
		}
	}
}

func TestPlanReplacesIncarnations(t *testing.T) {
	fresh := Server{ServerID: "n3/2", Alive: true, Willing: true}
	with := func(Change func(*Server), gone bool) []Server {
		f := fresh
		Change(&f)
		all := append(statusesOf("L V v"), f)
		all[2].Gone = gone
		return all
	}
	for _, voter := range []bool{false, true} {
		early := with(func(s *Server) { s.CaughtUp, s.Voter = true, voter }, false)
		if s := Plan(early); s.Change != Nothing && !voter || s.Change == Remove || s.Change == Demote && s.ServerID != "n3/1" {
			t.Errorf("the old one was alive a moment ago: %q", s.String())
		}
	}
	both := append(statusesOf("L V V"), Server{ServerID: "n2/2", Alive: true, Willing: true, CaughtUp: true}, Server{ServerID: "n4/1", Alive: true, Willing: true, CaughtUp: true})
	if s := Plan(both); s.Change != Nothing {
		t.Errorf("two hosts under one id: %q", s.String())
	}
	both[3].Voter = true // the first one came back after the second one was promoted
	both[4].Voter, both[4].CaughtUp = false, false
	if s := Plan(both); s.Change != Demote || NodeOf(s.ServerID) != "n2" {
		t.Errorf("two hosts under one id vote: %q", s.String())
	}
	for _, c := range []struct {
		name   string
		Change func(*Server)
		want   string
	}{
		{"behind", func(*Server) {}, "n3 rejoined with a new disk and has to catch up"},
		{"caught up", func(s *Server) { s.CaughtUp = true }, "promote n3: the node was a voter before it rejoined with a new disk"},
		{"promoted", func(s *Server) { s.CaughtUp, s.Voter = true, true }, "remove n3: the node rejoined with a new disk, so its previous instance is obsolete"},
		{"unwilling", func(s *Server) { s.Willing = false }, "remove n3: the node rejoined with a new disk, so its previous instance is obsolete"},
		{"both silent", func(s *Server) { s.Alive, s.CaughtUp = false, true }, ""},
	} {
		if s := Plan(with(c.Change, true)); s.String() != c.want || (s.Change == Remove && s.ServerID != "n3/1") || (s.Change == Promote && s.ServerID != "n3/2") {
			t.Errorf("%s: %q %q", c.name, s.String(), s.ServerID)
		}
	}
}

func TestLowestID(t *testing.T) {
	s := statusesOf("L V V N N")
	s[3].ServerID, s[4].ServerID = "n10/1", "n9/1"
	if got := Plan(s); got.ServerID != "n9/1" {
		t.Errorf("%v", got)
	}
}

// randomStatuses returns servers with a live majority.
func randomStatuses(rng *rand.Rand) []Server {
	for {
		var servers []Server
		one := rng.IntN(2) // whether nodes may have two incarnations
		for i := range 1 + rng.IntN(12) {
			s := Server{
				ServerID: fmt.Sprintf("n%d/%d", i-one*(i%5/4), i), Zone: string(rune('a' + rng.IntN(3))),
				Voter: i == 0 || (i < 7 && rng.IntN(2) == 0), Leader: i == 0,
				Alive: i == 0 || rng.IntN(5) > 0, Willing: rng.IntN(6) > 0, CaughtUp: rng.IntN(6) > 0,
			}
			s.Failed = !s.Alive && rng.IntN(2) == 0
			s.Lost = s.Failed && rng.IntN(3) == 0
			s.Gone = s.Failed || !s.Alive && rng.IntN(2) == 0
			servers = append(servers, s)
		}
		if QuorumWithout(servers) {
			return servers
		}
	}
}

// after applies a step. A leader that is demoted hands over before.
func after(servers []Server, s Step) []Server {
	out := slices.Clone(servers)
	i := slices.IndexFunc(out, func(o Server) bool { return o.ServerID == s.ServerID })
	switch s.Change {
	case Promote:
		out[i].Voter = true
	case Demote:
		out[i].Voter = false
		if out[i].Leader {
			out[i].Leader = false
			next := slices.IndexFunc(out, func(o Server) bool { return o.Voter && o.Alive })
			out[next].Leader = true
		}
	case Remove:
		out = slices.Delete(out, i, i+1)
	case Nothing:
	}
	return out
}

func checkStep(t *testing.T, servers []Server, s Step) {
	t.Helper()
	r := serverList(servers)
	i := slices.IndexFunc(servers, func(o Server) bool { return o.ServerID == s.ServerID })
	if i < 0 {
		t.Fatalf("%s: no such server in %+v", s.String(), servers)
	}
	was, voters := servers[i], r.voters()
	past := slices.ContainsFunc(servers, func(o Server) bool {
		return o.Alive && o.ServerID != was.ServerID && NodeOf(o.ServerID) == NodeOf(was.ServerID)
	})
	var wrong string
	switch {
	case s.Change == Promote && (was.Voter || !was.Alive || !was.Willing || !was.CaughtUp):
		wrong = "promotes one that should not vote"
	case s.Change == Promote && voters > maxVoters:
		wrong = "promotes a second one too many"
	case s.Change == Demote && !was.Voter:
		wrong = "demotes no voter"
	case s.Change == Demote && was.Leader && was.Willing:
		wrong = "moves the leader"
	case s.Change == Demote && was.Failed && voters%2 == 1 && voters <= maxVoters:
		wrong = "a failed voter goes before its replacement has come"
	case s.Change == Demote && !was.Failed && was.Willing && voters%2 == 1 && voters <= maxVoters:
		wrong = "demotes a good voter"
	case s.Change == Remove && (was.Alive || !was.Gone || (!past && (was.Voter || !was.Lost))):
		wrong = "removes a member"
	case !QuorumWithout(after(servers, s)):
		wrong = "takes the majority"
	default:
		return
	}
	t.Fatalf("%s: %s: %+v", s.String(), wrong, servers)
}

func checkRest(t *testing.T, servers []Server) {
	t.Helper()
	r := serverList(servers)
	voters, ready := r.voters(), r.candidates()
	if voters > maxVoters || (voters%2 == 0 && (voters > 2 || len(ready) > 0)) || (voters < maxVoters && len(ready) > 1) {
		t.Fatalf("ends with %d voters and %d ready: %+v", voters, len(ready), servers)
	}
	zones := r.zones()
	whole := true
	for _, s := range servers {
		whole = whole && (!s.Voter || s.Alive)
		if s.Voter && s.Failed && len(ready) > 0 {
			t.Fatalf("%s has failed and is not replaced: %+v", s.ServerID, servers)
		}
		if s.Voter && s.Alive && !s.Willing && QuorumWithout(servers, s.ServerID) {
			t.Fatalf("%s votes against its will: %+v", s.ServerID, servers)
		}
		if s.Lost && !s.Voter {
			t.Fatalf("%s is not removed: %+v", s.ServerID, servers)
		}
	}
	for _, v := range servers {
		if whole && v.Voter && len(ready) > 0 && zones[v.Zone]-zones[ready[0].Zone] > 1 {
			t.Fatalf("zone %s has %d voters, %s none in: %+v", v.Zone, zones[v.Zone], ready[0].ServerID, servers)
		}
	}
}

// For random servers each step keeps the invariants, the order of the servers does not
// matter, and the steps end in a good configuration.
func TestPlanComesToRest(t *testing.T) {
	for seed := range short.Count(uint64(20000)) {
		rng := rand.New(rand.NewPCG(seed, 2))
		servers := randomStatuses(rng)
		for Step := 0; ; Step++ {
			s := Plan(servers)
			rng.Shuffle(len(servers), func(i, j int) { servers[i], servers[j] = servers[j], servers[i] })
			if other := Plan(servers); other != s {
				t.Fatalf("%v in one order, %v in another: %+v", s, other, servers)
			}
			if s.Change == Nothing {
				checkRest(t, servers)
				break
			}
			if Step > 30 {
				t.Fatalf("no end, seed %d: %+v", seed, servers)
			}
			checkStep(t, servers, s)
			servers = after(servers, s)
		}
	}
}

// The same while nodes come, go and change their willingness between the steps.
func TestPlanWhileNodesComeAndGo(t *testing.T) {
	for seed := range uint64(500) {
		rng := rand.New(rand.NewPCG(seed, 3))
		servers := randomStatuses(rng)
		for range 60 {
			next := slices.Clone(servers)
			s := &next[rng.IntN(len(next))]
			switch rng.IntN(4) {
			case 0:
				s.Alive, s.Gone, s.Failed, s.Lost = true, false, false, false
			case 1:
				s.Alive = s.Leader
			case 2:
				s.Gone, s.Failed = !s.Alive, !s.Alive
				s.Lost = s.Failed && rng.IntN(4) == 0
			default:
				s.Willing, s.CaughtUp = rng.IntN(3) > 0, rng.IntN(3) > 0
			}
			if QuorumWithout(next) { // without a majority nothing is committed
				servers = next
			}
			if due := Plan(servers); due.Change != Nothing {
				checkStep(t, servers, due)
				servers = after(servers, due)
			}
		}
	}
}
