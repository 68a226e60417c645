package fsm_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// numbered returns n resources whose names start with a prefix.
func numbered(url, prefix string, n int) (out []*fsmpb.Resource) {
	for i := range n {
		out = append(out, resource(url, fmt.Sprint(prefix, i), "1"))
	}
	return out
}

func TestGuardsWithDocuments(t *testing.T) {
	t.Parallel()
	routes := slices.Concat(numbered(fsm.TypeDocument, "HTTPRoute/default/", 3), numbered(fsm.TypeDocument, "TCPRoute/default/", 3))
	services := numbered(fsm.TypeDocument, "Service/default/ARoute", 200)
	clusters, configurations := numbered(fsm.TypeCluster, "gateway/", 6), numbered(fsm.TypeRoute, "gateway/tcp-443/", 6)
	ports, raw := numbered(fsm.TypeListener, "gateway/tcp-", 6), numbered(fsm.TypeCluster, "raw", 6)
	for name, c := range map[string]struct {
		had, add, remove []*fsmpb.Resource
		code             fsm.Code
		detail           string
	}{
		"half of the routes go":      {had: routes, remove: routes[3:]},
		"most routes go":             {had: routes, remove: routes[2:], code: fsm.CodeWouldShrink, detail: "2 of its 6 route documents"},
		"other documents go":         {had: services, remove: services},
		"routes move to one backend": {had: slices.Concat(routes, clusters), remove: clusters[1:]},
		"routes become redirects":    {had: slices.Concat(routes, clusters), remove: clusters},
		"one HTTPS listener remains": {had: slices.Concat(routes, configurations), remove: configurations[1:]},
		"routes replace raw ones":    {had: raw, add: slices.Concat(routes, clusters), remove: raw},
		"most raw clusters go":       {had: slices.Concat(routes, raw), remove: raw[1:], code: fsm.CodeWouldShrink, detail: "1 of its 6 clusters"},
		"most ports close":           {had: slices.Concat(routes, ports), remove: ports, code: fsm.CodeWouldShrink, detail: "listeners"},
		"the last port closes":       {had: routes, remove: gateway()[2:], code: fsm.CodeWouldEmpty, detail: "listener"},
		"the last site goes": {
			had: slices.Concat(routes[:2], clusters[:1]), remove: slices.Concat(routes[:2], clusters[:1]),
			code: fsm.CodeWouldEmpty, detail: "cluster",
		},
		"many documents come":    {add: services},
		"a large document comes": {add: []*fsmpb.Resource{document("Namespace/large", strings.Repeat("x", 2<<20))}},
		"many backends come": {
			had: services, add: numbered(fsm.TypeCluster, "gateway/", 100),
			code: fsm.CodeWouldGrow, detail: "from 2 resources (30 bytes) to 102",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := withDocuments(t, slices.Clone(c.had)...)
			command := deleting(translated(c.add...), c.remove...)
			if r := m.do(command); fsm.Code(r.Code) != c.code || !strings.Contains(r.Detail, c.detail) {
				t.Fatalf("got %q (%s), want %q (%s)", r.Code, r.Detail, c.code, c.detail)
			}
			m.ok(forced(deleting(translated(c.add...), c.remove...)))
		})
	}
}

func TestAddsLittleAgreesWithTheGuard(t *testing.T) {
	t.Parallel()
	const mebibyte = 1 << 20
	sized := func(name string, size int) []*fsmpb.Resource {
		return []*fsmpb.Resource{resource(fsm.TypeCluster, name, strings.Repeat("x", size))}
	}
	for name, c := range map[string]struct {
		upsert []*fsmpb.Resource
		little bool
	}{
		"99 resources":                    {numbered(fsm.TypeCluster, "gateway/", 99), true},
		"100 resources":                   {numbered(fsm.TypeCluster, "gateway/", 100), false},
		"a byte less than the limit":      {sized("b", mebibyte-2), true},
		"the limit":                       {sized("b", mebibyte-1), false},
		"a large resource grows a little": {sized("a", mebibyte+100), true},
		"a large resource doubles":        {sized("a", 2*mebibyte), false},
	} {
		m := withDocuments(t, sized("a", mebibyte)...)
		base, _ := m.state.Revision("default", "edge", 0)
		little := base.AddsLittle(c.upsert)
		code := fsm.Code(m.do(translated(c.upsert...)).GetCode())
		if little != c.little || little == (code == fsm.CodeWouldGrow) {
			t.Errorf("%s: AddsLittle is %t, and the change gets %q", name, little, code)
		}
	}
}

func TestAnEmptyFleetTakesAnyNumberOfDocuments(t *testing.T) {
	t.Parallel()
	clusters := numbered(fsm.TypeCluster, "gateway/", 200)
	m := withDocuments(t, clusters...)
	m.ok(forced(replacing(translated())))
	m.refused(fsm.CodeWouldGrow, change("edge", clusters...))
	m.ok(translated(slices.Concat(gateway(), clusters)...))
}

func TestRejectedBeforeIgnoresDocuments(t *testing.T) {
	t.Parallel()
	m := newRolling(t, 3)
	bad := resource(fsm.TypeListener, "l", "bad")
	m.ok(translated(bad, document("Namespace/shop", "1")))
	m.report(rejects(m.proxiesFor(2)[0], 2))
	m.refused(fsm.CodeRejectedBefore, translated(bad, document("Namespace/shop", "another label")))

	// A rollout that changes nothing for proxies can fail too, but that says nothing about documents.
	m.change("2")
	m.change("1")
	m.report(rejects("p00", 5), rejects("p01", 5))
	m.rollBackRejected()
	if len(m.rollout().Rejected) == 0 {
		t.Fatalf("%v", m.rollout())
	}
	m.label("1")
}
