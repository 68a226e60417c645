package statecheck

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"
)

// members parses a cluster such as "a 1x 2y~5m, b:old 1x, c -". A member has an ID, an optional build,
// and checkpoints, each with a one-digit index, a letter for its hash, an optional "'" for another epoch
// and an optional age. "-" marks a member that does not respond.
func members(t *testing.T, text string) (out []Member) {
	t.Helper()
	for member := range strings.SplitSeq(text, ",") {
		fields := strings.Fields(member)
		m := Member{Checks: true}
		m.ID, m.Build, _ = strings.Cut(fields[0], ":")
		for _, field := range fields[1:] {
			if field == "-" {
				m.Checks = false
				continue
			}
			field, age, hasAge := strings.Cut(field, "~")
			c := Checkpoint{Position: Position{Epoch: field[2:]}}
			c.Hash[0] = field[1]
			var err error
			if c.Index, err = strconv.ParseUint(field[:1], 10, 64); err != nil {
				t.Fatal(err)
			}
			if c.Age, err = time.ParseDuration(age); hasAge && err != nil {
				t.Fatal(err)
			}
			m.Checkpoints = append(m.Checkpoints, c)
		}
		out = append(out, m)
	}
	return out
}

// summary gives the age of an agreement, "?" for none, or a difference with its index and other side.
func summary(s Status, now time.Time) string {
	text := "?"
	if !s.AgreedAt.IsZero() {
		text = now.Sub(s.AgreedAt).String()
	}
	if d := s.Difference; d != nil {
		text = fmt.Sprintf("split@%d:%s", d.Index, strings.Join(d.From, ""))
		if d.FromMajority {
			text = strings.Replace(text, "split", "odd", 1)
		}
		if !d.SameBuild {
			text += "/builds"
		}
	}
	if s.Overdue {
		text += "/overdue"
	}
	return text
}

func TestTracker(t *testing.T) {
	type step struct {
		after         time.Duration
		members, want string
	}
	const minute = time.Minute
	for name, steps := range map[string][]step{
		"an idle cluster agrees now": {
			{0, "a 1x, b 1x, c 1x", "0s 0s 0s"},
			{600 * minute, "a 1x, b 1x, c 1x", "0s 0s 0s"},
		},
		"the newest checkpoint of a majority counts": {
			{0, "a 1x~9m 2y~2m 3z, b 1x~9m 2y~2m, c 1x~9m", "2m0s 2m0s 9m0s"},
		},
		"the agreement of a stuck node ages": {
			{0, "a 1x~9m 2y, b 1x~9m 2y, c 1x", "0s 0s 9m0s"},
		},
		"an agreement outlasts an outage": {
			{0, "a 1x, b 1x, c 1x", "0s 0s 0s"},
			{minute, "a 1x, b 1x, c -", "0s 0s 1m0s"},
		},
		"other epochs are not compared": {
			{0, "a 1x, b 1x, c 1y'", "0s 0s ?"},
		},
		"a difference lasts until a newer agreement": {
			{0, "a 1x 2x, b 1x 2x, c 1x 2y", "0s 0s odd@2:ab"},
			{0, "a 1x 2x, b 1x 2x, c -", "0s 0s odd@2:ab"},
			{0, "a 1x, b -, c 1x 2y", "0s 0s odd@2:ab"},
			{0, "a, b, c", "0s 0s odd@2:ab"},
			{0, "a 3x, b 3x, c 3x", "0s 0s 0s"},
		},
		"a new disk ends a difference": {
			{0, "a 1x, b 1x, c 1y", "0s 0s odd@1:ab"},
			{0, "a 1x, b 1x, d", "0s 0s ?"},
		},
		"builds": {
			{0, "a:old 1x, b:old 1x, c 1y", "0s 0s odd@1:ab/builds"},
			{0, "a:old 2x, b 2x, c 2y", "0s 0s odd@2:ab"},
		},
		"three hashes have no majority": {
			{0, "a 1x, b 1y, c 1z", "split@1:bc split@1:ac split@1:ab"},
		},
		"a split ends with the removal of the other side": {
			{0, "a 1x, b 1y", "split@1:b split@1:a"},
			{0, "a 1x", "?"},
		},
		"silent members count against a majority": {
			{0, "a 1x, b 1x, c 1y, d -, e -", "split@1:c split@1:c split@1:ab ? ?"},
		},
		"two corrupt nodes do not clear each other": {
			{0, "a 1x, b 1x, c 1x, d 1y, e 1y", "0s 0s 0s odd@1:abc odd@1:abc"},
			{0, "a -, b -, c -, d 1y 2y, e 1y 2y", "0s 0s 0s odd@1:abc odd@1:abc"},
		},
		"a good node is not blamed while the third hashes": {
			{0, "a 1x, b 1x, c 1y", "0s 0s odd@1:ab"},
			{0, "a 1x 2x, b 1x, c 1y 2y", "0s 0s odd@1:ab"},
			{minute, "a 1x 2x, b 1x 2x, c 1y 2y", "0s 0s odd@2:ab"},
			{9 * minute, "a 2x 3x, b 2x, c 2y 3y", "0s 0s odd@2:ab"},
		},
		"a good node is not blamed when its witness stops": {
			{0, "a 1x, b 1x, c 1y", "0s 0s odd@1:ab"},
			{0, "a 1x, b -, c 1y", "0s 0s odd@1:ab"},
		},
		"a node that restarts corrupt loses its agreement": {
			{0, "a 1x, b 1x, c 1x", "0s 0s 0s"},
			{0, "a 1x, b -, c 1y", "0s 0s split@1:a"},
		},
		"an old agreement does not hide a split": {
			{0, "a 1x 2x, b 1x 2y, c 1x", "0s 0s 0s"},
			{2 * minute, "a 1x 2x, b 1x 2y, c 1x", "split@2:b split@2:a 0s"},
		},
		"a node is overdue after an hour": {
			{0, "a 1x, b 1x, c", "0s 0s ?"},
			{59 * minute, "a 1x, b 1x, c", "0s 0s ?"},
			{minute, "a 1x, b 1x, c", "0s 0s ?/overdue"},
			{0, "a 1x, b 1x, c 1x", "0s 0s 0s"},
		},
		"old checkpoints do not keep a cluster green": {
			{0, "a 1x, b 1x", "0s 0s"},
			{60 * minute, "a 1x~1h, b 1x~1h", "1h0m0s/overdue 1h0m0s/overdue"},
		},
		"an outage neither counts as overdue nor resets the hour": {
			{0, "a 1x, b 1x, c", "0s 0s ?"},
			{40 * minute, "a 1x, b 1x, c", "0s 0s ?"},
			{600 * minute, "a 1x, b 1x, c -", "0s 0s ?"},
			{600 * minute, "a 1x, b 1x, c", "0s 0s ?"},
			{20 * minute, "a 1x, b 1x, c", "0s 0s ?/overdue"},
		},
		"a node without a peer that checks is never overdue": {
			{0, "a 1x", "?"},
			{600 * minute, "a 1x", "?"},
			{600 * minute, "a 1x, b -, c -", "? ? ?"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			tracker, now := NewTracker(DefaultPeriod), time.Now()
			for i, s := range steps {
				now = now.Add(s.after)
				all := members(t, s.members)
				statuses := tracker.Observe(now, all)
				var got []string
				for _, m := range all {
					got = append(got, summary(statuses[m.ID], now))
					if at := tracker.AgreedAt(m.ID); !at.Equal(statuses[m.ID].AgreedAt) {
						t.Errorf("step %d: AgreedAt(%s) is %s, but the status is %+v", i, m.ID, at, statuses[m.ID])
					}
				}
				if strings.Join(got, " ") != s.want {
					t.Fatalf("step %d (%s): %s, want %s", i, s.members, strings.Join(got, " "), s.want)
				}
			}
		})
	}
}
