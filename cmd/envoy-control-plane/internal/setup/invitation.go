package setup

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"time"

	"github.com/org/envoy-control-plane/internal/pki"
)

// InvitationLife is how long a node invitation is valid. After that, join fails with token_expired.
const InvitationLife = 15 * time.Minute

// Invitation lets one machine join a cluster under one node ID. It is signed with the node CA's key,
// not stored, so only root on a node can create one: API admins must not obtain the cluster's keys.
type Invitation struct {
	NodeID    string // the token carries it outside the secret
	ClusterID string
	Issued    time.Time
	nonce     [16]byte
}

// An encoded invitation is the nonce, the time of issue in nanoseconds, the cluster ID, a zero byte
// and the signature.
const invitationHeader = 16 + 8

func (v *Invitation) claims() []byte {
	claims := binary.BigEndian.AppendUint64(bytes.Clone(v.nonce[:]), uint64(v.Issued.UnixNano()))
	return append(append(claims, v.ClusterID...), 0)
}

// Digest has a prefix so that the signature cannot be mistaken for that of a certificate.
func (v *Invitation) Digest() []byte {
	sum := sha256.Sum256(append([]byte("envoy-control-plane invitation 1\x00"), append(v.claims(), v.NodeID...)...))
	return sum[:]
}

// signInvitation returns the secret of a new invitation.
func signInvitation(ca *pki.Authority, nodeID, clusterID string, now time.Time) ([]byte, error) {
	v := &Invitation{NodeID: nodeID, ClusterID: clusterID, Issued: now}
	_, _ = rand.Read(v.nonce[:]) // never fails
	signature, err := ca.Key().Sign(rand.Reader, v.Digest(), crypto.SHA256)
	return append(v.claims(), signature...), err
}

// decodeInvitation decodes a secret without verifying it.
func decodeInvitation(nodeID string, secret []byte) (v *Invitation, signature []byte, err error) {
	clusterID, signature, ok := bytes.Cut(secret[min(invitationHeader, len(secret)):], []byte{0})
	if !ok {
		return nil, nil, errors.New("the invitation is corrupt; copy it again")
	}
	return &Invitation{
		NodeID: nodeID, ClusterID: string(clusterID), nonce: [16]byte(secret),
		Issued: time.Unix(0, int64(binary.BigEndian.Uint64(secret[16:]))),
	}, signature, nil
}

// VerifyInvitation returns nil unless the CA signed the secret for this node ID.
func VerifyInvitation(ca *pki.Authority, nodeID string, secret []byte) *Invitation {
	v, signature, err := decodeInvitation(nodeID, secret)
	key, ok := ca.Certificate().PublicKey.(*ecdsa.PublicKey)
	if err != nil || !ok || !ecdsa.VerifyASN1(key, v.Digest(), signature) {
		return nil
	}
	return v
}
