package fsm

import (
	"bytes"
	"iter"
	"slices"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// The most recent versions of each name are always kept. Of older versions, one is kept for each of
// the last pastHours hours: the one that was current for most of that hour. A client that writes
// every second therefore cannot evict a version that worked for days.
//
// No command restores a previous version. Instead, the node that receives the request writes the
// old content again, because Apply cannot decrypt a secret.
const (
	// pastContents is the number of previous versions kept for each secret and for each service's
	// endpoints. Older versions are thinned out to one per hour.
	pastContents = 10
	// pastHours is the retention period for those hourly versions.
	pastHours = 24
	hour      = int64(3600 * 1e9)
)

// pastFleet is the name of the fleet whose history is the past of a tenant's endpoints and secrets. No fleet
// has this name. So the oldest of the past is dropped first when the past is larger than the history of each
// fleet.
const pastFleet = ""

// past has the earlier contents of endpoints and secrets.
type past struct {
	rows  *table[*fsmpb.Past] // tenant, kind, name, number
	byAge *table[*fsmpb.Past] // tenant, until, key of the row; without rows that have no content any more
}

func newPast() past {
	return past{rows: newTable[*fsmpb.Past](), byAge: newTable[*fsmpb.Past]()}
}

// PastEndpoints yields the earlier contents of a service's endpoints, newest first. Deleted endpoints have
// them too.
func (s *State) PastEndpoints(tenant, service string) iter.Seq[*fsmpb.Past] {
	return s.past.newestFirst(endpointsPrefix(tenant, service))
}

// PastSecrets yields the earlier contents of a secret, newest first.
func (s *State) PastSecrets(tenant, name string) iter.Seq[*fsmpb.Past] {
	return s.past.newestFirst(secretPrefix(tenant, name))
}

// DeletedEndpoints yields the last content of each service whose endpoints were deleted, if its name lies after
// the given one, in order.
func (s *State) DeletedEndpoints(tenant, after string) iter.Seq[*fsmpb.Past] {
	return func(yield func(*fsmpb.Past) bool) {
		var last *fsmpb.Past
		deleted := func() bool {
			if last == nil || last.Endpoints.Service == after || !hasContent(last) {
				return false
			}
			_, there := s.Endpoints(tenant, last.Endpoints.Service)
			return !there
		}
		for row := range values(s.past.rows, prefix(tenant, "endpoints"), after) {
			if last != nil && last.Endpoints.Service != row.Endpoints.Service && deleted() && !yield(last) {
				return
			}
			last = row
		}
		if deleted() {
			yield(last)
		}
	}
}

func (p past) newestFirst(under []byte) iter.Seq[*fsmpb.Past] {
	return func(yield func(*fsmpb.Past) bool) {
		for _, row := range slices.Backward(p.of(under)) {
			if hasContent(row) && !yield(row) {
				return
			}
		}
	}
}

// of returns the rows of a name, oldest first.
func (p past) of(under []byte) []*fsmpb.Past {
	// The usual case: the recent versions, an hourly one, and the one that keepPast appends.
	return slices.AppendSeq(make([]*fsmpb.Past, 0, pastContents+2), values(p.rows, under, ""))
}

func endpointsPrefix(tenant, service string) []byte { return prefix(tenant, "endpoints", service) }

func secretPrefix(tenant, name string) []byte { return prefix(tenant, "secret", name) }

// prefixOf returns what the keys of all rows begin with that have the name of this one.
func prefixOf(row *fsmpb.Past) (tenant string, under []byte) {
	if x := row.GetSecret(); x != nil {
		return x.Tenant, secretPrefix(x.Tenant, x.Name)
	}
	e := row.GetEndpoints()
	return e.GetTenant(), endpointsPrefix(e.GetTenant(), e.GetService())
}

func hasContent(row *fsmpb.Past) bool {
	return len(row.GetEndpoints().GetHash())+len(row.GetSecret().GetHash()) > 0
}

func (p *past) insert(row *fsmpb.Past) { p.update(row) }

func (p *past) delete(row *fsmpb.Past) { p.update(nil, row) }

// update inserts added, unless it is nil, and then deletes the dropped rows. One transaction per
// tree copies the nodes that the keys share only once.
func (p *past) update(added *fsmpb.Past, dropped ...*fsmpb.Past) {
	rows, byAge := beginTxn(p.rows), beginTxn(p.byAge)
	if added != nil {
		at, age := pastKeys(added)
		rows.Insert(at, added)
		if hasContent(added) {
			byAge.Insert(age, added)
		}
	}
	for _, row := range dropped {
		at, age := pastKeys(row)
		rows.Delete(at)
		byAge.Delete(age)
	}
	p.rows, p.byAge = rows.Commit(), byAge.Commit()
}

// pastKeys returns the keys of a row in past.rows and past.byAge.
func pastKeys(row *fsmpb.Past) (at, age []byte) {
	tenant, under := prefixOf(row)
	at = append(under, numberKey(row.Number)...)
	return at, slices.Concat(prefix(tenant), numberKey(uint64(row.Until)), at)
}

// pastBytes counts no row that has lost its content: such a row cannot make room, and its name has a row
// that counts.
func (s *State) pastBytes(row *fsmpb.Past) uint64 {
	if !hasContent(row) {
		return 0
	}
	_, under := prefixOf(row)
	return s.endpointsBytes(row.Endpoints) + s.secretBytes(row.Secret) + rowBytes/4 + 2*uint64(len(under)) // two trees have it
}

// countPast notes that the past of a tenant takes more memory, or less.
func (b *budget) countPast(tenant string, old, now uint64) {
	u, _ := b.tenants.Get(key(tenant))
	b.replace(tenant, Usage{History: old, past: old}, Usage{History: now, past: now})
	b.moveHistory(tenant, pastFleet, u.past, u.past-old+now)
}

// keepPast keeps content that is about to be replaced or deleted.
func (t *transition) keepPast(row *fsmpb.Past) {
	if t.level < LevelBounds {
		return
	}
	tenant, under := prefixOf(row)
	rows := t.past.of(under)
	row.Number, row.Until = 1, t.stamp
	if n := len(rows); n > 0 {
		row.Number = rows[n-1].Number + 1
	}
	dropped, freed := t.passing(append(rows, row)), uint64(0)
	for _, old := range dropped {
		freed += t.pastBytes(old)
	}
	t.past.update(row, dropped...)
	t.budget.countPast(tenant, freed, t.pastBytes(row))
	t.trimHistory(tenant, pastFleet)
}

// passing returns the rows of a name that need not stay.
func (t *transition) passing(rows []*fsmpb.Past) []*fsmpb.Past {
	stays := make([]bool, len(rows))
	earliest := t.stamp
	for i, row := range rows {
		stays[i] = hasContent(row) && i >= len(rows)-pastContents
		earliest = min(earliest, writtenAt(row))
	}
	if len(rows) > pastContents {
		for h := t.stamp/hour - pastHours + 1; h <= t.stamp/hour; h++ {
			if (h+1)*hour <= earliest {
				continue // no row existed yet
			}
			if i := longestIn(h, rows); i >= 0 {
				stays[i] = true
			}
		}
	}
	var out []*fsmpb.Past
	for i, row := range rows {
		if !stays[i] {
			out = append(out, row)
		}
	}
	return out
}

// longestIn returns the index of the content that was there for most of an hour, -1 for none.
func longestIn(h int64, rows []*fsmpb.Past) int {
	longest, found := int64(0), -1
	for i, row := range rows {
		if took := min(row.Until, (h+1)*hour) - max(writtenAt(row), h*hour); took > 0 && took >= longest && hasContent(row) {
			longest, found = took, i
		}
	}
	return found
}

// writtenAt returns when the content of a row was written. A row has either endpoints or a secret.
func writtenAt(row *fsmpb.Past) int64 { return row.GetEndpoints().GetAt() + row.GetSecret().GetAt() }

func (t *transition) dropPast(row *fsmpb.Past) {
	tenant, _ := prefixOf(row)
	t.past.delete(row)
	t.budget.countPast(tenant, t.pastBytes(row), 0)
}

// forgetOldestPast drops the oldest content of a tenant's past. If it was the newest one of a name that is
// still there, its number stays.
func (t *transition) forgetOldestPast(tenant string) bool {
	row, ok := first(t.past.byAge, prefix(tenant))
	if !ok {
		return false
	}
	t.dropPast(row)
	_, under := prefixOf(row)
	if others := t.past.of(under); len(others) > 0 && others[len(others)-1].Number > row.Number {
		return true
	}
	left := &fsmpb.Past{Number: row.Number}
	if x := row.Secret; x != nil {
		left.Secret = &fsmpb.Secret{Tenant: x.Tenant, Name: x.Name}
		_, ok = t.Secret(x.Tenant, x.Name)
	} else {
		left.Endpoints = &fsmpb.Endpoints{Tenant: row.Endpoints.Tenant, Service: row.Endpoints.Service}
		_, ok = t.Endpoints(row.Endpoints.Tenant, row.Endpoints.Service)
	}
	if ok {
		t.past.insert(left)
	}
	return true
}

// dropPastSecrets forgets what a secret was before: it may be deleted because somebody has stolen it.
func (t *transition) dropPastSecrets(tenant, name string) {
	for _, row := range t.past.of(secretPrefix(tenant, name)) {
		t.dropPast(row)
	}
}

// dropPastOf forgets the past of a tenant.
func (t *transition) dropPastOf(tenant string) {
	for row := range values(t.past.rows, prefix(tenant), "") {
		t.dropPast(row)
	}
}

// keepReplaced adds to the past the endpoints that a restore has replaced or removed. present is the state
// before it. They may be newer than anything in the backup. A tenant that is another one than before does not get
// them.
func (t *transition) keepReplaced(present *State) {
	for e := range values(present.endpoints, nil, "") {
		was, _ := present.Tenant(e.Tenant)
		is, ok := t.Tenant(e.Tenant)
		if !ok || is.CreatedIndex != was.GetCreatedIndex() || is.FirstSeq != was.GetFirstSeq() {
			continue
		}
		now, _ := t.Endpoints(e.Tenant, e.Service)
		if own := WrittenByHand(e); own != nil && !bytes.Equal(WrittenByHand(now).GetHash(), own.Hash) {
			t.keepPast(&fsmpb.Past{Endpoints: own})
		}
	}
}
