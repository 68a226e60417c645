package xds

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"runtime"
	"testing"
	"weak"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/testkit"
	"github.com/org/envoy-control-plane/xds/content"
)

const sds = "/envoy.service.secret.v3.SecretDiscoveryService/"

// Open implements Opener. Its key encrypts nothing.
func (f *fixture) Open(tenant, name, keyID string, sealed []byte) ([]byte, error) {
	plain, ok := bytes.CutPrefix(sealed, []byte(tenant+"/"+name+"/"))
	if !ok || keyID != "k1" {
		return nil, errors.New("not mine")
	}
	return bytes.Clone(plain), nil
}

func (f *fixture) secret(name, material string) { f.secretUnder("k1", name, material) }

func (f *fixture) secretUnder(keyID, name, material string) {
	f.t.Helper()
	f.putSecret(keyID, genericSecret(name, material))
}

func genericSecret(name, material string) *tlsv3.Secret {
	return &tlsv3.Secret{Name: name, Type: &tlsv3.Secret_GenericSecret{GenericSecret: &tlsv3.GenericSecret{
		Secret: &corev3.DataSource{Specifier: &corev3.DataSource_InlineString{InlineString: material}},
	}}}
}

func (f *fixture) putSecret(keyID string, s *tlsv3.Secret) {
	f.t.Helper()
	name, plain := s.Name, marshal(f.t, s)
	f.do(&fsmpb.Command{Op: &fsmpb.Command_PutSecret{PutSecret: &fsmpb.PutSecret{
		Tenant: "default", Name: name, KeyId: keyID, Sealed: append([]byte("default/"+name+"/"), plain...),
		Hash: fsm.ResourceHash(plain, nil, 0),
	}}})
}

func (f *fixture) deleteSecret(name string) {
	f.do(&fsmpb.Command{Op: &fsmpb.Command_DeleteSecret{DeleteSecret: &fsmpb.DeleteSecret{Tenant: "default", Name: name}}})
}

// listenerWithSecrets returns a listener that refers to these secrets.
func listenerWithSecrets(t testing.TB, secrets ...string) *fsmpb.Resource {
	r := listener(t, "l", 80)
	for _, s := range secrets {
		r.References = append(r.References, &fsmpb.Reference{Kind: fsmpb.Reference_SECRET, Name: s})
	}
	r.Hash = fsm.ResourceHash(r.Body, secrets, 0)
	return r
}

func material(t *testing.T, r *response, name string) string {
	t.Helper()
	s, ok := r.bodies[name].(*tlsv3.Secret)
	if !ok {
		t.Fatalf("%s is no secret: %v", name, r.bodies[name])
	}
	return s.GetGenericSecret().GetSecret().GetInlineString()
}

func TestSecrets(t *testing.T) {
	t.Parallel()
	for _, method := range []string{adsDelta, adsState, sds + "DeltaSecrets", sds + "StreamSecrets"} {
		t.Run(method, func(t *testing.T) {
			simulated(t, func(t *testing.T) {
				f := newFixture(t)
				f.replace(listenerWithSecrets(t, "tls", "later"))
				f.secret("tls", "one")
				f.secret("other", "x") // no resource refers to it
				c := f.connect(method)
				c.subscribe(fsm.TypeSecret, "later", "other", "tls")
				first := "secret tls"
				if c.delta {
					first += " -later -other"
				}
				if r := c.want(first); material(t, r, "tls") != "one" {
					t.Fatalf("got %q", material(t, r, "tls"))
				} else {
					c.ack(r, "later", "other", "tls")
				}

				f.secret("tls", "two")
				r := c.want("secret tls")
				if material(t, r, "tls") != "two" {
					t.Fatalf("after the rotation %q", material(t, r, "tls"))
				}
				c.ack(r, "later", "other", "tls")
				f.secret("later", "three")
				c.ack(c.want("secret later"), "later", "other", "tls")

				f.secret("other", "y")
				f.secret("unasked", "z")
				c.wantNothing()
				// Now a resource refers to it.
				f.replace(listenerWithSecrets(t, "tls", "other"))
				c.ack(c.want("secret other"), "later", "other", "tls")
				c.wantNothing() // "later" is not removed either, although no resource refers to it any more

				f.deleteSecret("tls")
				if c.delta {
					c.ack(c.want("secret -tls"))
				}
				c.wantNothing()
				f.secret("tls", "again")
				c.ack(c.want("secret tls"), "later", "other", "tls")
			})
		})
	}
}

// A fleet gets only the secrets that its revision refers to.
func TestFleetsGetOnlyTheirSecrets(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t)
		f.replaceIn("default", "web", listenerWithSecrets(t, "tls"))
		f.replaceIn("default", "other", listenerWithSecrets(t))
		f.secret("tls", "one")
		mine, other := f.connectAs(adsDelta, node("p", "web", "")), f.connectAs(adsDelta, node("q", "other", ""))
		mine.subscribe(fsm.TypeSecret, "tls")
		mine.accept("secret tls")
		other.subscribe(fsm.TypeSecret, "tls")
		other.accept("secret -tls")
		f.secret("tls", "two")
		mine.accept("secret tls")
		other.wantNothing()
		// A wildcard gets all secrets that the revision refers to.
		all := f.connectAs(adsDelta, node("r", "web", ""))
		f.secret("unnamed", "x")
		all.subscribe(fsm.TypeSecret)
		all.accept("secret tls")
	})
}

// If a revision no longer refers to a secret, new proxies do not get it, even if others with the
// same subscription have it.
func TestNewProxiesDoNotGetUnnamedSecrets(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t)
		f.replace(listenerWithSecrets(t, "tls"))
		f.secret("tls", "one")
		c := f.connect(adsDelta)
		c.subscribe(fsm.TypeSecret, "tls")
		c.accept("secret tls")
		f.replace(listenerWithSecrets(t))
		check(t, f.server.Seen(t.Context(), f.current().Index()))
		late := f.connectAs(adsDelta, node("p2", "web", ""))
		late.subscribe(fsm.TypeSecret, "tls")
		late.wantNothing()
		f.secret("tls", "two")
		c.wantNothing()
		f.replace(listenerWithSecrets(t, "tls"))
		for _, c := range []*client{c, late} {
			if r := c.accept("secret tls"); material(t, r, "tls") != "two" {
				t.Errorf("got %q", material(t, r, "tls"))
			}
		}
	})
}

// Proxies are told nothing about secrets that cannot be decrypted. Above all, they must not be
// removed.
func TestUndecryptableSecrets(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t)
		f.replace(listenerWithSecrets(t, "a", "b"))
		f.secret("a", "one")
		f.secretUnder("k2", "b", "two")
		c := f.connect(adsDelta)
		c.subscribe(fsm.TypeSecret, "a", "b")
		c.accept("secret a")
		unopened := func(want float64) {
			t.Helper()
			if got := f.metric("ecp_xds_secrets_unopened"); got != want || f.server.UndecryptableSecrets() != int(want) {
				t.Errorf("%v secrets are said to be unopened, want %v", got, want)
			}
		}
		unopened(1)
		f.secretUnder("k2", "a", "three")
		c.wantNothing()
		unopened(2)
		f.secret("a", "four")
		c.accept("secret a")
		unopened(1)
		f.deleteSecret("b")
		c.accept("secret -b")
		unopened(0)

		f.secretUnder("k2", "b", "five")
		c.wantNothing()
		x, _ := f.state.Secret("default", "b")
		sum := sha256.Sum256(x.Sealed)
		f.do(&fsmpb.Command{Op: &fsmpb.Command_RaiseLevel{RaiseLevel: &fsmpb.RaiseLevel{Level: fsm.LevelOperations}}})
		f.do(&fsmpb.Command{Op: &fsmpb.Command_Reseal{Reseal: &fsmpb.Reseal{
			Tenant: "default", KeyId: "k1", Items: []*fsmpb.Reseal_Item{{Name: "b", Replaces: sum[:], Sealed: x.Sealed}},
		}}})
		c.accept("secret b") // and not a, which the proxy has
		unopened(0)
	})
}

func TestSecretsSurviveAReconnect(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t)
		f.replace(listenerWithSecrets(t, "tls"))
		f.secret("tls", "one")
		c := f.connect(adsState)
		c.subscribe(fsm.TypeSecret, "tls")
		r := c.accept("secret tls")
		testkit.Until(t, "the ACK", func() bool { return f.metric("ecp_xds_acks_total", "secret") == 1 })
		c.close()
		again := f.connect(adsState)
		again.version[fsm.TypeSecret] = r.version
		again.subscribe(fsm.TypeSecret, "tls")
		again.wantNothing()
		f.secret("tls", "two")
		again.accept("secret tls")
	})
}

// When a secret changes, the memory of the responses with the old one is freed.
func TestOldSecretsAreFreed(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t)
		f.replace(listenerWithSecrets(t, "tls"))
		f.secret("tls", "one")
		all := []*client{f.connect(adsDelta), f.connect(adsDelta)} // they share the response
		answers := map[*client]*response{}
		for _, c := range all {
			c.subscribe(fsm.TypeSecret, "tls")
			answers[c] = c.want("secret tls")
		}
		var old weak.Pointer[content.Frame]
		for _, st := range f.server.tracked() {
			st.mu.Lock()
			f, _ := st.session.InFlight(fsm.TypeSecret)
			old = weak.Make(f)
			st.mu.Unlock()
		}
		if old.Value() == nil {
			t.Fatal("nothing is in flight")
		}
		for _, c := range all {
			c.ack(answers[c])
		}
		f.secret("tls", "two")
		for _, c := range all {
			c.accept("secret tls")
		}
		testkit.Until(t, "the ACKs", func() bool { return f.metric("ecp_xds_acks_total", "secret") == 4 })
		if runtime.GC(); old.Value() != nil {
			t.Error("the old response is still in memory")
		}
	})
}
