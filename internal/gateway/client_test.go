package gateway

import (
	"regexp"
	"strings"
	"testing"
)

// FuzzHeaderFormat checks that Envoy finds no command but REQ in a header value, and all of its text.
func FuzzHeaderFormat(f *testing.F) {
	for _, seed := range []string{"100%", "%%REQ(a)%%", "%REQ(:path)%REQ(b)%", "%ENVIRONMENT(A)%", "%REQ(a?b)%"} {
		f.Add(seed)
	}
	token := regexp.MustCompile(`%%|%REQ\([-:\w]+\)%|%`)
	f.Fuzz(func(t *testing.T, value string) {
		text := token.ReplaceAllStringFunc(headerFormat(value), func(s string) string {
			if s == "%" {
				t.Errorf("%q starts another command", headerFormat(value))
			}
			return strings.Replace(s, "%%", "%", 1)
		})
		if text != value {
			t.Errorf("%q became %q", value, text)
		}
	})
}

// FuzzResolveURL checks that a URL's cluster cannot have the name of a Service's or a Backend's.
func FuzzResolveURL(f *testing.F) {
	for seed, want := range map[string]string{
		"https://A.test/x?y": "gateway/https/a.test/443", "http://[::1]:81": "gateway/http/++1/81", "https://a.test:/": "gateway/https/a.test/443",
		"https://a:b@c.test": "", "ftp://a.test": "", "https://a.test:70000": "", "https://": "", "a.test": "",
	} {
		if be, _ := new(builder).resolveURL(Location{}, seed); (be == nil) != (want == "") || be != nil && be.cluster.name != want {
			f.Errorf("%s: got %+v, want the cluster %q", seed, be, want)
		}
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if be, _ := new(builder).resolveURL(Location{}, text); be != nil && strings.Count(be.cluster.name, "/") != 3 {
			t.Errorf("%q has the cluster %q", text, be.cluster.name)
		}
	})
}
