package api_test

import (
	"crypto/x509"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/internal/certguard"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/revision/explain"
	"github.com/org/envoy-control-plane/internal/test/short"
)

// certificateWrites makes random writes of certificates, and of the listeners and routes that use them.
type certificateWrites struct {
	*rig
	random *rand.Rand
	// contents are the bodies of secrets.
	contents []string
}

func newCertificateWrites(t *testing.T, seed uint64) *certificateWrites {
	t.Helper()
	w := &certificateWrites{rig: newShop(t, `{"name":"http","port":80,"protocol":"HTTP"}`), random: rand.New(rand.NewPCG(seed, 0))}
	for _, names := range []string{"a.example.com", "b.example.com", "a.example.com b.example.com", "*.example.com", "*.example.com *.org"} {
		valid := x509.Certificate{DNSNames: strings.Fields(names)}
		expired := valid
		expired.NotAfter = time.Now().Add(-time.Minute)
		for _, template := range []x509.Certificate{valid, valid, valid, expired} {
			w.contents = append(w.contents, tlsSecret(selfSigned(t, template)))
		}
	}
	return w
}

func (w *certificateWrites) pick(choices ...string) string {
	return choices[w.random.IntN(len(choices))]
}

func (w *certificateWrites) secretName() string { return w.pick("one", "two", "three") }

func (w *certificateWrites) gateway() string {
	listeners := []string{`{"name":"http","port":80,"protocol":"HTTP"}`}
	for i, host := range []string{"", "*.example.com", "a.example.com", "b.example.com"} {
		if w.random.IntN(2) == 0 {
			continue
		}
		if host != "" {
			host = fmt.Sprintf(`"hostname":%q,`, host)
		}
		secrets := fmt.Sprintf(`{"name":%q}`, w.secretName()) + w.pick("", "", "", `,{"name":"site"}`)
		listeners = append(listeners, fmt.Sprintf(`{"name":"l%d","port":%s,"protocol":"HTTPS",%s"tls":{"certificateRefs":[%s]}}`,
			i, w.pick("443", "443", "8443"), host, secrets))
	}
	return gatewayWith(listeners...)
}

func (w *certificateWrites) route() string {
	hostnames := w.pick(`"a.example.com"`, `"b.example.com"`, `"*.example.com"`, `"c.org"`, "")
	spec := `{"parentRefs":[{"name":"public"}],"hostnames":[` + hostnames + `],"rules":[` + toWeb + `]}`
	return gatewayObject("HTTPRoute", w.pick("shop", "blog"), spec)
}

// write forces one write, which may still be invalid, and returns the name of its secret.
func (w *certificateWrites) write() (secrets []string) {
	name, content := w.secretName(), w.pick(w.contents...)
	bundled := fmt.Sprintf(`"secrets":[{"name":%q,%s],`, name, content[1:])
	switch w.random.IntN(8) {
	case 0, 1, 2:
		w.put(secretsPath+"/"+name+"?force=true", content)
		return []string{name}
	case 3:
		w.post("/api/v1/tenants/default/apply?fleet=edge&force=true", withDocuments(bundled, w.gateway()))
		return []string{name}
	case 4:
		w.send(http.MethodPatch, fleetPath+"/sites/"+w.pick("a", "b")+".example.com?force=true",
			fmt.Sprintf(`{"targets":["10.0.0.1:80"],"gateway":"other","http_port":81,"https_port":444,"tls":{"secret":%q}}`, name))
	case 5:
		w.post(changePath+"?force=true", withDocuments("", w.route()))
	default:
		w.post(changePath+"?force=true", withDocuments("", w.gateway(), w.route()))
	}
	return nil
}

func TestCertificateShortcutAgreesWithExactCheck(t *testing.T) {
	t.Parallel()
	writes := short.Count(300)
	w := newCertificateWrites(t, 1)
	sitesOf := func(st *fsm.State) (*explain.SiteList, error) {
		rev, _ := st.Revision("default", "edge", 0)
		return explain.Sites(t.Context(), explain.Fleet{
			Revision: rev, Endpoints: func(string) []byte { return nil }, HasSecret: func(string) bool { return true },
		})
	}
	losses, skipped := 0, 0
	for i := range writes {
		before := w.ledger.state()
		secrets := w.write()
		after := w.ledger.state()
		change := certificateChange(before, after, secrets)
		sites, err := sitesOf(after)
		if err != nil {
			t.Fatal(err)
		}
		oldSites := func() (*explain.SiteList, error) { return sitesOf(before) }
		loss, err := change.FirstLoss(sites, oldSites, func(string, string) bool { return false })
		switch harmless := change.IsHarmless(); {
		case err != nil:
			t.Fatal(err)
		case harmless && loss != nil:
			t.Fatalf("write %d counts as harmless, but for %s, %s", i, loss.Site.Host, loss.Problem)
		case loss != nil:
			losses++
		case harmless:
			skipped++
		}
	}
	t.Logf("%d of %d writes lose a certificate, and %d skip the exact check", losses, writes, skipped)
	if losses < writes/10 || skipped < (writes-losses)/2 {
		t.Error("too few writes are of one of these kinds")
	}
}

func certificateChange(before, after *fsm.State, secrets []string) certguard.Change {
	change := certguard.Change{Before: before, After: after, Tenant: "default", Fleet: "edge", Secrets: secrets, Now: time.Now()}
	change.From, _ = before.Revision("default", "edge", 0)
	change.To, _ = after.Revision("default", "edge", 0)
	return change
}

func TestEverydayWritesSkipExactCertificateCheck(t *testing.T) {
	t.Parallel()
	r := newShop(t, `{"name":"http","port":80,"protocol":"HTTP"}`)
	store := func(host string, notAfter time.Time) {
		r.put(secretsPath+"/"+host, tlsSecret(selfSigned(t, x509.Certificate{DNSNames: []string{host}, NotAfter: notAfter})))
	}
	expose := func(host string) {
		const patch = `{"targets":["10.0.0.1:80"],"gateway":"other","http_port":81,"https_port":444,"tls":{"secret":%q}}`
		r.send(http.MethodPatch, fleetPath+"/sites/"+host, fmt.Sprintf(patch, host)).is(200)
	}
	wantHarmless := func(name string, write func(), secrets ...string) {
		before := r.ledger.state()
		write()
		after := r.ledger.state()
		if after.Index() == before.Index() || !certificateChange(before, after, secrets).IsHarmless() {
			t.Errorf("%s has written nothing, or needs the exact check", name)
		}
	}
	// Among thousands of sites, some certificate has always expired.
	store("expired.example.com", time.Now().Add(-time.Minute))
	expose("expired.example.com")
	store("new.example.com", time.Time{})
	wantHarmless("a new site", func() { expose("new.example.com") })
	wantHarmless("a renewal", func() { store("new.example.com", time.Time{}) }, "new.example.com")
}
