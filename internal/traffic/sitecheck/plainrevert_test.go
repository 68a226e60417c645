package sitecheck

import "testing"

func FuzzRevertMessage(f *testing.F) {
	f.Add(uint64(2), uint64(14), uint64(14), "shop.test /: refused")
	f.Add(uint64(2), uint64(14), uint64(1), "a, revision 1: b")
	f.Fuzz(func(t *testing.T, first, second, asked uint64, reason string) {
		message := revertMessage([]uint64{first, second}, reason)
		got, listed := revertReason(message, asked)
		if got != reason || listed != (asked == first || asked == second) {
			t.Errorf("revision %d in %q: got %q, %t", asked, message, got, listed)
		}
	})
}
