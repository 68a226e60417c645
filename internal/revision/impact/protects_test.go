package impact

import (
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

func TestProtects(t *testing.T) {
	const site = `a.test targets: ["10.0.0.5:80"]` + plain
	open := rawListener(5432, "tcp_proxy.v3.TcpProxy", "stat_prefix: tcp, cluster: db")
	allow := func(bits string) string {
		rbac := typed("extensions.filters.network.rbac.v3.RBAC", "stat_prefix: db, rules: {policies: {office: {permissions: [{any: true}], "+
			"principals: [{direct_remote_ip: {address_prefix: 10.0.0.0, prefix_len: "+bits+"}}]}}}")
		return strings.Replace(open, "filters: [", "filters: [{name: rbac, typed_config: "+rbac+"}, ", 1)
	}
	for _, c := range []struct {
		name, before, after string
		want                bool
	}{
		{"another backend", site, strings.Replace(site, ":80", ":81", 1), false},
		{"an allow list", site, site + ", allow: [10.0.0.0/8]", true},
		{"a narrower allow list", site + ", allow: [10.0.0.0/8]", site + ", allow: [10.0.0.0/16]", true},
		{"a rate limit", site, site + ", rate_limit: 9/s", true},
		{"a raw allow list", open, allow("8"), true},
		{"a narrower raw allow list", allow("8"), allow("16"), true},
		{"another backend behind a raw allow list", allow("8"), strings.Replace(allow("8"), "cluster: db", "cluster: db2", 1), false},
	} {
		if got := Protects(revisionOf(t, c.before), revisionOf(t, c.after)); got != c.want {
			t.Errorf("%s: got %t", c.name, got)
		}
	}
	for _, via := range carriers {
		before := revisionOf(t, rawFleet(t, via, "", "")...)
		if !Protects(before, revisionOf(t, rawFleet(t, via, "cluster_name: auth}", "cluster_name: spare}")...)) {
			t.Errorf("%s: a change inside the connection manager was missed", via)
		}
		if Protects(before, revisionOf(t, rawFleet(t, via, "weight: 3", "weight: 4")...)) {
			t.Errorf("%s: a weight counts as a protection", via)
		}
	}
}

func TestOnlyProtects(t *testing.T) {
	const site, allow = `a.test targets: ["10.0.0.5:80"]` + plain, ", allow: [10.0.0.0/8]"
	for _, c := range []struct {
		name, before, after string
		want                bool
	}{
		{"an allow list", site, site + allow, true},
		{"another allow list", site + allow, site + ", allow: [0.0.0.0/1]", false},
		{"no allow list", site + allow, site, false},
		{"an allow list and another backend", site, strings.Replace(site, ":80", ":81", 1) + allow, false},
	} {
		if got := OnlyProtects(revisionOf(t, c.before), revisionOf(t, c.after)); got != c.want {
			t.Errorf("%s: got %t", c.name, got)
		}
	}
}

func TestRemovedProtectionKeepsItsKey(t *testing.T) {
	const site = `a.test targets: ["10.0.0.5:80"]` + plain
	removed := RemovedProtections(revisionOf(t, site+", allow: [10.0.0.0/8], rate_limit: 9/s"), revisionOf(t, site))
	if len(removed) != 2 || removed[0].Key == removed[1].Key {
		t.Fatalf("got %v, want two protections", removed)
	}
	moved := strings.Replace(site, ":80", ":81", 1)
	returned := RemovedProtections(revisionOf(t, moved+", allow: [10.0.0.0/16]"), revisionOf(t, moved))
	isReturned := func(x *fsmpb.RemovedProtection) bool { return len(returned) == 1 && x.Key == returned[0].Key }
	if i := slices.IndexFunc(removed, isReturned); i < 0 || !strings.Contains(removed[i].Phrase, "allow list") {
		t.Errorf("%v is not the allow list among %v", returned, removed)
	}
}
