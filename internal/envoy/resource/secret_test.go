package resource_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/envoy/resource"
)

// TestSecretsInClear: none gets in, wherever it is; what names one does.
func TestSecretsInClear(t *testing.T) {
	tls := func(context string) string {
		return cluster(fmt.Sprintf(`, "transport_socket": {"name": "tls", "typed_config": {
			"@type": "type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext", "common_tls_context": %s}}`, context))
	}
	filter := func(name, fields string) string {
		return extension(fmt.Sprintf(`{"@type": "type.googleapis.com/envoy.extensions.filters.%s", %s}`, name, fields))
	}
	const pem = `-----BEGIN EC PRIVATE KEY-----`
	const inTLS = "inline_secret u[0].transport_socket.typed_config.common_tls_context."
	for name, tc := range map[string]struct {
		raw  string
		want []string // nil: it is taken
	}{
		"bytes": {tls(`{"tls_certificates": [{"private_key": {"inline_bytes": "eA=="}}, {"pkcs12": {"inline_string": "x"}}]}`), []string{
			inTLS + "tls_certificates[0].private_key", inTLS + "tls_certificates[1].pkcs12",
		}},
		"named": {tls(`{"tls_certificates": [{"certificate_chain": {"inline_string": "public"}, "private_key": {"filename": "/k"}, "password": {"environment_variable": "P"}}]}`), nil},
		"of a provider": {
			tls(`{"tls_certificates": [{"private_key_provider": {"provider_name": "cryptomb", "typed_config": {
				"@type": "type.googleapis.com/envoy.extensions.private_key_providers.cryptomb.v3alpha.CryptoMbPrivateKeyMethodConfig",
				"poll_delay": "0.02s", "private_key": {"inline_string": "x"}}}}]}`),
			[]string{inTLS + "tls_certificates[0].private_key_provider.typed_config.private_key"},
		},
		"of a provider, named": {tls(`{"tls_certificates": [{"private_key_provider": {"provider_name": "cryptomb", "typed_config": {
				"@type": "type.googleapis.com/envoy.extensions.private_key_providers.cryptomb.v3alpha.CryptoMbPrivateKeyMethodConfig",
				"poll_delay": "0.02s", "private_key": {"filename": "x"}}}}]}`), nil},
		"where none belongs, and a walk's mistake": {
			tls(`{"nonsense": 1, "validation_context": {"trusted_ca": {"inline_string": "` + pem + `"}}}`),
			[]string{inTLS + "validation_context.trusted_ca", "unknown_field u[0].transport_socket.typed_config.common_tls_context.nonsense"},
		},
		"in a TypedStruct": {
			extension(`{"@type": "type.googleapis.com/xds.type.v3.TypedStruct", "type_url": "a/b", "value": {"k": [{"x y": "` + pem + `"}]}}`),
			[]string{`inline_secret u[0].typed_config.value.k[0]["x y"]`},
		},
		"in unknown bytes": {
			extension(`{"@type": "acme/b.C", "value": "LS0tLS1CRUdJTiBQUklWQVRFIEtFWS0tLS0t"}`),
			[]string{"inline_secret u[0].typed_config.value"},
		},
		"in runtime": {
			fmt.Sprintf(`{"@type": %q, "name": "r", "layer": {"a": %q}}`, fsm.TypeRuntime, pem),
			[]string{"inline_secret u[0].layer.a"},
		},
		"users": {
			filter("http.basic_auth.v3.BasicAuth", `"users": {"inline_string": "u:p"}`),
			[]string{"inline_secret u[0].typed_config.users"},
		},
		"context of ext_authz": {filter("http.ext_authz.v3.ExtAuthzPerRoute", `"check_settings": {"context_extensions": {"route": "a"}}`), nil},
	} {
		t.Run(name, func(t *testing.T) {
			if tc.want == nil {
				decode(t, tc.raw)
			} else if got := mistakes(t, tc.raw); !slices.Equal(got, tc.want) {
				t.Errorf("got  %q\nwant %q", got, tc.want)
			}
		})
	}
}

// TestInsteadOfASecret: the refusal says what to write.
func TestInsteadOfASecret(t *testing.T) {
	_, errs := resource.New().Decode(t.Context(), "u", []byte(extension(
		`{"@type": "type.googleapis.com/envoy.extensions.filters.http.basic_auth.v3.BasicAuth", "users": {"inline_string": "u:p"}}`)))
	if len(errs) != 1 || !strings.Contains(errs[0].Detail, `use "environment_variable: NAME"`) {
		t.Error(errs)
	}
}

// TestWarnings: what passes although it deserves a second look is told with its path.
func TestWarnings(t *testing.T) {
	const (
		http    = "type.googleapis.com/envoy.extensions.filters.http."
		apiKeys = `"key_sources": [{"header": "k"}], "credentials": [{"key": "s3cret", "client": "c"}]`
		pem     = `{"private_key": {"inline_string": "s3cret"}}`
	)
	for name, tc := range map[string]struct {
		config, holds string
		want          []string
	}{
		"API keys": {`{"@type": "` + http + `api_key_auth.v3.ApiKeyAuth", ` + apiKeys + `}`, "s3cret", []string{"inline_secret u[0].typed_config.credentials[0]"}},
		"keys of a cloud": {
			`{"@type": "` + http + `aws_lambda.v3.Config", "arn": "a", "credentials": {"access_key_id": "i", "secret_access_key": "k"}}`, "k",
			[]string{"inline_secret u[0].typed_config.credentials.secret_access_key"},
		},
		"API keys in a TypedStruct": {
			`{"@type": "type.googleapis.com/xds.type.v3.TypedStruct", "type_url": "` + http + `api_key_auth.v3.ApiKeyAuth", "value": {` + apiKeys + `, "later": 1}}`,
			"s3cret",
			[]string{"inline_secret u[0].typed_config.value.credentials[0]"},
		},
		"a password in an older TypedStruct": {
			`{"@type": "type.googleapis.com/udpa.type.v1.TypedStruct", "type_url": "a/envoy.extensions.transport_sockets.tls.v3.CommonTlsContext", "value": {"tls_certificates": ` + pem + `}}`,
			"s3cret",
			[]string{"inline_secret u[0].typed_config.value.tls_certificates[0].private_key"},
		},
		"an unknown type": {
			`{"@type": "type.googleapis.com/acme.Filter", "a": [1, {"b": null}]}`, "type.googleapis.com/acme.Filter", []string{" u[0].typed_config"},
		},
		"bytes of an unknown type": {`{"@type": "type.googleapis.com/acme.Filter", "value": "eHl6"}`, "xyz", nil},
	} {
		r, warnings := resource.New().Decode(t.Context(), "u[0]", []byte(extension(tc.config)))
		var got []string
		for _, w := range warnings {
			got = append(got, string(w.Code)+" "+w.Path)
		}
		if r == nil || !slices.Equal(got, tc.want) || !strings.Contains(string(r.Body), tc.holds) {
			t.Errorf("%s: got %q, want %q: %v", name, got, tc.want, warnings)
		} else {
			roundTrip(t, r)
		}
	}
}

func TestErrorsQuoteNoKeyOrBytes(t *testing.T) {
	const key = `-----BEGIN EC PRIVATE KEY-----\ns3cret`
	privateKey := func(source string) string {
		return cluster(`, "transport_socket": {"name": "tls", "typed_config": {
			"@type": "type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext",
			"common_tls_context": {"tls_certificates": [{"private_key": ` + source + `}]}}}`)
	}
	for name, raw := range map[string]string{
		"a key as bytes":         privateKey(`{"inline_bytes": "` + key + `"}`),
		"other bytes":            privateKey(`{"inline_bytes": "s3cret!"}`),
		"wrapped bytes":          extension(`{"@type": "type.googleapis.com/google.protobuf.BytesValue", "value": "s3cret!"}`),
		"a key in another field": cluster(`, "connect_timeout": "` + key + `"`),
	} {
		_, errs := resource.New().Decode(t.Context(), "u", []byte(raw))
		if len(errs) == 0 || strings.Contains(fmt.Sprint(errs), "s3cret") {
			t.Errorf("%s: %v", name, errs)
		}
	}
}
