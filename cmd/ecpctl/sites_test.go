package main

import (
	"net/http"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

func TestSitesOutput(t *testing.T) {
	t.Parallel()
	const cluster = "gateway/default/shop/80/http"
	failing := wire.SiteTraffic{
		Health: wire.TrafficFailing, Reason: "the backend refused the connection", Requests: 30, RequestsPerSecond: .1,
		ErrorPercent: new(60.), ClientErrorPercent: new(0.), P50Ms: new(4.), P99Ms: new(2400.), Partial: "1 of 2 proxies send metrics",
	}
	shop := wire.Site{
		Host: "shop.test", Fleet: "edge", Protection: []string{"jwt"}, Traffic: failing,
		Backends:    []wire.SiteBackend{{Cluster: cluster, Endpoints: []string{"10.0.0.5:80", "10.0.0.6:80", "10.0.0.7:80"}}},
		Certificate: &wire.SiteCertificate{Secret: "shop", DaysLeft: new(36)},
		Rules:       []wire.SiteRule{{Match: "prefix /cart\x1b[2J", Clusters: []string{cluster}, Traffic: failing}},
	}
	blog := wire.Site{Host: "blog.test", Fleet: "edge", Traffic: wire.SiteTraffic{Health: wire.TrafficNoData, Reason: "denied", LoggedFailures: 2}}
	s := newCanned(t)
	s.onFunc("GET /tenants/default/sites", func(w http.ResponseWriter, r *http.Request, _ []byte) {
		page := wire.Sites{Items: []wire.Site{shop}, Total: 2, Missing: []wire.MissingNode{{Node: "cp-2"}}}
		if q := r.URL.Query(); q.Has("cursor") {
			page.Items = append(page.Items, blog) // the first site has moved
		} else if q.Get("host") != "shop.test" {
			page.Next = "more"
		}
		reply(w, 200, page)
	})
	list := ecpctl(t, s.url, "", "sites").exits(cli.ExitDone).prints("node cp-2", "2 logged failures: denied",
		"shop.test  edge   failing  0.1    0%   60%     4ms  2.4s  10.0.0.5:80,10.0.0.6:80,+1  36d left     jwt",
		"The figures of shop.test are partial: 1 of 2 proxies send metrics")
	one := ecpctl(t, s.url, "", "sites", "https://Shop.test/").exits(cli.ExitDone).prints("30 in the last 5m", "prefix /cart")
	if strings.Contains(list.out+one.out, cluster) || strings.Contains(one.out, "\x1b") || strings.Count(list.out, "failing") != 1 {
		t.Error(list.out, one.out)
	}
	ecpctl(t, s.url, "", "sites", "--limit", "1").exits(cli.ExitDone).prints("1 more site")
	ecpctl(t, s.url, "", "sites", "--window", "1h").exits(cli.ExitUsage).complains("between 30s and 5m")
}

func TestNoSites(t *testing.T) {
	t.Parallel()
	s, _ := startAPI(t, "")
	ecpctl(t, s, "", "sites").exits(cli.ExitDone).prints("ecpctl expose")
	ecpctl(t, s, "", "sites", "-o", "json").exits(cli.ExitDone).prints(`"items": []`, `"missing": []`)
	ecpctl(t, s, "", "sites", "--fleet", "typo").exits(cli.ExitFailed).complains("typo")
}

func TestSitesGiveACauseOnce(t *testing.T) {
	t.Parallel()
	const probed = "10.0.0.5:80 refused the connection"
	s := newCanned(t)
	for logged, want := range map[string]string{
		"the backend refused the connection": probed,
		"the backend broke off its response": "the backend broke off its response; " + probed,
	} {
		traffic := wire.SiteTraffic{Health: wire.TrafficFailing, Reason: logged + "; " + probed}
		s.on("GET /tenants/default/sites", 200, wire.Sites{Items: []wire.Site{
			{Host: "shop.test", Fleet: "edge", Traffic: traffic, Rules: []wire.SiteRule{{Match: "/", Traffic: traffic}}},
		}})
		for _, line := range []string{"sites", "sites shop.test"} {
			r := ecpctl(t, s.url, "", strings.Fields(line)...).exits(cli.ExitDone).prints(want)
			if strings.Count(r.out, "refused the connection") != 1 {
				t.Errorf("%s prints\n%s", line, r.out)
			}
		}
	}
}

func TestSitesMarkPartialProtection(t *testing.T) {
	t.Parallel()
	p := newPipeline(t)
	for host, c := range map[string]struct{ flags, want string }{
		"login.test":   {"--basic-auth-user ann --allow 10.0.0.0/8 --rate-limit 5/s", "allow_list,basic_auth,rate_limit"},
		"auth.test":    {"--auth-url http://10.0.0.9:4180/oauth2/auth", "ext_auth"},
		"forward.test": {"--forward-auth http://10.0.0.9:9091/check", "ext_auth"},
		"public.test":  {"--basic-auth-user ann --allow 10.0.0.0/8 --public /hooks", "allow_list,basic_auth(partial)"},
	} {
		p.run("", "expose "+host+" 10.0.0.5:80 --fleet edge --accept-terms "+c.flags).exits(cli.ExitDone)
		p.run("", "sites "+host).exits(cli.ExitDone).prints(" " + c.want + "\n")
		p.run("", "sites --search "+host).exits(cli.ExitDone).prints(" " + c.want + " ")
	}
}
