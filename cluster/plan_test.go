package cluster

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
func statusesOf(s string) []serverStatus {
	var out []serverStatus
	for i, word := range strings.Fields(s) {
		kind, marks := word[0], word[1:]
		out = append(out, serverStatus{
			serverID: fmt.Sprintf("n%d/1", i+1), voter: strings.ContainsRune("VvL", rune(kind)), leader: kind == 'L', alive: kind < 'a',
			willing: !strings.Contains(marks, "-"), caughtUp: !strings.Contains(marks, "~"),
			failed: strings.Contains(marks, "x"), lost: strings.Contains(marks, "!"), zone: strings.Trim(marks, "x!-~"),
		})
	}
	return out
}

func TestPlan(t *testing.T) {
	for _, c := range []struct {
		servers string
		what    change
		id      string
		why     string
	}{
		// The number of voters.
		{"L", nothing, "", ""},
		{"L N", nothing, "", "one more node is needed to reach 3 voters"},
		{"L N N", promote, "n2", ""},
		{"L V N", promote, "n3", ""},
		{"L V", nothing, "", "one more node is needed to reach 3 voters"},
		{"L V V", nothing, "", ""},
		{"L V V N", nothing, "", "one more node is needed to reach 5 voters"},
		{"L V V N n", nothing, "", "one more node is needed to reach 5 voters"},
		{"L V V N N~", nothing, "", "n5 has to catch up"},
		{"L V V N-", nothing, "", ""},
		{"L V V N N", promote, "n4", ""},
		{"L V V V N", promote, "n5", ""},
		{"L V V V", demote, "n4", "odd number"},
		{"V V V L", demote, "n3", "odd number"},
		{"L V v V", demote, "n3", "odd number"}, // the silent one
		{"L V V V V N N", nothing, "", ""},
		{"L V V V V V V", demote, "n7", "odd number"}, // bootstrapped with seven
		{"N V V V V L N N N N N", nothing, "", ""},
		// Failed voters.
		{"L V v N", nothing, "", ""},
		{"L V vx", nothing, "", "n3 has failed, and no node"},
		{"L V vx N~", nothing, "", "n3 has failed, and no node"},
		{"L V vx N-", nothing, "", "n3 has failed, and no node"},
		{"L V vx N", promote, "n4", "to replace n3"},
		{"L V vx V", demote, "n3", "has been unreachable"},
		{"L V nx V", nothing, "", ""},
		{"L V V V vx N", promote, "n6", "to replace n5"},
		{"L V V V vx V", demote, "n5", "has been unreachable"},
		{"L V V V vx", nothing, "", "n5 has failed, and no node"},
		{"L V V vx vx N", promote, "n6", "to replace n4"},
		{"L V V vx vx V", demote, "n4", "has been unreachable"},
		{"L V V n!", remove, "n4", "has been unreachable"},
		{"L V v!x", nothing, "", "n3 has failed, and no node"}, // a voter is never removed
		// Unwilling voters.
		{"L V V- N", promote, "n4", "to replace n3"},
		{"L V V- V", demote, "n3", "is configured as a non-voter"},
		{"L V V-", demote, "n3", "is configured as a non-voter"},
		{"L v V-", nothing, "", "no quorum without it"},
		{"L v V- N", promote, "n4", "to replace n3"},
		{"L-", nothing, "", "no quorum without it"},
		{"L- N", promote, "n2", "to replace n1"},
		{"L- V", demote, "n1", "is configured as a non-voter"},
		{"L- V V- V", demote, "n3", "is configured as a non-voter"}, // the leader comes last
		{"L v V- vx V", nothing, "", "n4 has failed"},               // three of five are alive: n3 is needed
		{"L V V- V vx", demote, "n3", "is configured as a non-voter"},
		// Zones.
		{"La Va Vb Na Nb Nc", promote, "n6", ""},
		{"La Vb Vc Na Nb", promote, "n4", ""}, // the lowest id if all else is equal
		{"La Va Va Nb", promote, "n4", "to balance voters"},
		{"La Va Va Vb", demote, "n3", "spread across zones"},
		{"Va Va La Vb", demote, "n2", "spread across zones"},
		{"La Va Vb Nc", promote, "n4", "to balance voters"},
		{"La Va Vb Nb", nothing, "", ""}, // a replacement would not help
		{"La Va va Nb", nothing, "", ""}, // not while one is silent
		{"La Va Va Nb~", nothing, "", ""},
		{"La Va Va Vb Vc Nb Nc", promote, "n6", ""},
		{"La Va Va Vb Vb Nc", promote, "n6", "to balance voters"},
		{"La Va Va Vb Vb Vc", demote, "n3", "spread across zones"},
		{"La Vb vcx Na Nc", promote, "n5", "to replace n3"},
	} {
		s := plan(statusesOf(c.servers))
		if s.change != c.what || nodeOf(s.id) != c.id || !strings.Contains(s.why, c.why) || (c.what != nothing && s.why == "") {
			t.Errorf("%s: %q, want %v %s: %q", c.servers, s.String(), c.what, c.id, c.why)
		}
	}
}

func TestPlanReplacesIncarnations(t *testing.T) {
	fresh := serverStatus{serverID: "n3/2", alive: true, willing: true}
	with := func(change func(*serverStatus), gone bool) []serverStatus {
		f := fresh
		change(&f)
		all := append(statusesOf("L V v"), f)
		all[2].gone = gone
		return all
	}
	for _, voter := range []bool{false, true} {
		early := with(func(s *serverStatus) { s.caughtUp, s.voter = true, voter }, false)
		if s := plan(early); s.change != nothing && !voter || s.change == remove || s.change == demote && s.id != "n3/1" {
			t.Errorf("the old one was alive a moment ago: %q", s.String())
		}
	}
	both := append(statusesOf("L V V"), serverStatus{serverID: "n2/2", alive: true, willing: true, caughtUp: true}, serverStatus{serverID: "n4/1", alive: true, willing: true, caughtUp: true})
	if s := plan(both); s.change != nothing {
		t.Errorf("two hosts under one id: %q", s.String())
	}
	both[3].voter = true // the first one came back after the second one was promoted
	both[4].voter, both[4].caughtUp = false, false
	if s := plan(both); s.change != demote || nodeOf(s.id) != "n2" {
		t.Errorf("two hosts under one id vote: %q", s.String())
	}
	for _, c := range []struct {
		name   string
		change func(*serverStatus)
		want   string
	}{
		{"behind", func(*serverStatus) {}, "n3 rejoined with a new disk and has to catch up"},
		{"caught up", func(s *serverStatus) { s.caughtUp = true }, "promote n3: the node was a voter before it rejoined with a new disk"},
		{"promoted", func(s *serverStatus) { s.caughtUp, s.voter = true, true }, "remove n3: the node rejoined with a new disk, so its previous instance is obsolete"},
		{"unwilling", func(s *serverStatus) { s.willing = false }, "remove n3: the node rejoined with a new disk, so its previous instance is obsolete"},
		{"both silent", func(s *serverStatus) { s.alive, s.caughtUp = false, true }, ""},
	} {
		if s := plan(with(c.change, true)); s.String() != c.want || (s.change == remove && s.id != "n3/1") || (s.change == promote && s.id != "n3/2") {
			t.Errorf("%s: %q %q", c.name, s.String(), s.id)
		}
	}
}

func TestLowestID(t *testing.T) {
	s := statusesOf("L V V N N")
	s[3].serverID, s[4].serverID = "n10/1", "n9/1"
	if got := plan(s); got.id != "n9/1" {
		t.Errorf("%v", got)
	}
}

// randomStatuses returns servers with a live majority.
func randomStatuses(rng *rand.Rand) []serverStatus {
	for {
		var servers []serverStatus
		one := rng.IntN(2) // whether nodes may have two incarnations
		for i := range 1 + rng.IntN(12) {
			s := serverStatus{
				serverID: fmt.Sprintf("n%d/%d", i-one*(i%5/4), i), zone: string(rune('a' + rng.IntN(3))),
				voter: i == 0 || (i < 7 && rng.IntN(2) == 0), leader: i == 0,
				alive: i == 0 || rng.IntN(5) > 0, willing: rng.IntN(6) > 0, caughtUp: rng.IntN(6) > 0,
			}
			s.failed = !s.alive && rng.IntN(2) == 0
			s.lost = s.failed && rng.IntN(3) == 0
			s.gone = s.failed || !s.alive && rng.IntN(2) == 0
			servers = append(servers, s)
		}
		if quorumWithout(servers) {
			return servers
		}
	}
}

// after applies a step. A leader that is demoted hands over before.
func after(servers []serverStatus, s step) []serverStatus {
	out := slices.Clone(servers)
	i := slices.IndexFunc(out, func(o serverStatus) bool { return o.serverID == s.id })
	switch s.change {
	case promote:
		out[i].voter = true
	case demote:
		out[i].voter = false
		if out[i].leader {
			out[i].leader = false
			next := slices.IndexFunc(out, func(o serverStatus) bool { return o.voter && o.alive })
			out[next].leader = true
		}
	case remove:
		out = slices.Delete(out, i, i+1)
	case nothing:
	}
	return out
}

func checkStep(t *testing.T, servers []serverStatus, s step) {
	t.Helper()
	r := serverList(servers)
	i := slices.IndexFunc(servers, func(o serverStatus) bool { return o.serverID == s.id })
	if i < 0 {
		t.Fatalf("%s: no such server in %+v", s.String(), servers)
	}
	was, voters := servers[i], r.voters()
	past := slices.ContainsFunc(servers, func(o serverStatus) bool {
		return o.alive && o.serverID != was.serverID && nodeOf(o.serverID) == nodeOf(was.serverID)
	})
	var wrong string
	switch {
	case s.change == promote && (was.voter || !was.alive || !was.willing || !was.caughtUp):
		wrong = "promotes one that should not vote"
	case s.change == promote && voters > maxVoters:
		wrong = "promotes a second one too many"
	case s.change == demote && !was.voter:
		wrong = "demotes no voter"
	case s.change == demote && was.leader && was.willing:
		wrong = "moves the leader"
	case s.change == demote && was.failed && voters%2 == 1 && voters <= maxVoters:
		wrong = "a failed voter goes before its replacement has come"
	case s.change == demote && !was.failed && was.willing && voters%2 == 1 && voters <= maxVoters:
		wrong = "demotes a good voter"
	case s.change == remove && (was.alive || !was.gone || (!past && (was.voter || !was.lost))):
		wrong = "removes a member"
	case !quorumWithout(after(servers, s)):
		wrong = "takes the majority"
	default:
		return
	}
	t.Fatalf("%s: %s: %+v", s.String(), wrong, servers)
}

func checkRest(t *testing.T, servers []serverStatus) {
	t.Helper()
	r := serverList(servers)
	voters, ready := r.voters(), r.candidates()
	if voters > maxVoters || (voters%2 == 0 && (voters > 2 || len(ready) > 0)) || (voters < maxVoters && len(ready) > 1) {
		t.Fatalf("ends with %d voters and %d ready: %+v", voters, len(ready), servers)
	}
	zones := r.zones()
	whole := true
	for _, s := range servers {
		whole = whole && (!s.voter || s.alive)
		if s.voter && s.failed && len(ready) > 0 {
			t.Fatalf("%s has failed and is not replaced: %+v", s.serverID, servers)
		}
		if s.voter && s.alive && !s.willing && quorumWithout(servers, s.serverID) {
			t.Fatalf("%s votes against its will: %+v", s.serverID, servers)
		}
		if s.lost && !s.voter {
			t.Fatalf("%s is not removed: %+v", s.serverID, servers)
		}
	}
	for _, v := range servers {
		if whole && v.voter && len(ready) > 0 && zones[v.zone]-zones[ready[0].zone] > 1 {
			t.Fatalf("zone %s has %d voters, %s none in: %+v", v.zone, zones[v.zone], ready[0].serverID, servers)
		}
	}
}

// For random servers each step keeps the invariants, the order of the servers does not
// matter, and the steps end in a good configuration.
func TestPlanComesToRest(t *testing.T) {
	for seed := range short.Count(uint64(20000)) {
		rng := rand.New(rand.NewPCG(seed, 2))
		servers := randomStatuses(rng)
		for step := 0; ; step++ {
			s := plan(servers)
			rng.Shuffle(len(servers), func(i, j int) { servers[i], servers[j] = servers[j], servers[i] })
			if other := plan(servers); other != s {
				t.Fatalf("%v in one order, %v in another: %+v", s, other, servers)
			}
			if s.change == nothing {
				checkRest(t, servers)
				break
			}
			if step > 30 {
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
				s.alive, s.gone, s.failed, s.lost = true, false, false, false
			case 1:
				s.alive = s.leader
			case 2:
				s.gone, s.failed = !s.alive, !s.alive
				s.lost = s.failed && rng.IntN(4) == 0
			default:
				s.willing, s.caughtUp = rng.IntN(3) > 0, rng.IntN(3) > 0
			}
			if quorumWithout(next) { // without a majority nothing is committed
				servers = next
			}
			if due := plan(servers); due.change != nothing {
				checkStep(t, servers, due)
				servers = after(servers, due)
			}
		}
	}
}
