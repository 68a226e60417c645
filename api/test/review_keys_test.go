package api_test

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
)

// secretWithKey returns a generic secret whose value is valid for any key.
func secretWithKey(key string) string {
	return fmt.Sprintf(`{"generic_secret":{"secrets":{%q:{"inline_string":"ann:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g="}}}}`, key)
}

func TestSecretWithoutNeededKey(t *testing.T) {
	t.Parallel()
	for missing, c := range map[string]struct{ right, wrong, policy string }{
		"key .htpasswd": {".htpasswd", "htpasswd", `"basicAuth":{"users":{"name":"login"}}`},
		"API key":       {"app", ".htpasswd", `"apiKeyAuth":{"credentialRefs":[{"name":"login"}],"extractFrom":[{"headers":["x-key"]}]}`},
		"key client-secret": {"client-secret", "secret", `"oidc":{"clientID":"app","clientSecret":{"name":"login"},"provider":{` +
			`"issuer":"https://id.test","authorizationEndpoint":"https://id.test/a","tokenEndpoint":"https://id.test/t"}}`},
	} {
		t.Run(missing, func(t *testing.T) {
			r := newShop(t, `{"name":"https","port":443,"protocol":"HTTPS","tls":{"certificateRefs":[{"name":"site"}]}}`)
			put := func(key string) *reply { return r.put(secretsPath+"/login", secretWithKey(key), withReview...) }
			put(c.wrong).findsNothing()
			put(c.right).findsNothing()
			r.post(changePath, withDocuments("", policyOn("SecurityPolicy", "login", "HTTPRoute", "shop", c.policy))).is(201)
			put(c.wrong).refused(wire.CodeUnusableSecret)
			forced := r.put(secretsPath+"/login?force=true", secretWithKey(c.wrong), withReview...)
			forced.finds(wire.CodeUnusableSecret, "secret login has no "+missing, "fleet edge")
			put(c.wrong).findsNothing()
			put(c.right).findsNothing()

			r.send(http.MethodPatch, fleetPath, `{"labels":{"ecp.internal/managed-by":"controller"}}`).is(200)
			put(c.wrong).finds(wire.CodeUnusableSecret)
		})
	}
}
