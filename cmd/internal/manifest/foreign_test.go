package manifest

import (
	"strings"
	"testing"
)

var foreignSamples = []struct{ name, text, want string }{
	{"Caddyfile", "a.test {\n\ttls internal\n}\n", "a Caddyfile"},
	{"stdin", "a.test\r\nreverse_proxy :3000\r\n", "a Caddyfile"},
	{"stdin", "a.test {\n\troot * /srv\n\tfile_server\n}\n", "a Caddyfile"},
	{"default", "server { listen 80; }\n", "an nginx configuration"},
	{"haproxy.cfg", "frontend web\n  bind :80\n", "an HAProxy configuration"},
	{"a.conf", "<VirtualHost *:80>\n</VirtualHost>\n", "an Apache configuration"},
	{"stack.yml", "version: '3'\nservices:\n  web:\n    image: nginx\n", "a Compose file"},
	{"a.yaml", "kind: ConfigMap\ndata:\n  nginx.conf: |\n    listen 80;\n", ""},
	{"Caddyfile", "sites:\n  a.test: {}\n", ""},
	{"a.yaml", "a.test:\n  respond: /=404\n  redirect: https://b.test\n", ""},
	{"a.yaml", "", ""},
}

func TestForeignFormat(t *testing.T) {
	t.Parallel()
	for _, c := range foreignSamples {
		got := ForeignFormat(c.name, []byte(c.text))
		if !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s with %q is described as %q, want %q", c.name, c.text, got, c.want)
		}
	}
}

// FuzzForeignFormat checks that no file with a Kubernetes object is taken for another program's.
func FuzzForeignFormat(f *testing.F) {
	for _, c := range foreignSamples {
		f.Add(c.name, c.text)
	}
	f.Fuzz(func(t *testing.T, name, text string) {
		if got := ForeignFormat(name, []byte("kind: Service\n"+text)); got != "" {
			t.Error(got)
		}
	})
}
