package api_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
)

// setWithOnly returns a set whose field only has a JSON value.
func setWithOnly(only string, entries ...string) string {
	return `{"only":` + only + "," + setOf(entries...)[1:]
}

func TestOnlyHoldsOnEveryRoute(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy, withSealer, withDirectory).withFleet()
	const only = `["*.red.test"]`
	red := plainEntry("a.red.test")
	r.putSites("", setOf(red, plainEntry("b.red.test"), plainEntry("blue.test"))).is(200)
	index := r.ledger.state().Index()
	for _, c := range []struct {
		body string
		code wire.Code
		path string
	}{
		{setWithOnly("null", red), wire.CodeInvalid, "only"},
		{setWithOnly("[]", red), wire.CodeInvalid, "only"},
		{setWithOnly(`"a.red.test"`, red), wire.CodeInvalid, "only"},
		{setWithOnly(`["a.red.test",""]`, red), wire.CodeInvalid, "only[1]"},
		{setWithOnly(only, red, secureEntry("blue.example.com")), wire.CodeOutsideOnly, "sites[1].host"},
		{setWithOnly(only, red, `{"host":"blue.test","delete":true}`), wire.CodeOutsideOnly, "sites[1].host"},
		{`{"access_log":["json"],` + setWithOnly(only, red)[1:], wire.CodeOutsideOnly, "access_log"},
		{setWithOnly(only), wire.CodeWouldPrune, "prune"},
	} {
		r.putSites("?prune=true&force=true", c.body).refused(c.code, c.path)
		r.putSites("?prune=true&force=true&dry_run=true", c.body).refused(c.code, c.path)
		r.post(siteDiffPath+"?prune=true&force=true", c.body).refused(c.code, c.path)
	}
	if r.ledger.state().Index() != index {
		t.Error("a refused set has written something")
	}
	if got := r.putSites("", setWithOnly(only, red)).hasOutcomes().Unlisted; !slices.Equal(got, []string{"b.red.test"}) {
		t.Errorf("the unlisted sites are %q", got)
	}
	r.post(siteDiffPath+"?prune=true", setWithOnly(only, red)).hasOutcomes("b.red.test removed")
	r.putSites("?prune=true", setWithOnly(only, red)).hasOutcomes("b.red.test removed")
}

func TestExportOnly(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy).withFleet()
	sites := setOf(plainEntry("red.test", `"alias":["www.red.test"]`), plainEntry("blue.test"))
	r.putSites("", `{"access_log":["json"],`+sites[1:]).is(200)
	export := decoded[wire.SiteExport](r.get(siteSetPath+"?only=RED.test,*.red.test"), 200)
	set := export.Set
	if fmt.Sprint(set.Only) != "[red.test *.red.test]" || len(set.Sites) != 1 || set.AccessLog != nil || export.Warnings != nil {
		t.Errorf("the export is %+v", export)
	}
	body, _ := json.Marshal(set)
	r.putSites("?prune=true", string(body)).hasOutcomes()
	contains(t, decoded[wire.SiteExport](r.get(siteSetPath+"?only=red.test"), 200).Warnings, "www.red.test")
	for _, query := range []string{"?only=", "?only=red.test,", "?only=*"} {
		r.get(siteSetPath+query).refused(wire.CodeInvalidParameter, "query.only")
	}
}

// providerAt returns the field oidc_providers for https://id.test, with the URL of its token endpoint.
func providerAt(token string) string {
	return fmt.Sprintf(`"oidc_providers":{"https://id.test":{"authorization_endpoint":"https://id.test/a","token_endpoint":%q}}`, token)
}

// exposeWithProvider adds a site that signs in at https://id.test.
func (r *rig) exposeWithProvider(host, token, query string) *reply {
	r.t.Helper()
	body := `{"service":"web","tls":{"mode":"none"},"oidc_issuer":"https://id.test","oidc_client_id":"app","oidc_client_secret":"s3cr3t",` +
		`"oidc_allow":["*"],`
	return r.send(http.MethodPatch, fleetPath+"/sites/"+host+query, body+providerAt(token)+"}", withReview...).is(200)
}

func TestAMovedProviderIsAFinding(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy, withSealer).withFleet()
	r.putSites("", setOf(plainEntry("open.test"))).is(200)
	r.exposeWithProvider("blue.test", "https://id.test/t", "").findsNothing()
	r.exposeWithProvider("red.test", "https://ID.test:443/v2/t", "").findsNothing()
	moved := r.exposeWithProvider("red.test", "https://mock.test/t", "?force=true")
	moved.finds(wire.CodeProviderMoved, "from id.test to mock.test (token_endpoint)", "blue.test, red.test")
	if strings.Contains(reviewed(moved)[0], "open.test") {
		t.Errorf("the finding names a site without a login: %s", reviewed(moved))
	}
	r.exposeWithProvider("red.test", "https://mock.test/t", "").findsNothing()
	r.exposeWithProvider("red.test", "https://mock.test:8443/t", "?probe=off&force=true").finds(wire.CodeProviderMoved, "from mock.test to mock.test:8443")
}

func TestAWriteMovesNoProviderForOtherSites(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy, withSealer).withFleet()
	r.exposeWithProvider("blue.test", "https://old.test/t", "")
	r.exposeWithProvider("blue.test", "https://id.test/t", "").finds(wire.CodeProviderMoved, "blue.test")
	r.exposeWithProvider("red.test", "https://id.test/t", "")

	moved := providerAt("https://mock.test/t")
	for _, query := range []string{"", "?dry_run=true", "?probe=off"} {
		refusal := r.send(http.MethodPatch, fleetPath+"/sites/red.test"+query, "{"+moved+"}")
		refusal.refused(wire.CodeProviderMoved)
		contains(t, refusal.raw, "client secrets of blue.test;", "force")
	}
	entry := func(host string) string {
		return `{"host":"` + host + `","service":"web","tls":{"mode":"none"},"oidc_issuer":"https://id.test","oidc_client_id":"app"}`
	}
	r.putSites("", "{"+moved+","+setOf(entry("red.test"))[1:]).refused(wire.CodeProviderMoved)
	r.putSites("", "{"+moved+","+setOf(entry("red.test"), entry("blue.test"))[1:]).is(200)
}
