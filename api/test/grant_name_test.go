package api_test

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
)

// grantBodies has the start of a request's body, by the path of its kind.
var grantBodies = map[string]string{tokenPath: `{"role":"viewer"`, bindingPath: `{"subject":"ci","role":"viewer"`}

func TestGrantOfAnotherTenantIsNotReplaced(t *testing.T) {
	t.Parallel()
	r := newIssuer(t)
	r.withBindings()
	const acme, other, cluster = `,"tenant":"acme"}`, `,"tenant":"default"}`, `}`
	for path, body := range grantBodies {
		for _, c := range []struct{ first, second, owner string }{
			{acme, other, `tenant "acme"`},
			{acme, cluster, `tenant "acme"`},
			{cluster, acme, "the whole cluster"},
		} {
			r.put(path+"ci", body+c.first, r.root...).is(201)
			refusal := r.put(path+"ci", body+c.second, r.root...).is(409).refused(wire.CodeNameTaken)
			if !strings.Contains(refusal.Detail, c.owner) {
				t.Errorf("%q does not name %s", refusal.Detail, c.owner)
			}
			r.put(path+"ci", body+c.first, r.root...).is(200)

			r.delete(path+"ci", r.root...).is(200)
			r.put(path+"ci", body+c.second, r.root...).is(201)
			r.delete(path+"ci", r.root...).is(200)
		}
	}

	token := r.issue("ci", grantBodies[tokenPath]+acme).Token
	r.put(tokenPath+"ci", grantBodies[tokenPath]+other, r.root...).refused(wire.CodeNameTaken)
	if !r.accepts(token) {
		t.Error("the refused request has ended the token")
	}
}

func TestConcurrentGrantsOfTwoTenants(t *testing.T) {
	t.Parallel()
	r := newIssuer(t)
	r.withBindings()
	for path, body := range grantBodies {
		for round := range 50 {
			statuses := make([]int, 2)
			var requests sync.WaitGroup
			for i, tenant := range []string{"acme", "default"} {
				requests.Go(func() {
					statuses[i] = r.put(fmt.Sprint(path, "ci", round), body+`,"tenant":"`+tenant+`"}`, r.root...).status
				})
			}
			requests.Wait()
			slices.Sort(statuses)
			if !slices.Equal(statuses, []int{201, 409}) {
				t.Fatalf("%s: the statuses are %v", path, statuses)
			}
		}
	}
}
