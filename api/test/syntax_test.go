package api_test

import (
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
)

func TestJSONSyntaxErrorsHaveALineAndACause(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy, withSealer).withFleet()
	for _, path := range []string{fleetPath, secretsPath + "/x", "/api/v1/tenants/default/endpoints/web"} {
		p := r.put(path, "{\n\"a\": 1,\n}").refused(wire.CodeMalformedJSON)
		if !strings.HasPrefix(p.Detail, "line 2, column 7: JSON does not allow a trailing comma") {
			t.Errorf("%s: %s", path, p.Detail)
		}
	}
}

func TestJSONBodyWithByteOrderMark(t *testing.T) {
	t.Parallel()
	r := newRig(t).withFleet()
	r.client = uncheckedClient // the OpenAPI checker rejects the mark
	r.post(changePath, "\ufeff"+upserts(cluster("web", ""))).is(201)
}
