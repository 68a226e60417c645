//go:build full

package gateway

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"strings"
	"testing"
)

func (policies) StickyEndpoint() []scenario {
	const (
		sticky = `metadata: {annotations: {ecp.internal/settings: '{"stickyEndpoint": true}'}}` + "\n"
		check  = "healthCheck: {active: {type: HTTP, interval: 100ms, timeout: 20s, http: {path: /}}}"
		site   = "http://cart.test/"
	)
	a, b, c, sick := backends["a"].address, backends["b"].address, backends["c"].address, ""
	return []scenario{{
		name: "cookies", thenOnOldest: true,
		setup: func(t *testing.T, f *fleet) {
			sick = f.serve(t, "sick-cart", http.NotFoundHandler())
			pool(t, "carts", a, b, sick)
			pool(t, "unchecked-carts", a, "127.0.0.1:1")
		},
		documents: httpGateway + trafficTo("unchecked-carts", "down", sticky) + trafficTo("a", "none", "") +
			strings.Replace(trafficTo("carts", "cart", sticky+check), "rules: [",
				"rules: [{matches: [{path: {value: /api}}], to: c}, {matches: [{path: {value: /same}}], to: carts}, ", 1),
		calls: []call{{url: "http://none.test/", want: "a", gotHeader: headers{"Set-Cookie"}}},
		then: func(t *testing.T, f *fleet) {
			visit := func(url string) (string, *http.Cookie) {
				r := f.send(t.Context(), call{url: url})
				cookie, err := http.ParseSetCookie(r.header.Get("Set-Cookie"))
				if err != nil || cookie.Path != "/" || !cookie.HttpOnly || cookie.MaxAge != 0 {
					t.Fatalf("%s sets the cookie %v: %v", url, cookie, err)
				}
				return r.outcome, cookie
			}
			reaches := func(url, name, value, want string) {
				t.Helper()
				if got := f.outcomes(t, call{url: url, header: headers{"Cookie: " + name + "=" + value}}); got != want {
					t.Errorf("%s with the cookie %s reaches %s, want %s", url, value, got, want)
				}
			}
			naming := func(address string) string {
				return base64.StdEncoding.EncodeToString(fmt.Appendf(nil, "\n%c%s", len(address), address))
			}
			f.awaitOutcomes(t, site, "a b")
			first, cookie := visit(site)
			if _, other := visit(site + "api"); other.Name == cookie.Name {
				t.Error("another backend overwrites the cookie")
			}
			for value, want := range map[string]string{naming(b): "b", naming(c): "a b", naming(sick): "a b", "junk": "a b"} {
				reaches(site, cookie.Name, value, want)
			}
			_, down := visit("http://down.test/")
			reaches("http://down.test/", down.Name, naming("127.0.0.1:1"), "a")

			pool(t, "carts", a, b, c)
			f.awaitOutcomes(t, site, "a b c")
			reaches(site+"same", cookie.Name, cookie.Value, first)
			pool(t, "carts", c)
			f.awaitOutcomes(t, site, "c")
			reaches(site, cookie.Name, cookie.Value, "c")
		},
	}}
}
