//go:build full

package e2e

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// repair breaks three sites, each with another kind of change, and runs the commands that ecpctl prints.
func (p *sitesPage) repair(httpsPort int) {
	c := p.cluster
	shows := func(host, pattern string) (match []string) {
		testkit.Eventually(p.t, host+" shows "+pattern, func() error {
			out := c.ecpctl(0, "", "sites", host+".example.com")
			if match = regexp.MustCompile(pattern).FindStringSubmatch(out); match == nil {
				return fmt.Errorf("the output is:\n%s", out)
			}
			return nil
		})
		return match
	}
	down := func(want float64) {
		testkit.Until(p.t, fmt.Sprint(want, " sites are down"), func() bool {
			return c.metric(0, `ecp_fleet_failing_sites{fleet="edge",tenant="default"}`) == want &&
				c.metric(0, `ecp_site_failing{fleet="edge",site="store.example.com",tenant="default"}`) == 1
		})
	}
	servesValid := func() bool {
		conn, err := tls.Dial("tcp", launch.Loopback(httpsPort), &tls.Config{ServerName: "blog.example.com", InsecureSkipVerify: true})
		if err != nil {
			return false
		}
		defer conn.Close()
		return conn.ConnectionState().PeerCertificates[0].NotAfter.After(time.Now())
	}

	cert, key := certificate(p.t, "blog", func(x *x509.Certificate) {
		x.DNSNames, x.NotAfter = []string{"blog.example.com"}, time.Now().Add(-30*time.Minute)
	})
	c.ecpctl(0, "", "secrets", "put", "blog-tls", "--cert", cert, "--key", key, "--force")
	c.ecpctl(0, "", "endpoints", "put", "web", "127.0.0.1:1", "--no-probe")
	c.ecpctl(0, "", "expose", "shop.example.com", "127.0.0.1:1", "--no-tls", "--strategy", "now")
	testkit.Until(p.t, "Envoy serves the expired certificate", func() bool { return !servesValid() })
	down(4) // with api.example.com, whose probes fail
	p.sees("Last change before the failure: endpoints web", "ecpctl endpoints rollback web --to 1", "Successes and errors")
	p.accessible()
	p.fitsPhone()
	p.picture("console-site-failing")

	for host, cause := range map[string]string{
		"blog": "has expired.*secret blog-tls", "store": "refused the connection.*endpoints web", "shop": "refused the connection.*revision",
	} {
		command := shows(host, `(?is)Health: +failing.*`+cause+`.*To revert: +ecpctl ([^\n]+)`)[1]
		c.ecpctl(0, "", strings.Fields(command)...)
	}
	testkit.Until(p.t, "Envoy serves the valid certificate", servesValid)
	shows("blog", `Health: +idle`)
	shows("shop", `(?i)Health: +degraded`)
	shows("store", `(?is)Health: +degraded.*Last change: +revision`) // /checkout still fails, but not because of the repair
	down(2)                                                          // api.example.com, and /checkout of store.example.com
}
