package restarts

import (
	"cmp"
	"slices"
	"time"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// findWidespreadCrash reports whether a tenth of the fleet has restarted, and a third of those proxies
// repeatedly. Without the latter, one sick proxy would turn a rolling restart into a crash.
//
// typical is the proxy with the median revision. A canary would accuse a newer write, which the other
// proxies have never had.
func (j *Judgement) findWidespreadCrash() (typical restarted, found bool) {
	var fast []restarted
	for _, p := range j.restarted {
		mayBeVictim := j.isFast(p) && !j.looksPlanned(p)
		if mayBeVictim && j.history(p) < sickRestarts && !j.defiesRollback(p) {
			fast = append(fast, p)
		}
	}
	victims := j.countFirstVictims()
	all, repeated := len(j.restarted)+victims, len(fast)+victims
	areMany := all >= minWidespread && isTenth(all, j.connected)
	if len(fast) == 0 || !areMany || repeated*3 < all {
		return restarted{}, false
	}
	slices.SortStableFunc(fast, func(a, b restarted) int {
		return cmp.Compare(a.previous().Revision, b.previous().Revision)
	})
	return fast[len(fast)/2], true
}

// isFast reports whether a proxy has just restarted again, soon after its previous restart.
func (j *Judgement) isFast(p restarted) bool {
	return p.isRepeated() && p.uptime() < steadyTime && j.age(p.last().At) < steadyTime
}

// looksPlanned reports whether a proxy's repeated restarts make no loop, and include an orderly stop.
// Only mTLS shows that. Without it, waiting for a loop would hold the first victims of a widespread
// crash, and delay its rollback by minutes.
func (j *Judgement) looksPlanned(p restarted) bool {
	usesMTLS := p.GetCredential() != nil
	return usesMTLS && !p.hasCrashedTwice() && !j.loops(p)
}

// countFirstVictims counts the proxies that have just been held after a quick crash. They may be the first
// victims of a widespread one.
func (j *Judgement) countFirstVictims() int {
	if j.age(j.judgedUntil()) < excuseTime {
		return 0 // the last rollback may not have helped, so they may all be sick
	}
	n := 0
	for _, s := range j.subjects() {
		isNewlyHeld := s.Role == held && j.age(s.Since) < steadyTime
		if !isNewlyHeld || looksSick(s) {
			continue
		}
		record := j.proxy(s)
		p := restarted{record, record.GetRecentRestarts()}
		if j.isFast(p) && p.last().Crashed {
			n++
		}
	}
	return n
}

// defiesRollback reports whether the last rollback has not helped a proxy, which may therefore be sick. It
// has helped if the proxy then stayed up for twice as long as it does now.
func (j *Judgement) defiesRollback(p restarted) bool {
	return slices.ContainsFunc(p.RecentRestarts, func(x *fsmpb.Restart) bool {
		calm := time.Duration(x.At - j.judgedUntil())
		cameSoon := 0 < calm && calm < 2*p.uptime()
		return cameSoon && !x.Ignored && x.Revision >= j.f.Proof.Stable
	})
}
