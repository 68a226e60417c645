package names

import (
	"strings"
	"testing"
)

// bestDomain finds the domain for a host in both ways, which must agree.
func bestDomain(t *testing.T, domains []string, host string) string {
	t.Helper()
	var index Domains[string]
	best, top := "", NoMatch
	for _, domain := range domains {
		index.Add(domain, domain)
		if rank := DomainRank(domain, host); rank > top {
			best, top = domain, rank
		}
	}
	if found, _ := index.Find(host); found != best {
		t.Errorf("among %q, the index finds %q for %q, but %q has the highest rank", domains, found, host, best)
	}
	return best
}

func TestDomains(t *testing.T) {
	domains := strings.Fields("* a.com a.com:8080 *.a.com *.x.a.com *-b.com a.* www.* www.a.*")
	for host, want := range map[string]string{
		"a.com":      "a.com",
		"a.com:8080": "a.com:8080",
		"x.a.com":    "*.a.com",
		"c.x.a.com":  "*.x.a.com",
		"a-b.com":    "*-b.com",
		"www.a.com":  "*.a.com",
		"www.a.net":  "www.a.*",
		"www.b.net":  "www.*",
		".a.com":     "*",
		"a.":         "*",
		"":           "",
	} {
		if got := bestDomain(t, domains, host); got != want {
			t.Errorf("%q matches %q, want %q", host, got, want)
		}
	}
}

func FuzzDomains(f *testing.F) {
	f.Add("* *.a a.* a.a ** *a*", "a.a")
	f.Add("* *.a a*", "*.a")
	f.Add("* ** a*", "*")
	f.Fuzz(func(t *testing.T, domains, host string) { bestDomain(t, strings.Fields(domains), host) })
}

func TestServerNames(t *testing.T) {
	chains := ServerNames[int]{"a.test": 1, "*.a.test": 2, "*.test": 3}
	for name, want := range map[string]int{"a.test": 1, "x.y.a.test": 2, "*.a.test": 2, "b.test": 3, "test": 0, "": 0} {
		if got, found := chains.Find(name); got != want || found != (want != 0) {
			t.Errorf("%q selects %d, want %d", name, got, want)
		}
	}
}

func TestCertificateCovers(t *testing.T) {
	for host, want := range map[string]bool{
		"a.test": true, "x.b.test": true, "*.b.test": true, "x.y.b.test": false, "b.test": false, "*.test": false,
	} {
		if got := CertificateCovers([]string{"A.test", "*.b.test"}, host); got != want {
			t.Errorf("%s: got %t", host, got)
		}
	}
}

func TestSpellings(t *testing.T) {
	for _, c := range [][2]string{
		{Site("Shop.test:443"), "shop.test"},
		{Site("[::1]"), "[::1]"},
		{Stat("tcp://a:80."), "tcp_a_80"},
		{Stat("unix:/a:\x00/b"), "unix_a__/b"},
		{RouteStat(".a:80.", ".all"), "a_80.route.all"},
	} {
		if c[0] != c[1] {
			t.Errorf("got %q, want %q", c[0], c[1])
		}
	}
}
