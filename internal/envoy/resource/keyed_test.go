package resource_test

import (
	"fmt"
	"strings"
	"testing"

	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/internal/envoy/credentials"
	"github.com/org/envoy-control-plane/internal/envoy/resource"
)

func TestKeyedSecret(t *testing.T) {
	t.Parallel()
	d := resource.New()
	plain, info, errs := d.DecodeSecret(t.Context(), "s", credentials.Secret("s", map[string][]byte{
		"client-secret": []byte("hunter2\r\n"), "client-id": []byte("\ufeffwiki\n"), "app": []byte("key"),
	}))
	var secret tlsv3.Secret
	if err := proto.Unmarshal(plain, &secret); err != nil || errs != nil {
		t.Fatal(err, errs)
	}
	got := fmt.Sprintln(info.GetKeys(), info.GetClientId(), secret.GetGenericSecret().GetSecret().GetInlineString())
	if got != "[app client-id client-secret] wiki hunter2\n" {
		t.Errorf("got %q", got)
	}
	_, info, errs = d.DecodeSecret(t.Context(), "s", credentials.Secret("s", map[string][]byte{".htpasswd": []byte("\nann:$2y$hunter2")}))
	if got := fmt.Sprint(errs); info != nil || !strings.Contains(got, "line 2") || !strings.Contains(got, "htpasswd -s") || strings.Contains(got, "hunter2") {
		t.Errorf("a bcrypt hash: %s", got)
	}
}
