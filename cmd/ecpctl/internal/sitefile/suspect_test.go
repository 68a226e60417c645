package sitefile

import (
	"strings"
	"testing"
)

func TestNotes(t *testing.T) {
	t.Parallel()
	const joined, literal = "is read as one", "is used as text"
	for want, values := range map[string][]string{
		joined: {
			"respond:\n  /a=404\n  /b=404", "respond: |\n  /a=404 no\n  /b=403", "respond: [/a=404\n  /b=404]",
			"respond: /a=404\n  - /b=404", `respond: "/a=404 no, /b=404"`, "respond:\n  /a=301 /new\n  /b=404",
			"public:\n  /a\n  /b", "strip:\n  /a\n  /b", "path:\n  /a=a:1\n  /b=b:1", "basic-auth-user:\n  ann\n  bob",
			"oidc-allow:\n  groups=a\n  email_verified=true", "header: >\n  X-A: b\n  Server:", "request-header:\n  x-a:b\n  x-b:c",
		},
		literal: {
			`header: "X-A: ${SECRET}"`, `request-header: {Authorization: Bearer $TOKEN}`, `header: "X-A: {env.KEY}"`,
			`header: "X-A: {$KEY}"`, `header: "X-A: https://$host/"`, `header: "X-A: %REQ(x-b)%"`, "respond: /${ADMIN:-a}=404",
			"oidc-client-id: $(cat id)", `auth-url: "http://a/{{ .Values.path }}"`,
		},
		"": {
			"respond: [/a=404, /b=404]", "respond: /a=404 see\n  /docs", "respond: /a=302 /b?code=404", `respond: '/a=200 {"a":{"b":"$5"}}'`,
			"public: /a, /b c", "path: /a=a:1, b:1", "oidc-allow: groups=Web Team", `oidc-allow: "groups=CN=a, OU=b"`,
			"header:\n  X-A: b\n  X-B: c", "header: >-\n  /a Content-Security-Policy: img-src data: https://a.test",
			"redirect: https://a.test/%C3%A9%EF%BB%BF", "split: 10%=a:1",
		},
	} {
		for _, value := range values {
			f, err := parseText("sites:\n  a.test: &a\n    " + strings.ReplaceAll(value, "\n", "\n    ") + "\n  b.test: *a\n")
			if err != nil {
				t.Fatalf("%q: %v", value, err)
			}
			ok := len(f.Notes) == 0
			if want != "" {
				ok = len(f.Notes) == 1 && strings.HasPrefix(f.Notes[0], "f:3: ") && strings.Contains(f.Notes[0], want)
			}
			if !ok {
				t.Errorf("%q: got %q, want %q", value, f.Notes, want)
			}
		}
	}
}
