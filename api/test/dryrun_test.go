package api_test

import (
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
)

func TestDryRunsOfEndpoints(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy)
	path := "/api/v1/tenants/default/endpoints/shop"
	if tried := decoded[wire.EndpointsWritten](r.put(path+"?dry_run=true", `{}`), 200); !tried.DryRun || tried.Unchanged {
		t.Errorf("tried: %+v", tried)
	}
	r.get(path).refused(wire.CodeEndpointsNotFound)
	r.put(path+"?dry_run=true", `{"cluster_name":"other"}`).refused(wire.CodeInvalid)
	r.put("/api/v1/tenants/none/endpoints/shop?dry_run=true", `{}`).refused(wire.CodeTenantNotFound)
	if put := decoded[wire.EndpointsWritten](r.put(path, `{}`), 201); put.DryRun {
		t.Errorf("put: %+v", put)
	}
	if tried := decoded[wire.EndpointsWritten](r.put(path+"?dry_run=true", `{}`), 200); !tried.Unchanged {
		t.Errorf("tried what is there: %+v", tried)
	}
}

func TestDryRunsOfSecrets(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy, withSealer)
	path := secretsPath + "/x"
	if tried := decoded[wire.SecretWritten](r.put(path+"?dry_run=true", password), 200); !tried.DryRun || tried.Unchanged {
		t.Errorf("tried: %+v", tried)
	}
	r.get(path).refused(wire.CodeSecretNotFound)
	r.put(path, password).is(201)
	if tried := decoded[wire.SecretWritten](r.put(path+"?dry_run=true", password), 200); !tried.Unchanged {
		t.Errorf("tried what is there: %+v", tried)
	}
}
