package controller

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

// certificate is the valid content of a TLS Secret.
type certificate struct {
	// secret is an Envoy Secret as JSON.
	secret []byte
	// fingerprints identifies the chain, and so the key, in a form that the nodes also report.
	fingerprints string
}

func parseCertificate(chain, key []byte) (*certificate, error) {
	chain, key = bytes.TrimPrefix(chain, []byte("\ufeff")), bytes.TrimPrefix(key, []byte("\ufeff"))
	pair, err := tls.X509KeyPair(chain, key)
	if err != nil {
		return nil, errors.New(strings.TrimPrefix(err.Error(), "tls: "))
	}
	// Go skips a corrupt PEM block, whereas Envoy rejects the secret. So the chain must be complete, and
	// Envoy gets only the blocks that have been parsed.
	if bytes.Count(chain, []byte("-----BEGIN CERTIFICATE-----")) != len(pair.Certificate) {
		return nil, errors.New("the certificate chain has a truncated or corrupt PEM block")
	}
	if key, err = x509.MarshalPKCS8PrivateKey(pair.PrivateKey); err != nil {
		return nil, fmt.Errorf("encode the private key: %w", err)
	}
	c := &certificate{}
	chain, key = nil, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})
	for _, der := range pair.Certificate {
		chain = append(chain, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})...)
		sum := sha256.Sum256(der)
		c.fingerprints += hex.EncodeToString(sum[:])
	}
	c.secret = encode(fields{"tls_certificate": fields{
		"certificate_chain": fields{"inline_string": string(chain)}, "private_key": fields{"inline_string": string(key)},
	}})
	return c, nil
}

// storedSecret describes a secret in the tenant.
type storedSecret struct {
	fingerprints string
	// fleets is sorted and separated by commas.
	fleets string
	// problem says why the Secret's current content is not stored, and refused is the resourceVersion
	// of that content.
	problem, refused string
}

func (s storedSecret) allows(fleet string) bool {
	return slices.Contains(strings.Split(s.fleets, ","), fleet)
}

// syncSecret updates a secret and the fleets that may use it. If the Secret has become invalid,
// those fleets keep the previous certificate.
func (l *leader) syncSecret(ctx context.Context, name string, stored *storedSecret) error {
	// Like ingress-nginx, Ingresses accept an Opaque Secret. The tenant's secret cannot also hold passwords.
	o := l.objects.get(secretID(name))
	opaque := o == nil && !l.credentials.has(name)
	var fleets []string
	for _, f := range l.allFleets() {
		n := f.needs.Load()
		if n == nil && stored.allows(f.name) || n != nil && n.secrets[name] && (!opaque || (*f.ingressSecrets.Load())[name]) {
			fleets = append(fleets, f.name)
		}
	}
	slices.Sort(fleets)
	if cached := l.objects.get(opaqueID(name)); opaque && cached != nil && fleets != nil {
		o = l.readContent(ctx, cached)
	}
	if o == nil || fleets == nil { // to the nodes, no fleets would mean all fleets
		if stored.fleets == "" {
			return errUnused
		}
		_, err := l.API.DeleteSecret(ctx, name, false)
		if code := client.CodeOf(err); code != wire.CodeInUse {
			return deleted(err, code == wire.CodeSecretNotFound, stored, storedSecret{fingerprints: unknownContent, fleets: stored.fleets})
		}
		return nil
	}
	if stored.refused == o.ResourceVersion {
		return nil
	}
	c, err := typed[func() (*certificate, error)](o)()
	if err != nil {
		l.refuseSecret(o, stored, err.Error())
		return nil
	}
	current := storedSecret{fingerprints: c.fingerprints, fleets: strings.Join(fleets, ",")}
	if stored.fingerprints == current.fingerprints && stored.fleets == current.fleets {
		*stored = current
		return nil
	}
	// A certificate that Envoy would reject is only a notice while no listener uses it.
	tried, err := l.API.TrySecret(ctx, name, c.secret, fleets...)
	var objection wire.FieldError
	if refusal, ok := errors.AsType[*client.Error](err); ok {
		objection = wire.FieldError{Code: refusal.Code, Detail: describe(refusal)}
	} else if err == nil && len(tried.Notices) > 0 {
		objection = tried.Notices[0]
	}
	switch {
	case objection.Code == wire.CodeUnusableCertificate: // the Gateway's edit may follow
		l.recorder.Event(o.reference(), corev1.EventTypeWarning, "UnusableCertificate", objection.Detail)
		_, err = l.API.ForceSecret(ctx, name, c.secret, fleets...)
	case objection.Code == wire.CodeInvalidResource, err == nil && objection.Detail != "":
		l.refuseSecret(o, stored, objection.Detail)
		return nil
	case err == nil:
		_, err = l.API.PutSecret(ctx, name, c.secret, fleets...)
	}
	if err != nil {
		stored.fingerprints, stored.problem = unknownContent, err.Error()
		return fmt.Errorf("write the secret: %w", err)
	}
	for _, fleet := range fleets {
		if f := l.fleet(fleet); f != nil && !stored.allows(fleet) {
			f.wake()
		}
	}
	*stored = current
	return nil
}

func (l *leader) refuseSecret(o *object, stored *storedSecret, problem string) {
	stored.problem, stored.refused = problem, o.ResourceVersion
	if stored.fleets != "" {
		problem += "; proxies keep the previous certificate"
	}
	l.Log.Warn("a Secret is invalid", "secret", o.id, "problem", problem)
	l.recorder.Event(o.reference(), corev1.EventTypeWarning, "InvalidCertificate", problem)
}

// auditSecrets compares the secrets that are restricted to the controller's fleets.
func (l *leader) auditSecrets(ctx context.Context, isOwn func(fleet string) bool) error {
	began, listed := time.Now(), map[string]storedSecret{}
	var generic []wire.Secret
	for s, err := range l.API.Secrets(ctx) {
		if client.CodeOf(err) == wire.CodeSecretsDisabled {
			break
		} else if err != nil {
			return fmt.Errorf("list the secrets: %w", err)
		}
		if len(s.Fleets) == 0 || slices.ContainsFunc(s.Fleets, func(f string) bool { return !isOwn(f) }) {
			continue
		}
		if s.Kind == "generic_secret" {
			generic = append(generic, s)
		}
		if s.Kind != "tls_certificate" {
			continue
		}
		stored := storedSecret{fleets: strings.Join(s.Fleets, ",")}
		for _, c := range s.Certificates {
			stored.fingerprints += c.Fingerprint
		}
		listed[s.Name] = stored
	}
	// A refusal is kept, or each audit would report it again.
	l.secrets.audit(began, listed, func(stored *storedSecret, listed storedSecret) {
		stored.fingerprints, stored.fleets = listed.fingerprints, listed.fleets
	})
	l.auditCredentials(ctx, began, generic)
	return nil
}

// secretProblems says, by ID, why the fleet cannot use Secrets that an object may refer to.
func (f *fleet) secretProblems(v *view, o *object) map[string]string {
	problems := map[string]string{}
	for name, ref := range v.permittedSecrets(o) {
		if f.objects.get(ref.id) == nil {
			problems[ref.id] = fmt.Sprintf("%s does not exist, or is not of type %s", ref.id, corev1.SecretTypeTLS)
		} else if stored := f.secrets.get(name); !stored.allows(f.name) {
			problems[ref.id] = fmt.Sprintf("%s cannot be used: %s", ref.id, stored.problem)
		}
	}
	return problems
}

// markSecrets returns a Gateway or ListenerSet in which the references to unusable Secrets are
// invalid, so that the nodes omit those listeners. They could not tell on their own: a secret stays
// in the tenant for as long as a listener uses it. The invalid name carries the reason.
func markSecrets(o *object, problems map[string]string) *object {
	if !slices.ContainsFunc(o.refs, func(ref reference) bool { return problems[ref.id] != "" }) {
		return o
	}
	const maxReferenceName = 253
	var u unstructured.Unstructured
	_ = u.UnmarshalJSON(o.document) // it was encoded from such an object
	for _, ref := range kinds.References(o.kind, u.Object["spec"]) {
		if to, _ := o.resolve(ref); problems[to.id] != "" {
			ref.Value["name"] = truncate(kinds.UnusablePrefix+problems[to.id], maxReferenceName)
			delete(ref.Value, "namespace")
		}
	}
	marked := *o
	marked.document = encode(u.Object)
	return &marked
}
