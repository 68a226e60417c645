package gateway

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/credentials"
	"github.com/org/envoy-control-plane/internal/gateway/document"
	"github.com/org/envoy-control-plane/internal/gateway/ingress"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// ingressCache carries the expansions from one translation to the next, so that a change pays only for
// the Ingresses that share a host with it.
type ingressCache struct {
	// groups has the expansions by their first member.
	groups map[*ingress.Ingress]*expansion
}

// expansion is the immutable result for one group of [ingress.Partition].
type expansion struct {
	// The first group of fields is everything that the others depend on.
	gateway  *gatewayv1.Gateway
	members  []*ingress.Ingress
	legacy   bool
	services map[target]*corev1.ServiceSpec
	secrets  map[secretUse]*ingress.Secret
	// earlierOwners has the answers of the history, and replay is [ingress.History.Replay].
	earlierOwners map[string]string
	replay        bool

	gatewayID string
	owners    map[string]ingress.Owner
	documents []*expandedDocument
	rules     int
	// findings has those of each member that has any, by its ID.
	findings map[string]ingress.Findings
}

type secretUse struct {
	namespace, name string
	use             ingress.Use
}

// expandedDocument is a valid document that an Ingress expands to.
type expandedDocument struct {
	*document.Document

	// ingress is an ID.
	ingress string
	rules   []ingress.Origin
	source  sourceHash
}

// sourceHash identifies the converter's output for a document. Validation is the slowest step, so an
// unchanged one keeps its document.
type sourceHash [sha256.Size]byte

// expand returns the expansions for all Gateways of a builder.
func (c *ingressCache) expand(b *builder) (all []*expansion, err error) {
	if b.validator == nil {
		b.validator = document.NewValidator()
	}
	var stale [][]*ingress.Ingress
	var gateways []*gateway
	next := make(map[*ingress.Ingress]*expansion, len(c.groups))
	for _, g := range b.ingressGateways {
		for _, members := range ingress.Partition(g.ingresses.object, g.ingresses.served) {
			if x := c.groups[members[0]]; x != nil && x.isCurrent(b, g, members) {
				next[members[0]], all, b.expandedRules = x, append(all, x), b.expandedRules+x.rules
			} else {
				stale, gateways = append(stale, members), append(gateways, g)
			}
		}
	}
	known := map[sourceHash]*expandedDocument{}
	for first, x := range c.groups {
		for i := 0; next[first] != x && i < len(x.documents); i++ {
			known[x.documents[i].source] = x.documents[i]
		}
	}
	for i, members := range stale {
		x, err := b.expandGroup(gateways[i], members, known)
		if err != nil {
			return nil, err
		}
		next[members[0]], all, b.expandedRules = x, append(all, x), b.expandedRules+x.rules
	}
	c.groups = next
	return all, nil
}

// isCurrent repeats the lookups of an expansion, and records them if it is still valid.
func (x *expansion) isCurrent(b *builder, g *gateway, members []*ingress.Ingress) bool {
	if x.legacy != b.legacyIngresses {
		return false
	}
	if x.gateway != g.ingresses.object || !slices.Equal(x.members, members) || !x.keepsOwners(b.earlier) {
		return false
	}
	for to, was := range x.services {
		if b.serviceSpec(to) != was {
			return false
		}
	}
	for q, was := range x.secrets {
		if now := b.describeSecret(g, q); now.Certificate != was.Certificate || now.Error != was.Error || !slices.Equal(now.Hosts, was.Hosts) {
			return false
		}
	}
	x.record(b)
	return true
}

// record adds the secrets that an expansion depends on to the inputs of the translation.
func (x *expansion) record(b *builder) {
	for q, secret := range x.secrets {
		switch name := wire.ScopedName(q.namespace, q.name); {
		case q.use == ingress.AsCA, !credentials.IsKeyName(q.name):
		case q.use == ingress.ForHosts:
			b.env.lookUpCertificateNames(name)
		case q.use == ingress.AsCertificate:
			b.env.lookUpSecret(name)
		default:
			b.env.lookUpKeyedSecret(name)
			b.env.lackedSecrets[name] = b.env.lackedSecrets[name] || secret.Error != ""
		}
	}
}

func (b *builder) serviceSpec(to target) *corev1.ServiceSpec {
	if s := b.services[to.id()]; s != nil {
		return s.spec
	}
	return nil
}

// describeSecret records nothing, because the lookups for an outdated expansion are no inputs.
func (b *builder) describeSecret(g *gateway, q secretUse) *ingress.Secret {
	env := b.env.env
	switch name := wire.ScopedName(q.namespace, q.name); {
	case q.use == ingress.AsCA:
		return b.describeCA(q)
	case !credentials.IsKeyName(q.name):
		return &ingress.Secret{Error: "the Secret's name is invalid"}
	case q.use == ingress.ForHosts:
		return &ingress.Secret{Hosts: env.CertificateNames(name)}
	case q.use == ingress.AsCertificate && !b.selects(g.listenerSets, q.namespace):
		return &ingress.Secret{Error: "the allowedListeners of " + g.id + " do not include the namespace " + q.namespace}
	case q.use == ingress.AsCertificate:
		return &ingress.Secret{Certificate: env.HasSecret(name)}
	case !slices.Contains(env.KeyedSecret(name).GetKeys(), credentials.PasswordsKey):
		return &ingress.Secret{Error: "the fleet has no passwords from it; it needs an htpasswd file with apr1 or {SHA} hashes in the key " +
			credentials.NginxPasswordsKey + ", or in " + credentials.PasswordsKey + ` if you use "ecpctl secrets put"`}
	}
	return &ingress.Secret{}
}

// describeCA looks for the ConfigMap that clients derive from a Secret.
func (b *builder) describeCA(q secretUse) *ingress.Secret {
	namespace, name, _ := strings.Cut(q.name, "/")
	from, to := referrer{policyapi.KindClientTrafficPolicy, q.namespace}, target{kind: "ConfigMap", namespace: namespace, name: name}
	if f := b.checkGrant(from, to); f != nil {
		return &ingress.Secret{Error: f.detail}
	}
	if _, f := b.resolveCA(from, to, ""); f == nil {
		return &ingress.Secret{}
	}
	if doc := b.byID[to.id()]; doc != nil {
		if configMap, ok := doc.Object.(*corev1.ConfigMap); ok && configMap.Data["ca.crt"] == kinds.RevocationMarker {
			return &ingress.Secret{Error: ingress.RevocationError}
		}
	}
	return &ingress.Secret{Error: "the fleet has no valid CA from it; it needs only PEM certificates in the key ca.crt"}
}

// expandGroup converts some Ingresses until their documents are valid. Dropping an invalid document could
// make a protected path public, so its Ingress is blocked first, and then its hosts.
func (b *builder) expandGroup(g *gateway, members []*ingress.Ingress, known map[sourceHash]*expandedDocument) (*expansion, error) {
	const conversions = 3
	x := &expansion{
		gateway: g.ingresses.object, gatewayID: g.id, members: members, legacy: b.legacyIngresses,
		services: map[target]*corev1.ServiceSpec{}, secrets: map[secretUse]*ingress.Secret{},
	}
	in := ingress.Input{Gateway: x.gateway, Ingresses: members, History: x.consult(b.earlier), Stored: true, Rejected: map[*ingress.Ingress][]string{}}
	in.Legacy = x.legacy
	in.Service = func(namespace, name string) *corev1.ServiceSpec {
		to := target{kind: "Service", namespace: namespace, name: name}
		x.services[to] = b.serviceSpec(to)
		return x.services[to]
	}
	in.Secret = func(namespace, name string, use ingress.Use) *ingress.Secret {
		q := secretUse{namespace, name, use}
		x.secrets[q] = b.describeSecret(g, q)
		return x.secrets[q]
	}
	for range conversions {
		result, err := ingress.Convert(in)
		if err != nil {
			return nil, err
		}
		x.owners = result.Owners
		rejected, err := b.admitExpansion(x, result, known)
		if err != nil {
			return nil, err
		}
		if len(rejected) == 0 {
			break
		}
		for member, cause := range rejected {
			in.Rejected[member] = append(in.Rejected[member], cause)
		}
	}
	x.record(b)
	return x, nil
}

// admitExpansion sets the documents and findings of an expansion. It omits the documents of the Ingresses
// that have an invalid one, and returns the first error of each.
func (b *builder) admitExpansion(x *expansion, result *ingress.Result, known map[sourceHash]*expandedDocument) (map[*ingress.Ingress]string, error) {
	x.rules = 0
	for _, d := range result.Documents {
		x.rules += len(d.Rules)
	}
	if b.expandedRules+x.rules > maxAttachments {
		return nil, fmt.Errorf("%w: the Ingresses have more than %d rules, counting each alias; use fewer aliases or paths, or split the fleet",
			ErrTooLarge, maxAttachments)
	}
	idOf := func(in *ingress.Ingress) string { return wire.DocumentID(kinds.Ingress, in.Namespace, in.Name) }
	rejected, omitted := map[*ingress.Ingress]string{}, map[string]bool{}
	x.documents, x.findings = nil, map[string]ingress.Findings{}
	for _, d := range result.Documents {
		raw, err := json.Marshal(d.Object)
		if err = cmp.Or(err, b.ctx.Err()); err != nil {
			return nil, err
		}
		in := d.Source.Ingress
		source := sourceHash(sha256.Sum256(fmt.Append(slices.Clip(raw), d.Rules)))
		if known[source] == nil {
			doc, cause := b.admitExpanded(raw)
			if doc == nil {
				rejected[in], omitted[idOf(in)] = cmp.Or(rejected[in], fmt.Sprintf("It needs an invalid %s: %s", d.Object["kind"], cause)), true
				continue
			}
			known[source] = &expandedDocument{Document: doc, ingress: idOf(in), rules: d.Rules, source: source}
		}
		x.documents = append(x.documents, known[source])
	}
	x.documents = slices.DeleteFunc(x.documents, func(d *expandedDocument) bool { return omitted[d.ingress] })
	for _, r := range result.Reports {
		if len(r.Findings) > 0 {
			x.findings[idOf(r.Ingress)] = r.Findings
		}
	}
	return rejected, b.ctx.Err()
}

// admitExpanded returns a document, or why it is invalid. A rule would lose its place with an unusable
// regular expression, so those are checked too.
func (b *builder) admitExpanded(raw []byte) (_ *document.Document, cause string) {
	doc, errs := b.validator.AdmitGenerated(b.ctx, raw)
	if doc == nil {
		if strings.Contains(errs[0].Path, "HeaderModifier") { // the detail may quote a credential
			return nil, "a header is invalid or too long"
		}
		return nil, errs[0].Path + ": " + errs[0].Detail
	}
	route, _ := doc.Object.(*gatewayv1.HTTPRoute)
	for i := 0; route != nil && i < len(route.Spec.Rules); i++ {
		path := route.Spec.Rules[i].Matches[0].Path
		if ptr.Deref(path.Type, "") != gatewayv1.PathMatchRegularExpression {
			continue
		}
		if checked, err := b.regexes.checked.get(*path.Value, checkPattern); err != nil {
			return nil, err.Error()
		} else if checked.onlyUTF8 {
			return nil, "a regular expression has a range of non-ASCII characters"
		}
	}
	return doc, ""
}
