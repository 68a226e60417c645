package archive

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
)

func TestDenialsAreFoldedByAddressAndMinute(t *testing.T) {
	t.Parallel()
	var got []string
	f := newDenialFolder(func(e wire.AuditEntry) {
		got = append(got, strings.Join([]string{e.Address, e.Tenant, e.By, e.Detail}, "|"))
	})
	want := func(entries ...string) {
		t.Helper()
		if !slices.Equal(got, entries) {
			t.Fatalf("got %q, want %q", got, entries)
		}
		got = nil
	}
	now := time.Now()
	pass := func(d time.Duration) {
		now = now.Add(d)
		f.endPeriods(now)
	}
	deny := func(address, tenant, by string) {
		f.add(wire.AuditEntry{Address: address, Tenant: tenant, By: by, Detail: "no"}, now)
	}

	for range 3000 {
		deny("a", "shop", "ci"+wire.Unverified)
	}
	deny("b", "shop", "")
	deny("a", "shop", "eve")
	deny("a", "shop", "eve")
	pass(59 * time.Second)
	want("a|shop|ci (unverified)|no", "b|shop||no", "a|shop|eve|no", "a|shop|eve|no")
	pass(time.Second)
	want("a|shop|ci (unverified)|2999 denials in a minute, the last: no")

	deny("a", "bank", "")
	deny("a", "shop", "ci"+wire.Unverified)
	deny("a", "shop", "ci"+wire.Unverified)
	want()
	pass(time.Minute)
	want("a|||3 denials in a minute, the last: no")

	pass(time.Minute)
	deny("a", "shop", "")
	want("a|shop||no")

	for i := range maxFoldedAddresses + 99 {
		deny(fmt.Sprint(i), "", "")
	}
	if len(got) != maxFoldedAddresses || len(f.periods) != maxFoldedAddresses+1 {
		t.Fatalf("many addresses have caused %d entries and %d counts", len(got), len(f.periods))
	}
	got = nil
	pass(time.Minute)
	want("|||99 denials in a minute, the last: no")
}
