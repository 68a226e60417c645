package gateway

import (
	"cmp"
	"maps"
	"slices"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/gateway/document"
)

// Environment describes the fleet and its tenant. The answers are recorded in [Result.Inputs].
type Environment interface {
	// HasSecret reports whether the fleet can use a secret as a TLS certificate.
	HasSecret(name string) bool
	// KeyedSecret describes a generic secret with keys, or returns nil if the fleet cannot use one
	// with that name.
	KeyedSecret(name string) *KeyedSecret
	// ChallengeNames returns the names of the certificate in a secret if ACME validates them by
	// HTTP-01, and otherwise nil.
	ChallengeNames(secret string) []string
	// CertificateNames returns the DNS names of the certificate in a secret that the fleet can use.
	CertificateNames(secret string) []string
	// Thumbprint returns the thumbprint of the tenant's ACME account.
	Thumbprint() string
	// HasCluster reports whether the fleet has a raw cluster.
	HasCluster(name string) bool
	// FilterType returns the type URL of the configuration in a raw TypedExtensionConfig, or "" if
	// the fleet has none with that name.
	FilterType(name string) string
}

// Replay returns the input of an earlier translation.
func Replay(documents []*document.Document, recorded *fsmpb.TranslationInputs) Input {
	a := newAnswers()
	a.thumbprint = recorded.GetThumbprint()
	for _, c := range recorded.GetChallenges() {
		a.challenges[c.GetSecret()] = c.GetNames()
	}
	for _, c := range recorded.GetCertificates() {
		a.certificates[c.GetSecret()] = c.GetNames()
	}
	for _, name := range recorded.GetMissingSecrets() {
		a.missingSecrets[name] = true
	}
	for _, x := range recorded.GetKeyedSecrets() {
		a.keyedSecrets[x.GetName()] = x
	}
	for _, name := range recorded.GetMissingClusters() {
		a.missingClusters[name] = true
	}
	for _, f := range recorded.GetFilters() {
		a.filters[f.GetName()] = f.GetTypeUrl()
	}
	return Input{
		Documents: documents, KubernetesSemantics: recorded.GetKubernetesSemantics(), Features: recorded.GetFeatures(),
		Environment: a, Grace: true, OIDCProviders: OIDCProviders(recorded, nil), RetiredSessionKeys: recorded.GetMissingSecrets(),
		IngressHistory: replayOwners(recorded.GetIngressOwners()), InlineSites: recorded.GetInlineSites(),
	}
}

// answers is the Environment of an earlier translation.
type answers struct {
	thumbprint                      string
	challenges, certificates        map[string][]string
	missingSecrets, missingClusters map[string]bool
	filters                         map[string]string
	keyedSecrets                    map[string]*KeyedSecret
	// lackedSecrets is not recorded; see [Result.LacksKeyedSecret].
	lackedSecrets map[string]bool
	// retiredKeys is [Input.RetiredSessionKeys].
	retiredKeys []string
}

func newAnswers() *answers {
	return &answers{
		challenges: map[string][]string{}, certificates: map[string][]string{}, filters: map[string]string{},
		missingSecrets: map[string]bool{}, missingClusters: map[string]bool{},
		keyedSecrets: map[string]*KeyedSecret{}, lackedSecrets: map[string]bool{},
	}
}

// add records the answers that another part of the fleet has got.
func (a *answers) add(other *answers) {
	a.thumbprint = cmp.Or(a.thumbprint, other.thumbprint)
	maps.Copy(a.challenges, other.challenges)
	maps.Copy(a.certificates, other.certificates)
	maps.Copy(a.missingSecrets, other.missingSecrets)
	maps.Copy(a.missingClusters, other.missingClusters)
	maps.Copy(a.filters, other.filters)
	maps.Copy(a.keyedSecrets, other.keyedSecrets)
	maps.Copy(a.lackedSecrets, other.lackedSecrets)
}

func (a *answers) HasSecret(name string) bool              { return !a.missingSecrets[name] }
func (a *answers) KeyedSecret(name string) *KeyedSecret    { return a.keyedSecrets[name] }
func (a *answers) ChallengeNames(secret string) []string   { return a.challenges[secret] }
func (a *answers) CertificateNames(secret string) []string { return a.certificates[secret] }
func (a *answers) Thumbprint() string                      { return a.thumbprint }
func (a *answers) HasCluster(name string) bool             { return !a.missingClusters[name] }
func (a *answers) FilterType(name string) string           { return a.filters[name] }

// recorder queries an Environment and records its answers.
type recorder struct {
	*answers

	env Environment
}

// lookUpSessionKey returns the name of the secret that signs a policy's sessions.
func (r recorder) lookUpSessionKey(first, own string) string {
	if _, retired := slices.BinarySearch(r.retiredKeys, first); !retired {
		return first
	}
	r.missingSecrets[first] = true
	return own
}

func (r recorder) lookUpSecret(name string) bool {
	if !r.env.HasSecret(name) {
		r.missingSecrets[name] = true
	}
	return r.HasSecret(name)
}

func (r recorder) lookUpKeyedSecret(name string) *KeyedSecret {
	if x := r.env.KeyedSecret(name); x != nil {
		r.keyedSecrets[name] = x
	}
	return r.KeyedSecret(name)
}

func (r recorder) lookUpChallenges(secret string) {
	if r.challenges[secret] != nil {
		return
	}
	if names := r.env.ChallengeNames(secret); len(names) > 0 {
		r.challenges[secret], r.thumbprint = slices.Sorted(slices.Values(names)), r.env.Thumbprint()
	}
}

func (r recorder) lookUpCertificateNames(secret string) []string {
	if names := r.env.CertificateNames(secret); len(names) > 0 {
		r.certificates[secret] = names
	}
	return r.CertificateNames(secret)
}

func (r recorder) lookUpCluster(name string) bool {
	if !r.env.HasCluster(name) {
		r.missingClusters[name] = true
	}
	return r.HasCluster(name)
}

func (r recorder) lookUpFilter(name string) bool {
	if r.filters[name] == "" {
		if typeURL := r.env.FilterType(name); typeURL != "" {
			r.filters[name] = typeURL
		}
	}
	return r.filters[name] != ""
}

// inputs returns the stored form of the answers.
func (a *answers) inputs(in Input) *fsmpb.TranslationInputs {
	out := &fsmpb.TranslationInputs{
		KubernetesSemantics: in.KubernetesSemantics, Features: in.Features, Thumbprint: a.thumbprint,
		MissingSecrets: sortedKeys(a.missingSecrets), MissingClusters: sortedKeys(a.missingClusters),
		OidcProviders: neededProviders(in),
	}
	for _, secret := range sortedKeys(a.challenges) {
		out.Challenges = append(out.Challenges, &fsmpb.TranslationInputs_Challenge{Secret: secret, Names: a.challenges[secret]})
	}
	for _, secret := range sortedKeys(a.certificates) {
		out.Certificates = append(out.Certificates, &fsmpb.TranslationInputs_Certificate{Secret: secret, Names: a.certificates[secret]})
	}
	for _, name := range sortedKeys(a.keyedSecrets) {
		out.KeyedSecrets = append(out.KeyedSecrets, a.keyedSecrets[name])
	}
	for _, name := range sortedKeys(a.filters) {
		out.Filters = append(out.Filters, &fsmpb.TranslationInputs_Filter{Name: name, TypeUrl: a.filters[name]})
	}
	return out
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
