package substitute

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	matchingv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/common/matching/v3"
	apikeyv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/api_key_auth/v3"
	compositev3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/composite/v3"
	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/credentials"
)

// Envoy cannot read passwords and API keys from SDS, so nodes insert them into the filters as they
// send them. The stored filters admit nobody, so whatever goes wrong here fails closed.

// Filled is the variant of a resource with passwords and API keys, in the clear.
type Filled struct {
	*fsmpb.Resource
	// Truncated means that maxInsertedBytes has left out some secrets.
	Truncated bool

	// insertions are those of the template with the version source.
	insertions []insertion
	source     string
}

// Credentials fills the resources of a revision from the secrets of a state.
type Credentials struct {
	State *fsm.State
	// Open decrypts a secret, or returns false.
	Open func(*fsmpb.Secret) ([]byte, bool)
	// Known holds earlier results by version, to be reused. It may be nil.
	Known map[string]Filled
}

// Fill returns the variants of a revision's resources that get credentials, ordered by name. Their
// versions change with those of the secrets. Secrets that are missing, restricted to other fleets
// or undecryptable are left out.
func (c Credentials) Fill(rev *fsm.Revision) (out []Filled) {
	known := map[string][]insertion{}
	for _, filled := range c.Known {
		known[filled.source] = filled.insertions
	}
	var all []template
	for r := range rev.Resources(fsm.TypeExtension) {
		if !slices.ContainsFunc(r.GetReferences(), (*fsmpb.Reference).GetInserted) {
			continue
		}
		secrets := map[string]*fsmpb.Secret{}
		for _, ref := range r.GetReferences() {
			if x, ok := c.State.Secret(rev.Info.GetTenant(), ref.GetName()); ok && ref.GetInserted() && fsm.Serves(x, rev.Info.GetFleet()) {
				secrets[x.GetName()] = x
			}
		}
		t := template{Resource: r, secrets: secrets}
		if t.insertions = known[t.version(nil, nil)]; t.insertions == nil {
			t.insertions = c.findInsertions(r, secrets)
		}
		all = append(all, t)
	}
	omitted := overBudget(rev, all, maxInsertedBytes)
	scripts := countScripts(rev, all)
	for _, t := range all {
		filled, ok := c.Known[t.version(omitted[t.GetName()], scripts)]
		if !ok {
			filled = c.fill(t, omitted[t.GetName()], scripts)
		}
		out = append(out, filled)
	}
	return out
}

// template is a stored resource with the secrets that it may get.
type template struct {
	*fsmpb.Resource

	secrets    map[string]*fsmpb.Secret
	insertions []insertion
}

// secretsOf returns the distinct secrets of a filter. Their order decides which client has a shared key.
func secretsOf(filter *corev3.TypedExtensionConfig) (names []string) {
	for _, name := range credentials.FilterSecrets(filter.GetName()) {
		if !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// version hashes no credential, so that a version cannot confirm a guess. It differs from the
// stored version even without secrets: a node that may be stale never replaces a variant that a proxy
// already has, so it cannot bring back the passwords of a deleted secret.
func (t template) version(omitted map[string]bool, scripts map[string]int) string {
	h := sha256.New()
	_, _ = fmt.Fprintf(h, "%q %d", t.GetName(), len(omitted))
	for _, policy := range slices.Sorted(maps.Keys(omitted)) {
		_, _ = fmt.Fprintf(h, " %q", policy)
	}
	for _, name := range slices.Sorted(maps.Keys(t.secrets)) {
		_, _ = fmt.Fprintf(h, " %q %s", name, t.secrets[name].GetVersion())
		if scripts[name] > 1 {
			_, _ = fmt.Fprintf(h, " %v", shareOf(scripts[name]))
		}
	}
	return fsm.VariantVersion(t.GetVersion(), h.Sum(nil))
}

// fill returns the variant of a resource, in which the omitted policies admit nobody. It removes the
// secrets that it cannot decrypt from the template. scripts is the result of countScripts.
func (c Credentials) fill(t template, omitted map[string]bool, scripts map[string]int) Filled {
	r, secrets, values := t.Resource, t.secrets, map[string]keyed{}
	for name, x := range secrets {
		var secret tlsv3.Secret
		plain, ok := c.Open(x)
		if !ok || proto.Unmarshal(plain, &secret) != nil {
			delete(secrets, name)
		}
		values[name] = secret.GetGenericSecret().GetSecrets()
	}
	out := Filled{Resource: proto.CloneOf(r), Truncated: len(omitted) > 0}
	out.Body = editFilters(r.GetBody(), func(policy string, filter *corev3.TypedExtensionConfig) {
		names := secretsOf(filter)
		if names == nil || omitted[policy] {
			return
		}
		var used []keyed
		for _, name := range names {
			used = append(used, values[name])
		}
		insertUsers(filter.GetTypedConfig(), used, shareOf(scripts[names[0]])) // it has only one secret
		edit(filter.GetTypedConfig(), func(f *apikeyv3.ApiKeyAuth) { insertKeys(f, used) })
	})
	out.Version = t.version(omitted, scripts)
	if len(secrets) == len(values) { // otherwise the sizes include secrets that the version does not
		out.insertions = t.insertions
		out.source = t.version(nil, nil)
	}
	return out
}

// editFilters calls change for each filter of a composite, and returns the new resource.
func editFilters(body []byte, change func(policy string, filter *corev3.TypedExtensionConfig)) []byte {
	resource := &anypb.Any{TypeUrl: fsm.TypeExtension, Value: body}
	edit(resource, func(extension *corev3.TypedExtensionConfig) {
		edit(extension.GetTypedConfig(), func(composite *matchingv3.ExtensionWithMatcher) {
			matches := composite.GetXdsMatcher().GetMatcherTree().GetExactMatchMap().GetMap()
			for _, id := range slices.Sorted(maps.Keys(matches)) {
				edit(matches[id].GetAction().GetTypedConfig(), func(a *compositev3.ExecuteFilterAction) { change(id, a.GetTypedConfig()) })
			}
		})
	})
	return resource.GetValue()
}

// edit changes the message in an Any, unless that is nil or has another type.
func edit[T any, M interface {
	*T
	proto.Message
}](packed *anypb.Any, change func(M)) {
	m := M(new(T))
	if packed.UnmarshalTo(m) != nil {
		return
	}
	change(m)
	if value, err := (proto.MarshalOptions{Deterministic: true}).Marshal(m); err == nil {
		packed.Value = value
	}
}

// keyed is the content of a keyed secret.
type keyed map[string]*corev3.DataSource

func (k keyed) value(key string) []byte {
	return append([]byte(k[key].GetInlineString()), k[key].GetInlineBytes()...)
}

// insertKeys skips the entries that Envoy would reject: after a NACK, it would keep revoked credentials.
func insertKeys(filter *apikeyv3.ApiKeyAuth, secrets []keyed) {
	filter.Credentials = nil
	seen := map[string]bool{}
	for _, secret := range secrets {
		for _, client := range slices.Sorted(maps.Keys(secret)) {
			key, err := credentials.APIKey(secret.value(client))
			if err == nil && !seen[key] && credentials.IsAPIClient(client) {
				seen[key] = true
				filter.Credentials = append(filter.Credentials, &apikeyv3.Credential{Key: key, Client: client})
			}
		}
	}
}
