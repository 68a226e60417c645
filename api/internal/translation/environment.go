package translation

import (
	"maps"
	"slices"

	xdstypev3 "github.com/cncf/xds/go/xds/type/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/gateway"
)

type resourceID struct{ typeURL, name string }

// environment implements [gateway.Environment] for a state and an optional change to it.
type environment struct {
	st            *fsm.State
	tenant, fleet string
	base          *fsm.Revision // nil before the fleet's first revision
	// edits holds the raw resources that the change upserts, and nil for those that it deletes.
	edits map[resourceID]*fsmpb.Resource
}

// secretOverrides states whether secrets are usable as certificates, and as keyed secrets, where
// nil means that they are not.
type secretOverrides struct {
	usable map[string]bool
	keyed  map[string]*gateway.KeyedSecret
	// hosts has the names in the certificates that are about to be written.
	hosts map[string][]string
}

func newSecretOverrides() secretOverrides {
	return secretOverrides{map[string]bool{}, map[string]*gateway.KeyedSecret{}, map[string][]string{}}
}

func (o secretOverrides) names() []string {
	names := slices.AppendSeq(slices.Collect(maps.Keys(o.usable)), maps.Keys(o.keyed))
	slices.Sort(names)
	return slices.Compact(names)
}

// unusable returns overrides in which none of the same secrets is usable.
func (o secretOverrides) unusable() secretOverrides {
	out := newSecretOverrides()
	for name := range o.usable {
		out.usable[name] = false
	}
	for name := range o.keyed {
		out.keyed[name] = nil
	}
	return out
}

// withSecrets overrides the availability of some secrets in an environment.
type withSecrets struct {
	gateway.Environment
	secretOverrides
}

func (e withSecrets) KeyedSecret(name string) *gateway.KeyedSecret {
	if x, ok := e.keyed[name]; ok {
		return x
	}
	return e.Environment.KeyedSecret(name)
}

func (e withSecrets) CertificateNames(secret string) []string {
	if hosts, ok := e.hosts[secret]; ok {
		return hosts
	}
	return e.Environment.CertificateNames(secret)
}

func (e withSecrets) HasSecret(name string) bool {
	if usable, ok := e.usable[name]; ok {
		return usable
	}
	return e.Environment.HasSecret(name)
}

// isCertificateFor reports whether a fleet can use a secret as a TLS certificate.
func isCertificateFor(x *fsmpb.Secret, fleet string) bool {
	return fsm.Serves(x, fleet) && x.GetInfo().GetKind() == "tls_certificate"
}

func (e *environment) HasSecret(name string) bool {
	x, ok := e.st.Secret(e.tenant, name)
	return ok && isCertificateFor(x, e.fleet)
}

func (e *environment) KeyedSecret(name string) *gateway.KeyedSecret {
	x, _ := e.st.Secret(e.tenant, name)
	return gateway.DescribeKeyedSecret(x, e.fleet)
}

func (e *environment) ChallengeNames(secret string) []string {
	spec, ok := e.st.RenewalSpec(e.tenant, secret) // a released certificate needs its route to resume
	if !ok {
		return nil
	}
	if fleets := e.st.CertificateFleets(e.tenant, secret); len(fleets) > 0 && !slices.Contains(fleets, e.fleet) {
		return nil // do not reveal the names of another fleet's certificate
	}
	issuer, ok := e.st.Issuer(e.tenant, spec.GetIssuer())
	usesHTTP := issuer.GetSpec().GetDns() == nil && issuer.GetSpec().GetLocal() == nil
	if !ok || !usesHTTP {
		return nil
	}
	return slices.Clone(spec.GetNames())
}

func (e *environment) CertificateNames(secret string) []string {
	x, _ := e.st.Secret(e.tenant, secret)
	return certificateNames(x, e.fleet)
}

// certificateNames returns the names in a secret, which may be nil, if a fleet can use it as a certificate.
func certificateNames(x *fsmpb.Secret, fleet string) []string {
	if chain := x.GetInfo().GetCertificates(); len(chain) > 0 && isCertificateFor(x, fleet) {
		return chain[0].GetDnsNames()
	}
	return nil
}

func (e *environment) Thumbprint() string {
	account, _ := e.st.Account(e.tenant)
	return account.GetThumbprint()
}

func (e *environment) HasCluster(name string) bool { return e.raw(fsm.TypeCluster, name) != nil }

func (e *environment) FilterType(name string) string {
	return filterType(e.raw(fsm.TypeExtension, name))
}

// raw returns a raw resource as it is after the change, or nil.
func (e *environment) raw(typeURL, name string) *fsmpb.Resource {
	if reserved(name) {
		return nil
	}
	res, edited := e.edits[resourceID{typeURL, name}]
	if !edited {
		res, _ = e.base.Resource(typeURL, name)
	}
	return res
}

// filterType returns the type of the configuration in a TypedExtensionConfig, which may be nil.
// Like Envoy, it looks inside a TypedStruct.
func filterType(res *fsmpb.Resource) string {
	var extension corev3.TypedExtensionConfig
	if proto.Unmarshal(res.GetBody(), &extension) != nil {
		return ""
	}
	config := extension.GetTypedConfig()
	switch config.MessageName() {
	case "xds.type.v3.TypedStruct", "udpa.type.v1.TypedStruct": // they have the same fields
		var wrapper xdstypev3.TypedStruct
		if proto.Unmarshal(config.GetValue(), &wrapper) == nil {
			return wrapper.GetTypeUrl()
		}
	}
	return config.GetTypeUrl()
}
