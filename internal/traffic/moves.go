package traffic

import "time"

// applyMoves forgets the requests of the routes whose names have lost their rule.
func (f *fleet) applyMoves(tenant, fleet string, now time.Time) {
	moves := f.store.Journal.Moves(tenant, fleet, now)
	f.mu.Lock()
	defer f.mu.Unlock()
	for name := range f.moves.Advance(moves) {
		r := f.rows[Route][name]
		if r == nil {
			continue
		}
		if r.history != nil {
			clear(r.history[:])
		}
		r.lastError = time.Time{}
		r.lastSuccess, r.lastUnanswered = 0, 0
		r.reused = true
	}
}

// predates reports whether the latest report began while a route's name denoted another rule.
func (s *Stream) predates(r *row) bool {
	return r.route && s.fleet.moves.Of(r.name).Follows(s.revision)
}
