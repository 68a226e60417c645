package api_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/revision/impact"
)

// The listener without a hostname keeps a host that gets its own listener, which is not a second set of rules.
func TestIngressWithItsOwnListenerAddsNoRule(t *testing.T) {
	t.Parallel()
	r := newIngressRig(t)
	secure := r.latest()
	r.post(changePath, withDocuments("", strings.Replace(ingressFor("app", "", "web"), `"tls":[{"secretName":"site"}],`, "", 1))).is(http.StatusCreated)
	changes := impact.Compare(r.latest(), secure).Changes
	if len(changes) == 0 {
		t.Error("the redirect to HTTPS is not a change")
	}
	for _, c := range changes {
		if strings.Contains(c.Detail, "added on port") {
			t.Errorf("%s %s: %s", c.Site, c.Rule, c.Detail)
		}
	}
}
