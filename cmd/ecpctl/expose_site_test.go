package main

import (
	"net"
	"regexp"
	"strings"
	"testing"
)

func TestSiteArguments(t *testing.T) {
	t.Parallel()
	for args, want := range map[string]string{
		"Shop.Example.COM. 10.0.0.6:80 10.0.0.5:80,10.0.0.6:080": "shop.example.com 10.0.0.5:80,10.0.0.6:80",
		"HTTPS://shop.test/ http://App.test http://[::1]/":       "shop.test [::1]:80,app.test:80",
		"*.shop.test [2001:DB8:0::5]:80 my_app:80":               "*.shop.test [2001:db8::5]:80,my_app:80",
		"Bücher.example。 bücher.test:80":                         "xn--bcher-kva.example xn--bcher-kva.test:80",
		"shop.test web":                                          "shop.test web",
		"shop.test team/web":                                     "shop.test team/web",
	} {
		s, err := newSite(&exposeFlags{}, strings.Fields(args))
		if err != nil {
			t.Errorf("%s: %v", args, err)
		} else if got := s.host + " " + strings.Join(s.addresses, ",") + s.service; got != want {
			t.Errorf("%s: got %s, want %s", args, got, want)
		}
	}
}

func TestExposeUsageErrors(t *testing.T) {
	t.Parallel()
	server := deadServer(t)
	for args, cause := range map[string]string{
		"":                                 "specify a hostname",
		"a.test":                           "specify the targets",
		"a.test web --delete":              "takes no targets",
		"10.0.0.1 web":                     "is an IP address",
		"10.0.0.1:80 a.test":               "is an IP address",
		"[::1] web":                        "is an IP address",
		"::1 web":                          "is an IP address",
		"10.0.0.256 web":                   "neither a hostname nor",
		"a.test:8443 web":                  "--https-port 8443",
		"http://a.test web":                "add --no-tls",
		"https://a.test web --no-tls":      "contradicts --no-tls",
		"tcp://a.test web":                 "only HTTP and HTTPS",
		"a.test/api web":                   "has a path",
		"a.*.test web":                     "whole first label",
		"a..test web":                      "not a valid hostname",
		"a_b.test web":                     "not a valid hostname",
		strings.Repeat("a", 64) + " web":   "1 to 63",
		strings.Repeat("a.", 130) + "a db": "at most 253",
		"a.test 10.0.0.5":                  "has no port",
		"a.test web db":                    "has no port",
		"a.test 8080":                      "127.0.0.1:8080",
		"a.test :8080":                     "127.0.0.1:8080",
		"a.test 0.0.0.0:80":                "cannot connect",
		"a.test 2001:db8::5:80":            "write IPv6 addresses as",
		"a.test app:65536":                 "between 1 and 65535",
		"a.test h2c://app:80":              "kubernetes.io/h2c",
		"a.test ws://app:80":               "includes WebSocket",
		"a.test /run/a.sock":               "Unix socket",
		"a.test unix//run/a.sock":          "Unix socket",
		"a.test,b.test web":                "once for each",
		":8080 web":                        "has no hostname",
		"a.test https://app":               "BackendTLSPolicy",
		"a.test http://app/api":            "has a path",
		"a.test web --wait 30s":            "--wait=30s",
		"a.test web --no-tls --secret s":   "either --no-tls or --secret",
		"a.test web --bind localhost":      "must be an IP address",
		"a.test web --gateway a/b/c":       "NAMESPACE/NAME",
		"a.test web --http-port 0":         "between 1 and 65535",
		"a.test w --print --http-port 443": "cannot both use port 443",
	} {
		ecpctl(t, server, "", append([]string{"expose"}, strings.Fields(args)...)...).exits(exitUsage).complains(cause)
	}
}

// FuzzSite checks that accepted arguments give valid names and are already normalized.
func FuzzSite(f *testing.F) {
	f.Add("https://*.Bücher.test./", "http://[::1]")
	f.Add(strings.Repeat("abcdefgh.", 27)+"example.io", "my_app:80")
	name := regexp.MustCompile(`^[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$`)
	label := regexp.MustCompile(`^[a-z0-9]([-_.a-z0-9]{0,61}[a-z0-9])?$`)
	f.Fuzz(func(t *testing.T, host, target string) {
		s, err := newSite(&exposeFlags{}, []string{host, target})
		if err != nil {
			return
		}
		if n := s.documentName("-redirect"); !name.MatchString(n) || len(n) > maxObjectName || !label.MatchString(s.label()) {
			t.Errorf("the name is %q and the label %q", n, s.label())
		}
		if again, err := parseSiteHost(s.host, &exposeFlags{}); again != s.host {
			t.Errorf("%q becomes %q: %v", s.host, again, err)
		}
		for _, address := range s.addresses {
			again, err := parseTarget(address)
			if _, _, invalid := net.SplitHostPort(address); again != address || invalid != nil {
				t.Errorf("%q becomes %q: %v, %v", address, again, err, invalid)
			}
		}
	})
}
