package api

import (
	"bytes"
	"fmt"
	"slices"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// copyHeader precedes the chain in the copy that a [handover] makes. PEM parsers skip such text. As a
// part of the content, it survives rollbacks and restores, and ends with the next certificate.
const copyHeader = "Temporary copy of the secret %q\n"

// copyOf returns the command that stores a certificate and its key under another name.
func (s *Server) copyOf(from *fsmpb.Secret, name string) (*fsmpb.PutSecret, error) {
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
	command := s.sealed(from.Tenant, name, plain)
	command.Info = from.Info
	return command, nil
}

// mustWithdrawCopy reports whether a secret, which may be nil, is a copy whose key one of the fleets can
// get neither from it nor from its source so far. No fleets means all.
func (s *Server) mustWithdrawCopy(st *fsm.State, x *fsmpb.Secret, fleets []string) bool {
	if leafOf(x) == nil || servesAll(x, fleets) {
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
	return leafOf(source).GetFingerprint() != leafOf(x).GetFingerprint() || !servesAll(source, added)
}

// resemblesCopy judges a secret without its content. It spares an issued certificate, and an upload that
// exists nowhere else.
func resemblesCopy(st *fsm.State, x *fsmpb.Secret) bool {
	row, _ := st.Certificate(x.Tenant, x.Name)
	if fsm.VersionHash(x.Version) == fsm.VersionHash(row.GetProgress().GetVersion()) {
		return false
	}
	for other := range st.SecretsOf(x.Tenant, "") {
		if other.Name != x.Name && leafOf(other).GetFingerprint() == leafOf(x).GetFingerprint() {
			return true
		}
	}
	return false
}

func (s *Server) decryptSecret(x *fsmpb.Secret) (*tlsv3.Secret, error) {
	plain, err := s.deps.Secrets.Open(x.Tenant, x.Name, x.KeyId, x.Sealed)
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

// leafOf returns the first certificate of a secret. Both may be nil.
func leafOf(x *fsmpb.Secret) *fsmpb.Certificate {
	if chain := x.GetInfo().GetCertificates(); len(chain) > 0 {
		return chain[0]
	}
	return nil
}

// servesAll reports whether each of the fleets may use a secret. No fleets means all.
func servesAll(x *fsmpb.Secret, fleets []string) bool {
	if len(fleets) == 0 {
		return len(x.GetFleets()) == 0
	}
	return !slices.ContainsFunc(fleets, func(fleet string) bool { return !fsm.Serves(x, fleet) })
}
