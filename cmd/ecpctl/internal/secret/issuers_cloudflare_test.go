package secret

import (
	"strings"
	"testing"
)

func TestParseCloudflareToken(t *testing.T) {
	t.Parallel()
	const token = "cfut_Zq3v-Xk9L"
	for _, file := range []string{
		"@", "@\n", "@\r\n", "\n\t@ \n\n", `"@"`, "'@'\n", "Bearer @",
		"CF_API_TOKEN=@\n", `export CLOUDFLARE_DNS_API_TOKEN="@"`, "# for certbot\ndns_cloudflare_api_token = @\n",
	} {
		if got, err := parseCloudflareToken(strings.ReplaceAll(file, "@", token)); got != token {
			t.Errorf("%q has the token %q: %v", file, got, err)
		}
	}
	for file, want := range map[string]string{
		"":                           "empty",
		"# comment\r\n":              "empty",
		"@\n@":                       "only the API token",
		"@ @":                        "only the API token",
		"{env.CF_API_TOKEN}":         "only the API token",
		"CF_API_TOKEN=":              "only the API token",
		"dns_cloudflare_api_key = @": "only the API token",
	} {
		_, err := parseCloudflareToken(strings.ReplaceAll(file, "@", token))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", file, err, want)
		}
	}
}

func FuzzParseCloudflareToken(f *testing.F) {
	f.Add("# comment\r\nexport CF_API_TOKEN='abc'\r\n")
	f.Fuzz(func(t *testing.T, text string) {
		token, err := parseCloudflareToken(text)
		if err != nil {
			return
		}
		if again, _ := parseCloudflareToken(token); token == "" || again != token || strings.ContainsAny(token, " \r\n\"'") {
			t.Errorf("%q has the token %q, and that has %q", text, token, again)
		}
	})
}
