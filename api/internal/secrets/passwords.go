package secrets

import (
	"fmt"
	"slices"

	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/credentials"
	"github.com/org/envoy-control-plane/internal/site"
)

// passwordFile returns the htpasswd file in an encoded secret, which is empty if there is none.
func passwordFile(plain []byte) ([]byte, error) {
	var secret tlsv3.Secret
	err := proto.Unmarshal(plain, &secret)
	file := secret.GetGenericSecret().GetSecrets()[credentials.PasswordsKey]
	return append([]byte(file.GetInlineString()), file.GetInlineBytes()...), err
}

// UsersIn returns the users in a secret. There are none if the secret is nil,
// or if the fleet may not use it.
func (s *Service) UsersIn(x *fsmpb.Secret, fleet string) ([]credentials.User, error) {
	if x == nil || s.deps.Sealer == nil || !fsm.Serves(x, fleet) {
		return nil, nil
	}
	var file []byte
	plain, err := s.deps.Sealer.Open(x.GetTenant(), x.GetName(), x.GetKeyId(), x.GetSealed())
	if err == nil {
		file, err = passwordFile(plain)
	}
	if err != nil {
		return nil, fmt.Errorf("read the users in secret %s: %w", x.GetName(), err)
	}
	users, _ := credentials.ParseUsers(file) // proxies get only these
	return users, nil
}

// UserNames returns the sorted names of users.
func UserNames(users []credentials.User) (names []string) {
	for _, u := range users {
		names = append(names, u.Name)
	}
	slices.Sort(names)
	return names
}

// WithUsers returns a site's spec, which may be nil, with the names of its users. They change without
// a revision, so they cannot be cached with the rest.
func (s *Service) WithUsers(spec *wire.SiteSpec, st *fsm.State, rev *fsm.Revision, host string, documents site.Lookup) *wire.SiteSpec {
	if spec == nil || rev == nil {
		return spec
	}
	fleet := rev.Info.GetFleet()
	x, exists := st.Secret(rev.Info.GetTenant(), site.UsersSecret(host, fleet, documents))
	if !exists {
		return spec
	}
	users, _ := s.UsersIn(x, fleet) // nobody can sign in with an unreadable secret
	spec = new(*spec)
	spec.BasicAuthUser = UserNames(users)
	return spec
}
