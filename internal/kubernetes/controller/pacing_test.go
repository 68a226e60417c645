package controller

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"k8s.io/client-go/tools/record"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
)

const siteSecret, oldIngress = "Secret/shop/site", "Ingress/shop/old"

// plainIngress returns an Ingress for HOST.test.
func plainIngress(name, host, annotations string) string {
	return strings.Replace(ingressAt("Ingress/shop/"+name, "/", annotations), "shop.test", "'"+host+".test'", 1)
}

func tlsIngress(name, host, annotations string) string {
	return strings.Replace(plainIngress(name, host, annotations), "rules:", "tls: [{hosts: ['"+host+".test'], secretName: site}], rules:", 1)
}

// pacedFleet returns a paced fleet that serves some objects.
func pacedFleet(t *testing.T, manifests ...string) *fleet {
	gateway := strings.Replace(edgeFor(fromAll, ""), "listeners:", "allowedListeners: {"+fromAll+"}, listeners:", 1)
	f := policyFleet(t, append(manifests, gateway, siteSecret+" type: kubernetes.io/tls")...)
	f.recorder = record.NewFakeRecorder(100)
	f.edit(t, webRoute)
	f.base = f.plan.acceptAll()
	f.pacer.active = true
	return f
}

// edit applies manifests, deletes the objects for which it gets only an ID, and makes a plan.
func (f *fleet) edit(t *testing.T, manifests ...string) {
	for _, manifest := range manifests {
		if strings.Contains(manifest, " ") {
			put(t, f.objects, manifest)
		} else if err := f.objects[kindOf(manifest)].GetIndexer().Delete(f.objects.get(manifest)); err != nil {
			t.Fatal(err)
		}
	}
	f.replan()
}

func TestPacingChoosesChanges(t *testing.T) {
	const bodyLimit = "~proxy-body-size: 8m"
	set := listenerSetWith("shop/set", listenerFor("site", "HTTPS", 443, "set.test"))
	route := "HTTPRoute/shop/route spec: {parentRefs: [{kind: ListenerSet, name: set}], hostnames: [set.test]}"
	// In each case, the HTTPS host new.test is added too.
	for name, c := range map[string]struct {
		edits    []string
		replaces bool
		written  string
	}{
		"nothing else":                {},
		"host without TLS":            {edits: []string{plainIngress("x", "x", "")}, written: "x"},
		"path on a served host":       {edits: []string{tlsIngress("x", "old", "")}, written: "x"},
		"path on a waiting host":      {edits: []string{plainIngress("x", "new", "")}},
		"wildcard for a waiting host": {edits: []string{plainIngress("x", "*", "")}},
		"route on a waiting parent":   {edits: []string{set, route}},
		"harmless edit":               {edits: []string{tlsIngress("old", "old", bodyLimit)}, written: "old"},
		"edit that adds filters":      {edits: []string{tlsIngress("old", "old", bodyLimit)}, replaces: true},
		"new access rule":             {edits: []string{tlsIngress("old", "old", allowOffice)}, replaces: true, written: "old"},
		"protection of a served host": {edits: []string{tlsIngress("x", "plain", allowOffice)}, replaces: true, written: "x"},
		"protection of a new host":    {edits: []string{tlsIngress("x", "x", allowOffice)}},
		"edit of a backend":           {edits: []string{"Service/shop/web" + strings.Replace(httpPorts, "80", "81", 1)}, written: "web"},
		"unrelated deletion":          {edits: []string{oldIngress}},
		"renaming":                    {edits: []string{oldIngress, tlsIngress("x", "old", "")}, written: "x"},
		"successor with TLS":          {edits: []string{"Ingress/shop/plain", tlsIngress("x", "plain", "")}, written: "new x"},
		"edit that loses its backend": {edits: []string{"Service/shop/web", tlsIngress("plain", "plain", "")}, written: "new plain"},
		"end of an ACME challenge":    {edits: []string{"Ingress/shop/solver", tlsIngress("plain", "plain", "")}},
	} {
		f := pacedFleet(t, tlsIngress("old", "old", ""), plainIngress("plain", "plain", ""), plainIngress("solver", "plain", ""))
		f.edit(t, append(c.edits, tlsIngress("new", "new", ""))...)
		var written []string
		for _, id := range f.pace(f.nextChanges(), func([]string) bool { return c.replaces }) {
			written = append(written, f.plan.postponed[id].Name)
		}
		if got := strings.Join(written, " "); got != c.written {
			t.Errorf("%s: wrote %q, want %q", name, got, c.written)
		}
	}
}

func TestChangesThatNeverWait(t *testing.T) {
	const policy = "ClientTrafficPolicy/infra/clients spec: {targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: edge}]"
	site := tlsIngress("x", "x", "")
	for name, c := range map[string]struct{ served, edit string }{
		"protection below a wildcard": {plainIngress("all", "*", ""), tlsIngress("x", "x", allowOffice)},
		"less trust in headers":       {policy + ", clientIPDetection: {xForwardedFor: {numTrustedHops: 1}}}", policy + "}"},
		"removal of a host":           {site, tlsIngress("x", "y", "")},
		"another certificate":         {site, strings.Replace(site, "secretName: site", "secretName: other", 1)},
	} {
		f := pacedFleet(t, c.served, "Secret/shop/other type: kubernetes.io/tls")
		f.edit(t, c.edit)
		if got := f.pace(f.nextChanges(), func([]string) bool { return true }); len(got) != 1 {
			t.Errorf("%s: wrote %q", name, got)
		}
	}
}

func TestPacedSearchDelaysNoAccessRule(t *testing.T) {
	f := pacedFleet(t, tlsIngress("old", "old", ""))
	f.groups = [][]string{{"Ingress/shop/new"}}
	f.edit(t, tlsIngress("new", "new", ""), tlsIngress("old", "old", allowOffice))
	if got := f.pace(f.groups[0], func([]string) bool { return true }); len(got) == 0 {
		t.Error("the search waits, and the access rule behind it")
	}
}

func TestWaitingChangeIsTriedAndReportedOnce(t *testing.T) {
	f := pacedFleet(t)
	f.edit(t, plainIngress("new", "new", ""))
	dryRuns := 0
	replaces := func([]string) bool {
		dryRuns++
		return true
	}
	for range 3 {
		f.pace(f.nextChanges(), replaces)
	}
	if events := len(f.recorder.(*record.FakeRecorder).Events); events != 1 || dryRuns != 1 {
		t.Errorf("got %d Events and %d dry runs", events, dryRuns)
	}
	f.pacer.active = false
	if got := f.pace(f.nextChanges(), replaces); len(got) != 1 || !f.pacer.since.IsZero() {
		t.Errorf("after the pause, the batch has %q, and the wait began at %v", got, f.pacer.since)
	}
}

func TestPacingFindsTheChangeThatReplacesAListener(t *testing.T) {
	f := pacedFleet(t)
	f.edit(t, plainIngress("a", "a", ""), plainIngress("b", "b", ""), plainIngress("c", "c", ""), plainIngress("d", "b", ""))
	got := f.pace(f.nextChanges(), func(changes []string) bool { return slices.Contains(changes, "Ingress/shop/b") })
	if want := []string{"Ingress/shop/a", "Ingress/shop/c"}; !slices.Equal(got, want) {
		t.Errorf("wrote %q, want %q", got, want)
	}
}

func TestPacingKeepsTheGroupOfASearchTogether(t *testing.T) {
	f := pacedFleet(t)
	f.edit(t, tlsIngress("a", "a", ""), plainIngress("b", "b", ""))
	f.groups = [][]string{f.plan.changes()}
	if got := f.pace(f.nextChanges(), func([]string) bool { return false }); len(got) > 0 {
		t.Errorf("wrote only %q", got)
	}
}

func TestTombstoneKeepsListeners(t *testing.T) {
	m := model{siteSecret, "Secret/infra/default", "Secret/shop/users"}
	listeners := func(docs documents) (bodies [][]byte) {
		for _, r := range m.translate(t, docs, wire.FeatureIngressParity) {
			if r.GetTypeUrl() == fsm.TypeListener {
				bodies = append(bodies, r.GetBody())
			}
		}
		slices.SortFunc(bodies, bytes.Compare)
		return bodies
	}
	for _, annotations := range []string{
		"", allowOffice, "~auth-type: basic, ~auth-secret: users", "~proxy-body-size: 8m", "~limit-rps: '5'", "~affinity: cookie",
		"~server-alias: alias.test", "~from-to-www-redirect: 'true'", "~enable-cors: 'true'", "~rewrite-target: /x",
		"~permanent-redirect: 'https://example.com'", "~backend-protocol: GRPC", "~proxy-read-timeout: '5'",
		allowOffice + ", ~ssl-redirect: 'false'",
	} {
		f := pacedFleet(t, tlsIngress("old", "old", annotations))
		before := listeners(f.base)
		f.edit(t, oldIngress, siteSecret)
		if !f.plan.urgent || !slices.EqualFunc(listeners(f.plan.documents), before, bytes.Equal) {
			t.Errorf("%q: the tombstone waits, or changes a listener", annotations)
		}
		const url = "https://old.test/"
		if got := m.responses(t, f.plan.documents, url)[url]; got != "404" {
			t.Errorf("%q: got the response %s", annotations, got)
		}

		f.base = f.plan.documents
		f.base[oldIngress], _ = parseDocument(f.base[oldIngress].document)
		if f.replan().urgent {
			t.Errorf("%q: a new leader changes the tombstone", annotations)
		}
		f.pacer.active = false
		if slices.EqualFunc(listeners(f.replan().documents), before, bytes.Equal) {
			t.Errorf("%q: the filter chain outlasts the pause", annotations)
		}
	}
}

func TestTombstoneYields(t *testing.T) {
	for _, edit := range []string{
		plainIngress("successor", "old", ""),
		plainIngress("wildcard", "*", ""),
		"HTTPRoute/shop/successor spec: {parentRefs: [{namespace: infra, name: edge}], hostnames: [old.test]}",
		edgeFor("", ""),
		edge,
	} {
		f := pacedFleet(t, tlsIngress("old", "old", ""))
		f.edit(t, oldIngress)
		f.base = f.plan.documents
		f.edit(t, edit)
		if f.base[oldIngress] == nil || f.plan.documents[oldIngress] != nil {
			t.Errorf("want a tombstone only until this edit: %s", edit)
		}
	}
}
