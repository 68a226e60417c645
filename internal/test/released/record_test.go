package released

import (
	"slices"
	"testing"
)

func TestCompare(t *testing.T) {
	recorded := []string{
		"get: default 5", "get: is a command", "put limit: needs to be at most 100", "put: is a command", "put: needs name",
	}
	for name, c := range map[string]struct {
		facts         []string
		broken, added []string
	}{
		"the same":          {facts: recorded},
		"something is gone": {facts: recorded[1:], broken: []string{"gone: get: default 5"}},
		"something is new":  {facts: append([]string{"del: is a command", "del: needs name"}, recorded...), added: []string{"del: is a command", "del: needs name"}},
		"a new need":        {facts: append([]string{"get: needs name"}, recorded...), broken: []string{"new: get: needs name"}},
		"a need less":       {facts: recorded[:4]},
		"a wider bound":     {facts: append([]string{"put limit: needs to be at most 200"}, recorded...), added: []string{"put limit: needs to be at most 200"}},
		"a narrower bound":  {facts: append([]string{"put limit: needs to be at most 50"}, recorded...), broken: []string{"new: put limit: needs to be at most 50"}},
	} {
		t.Run(name, func(t *testing.T) {
			got := compare(recorded, c.facts)
			if !slices.Equal(got.broken, c.broken) || !slices.Equal(got.added, c.added) {
				t.Errorf("broken %q, added %q", got.broken, got.added)
			}
		})
	}
}
