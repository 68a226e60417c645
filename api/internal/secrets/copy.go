package secrets

import (
	"bytes"
	"fmt"
	"slices"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/api/internal/seal"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// copyHeader precedes the chain in the copy that package sites makes. PEM parsers skip such text. As a
// part of the content, it survives rollbacks and restores, and ends with the next certificate.
const copyHeader = "Temporary copy of the secret %q\n"

// CopyCommand returns the command that stores a certificate and its key under another name.
func (s *Service) CopyCommand(from *fsmpb.Secret, name string) (*fsmpb.PutSecret, error) {
	secret, err := s.decryptSecret(from)
	if err != nil {
		return nil, err
	}
	secret.Name = name
	if chain := inlineChain(secret); len(chain) > 0 {
		chain = append(fmt.Appendf(nil, copyHeader, from.Name), chain...)
		secret.GetTlsCertificate().CertificateChain.Specifier = &corev3.DataSource_InlineBytes{InlineBytes: chain}
	}
	plain, err := proto.MarshalOptions{Deterministic: true}.Marshal(secret)
	if err != nil {
		return nil, err
	}
	command := seal.Secret(s.deps.Sealer, from.Tenant, name, plain)
	command.Info = from.Info
	return command, nil
}

// MustWithdrawCopy reports whether a secret, which may be nil, is a copy whose key one of the fleets can
// get neither from it nor from its source so far. No fleets means all.
func (s *Service) MustWithdrawCopy(st *fsm.State, x *fsmpb.Secret, fleets []string) bool {
	if LeafOf(x) == nil || ServesAll(x, fleets) {
		return false
	}
	secret, err := s.decryptSecret(x)
	if err != nil {
		return resemblesCopy(st, x)
	}
	var name string
	if _, err := fmt.Fscanf(bytes.NewReader(inlineChain(secret)), copyHeader, &name); err != nil {
		return false
	}
	source, _ := st.Secret(x.Tenant, name)
	added := slices.DeleteFunc(slices.Clone(fleets), func(fleet string) bool { return fsm.Serves(x, fleet) })
	return LeafOf(source).GetFingerprint() != LeafOf(x).GetFingerprint() || !ServesAll(source, added)
}

// resemblesCopy judges a secret without its content. It spares an issued certificate, and an upload that
// exists nowhere else.
func resemblesCopy(st *fsm.State, x *fsmpb.Secret) bool {
	row, _ := st.Certificate(x.Tenant, x.Name)
	if fsm.VersionHash(x.Version) == fsm.VersionHash(row.GetProgress().GetVersion()) {
		return false
	}
	for other := range st.SecretsOf(x.Tenant, "") {
		if other.Name != x.Name && LeafOf(other).GetFingerprint() == LeafOf(x).GetFingerprint() {
			return true
		}
	}
	return false
}

func (s *Service) decryptSecret(x *fsmpb.Secret) (*tlsv3.Secret, error) {
	plain, err := s.deps.Sealer.Open(x.Tenant, x.Name, x.KeyId, x.Sealed)
	if err != nil {
		return nil, err
	}
	defer clear(plain)
	secret := &tlsv3.Secret{}
	return secret, proto.Unmarshal(plain, secret)
}

func inlineChain(secret *tlsv3.Secret) []byte {
	chain := secret.GetTlsCertificate().GetCertificateChain()
	return append([]byte(chain.GetInlineString()), chain.GetInlineBytes()...)
}

// LeafOf returns the first certificate of a secret. Both may be nil.
func LeafOf(x *fsmpb.Secret) *fsmpb.Certificate {
	if chain := x.GetInfo().GetCertificates(); len(chain) > 0 {
		return chain[0]
	}
	return nil
}

// ServesAll reports whether each of the fleets may use a secret. No fleets means all.
func ServesAll(x *fsmpb.Secret, fleets []string) bool {
	if len(fleets) == 0 {
		return len(x.GetFleets()) == 0
	}
	return !slices.ContainsFunc(fleets, func(fleet string) bool { return !fsm.Serves(x, fleet) })
}
