//go:build full

package e2e

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"testing"
)

// TestConsoleProblems checks the card of problems, and the warning about a node that hangs.
func TestConsoleProblems(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, "")
	node, err := url.Parse(c.urls[0])
	if err != nil {
		t.Fatal(err)
	}
	var hang sync.RWMutex
	relay := httputil.NewSingleHostReverseProxy(node)
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		hang.RLock()
		if strings.HasSuffix(r.URL.Path, "/v1/status") {
			r.URL.RawQuery += "&ignore=DiskSpaceLow" // the test cannot choose how full its machine's disk is
		}
		hang.RUnlock()
		r.Header.Del("Accept-Encoding") // the check against the OpenAPI document cannot decode zstd
		relay.ServeHTTP(w, r)
	}))
	t.Cleanup(front.Close)
	b := openConsole(t, front.URL)
	b.sees("No problems")

	hang.Lock()
	resume := sync.OnceFunc(hang.Unlock)
	defer resume()
	b.sees("This node is not responding", "Status unknown")
	resume()
	b.lacks("is not responding")

	// As after a restart, nothing is known about the site yet.
	c.ecpctl(0, "", "expose", "blog.test", "127.0.0.1:8080", "--no-tls", "--fleet", "edge")
	b.press("Sites")
	b.sees("blog.test", "No site has been checked", "0 of 1 site")
	b.picture("console-unchecked")
	b.press("Overview")
	b.hasTitle("Overview")
	b.sees("No site has been checked")

	b.intercept("check one site of many", `async (url, init) => {
		const response = await real(url, init);
		window.endMany = restore;
		if (url.includes("/sites?")) return Response.json({...await response.json(), total: 500});
		if (!url.includes("/v1/status")) return response;
		return Response.json({...await response.json(), checked: {nodes: 1, proxies: 1, sites: 1}});
	}`)
	b.press("Sites")
	b.sees("No problems in 1 of 500 sites")
	b.does("report the real numbers", `endMany() ?? ""`)
	b.press("Overview")
	b.hasTitle("Overview")

	// The site is failing, but that is no problem in a fleet without proxies.
	put(t, c.urls[0]+"/api/v1/tenants/default/endpoints/web", `{"endpoints": []}`)
	c.ecpctl(0, "", "expose", "shop.test", "web", "--no-tls", "--fleet", "edge")
	b.sees("no outage is confirmed", "no known proxy serves them")
	b.accessible()
	b.press("Sites")
	b.sees("shop.test", "no outage is confirmed")
	b.press("edge")
	b.sees("No proxy has connected yet")
}
