package ingress

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
)

func convertConfigMap(t *testing.T, data map[string]string) *Result {
	t.Helper()
	result, err := Convert(Input{Gateway: DefaultGateway(), ConfigMap: &corev1.ConfigMap{Data: data}})
	if err != nil {
		t.Fatal(err)
	}
	return result
}

func TestListenerKeys(t *testing.T) {
	for _, c := range []struct {
		// data has lines of the form "key: value". want is a part of the documents, the Gateway for
		// stored Ingresses or the findings. If it starts with "!", they must lack it.
		data, verdict, want string
	}{
		{"ssl-protocols: TLSv1.3", Ready, `"minVersion":"1.3","maxVersion":"1.3"`},
		{"ssl-protocols: SSLv3 TLSv1.2 tlsv1.2", Ready, `"minVersion":"1.2","maxVersion":"1.2"`},
		{"ssl-protocols: TLSv1 TLSv1.1 TLSv1.2", Ready, `/ssl-protocols":"TLSv1.2"`},
		{"ssl-protocols: TLSv1.1 TLSv1.2\nssl-ciphers: ALL", "partial", `"minVersion":"1.1"`},
		{"ssl-protocols: TLSv1.1 TLSv1.3\nssl-ciphers: ALL", "partial", "!minVersion"},
		{"ssl-protocols: TLSv1.2,TLSv1.3", "partial", `!/ssl-protocols"`},
		{"hide-headers: X-A, Server, x-a", Ready, `"hideHeaders":["server","x-a"]`},
		{"hide-headers: Content-Length", "partial", `!/hide-headers"`},
		{"server-tokens: true", Ready, `"hideHeaders":["server"]`},
		{"allow-backend-server-header: true", Ready, `"hideHeaders":["server"]`},
		{"server-tokens: true\nallow-backend-server-header: true", Ready, "!hideHeaders"},
		{"large-client-header-buffers: 4 8k", Ready, "!maxRequestHeadersKiB"},
		{"large-client-header-buffers: 4 64K", Ready, `"maxRequestHeadersKiB":257`},
		{"client-header-buffer-size: 100k", Ready, `"maxRequestHeadersKiB":132`},
		{"large-client-header-buffers: 999999 999999999m", Ready, `"maxRequestHeadersKiB":8192`},
		{"large-client-header-buffers: many", Ready, "not a size"},
		{"block-user-agents: a, b", Ready, `/block-user-agents":"a, b"`},
		{"block-user-agents: false", Ready, "!blockUserAgents"},
		{"block-user-agents: a b", "blocked", "needs quotes"},
		{"block-referers: " + strings.Repeat("a,", 2000), "blocked", "Shorten"},
		{"proxy-next-upstream: off", "partial", `/proxy-next-upstream":"off"`},
		{"proxy-buffer-size: 128k", Ready, "60 KiB"},
		{"worker-processes: 2", Ready, unneeded},
	} {
		data := map[string]string{}
		for line := range strings.SplitSeq(c.data, "\n") {
			key, value, _ := strings.Cut(line, ": ")
			data[key] = value
		}
		result := convertConfigMap(t, data)
		got := strings.ReplaceAll(documentsOf(result)+toJSON([]any{result.ServingGateway, result.Settings, result.Listener}), `\"`, `"`)
		want, absent := strings.CutPrefix(c.want, "!")
		if result.Settings.Verdict() != c.verdict || strings.Contains(got, want) == absent {
			t.Errorf("%.60s: want %s and %s, got %s", c.data, c.verdict, c.want, got)
		}
	}
}

func TestParseBlockList(t *testing.T) {
	got, err := parseBlockList(`a/1.0, "two words" ,'q\'r',, ~*\bbot\b, \~tilde, ~a\\.b, "~a{2}", "", ~\(?x`)
	want := []string{"a/1.0", "two words", "q'r", `~*\bbot\b`, `\~tilde`, `~a\.b`, "~a{2}", "", `~\(?x`}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
	for _, text := range []string{
		"a b", "a;", "#a", "~a{2}", `"a`, `"a"b`, `"a, b"`, "a, ,b", `a\`, `a\tb`, "é", "default", "~", "~*",
		"~(?!a)", `~(a)\1`, `~\pL`, `~\xe9`, `~\Qa`, "~(?<n>a)", "~(?m)a", "~a++", "~a)(b", `"~.{1000}"`,
	} {
		if keys, err := parseBlockList(text); err == nil {
			t.Errorf("%s is read as %q", text, keys)
		}
	}
}

// An accepted expression stays inside the group that the translator puts around it.
func FuzzParseBlockList(f *testing.F) {
	f.Add(`a, "b c", ~*\bd.?e\b, '~(?i)f|g{2}'`)
	f.Fuzz(func(t *testing.T, text string) {
		keys, _ := parseBlockList(text)
		for _, text := range keys {
			key, err := ParseMapKey(text)
			if err == nil && key.Search {
				_, err = regexp.Compile("(?:" + key.Text + ")")
			}
			if err != nil {
				t.Errorf("%q: %v", text, err)
			}
		}
	})
}
