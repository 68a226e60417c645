package resource

import (
	"maps"
	"slices"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	keyed "github.com/org/envoy-control-plane/internal/envoy/credentials"
)

const (
	// maxKeyNames limits how many keys of a secret are described.
	maxKeyNames = 1000
	// maxClientIDBytes limits the only public value of a secret.
	maxClientIDBytes = 1024
)

// genericSecret checks the keys that policies use, and describes the secret. It makes the client
// secret the single value too, because Envoy's OAuth2 filter reads no other.
func (ps *problems) genericSecret(s *tlsv3.GenericSecret) *fsmpb.SecretInfo {
	const at = "generic_secret.secrets"
	info := &fsmpb.SecretInfo{Kind: "generic_secret"}
	for _, key := range slices.Sorted(maps.Keys(s.GetSecrets())) {
		value := inline(s.GetSecrets()[key])
		if len(value) == 0 || !keyed.IsKeyName(key) {
			continue // only the proxy can read it
		}
		var text string
		var err error
		switch key {
		case keyed.PasswordsKey:
			_, err = keyed.ParseUsers(value)
		case keyed.ClientSecretKey:
			if text, err = keyed.APIKey(value); s.Secret == nil {
				s.Secret = &corev3.DataSource{Specifier: &corev3.DataSource_InlineString{InlineString: text}}
			}
		case keyed.ClientIDKey:
			if info.ClientId, err = keyed.APIKey(value); len(info.ClientId) > maxClientIDBytes {
				ps.add(at, wire.CodeInvalidResource, "%s: the value is longer than %d bytes", key, maxClientIDBytes)
			}
		default:
			if len(info.Keys) >= maxKeyNames {
				continue
			}
		}
		if err != nil {
			ps.add(at, wire.CodeInvalidResource, "%s: %v", key, err)
		}
		info.Keys = append(info.Keys, key)
	}
	return info
}
