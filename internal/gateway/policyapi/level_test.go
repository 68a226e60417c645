package policyapi

import (
	"fmt"
	"testing"

	"github.com/org/envoy-control-plane/fsm"
)

func TestRequiredLevel(t *testing.T) {
	settings := func(text string) string {
		return fmt.Sprintf(`{"metadata":{"annotations":{%q:%q}}}`, AnnotationSettings, text)
	}
	for _, c := range []struct {
		document string
		want     uint32
	}{
		{`{"spec":{"cors":{}}}`, fsm.LevelCanaries},
		{`{"spec":{"extAuth":{"http":{"backendRefs":[{"name":"` + SettingsMarker + `"}]}}}}`, fsm.LevelAccess},
		{settings(`{"extAuth":{"url":"http://a/","signIn":"/"},"rateLimit":{"ipv6Prefix":64,"beforeLogin":true}}`), fsm.LevelAccess},
		{`{"spec":{"extAuth":{"contextExtensions":[]}}}`, fsm.LevelApplications},
		{settings(`{`), fsm.LevelAccess},
		{settings(`{"basicAuth":{"realm":"a"}}`), fsm.LevelApplications},
		{settings(`{"rateLimit":{"other":true}}`), fsm.LevelApplications},
		{`{"spec":{"tls":{"minVersion":"1.3"}}}`, fsm.LevelCanaries},
		{`{"spec":{"tls":{"clientValidation":{}}}}`, fsm.LevelIngresses},
		{settings(`{"backendProtocol":"HTTPS"}`), fsm.LevelIngresses},
		{settings(`{"rateLimit":{"burstFactor":5}}`), fsm.LevelIngresses},
		{settings(`{"extAuth":{"url":"http://a/","requestRedirect":"/"}}`), fsm.LevelIngresses},
		{settings(`{"prefer":"zone","standby":true}`), fsm.LevelNearest},
		{settings(`{"redirect":true}`), fsm.LevelIngressParity},
		{settings(`{"query":"a=b"}`), fsm.LevelIngressParity},
		{settings(`{"dropQuery":true}`), fsm.LevelIngressParity},
		{settings(`{"nginxHeaders":false}`), fsm.LevelIngresses},
		{settings(`{"nginxHeaders":true,"ingress":{"healthz":true}}`), fsm.LevelIngressParity},
		{settings(`{"standby":false}`), fsm.LevelIngressParity},
		{settings(`{"verifyDepth":1}`), fsm.LevelIngressParity},
		{settings(`{"extAuth":{"signInTemplate":""}}`), fsm.LevelIngressParity},
		{settings(`{"extAuth":{"requestRedirect":"$escaped_request_uri"}}`), fsm.LevelIngressParity},
	} {
		if got := RequiredLevel([]byte(c.document)); got != c.want {
			t.Errorf("%s needs level %d, want %d", c.document, got, c.want)
		}
	}
}
