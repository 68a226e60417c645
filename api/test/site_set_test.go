package api_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

const (
	siteSetPath  = fleetPath + "/sites"
	siteDiffPath = fleetPath + "/sites-diff"
	// These are the htpasswd lines for the passwords "one" and "two".
	annWithOne = `"basic_auth":"ann:{SHA}/gW83NxJKAEngaXxoqd8u1OY4QY="`
	annWithTwo = `"basic_auth":"ann:{SHA}rXguzax3D8brmmLkT5CHP7l/sms="`
)

// plainEntry returns a site without TLS, with further fields.
func plainEntry(host string, fields ...string) string {
	own := fmt.Sprintf(`"host":%q,"targets":["10.0.0.5:80"],"tls":{"mode":"none"}`, host)
	return "{" + strings.Join(append([]string{own}, fields...), ",") + "}"
}

func secureEntry(host string) string {
	return fmt.Sprintf(`{"host":%q,"targets":["10.0.0.5:80"]}`, host)
}

func setOf(entries ...string) string {
	return `{"accept_terms":true,"sites":[` + strings.Join(entries, ",") + `]}`
}

func (r *rig) putSites(query, body string, header ...string) *reply {
	r.t.Helper()
	return r.send(http.MethodPut, siteSetPath+query, body, header...)
}

// hasOutcomes checks the sites that a set changes, as in "a.test added".
func (r *reply) hasOutcomes(want ...string) wire.SitesChanged {
	r.t.Helper()
	done := decoded[wire.SitesChanged](r, 200)
	var got []string
	for _, o := range done.Sites {
		if o.Op != "" {
			got = append(got, o.Host+" "+o.Op)
		}
	}
	if fmt.Sprint(got) != fmt.Sprint(want) {
		r.t.Fatalf("%s: the outcomes are %q, want %q", r.what, got, want)
	}
	return done
}

func (r *rig) hasCertificate(host string) bool {
	_, exists := r.ledger.state().Certificate("default", host)
	return exists
}

func TestPutSites(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy, withSealer, withDirectory)
	sites := setOf(secureEntry("a.example.com"), secureEntry("b.example.com"), plainEntry("c.test", `"basic_auth_user":["ann"]`))
	added := []string{"a.example.com added", "b.example.com added", "c.test added"}
	preview := r.putSites("?create=true&dry_run=true", sites)
	preview.hasOutcomes(added...)
	if n := strings.Count(string(preview.raw), "issuer default would be created"); n != 1 || r.hasCertificate("a.example.com") {
		t.Errorf("the dry run mentions the issuer %d times, or has ordered a certificate", n)
	}
	first := r.putSites("?create=true", sites).hasOutcomes(added...)
	if first.Change.Revision != 1 || first.Sites[2].Passwords["ann"] == "" || !r.hasCertificate("b.example.com") {
		t.Fatalf("the first set gives %+v", first)
	}

	exported, _ := json.Marshal(decoded[wire.SiteExport](r.get(siteSetPath), 200).Set)
	for _, same := range []string{sites, string(exported)} {
		if again := r.putSites("?prune=true", same).hasOutcomes(); again.Change.Revision != 1 || again.Unchanged != 3 {
			t.Errorf("%s gives %+v", same, again)
		}
	}

	fewer := setOf(secureEntry("a.example.com"), plainEntry("c.test", annWithOne))
	contains(t, r.putSites("", fewer).hasOutcomes("c.test updated").Unlisted, "b.example.com")
	r.putSites("?prune=true", fewer).hasOutcomes("b.example.com removed")
	r.wantRenewed("a.example.com")
	r.putSites("", setOf(plainEntry("c.test", annWithTwo))).hasOutcomes("c.test updated")
	r.putSites("", setOf(plainEntry("c.test", annWithTwo))).hasOutcomes()
	if export := r.get(siteSetPath).is(200).raw; strings.Contains(string(export), "SHA") {
		t.Errorf("the export has a hash: %s", export)
	}
}

func TestSiteSetIsOneRevisionOrNothing(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy, withSealer, withDirectory).withFleet()
	wiki := plainEntry("wiki.test", `"allow":["10.0.0.0/8"]`)
	r.putSites("", setOf(wiki)).hasOutcomes("wiki.test added")
	index, good := r.ledger.state().Index(), secureEntry("new.example.com")
	for _, c := range []struct {
		query, body string
		code        wire.Code
		path        string
	}{
		{"", `{}`, wire.CodeInvalid, "sites"},
		{"", setOf(good, plainEntry("b.test", `"rate_limit":"fast"`)), wire.CodeInvalid, "sites[1].rate_limit"},
		{"", setOf(good, plainEntry("b.test", `"bind":"::"`)), wire.CodeInvalid, "sites[1].bind"},
		{"", setOf(good, plainEntry("NEW.example.com.")), wire.CodeDuplicateName, "sites[1].host"},
		{"", setOf(good, plainEntry("wiki.test", `"delete":true`)), wire.CodeInvalid, "sites[1].delete"},
		{"", setOf(good, `{"host":"b.test"}`), wire.CodeInvalid, "sites[1].targets"},
		{"", setOf(good, `{"host":"b.test","service":"web","tls":{"secret":"missing"}}`), wire.CodeInvalid, "sites[1].tls.secret"},
		{"", setOf(good, secureEntry("*.example.com")), wire.CodeInvalid, "sites[1].tls.issuer"},
		{"?force=true", setOf(good, plainEntry("wiki.test")), wire.CodeWouldOpen, "sites[1]"},
		{"?force=true&prune=true", setOf(good), wire.CodeWouldPrune, "prune"},
		{"?force=true&prune=true", setOf(), wire.CodeWouldPrune, "prune"},
	} {
		r.putSites(c.query, c.body).refused(c.code, c.path)
		if r.ledger.state().Index() != index {
			t.Fatalf("%s has written something", c.body)
		}
	}
	r.putSites("?prune=true", setOf(good, `{"host":"wiki.test","delete":true}`)).hasOutcomes("new.example.com added", "wiki.test removed")
}

func TestSiteSetNamesItsRemovals(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy).withFleet()
	r.putSites("", setOf(plainEntry("a.test", `"allow":["10.0.0.0/8"],"rate_limit":"5/s"`))).is(200)
	opened := `"without":["allow"]`
	hasMistakes(t, decoded[wire.Problem](r.putSites("?probe=refuse", setOf(plainEntry("a.test", opened))), 409).Errors,
		"protection_removed: a.test / loses its rate limit")
	r.putSites("?probe=refuse", setOf(plainEntry("a.test", `"without":["allow","rate-limit"]`))).hasOutcomes("a.test updated")
}

func TestViewersCannotGuessPasswordsWithADiff(t *testing.T) {
	t.Parallel()
	r := newRig(t, withSecret, withEnvoy, withSealer, withDirectory)
	as := func(role string) []string { return []string{"Authorization", mint(t, role, "default", role)} }
	r.putSites("?create=true", setOf(plainEntry("a.test", annWithOne)), as("operator")...).is(200)
	right, wrong := setOf(plainEntry("a.test", annWithOne)), setOf(plainEntry("a.test", annWithTwo))
	r.post(siteDiffPath, right, as("operator")...).hasOutcomes()
	r.post(siteDiffPath, wrong, as("operator")...).hasOutcomes("a.test updated")
	first, second := r.post(siteDiffPath, right, as("viewer")...).is(200), r.post(siteDiffPath, wrong, as("viewer")...).is(200)
	if string(first.raw) != string(second.raw) {
		t.Errorf("a viewer gets %s for the right password, and %s for a wrong one", first.raw, second.raw)
	}
	contains(t, first.raw, "was not compared")
	r.post(siteDiffPath, setOf(secureEntry("b.example.com"), plainEntry("c.test", annWithOne)), as("viewer")...).
		hasOutcomes("b.example.com added", "c.test added")
}

func TestSiteSetRetries(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy, withSealer).withFleet()
	overtakenBy := func(change func()) *rig {
		return newRigOn(t, newNode(r.ledger), withEnvoy, withSealer, func(o *rig, _ *api.Config, d *api.Deps) {
			d.Cluster = overtaken{o.node, sync.OnceFunc(change)}
		})
	}
	const host = "app.example.com"
	key := []string{wire.HeaderIdempotencyKey, "k"}
	r.putSites("", setOf(plainEntry(host)), key...).hasOutcomes(host + " added")

	// The set is planned again, so it keeps an edit that has overtaken it, and still has the last word.
	overtakenBy(func() {
		r.editSite(`"backendRefs":`, `"timeouts":{"request":"7s"},"backendRefs":`)
		r.patchSite("", `{"sticky":true}`).is(200)
	}).putSites("", setOf(plainEntry(host, `"path":["/api=10.0.0.6:80"]`))).hasOutcomes(host + " updated")
	contains(t, r.get(documentsPath+"/"+exposedID).raw, `"7s"`, `"/api"`)
	if spec := decoded[wire.SiteExport](r.get(siteSetPath), 200).Set.Sites[0]; spec.Sticky {
		t.Errorf("the site keeps an option that the set omits: %+v", spec)
	}

	// A login that has just been added is not removed.
	overtakenBy(func() { r.patchSite("", `{"basic_auth_user":["ann"]}`).is(200) }).
		putSites("", setOf(plainEntry(host))).refused(wire.CodeWouldOpen, "sites[0]")

	index := r.ledger.state().Index()
	again := r.putSites("", setOf(plainEntry(host)), key...).hasOutcomes("app.example.com added")
	if again.Change.Revision != 1 || r.ledger.state().Index() != index {
		t.Errorf("the repeated request gives %+v", again)
	}
}

func TestNewSitesNeedNoForce(t *testing.T) {
	t.Parallel()
	r := newSitesRig(t)
	set := func(count int) string {
		var entries []string
		for i := range count {
			entries = append(entries, fmt.Sprintf(`{"host":"s%d.test","targets":["10.0.0.5:80"],"tls":{"mode":"none"}}`, i))
		}
		return `{"sites":[` + strings.Join(entries, ",") + `]}`
	}
	r.putSites("", set(1)).is(200)
	r.putSites("?dry_run=true", set(150)).is(200)
	r.putSites("", set(150)).is(200)

	// Near the quota, only the size of the sites counts. A tenant may have half of the budget.
	size := r.ledger.state().UsedBy("default").Content
	r = newSitesRig(t)
	setBudget := func(bytes uint64) {
		r.ledger.apply(&fsmpb.Command{Op: &fsmpb.Command_SetBudget{SetBudget: &fsmpb.SetBudget{Bytes: bytes}}})
	}
	r.putSites("", set(1)).is(200)
	setBudget(2*size + size/10)
	r.putSites("?dry_run=true", set(150)).is(200)
	setBudget(size)
	r.putSites("", set(150)).refused(wire.CodeQuotaExceeded)

	// The other guards still apply to a set that grows.
	r = newSitesRig(t)
	r.putSites("", set(1)).is(200)
	var listeners []string
	for i := range 4 {
		listeners = append(listeners, fmt.Sprintf(`{"host":":%d","service":"web"}`, 8000+i))
	}
	r.putSites("", `{"sites":[`+strings.Join(listeners, ",")+`]}`).is(200)
	deletions := strings.ReplaceAll(strings.Join(listeners, ","), `"service":"web"`, `"delete":true`)
	r.putSites("", strings.Replace(set(150), "[", "["+deletions+",", 1)).refused(wire.CodeWouldShrink)
}
