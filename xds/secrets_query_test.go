package xds

import (
	"fmt"
	"testing"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

func TestSecretsQueryCountsOnlyAcceptedVersions(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newFixture(t)
		f.replace(listenerWithSecrets(t, "tls", "other"))
		put := func(material string) (version string) {
			f.secret("tls", material)
			secret, _ := f.current().Secret("default", "tls")
			return secret.Version
		}
		want := func(counts string, versions ...string) {
			t.Helper()
			q := &fsmpb.SecretsQuery{Tenant: "default", Fleet: "web", Names: []string{"tls", "other"}, Versions: versions}
			testkit.Until(t, counts, func() bool {
				a, err := f.server.Answer(t.Context(), &fsmpb.Query{Query: &fsmpb.Query_Secrets{Secrets: q}})
				check(t, err)
				return counts == fmt.Sprintf("%d accepted, %d waiting", a.GetSecrets().GetAccepted(), a.GetSecrets().GetWaiting())
			})
		}
		first := put("one")
		c := f.connect(method)
		c.subscribe(fsm.TypeListener)
		c.ack(c.want("listener l"))
		want("0 accepted, 0 waiting", first)

		c.subscribe(fsm.TypeSecret, "tls")
		r := c.want("secret tls")
		want("0 accepted, 1 waiting", first)
		c.ack(r, "tls")
		want("1 accepted, 0 waiting", first)

		second := put("two")
		r = c.want("secret tls")
		want("0 accepted, 1 waiting", second)
		want("1 accepted, 0 waiting", first, second)
		c.ack(r, "tls")
		want("1 accepted, 0 waiting", second)
	})
}
