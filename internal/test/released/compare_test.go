package released_test

import (
	"encoding/json"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/internal/test/released"
)

// place is where a node of the test has its data from.
type place int

const (
	inFolder place = iota
	inBackup
	inArchive
)

// has reports whether the answer to a path comes from there.
func (p place) has(path string) bool {
	switch path {
	case "/api/v1/cluster", "/api/v1/cluster/archive", "/api/v1/status": // of the running node
		return false
	case "/api/v1/cluster/read-only": // a new cluster takes writes
		return p == inFolder
	}
	if strings.HasSuffix(path, "/join-tokens") { // a new cluster drops them
		return p == inFolder
	}
	if _, resource := splitTenant(path); strings.HasPrefix(resource, "secrets/") && p == inBackup {
		return true // including the history, to which a renewal moves the recorded version
	}
	archived := false
	for _, part := range []string{"/reports/", "/audit", "/history", "/events", "/fleets/deleted"} {
		archived = archived || strings.Contains(path, part)
	}
	return archived == (p == inArchive)
}

// comparison has the circumstances of one response of a node that has opened a record.
type comparison struct {
	record *record
	in     place
	path   string
	// started is just before the node started, and received just after it responded.
	started, received time.Time
	// secret is set for the history of a secret. It is the current version, read before the history.
	secret object
}

// differences returns the recorded values that a response has lost. It modifies the response.
func (c comparison) differences(now object) []string {
	old := c.record.response(c.path)
	if c.in == inBackup {
		eachPair(old, now, c.rewind)
	}
	_, resource := splitTenant(c.path)
	collection, rest, _ := strings.Cut(resource, "/")
	switch collection {
	case "agents":
		eachPair(old, now, silentAgent)
	case "proxies":
		eachPair(old, now, silentAgent)
		eachPair(old, now, c.expireProxy)
		eachPair(old, now, c.endRestartLoop)
	case "join-tokens", "fleets":
		eachPair(old, now, c.expireJoinToken)
	case "certificates":
		eachPair(old, now, c.ageCertificate)
	case "secrets":
		eachPair(old, now, c.renewSecret)
		if name, ok := strings.CutSuffix(rest, "/history"); ok {
			c.renewHistory(name, old, now)
		}
	case "reports":
		eachPair(old, now, c.futurePresence)
	case "expiries":
		c.ageExpiries(old, now)
	}
	if strings.Contains(c.path, "/audit?") {
		c.dropNewAuditEntries(old, now)
	}
	if strings.HasSuffix(c.path, "/traffic") {
		eachPair(old, now, dropMetricsHint)
	}
	c.in.settle(c.path, old, now)
	return released.Missing(old, now)
}

// dropNewAuditEntries removes the test's own actions from the audit log, such as finalizing. It also
// removes bindings and tokens from a tenant's log, if the recorded release did not list them. They
// are that log's only entries without a tenant.
func (c comparison) dropNewAuditEntries(old, now object) {
	hasNoTenant := func(entry object) bool { return entry["tenant"] == "" }
	lackedGrants := strings.HasPrefix(c.path, tenantsPath) && !slices.ContainsFunc(children(old, "items"), hasNoTenant)
	setItems(now, slices.DeleteFunc(children(now, "items"), func(entry object) bool {
		when := at(entry["at"])
		isOwn := when.After(c.started) && when.Before(c.received)
		return isOwn || lackedGrants && hasNoTenant(entry)
	}))
}

// dropMetricsHint keeps the cause in a reason, without the advice, which names the flags of its release.
func dropMetricsHint(old, now object) {
	for _, fields := range []object{old, now} {
		if reason, ok := fields["reason"].(string); ok {
			fields["reason"], _, _ = strings.Cut(reason, "; to enable metrics")
		}
	}
}

const tenantsPath = "/api/v1/tenants/"

// splitTenant returns the tenant of a path and the part after it, or nothing for other paths.
func splitTenant(path string) (tenant, resource string) {
	if rest, ok := strings.CutPrefix(path, tenantsPath); ok {
		tenant, resource, _ = strings.Cut(rest, "/")
	}
	return tenant, resource
}

// recorded returns another recorded response of the same tenant, or nil.
func (c comparison) recorded(resource string) object {
	tenant, _ := splitTenant(c.path)
	return c.record.response(tenantsPath + tenant + resource)
}

// response returns a copy of a recorded response, or nil.
func (r *record) response(path string) object {
	var response object
	_ = json.Unmarshal(r.answers[path], &response) // fails only for a path that was not recorded
	return response
}

// settle removes from both answers what depends on the time of the question, and what a restore changes.
func (p place) settle(path string, old, now map[string]any) {
	if strings.HasPrefix(path, "/api/v1/cluster/events") { // a node that starts adds some
		then, _ := old["items"].([]any)
		items, _ := now["items"].([]any)
		now["items"] = items[:min(len(items), len(then))]
	}
	for _, answer := range []map[string]any{old, now} {
		items, _ := answer["items"].([]any)
		for _, item := range append([]any{answer}, items...) {
			fields, _ := item.(map[string]any)
			if p == inBackup {
				restored(fields)
			}
			if status, ok := fields["status"].(map[string]any); ok && strings.Contains(path, "/sources") && p == inBackup {
				for _, name := range []string{"state", "detail", "since"} { // the leader cannot reach it
					delete(status, name)
				}
			}
			if strings.Contains(path, "/events") { // Postgres keeps microseconds, the node's memory has more for some minutes
				fields["at"] = at(fields["at"]).Truncate(time.Microsecond)
			}
			if strings.Contains(path, "/reports/") {
				delete(fields, "as_of")
				presence(fields)
			}
		}
	}
}

// restored removes what a restore changes: a rollout that was on its way begins anew, and is paused, and its
// proxies are due for the stable revision.
func restored(fields map[string]any) {
	delete(fields, "due")
	if fields["state"] == "Paused" {
		for _, name := range []string{"reason", "started", "steps", "awaits_approval"} {
			delete(fields, name)
		}
	}
}

// presence replaces the average number of connected proxies, which falls until the period is over, by the sum of
// their time, which does not: none is connected any more.
func presence(fields map[string]any) {
	from, to := at(fields["from"]), at(fields["to"])
	if connected, ok := fields["connected"].(float64); ok && !to.IsZero() {
		fields["connected_seconds"] = math.Round(100*connected*to.Sub(from).Seconds()) / 100
		for _, name := range []string{"to", "connected", "disconnected", "availability"} {
			delete(fields, name)
		}
	}
}

// object is a decoded JSON object.
type object = map[string]any

// child returns the object in a field, or nil.
func child(parent object, name string) object {
	o, _ := parent[name].(object)
	return o
}

// children returns the objects of the array in a field.
func children(parent object, name string) []object {
	var objects []object
	items, _ := parent[name].([]any)
	for _, item := range items {
		if o, ok := item.(object); ok {
			objects = append(objects, o)
		}
	}
	return objects
}

func setItems(list object, objects []object) {
	items := make([]any, len(objects))
	for i, o := range objects {
		items[i] = o
	}
	list["items"] = items
}

// eachPair visits the objects that have the same position in two responses, parents first.
func eachPair(old, now object, visit func(old, now object)) {
	if old == nil || now == nil {
		return
	}
	visit(old, now)
	for name := range old {
		eachPair(child(old, name), child(now, name), visit)
		was, is := children(old, name), children(now, name)
		for i := range min(len(was), len(is)) {
			eachPair(was[i], is[i], visit)
		}
	}
}

// at reads a time, the zero time if there is none.
func at(value any) time.Time {
	s, _ := value.(string)
	t, _ := time.Parse(time.RFC3339Nano, s)
	return t
}
