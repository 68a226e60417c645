package api_test

import (
	"bytes"
	"net/http"
	"reflect"
	"strconv"
	"testing"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// apiRequest is a request that a table of tests sends.
type apiRequest struct{ method, path, body string }

// A repeated write gets its first response, apart from advice, and changes nothing, whatever has happened
// in between.
func TestReplayEqualsFirstResponse(t *testing.T) {
	t.Parallel()
	const (
		put, post, patch, remove = http.MethodPut, http.MethodPost, http.MethodPatch, http.MethodDelete

		tenant      = "/api/v1/tenants/default"
		secret      = secretsPath + "/key"
		certificate = certificatesPath + "/shop"
		source      = tenant + "/sources/registry"
	)
	addSite, removeSite := apiRequest{patch, exposedPath, plainSite}, apiRequest{remove, exposedPath, ""}
	addIssuer := apiRequest{put, issuersPath + "/le", terms}
	addCertificate, removeCertificate := apiRequest{put, certificate, `{"names":["shop.example.com"]}`}, apiRequest{remove, certificate, ""}
	addToken := apiRequest{put, tokenPath + "ci", `{"role":"viewer"}`}
	putSecret := func(value string) apiRequest {
		return apiRequest{put, secret, `{"generic_secret":{"secret":{"inline_string":"` + value + `"}}}`}
	}
	putEndpoints := apiRequest{put, tenant + "/endpoints/web", `{"endpoints":[{"lb_endpoints":[{"endpoint":{"address":
		{"socket_address":{"address":"10.0.0.5","port_value":80}}}}]}]}`}
	putCredential := func(address string) apiRequest {
		return apiRequest{put, secretsPath + "/consul", `{"for":"` + address + `","token":"t"}`}
	}
	for name, c := range map[string]struct {
		before  []apiRequest
		write   apiRequest
		between []apiRequest
	}{
		"deleting a missing site": {write: removeSite, between: []apiRequest{addSite}},
		"deleting a site":         {[]apiRequest{addSite}, removeSite, []apiRequest{addSite}},
		"creating a site":         {write: addSite, between: []apiRequest{removeSite}},
		"repeating a site":        {[]apiRequest{addSite}, addSite, []apiRequest{{patch, exposedPath, siteOfAnn}}},
		"editing a site with users": {
			[]apiRequest{{patch, exposedPath, siteOfAnn}},
			apiRequest{patch, exposedPath, `{"targets":["10.0.0.6:80"]}`},
			[]apiRequest{{patch, exposedPath, `{"basic_auth_user":["bob"]}`}},
		},
		"an empty patch of a tenant": {write: apiRequest{patch, tenant, `{}`}},
		"rolling back endpoints": {
			[]apiRequest{putEndpoints, {remove, putEndpoints.path, ""}},
			apiRequest{post, putEndpoints.path + "/rollback", `{}`},
			nil,
		},
		"rolling back a secret": {
			[]apiRequest{putSecret("1"), putSecret("2")},
			apiRequest{post, secret + "/rollback", `{}`},
			[]apiRequest{{remove, secret, ""}},
		},
		"ordering a certificate": {[]apiRequest{addIssuer}, addCertificate, []apiRequest{removeCertificate, {remove, addIssuer.path, ""}}},
		"renewing a certificate": {
			[]apiRequest{addIssuer, addCertificate}, apiRequest{post, certificate + "/renew", ""}, []apiRequest{removeCertificate},
		},
		"adding a source": {
			[]apiRequest{putCredential("https://consul.test")},
			apiRequest{put, source, `{"consul":{"address":"https://consul.test","secret":"consul"},"services":{"db":{}}}`},
			[]apiRequest{{remove, source, ""}, putCredential("https://other.test")},
		},
		"revoking a token":      {before: []apiRequest{addToken}, write: apiRequest{remove, addToken.path, ""}},
		"revoking a credential": {[]apiRequest{addToken}, apiRequest{put, revokedTokenPath + "ci", `{}`}, []apiRequest{addToken}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newSitesRig(t)
			sendAll := func(requests []apiRequest, header ...string) (last *reply) {
				t.Helper()
				for _, x := range requests {
					if last = r.send(x.method, x.path, x.body, header...); last.status >= 300 {
						t.Fatalf("%s: %s", last.what, last.raw)
					}
				}
				return last
			}
			sendAll(c.before)
			first := sendAll([]apiRequest{c.write}, wire.HeaderIdempotencyKey, "k")
			sendAll(c.between)
			events := r.ledger.state().Seq()
			again := sendAll([]apiRequest{c.write}, wire.HeaderIdempotencyKey, "k").is(first.status)
			if !bytes.Equal(again.raw, first.raw) || again.header.Get(wire.HeaderReplayed) != "true" {
				t.Errorf("the first response is\n%sand the second, with the headers %v, is\n%s", first.raw, again.header, again.raw)
			}
			if r.ledger.state().Seq() != events {
				t.Error("the repeated request has changed something")
			}
		})
	}
}

// These writes find their object first, because its fleet decides whether the caller may change it.
func TestReplayOutlivesTheObjectOfAFleet(t *testing.T) {
	t.Parallel()
	r := newRig(t, withSecret, withEnrolment).withBindings()
	root := []string{"Authorization", mint(t, "root", "", "admin")}
	ann := mint(t, "ann", "default", "admin", func(c *api.Claims) { c.Fleet = "edge" })
	r.join(decoded[wire.JoinTokenCreated](r.put(joinTokenPath+"k?create=true", "", root...), 201).Token, "a")
	r.put(bindingPath+"bob", `{"subject":"bob","role":"viewer","tenant":"default","fleet":"edge"}`, root...).is(201)
	connect(t, r.ledger, "default", "edge", "p", "10.0.0.1:1", 1)
	gone := &fsmpb.ProxyReport_Disconnected_{Disconnected: &fsmpb.ProxyReport_Disconnected{}}
	report(t, r.ledger, 2, &fsmpb.ProxyReport{Tenant: "default", Id: "p", Stream: 1, Report: gone})

	paths := []string{agentsPath + "/a/drain", agentsPath + "/a", bindingPath + "bob", proxiesPath + "/p"}
	remove := func(path, key string) *reply {
		return r.delete(path, "Authorization", ann, wire.HeaderIdempotencyKey, key)
	}
	first := map[string][]byte{}
	for _, path := range paths {
		first[path] = remove(path, path).is(200).raw
	}
	for _, path := range paths {
		if again := remove(path, path); !bytes.Equal(again.raw, first[path]) {
			t.Errorf("%s: the first response is\n%sand the second is\n%s", path, first[path], again.raw)
		}
		remove(path, "new").is(404)
	}
}

func TestReplayOfAFleetPatchOutlivesTheFleet(t *testing.T) {
	t.Parallel()
	r := newRig(t).withFleet()
	patch := func() wire.FleetWritten {
		return decoded[wire.FleetWritten](r.send(http.MethodPatch, fleetPath, `{"labels":{"a":"b"}}`, wire.HeaderIdempotencyKey, "k"), 200)
	}
	first := patch()
	r.delete(fleetPath).is(200)
	if again := patch(); again.Index != first.Index {
		t.Errorf("the repeated request gives %+v, and the first %+v", again, first)
	}
	r.get(fleetPath).refused(wire.CodeFleetNotFound)
}

func TestReplayOfASetDescribesItsSites(t *testing.T) {
	t.Parallel()
	r := newSitesRig(t)
	entry := func(name, service string) string {
		return `{"host":"` + name + `.example.com","service":"` + service + `","tls":{"mode":"none"}}`
	}
	r.putSites("", `{"sites":[`+entry("same", "web")+","+entry("edited", "web")+","+entry("pruned", "web")+`]}`).is(200)
	for round, body := range []string{entry("edited", "api"), entry("edited", "api") + "," + entry("added", "web")} {
		send := func() wire.SitesChanged {
			key := strconv.Itoa(round)
			got := decoded[wire.SitesChanged](r.putSites("?prune=true", `{"sites":[`+entry("same", "web")+","+body+`]}`, wire.HeaderIdempotencyKey, key), 200)
			for i := range got.Sites {
				got.Sites[i].Notices = nil // advice is not repeated
			}
			return got
		}
		first := send()
		r.expose("edited", `{"service":"later"}`)
		if again := send(); !reflect.DeepEqual(again.Sites, first.Sites) || again.Unchanged != 1 || len(again.Sites) != 2 {
			t.Errorf("the repeated request gives %+v, and the first %+v", again, first)
		}
	}
}
