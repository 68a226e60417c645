//go:build full

package gateway

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// Hosts with their own certificates have separate filter chains, and so separate copies of the script.
func TestHostsShareThePasswordChecksOfASecret(t *testing.T) {
	proxy := startEdgeProxy(t, "shared-passwords", "")
	f := newFleet(t, proxy.name, proxy.envoy)
	const hosts, perSecond, perClient, guessCost = 12, 40, 8, 8
	var objects []object
	var urls []string
	for i := range hosts {
		host := fmt.Sprintf("h%d.test", i)
		objects = append(objects, ingress(fmt.Sprint("app", i), "auth-type: basic\nauth-secret: "+f.name+"-users",
			host+" Prefix / a", "tls "+host+" site"))
		urls = append(urls, "https://"+host+"/")
	}
	f.migrate(t, false, "", objects...)
	for _, url := range urls {
		f.eventually(t, call{url: url, want: "401"})
	}

	began, checks := time.Now(), 0
	for _, url := range urls {
		for range 4 {
			guess := call{url: url, from: "127.0.0.2", header: basicLogin("ann", strings.Repeat("x", 32*guessCost))}
			switch r := f.send(t.Context(), guess); r.outcome {
			case "401":
				checks += guessCost
			case "429":
			default:
				t.Fatalf("%s: got %s (error: %v)", url, r.outcome, r.err)
			}
		}
	}
	// The guesses may have begun just before the end of a period.
	elapsed := time.Since(began)
	if limit := 2*hosts*perClient + int(perSecond*elapsed.Seconds()); checks > limit {
		t.Errorf("Envoy made %d checks in %s, want at most %d", checks, elapsed, limit)
	}
	for _, url := range urls {
		f.check(t,
			call{url: url, from: "127.0.0.3", header: basicLogin("ann", "typo"), want: "401"},
			call{url: url, from: "127.0.0.3", header: basicLogin("ann", "secret"), want: "a"},
		)
	}
}
