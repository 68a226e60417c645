package envoyfile_test

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
)

func readRequest(t *testing.T, body string) (raw []byte, err error) {
	t.Helper()
	for raw, err = range envoyfile.Requests(t.Context(), []byte(body), limit) {
		break
	}
	return raw, err
}

func TestRequestsReadDocumentsLikeKubectl(t *testing.T) {
	t.Parallel()
	for _, scalar := range []string{
		"text", "", "~", "null", "yes", "Off", "N", "tRUE", `"yes"`, "'1'", "80", "-1", "0x1F", "017", "0o17", "0b11", "089",
		"1_000", "4294967296", "1.10", "1e3", ".5", "1.2.3", "12:30", "2026-01-02", "2026-01-02T03:04:05Z", "100%", "<<",
		"!!str 80", "!!str yes", "!!bool yes", `!!int "80"`, "!!float 1", "!!binary aGk=", "!custom 1", "|\n    1\n",
		".inf", ".nan", "!!int text",
	} {
		body := "documents:\n- value: " + scalar + "\n"
		want, wantErr := yaml.YAMLToJSON([]byte(body))
		got, err := readRequest(t, body)
		if err != nil || wantErr != nil {
			if err == nil || wantErr == nil || !strings.HasPrefix(err.Error(), "line 2: ") {
				t.Errorf("%s: got error %v, kubectl gets %v", scalar, err, wantErr)
			}
			continue
		}
		var gotValue, wantValue any
		if json.Unmarshal(got, &gotValue) != nil || json.Unmarshal(want, &wantValue) != nil || !reflect.DeepEqual(gotValue, wantValue) {
			t.Errorf("%s: got %s, kubectl gets %s", scalar, got, want)
		}
	}
}

func TestRequestsReadTheRestLikeEnvoy(t *testing.T) {
	t.Parallel()
	got, err := readRequest(t, "upsert: [{documents: &v 1.10}]\ndocuments: [{a: *v}]\nmessage: 1.10")
	const want = `{"upsert":[{"documents":"1.10"}],"documents":[{"a":1.1}],"message":"1.10"}`
	if err != nil || string(got) != want {
		t.Errorf("got %s, %v; want %s", got, err, want)
	}
}

func FuzzRequests(f *testing.F) {
	f.Add("documents: [{a: 1.10, b: yes, c: !!binary aGk=, d: &x [.inf], e: *x}]")
	f.Fuzz(func(t *testing.T, body string) {
		if raw, err := readRequest(t, body); err == nil && raw != nil && !json.Valid(raw) {
			t.Errorf("invalid JSON: %s", raw)
		}
	})
}
