package released_test

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"
)

const defaultTenant = tenantsPath + "default"

// comparisonAfter returns the circumstances of a node that starts some days after the recording.
func (r *record) comparisonAfter(days int, in place, path string) comparison {
	recorded := at(r.response("/api/v1/cluster/read-only")["since"])
	started := recorded.Add(time.Hour).AddDate(0, 0, days)
	return comparison{record: r, in: in, path: path, started: started, received: started.Add(time.Minute)}
}

// clone returns a deep copy of decoded JSON.
func clone(value any) any {
	switch value := value.(type) {
	case object:
		fields := maps.Clone(value)
		for name, field := range fields {
			fields[name] = clone(field)
		}
		return fields
	case []any:
		items := slices.Clone(value)
		for i, item := range items {
			items[i] = clone(item)
		}
		return items
	}
	return value
}

// losses returns what a lost value could look like: absent, empty, or without an item.
func losses(value any) []any {
	lost := []any{nil}
	switch value := value.(type) {
	case nil:
		return nil
	case string:
		if value != "" {
			lost = append(lost, "")
		}
	case float64:
		if value != 0 {
			lost = append(lost, 0.0)
		}
	case []any:
		if len(value) > 0 {
			lost = append(lost, value[1:])
		}
	}
	return lost
}

// wantLossesReported loses each field of an acceptable response in turn, except for those in ignored.
func (c comparison) wantLossesReported(t *testing.T, response object, ignored ...string) {
	t.Helper()
	differences := func() []string { return c.differences(clone(response).(object)) }
	if lost := differences(); len(lost) > 0 {
		t.Fatalf("%s at %s: the complete response differs: %q", c.path, c.started, lost)
	}
	eachPair(response, response, func(fields, _ object) {
		for name, value := range fields {
			if slices.Contains(ignored, name) {
				continue
			}
			for _, lost := range losses(value) {
				fields[name] = lost
				if len(differences()) == 0 {
					t.Errorf("%s at %s: %s changed from %v to %#v unnoticed", c.path, c.started, name, value, lost)
				}
			}
			fields[name] = value
		}
	})
}

// TestLostValuesAreReported checks that the rules in clock_test.go hide no loss of data.
func TestLostValuesAreReported(t *testing.T) {
	t.Parallel()
	all := records(t)
	r := &all[len(all)-1]

	t.Run("on any date", func(t *testing.T) {
		for _, resource := range []string{
			"/agents", "/certificates", "/expiries", "/fleets/edge/revisions/1", "/fleets/edge/status", "/issuers/home",
			"/join-tokens", "/proxies/agent-3", "/secrets/edge-tls", "/secrets/nas", "/secrets/nas/history",
		} {
			path := defaultTenant + resource
			for _, days := range []int{-365, 0, 62, 20 * 365} {
				r.comparisonAfter(days, inFolder, path).wantLossesReported(t, r.response(path), "report_pending")
				r.comparisonAfter(days, inBackup, path).wantLossesReported(t, r.response(path), "report_pending", "due")
			}
		}
	})

	for name, change := range laterChanges(r) {
		t.Run(name, func(t *testing.T) {
			path := defaultTenant + change.resource
			changed := func(c comparison) object {
				response := r.response(path)
				change.apply(response, func(days int) string { return c.started.AddDate(0, 0, days).Format(time.RFC3339Nano) })
				return response
			}
			due := r.comparisonAfter(change.days, inBackup, path)
			due.secret = object{"at": due.started.Format(time.RFC3339Nano)}
			due.wantLossesReported(t, changed(due), "report_pending", "due")
			early := r.comparisonAfter(0, inBackup, path)
			if len(early.differences(changed(early))) == 0 {
				t.Error("the change is also accepted on the day of the recording")
			}
		})
	}
}

// laterChange is a change that a restored node makes some days after the recording.
type laterChange struct {
	resource string
	days     int
	// apply edits the recorded response. Its second argument returns the node's time plus some days.
	apply func(response object, after func(days int) string)
}

func laterChanges(r *record) map[string]laterChange {
	return map[string]laterChange{
		"rewound revision": {"/fleets/edge/revisions/1", -60, func(revision object, after func(int) string) {
			revision["at"] = after(0)
		}},
		"renewed certificate": {"/certificates/nas", 62, func(certificate object, after func(int) string) {
			maps.Copy(child(certificate, "status"), object{"expires": after(90), "renews": after(60)})
		}},
		"expired certificate": {"/certificates/nas", 91, func(certificate object, _ func(int) string) {
			child(certificate, "status")["state"] = "ordering"
			delete(child(certificate, "status"), "renews")
		}},
		"renewed secret": {"/secrets/nas", 62, func(secret object, after func(int) string) {
			maps.Copy(secret, object{"at": after(0), "index": 999.0, "version": "999-new"})
			maps.Copy(leaf(secret), object{"fingerprint": "new", "serial": "new", "not_before": after(0), "not_after": after(90)})
		}},
		"replaced version": {"/secrets/nas/history", 62, func(history object, after func(int) string) {
			secret := r.response(defaultTenant + "/secrets/nas")
			replaced := object{"n": 2.0, "until": after(0)}
			for _, name := range strings.Fields("at by certificates key_id kind version") {
				replaced[name] = secret[name]
			}
			placeholder := children(history, "items")[0]
			setItems(history, []object{replaced, placeholder})
		}},
		"near expiry": {"/expiries", 85, func(list object, _ func(int) string) {
			children(list, "items")[0]["soon"] = true
		}},
		"expired join token": {"/join-tokens", 20 * 365, func(list object, _ func(int) string) {
			for _, token := range children(list, "items") {
				if token["state"] == "active" {
					token["state"] = "expired"
				}
			}
		}},
	}
}
